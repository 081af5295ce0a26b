//! Password-based encryption and integrity of PKCS#12 stores and PKCS#8 keys.
//!
//! This module selects algorithms by their identifiers; the RustCrypto crates implement them.
//! Source: RFC 8018 (PBES1 and PBES2) and RFC 7292, appendices B and C.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use des::{Des, TdesEde2, TdesEde3};
use hmac::digest::block_api::BlockSizeUser;
use hmac::digest::{Digest, FixedOutputReset};
use hmac::{Mac, SimpleHmac};
use md5::Md5;
use pkcs5::der::Decode;
use pkcs5::pbes2;
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use rc2::Rc2;
use sha1::Sha1;
use sha2::{Sha224, Sha256, Sha384, Sha512, Sha512_224, Sha512_256};

use super::StoreError;
use crate::ber;
use crate::der::{self, INTEGER, OCTET_STRING, SEQUENCE};

/// Maximum iteration count of a key derivation, so that a file cannot stall the server. Java has
/// the same limit.
const MAX_ITERATIONS: u32 = 5_000_000;
/// Maximum memory and work of scrypt, in bytes processed.
const MAX_SCRYPT_BYTES: u128 = 1 << 30;

/// A password. PKCS#12 has two encodings of the empty password, and tools use both.
#[derive(Clone, Copy)]
pub(super) enum Password<'a> {
    /// Encoded in UTF-16 with a terminating NUL.
    Text(&'a str),
    /// Encoded as no bytes at all.
    Absent,
}

impl Password<'_> {
    fn utf8(&self) -> &[u8] {
        match self {
            Password::Text(text) => text.as_bytes(),
            Password::Absent => &[],
        }
    }

    fn utf16(&self) -> Vec<u8> {
        match self {
            Password::Text(text) => {
                text.encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect()
            }
            Password::Absent => Vec::new(),
        }
    }
}

/// The inputs of a key derivation.
struct Derivation<'a> {
    password: Password<'a>,
    salt: &'a [u8],
    iterations: u32,
}

impl<'a> Derivation<'a> {
    /// Reads a salt that is followed by an iteration count, which is 1 if it is absent.
    fn read(fields: &'a [u8], password: Password<'a>) -> Result<Derivation<'a>, StoreError> {
        let (salt, rest) = der::expect(fields, OCTET_STRING).ok_or_else(malformed)?;
        let digits = der::expect(rest, INTEGER).map_or(&[1][..], |(digits, _)| digits);
        let append = |value: u32, byte: &u8| value.saturating_mul(256) | u32::from(*byte);
        let iterations = check_iterations(digits.iter().fold(0, append))?;
        Ok(Derivation { password, salt, iterations })
    }

    /// Derives `length` bytes with the function of PKCS#12.
    fn pkcs12<D>(&self, purpose: Pkcs12KeyType, length: usize) -> Result<Vec<u8>, StoreError>
    where
        D: Digest + FixedOutputReset + BlockSizeUser,
    {
        let iterations = self.iterations.cast_signed();
        derive_key::<D>(&self.password.utf16(), self.salt, purpose, iterations, length)
            .map_err(|_| malformed())
    }

    fn decrypt_pkcs12<C>(&self, key_length: usize, data: &[u8]) -> Result<Vec<u8>, StoreError>
    where
        C: BlockCipherDecrypt + KeyInit,
    {
        let key = self.pkcs12::<Sha1>(Pkcs12KeyType::EncryptionKey, key_length)?;
        decrypt_cbc::<C>(&key, &self.pkcs12::<Sha1>(Pkcs12KeyType::Iv, 8)?, data)
    }

    /// PBES1 hashes password and salt repeatedly, and splits the result into key and IV.
    fn decrypt_pbes1<D, C>(&self, data: &[u8]) -> Result<Vec<u8>, StoreError>
    where
        D: Digest,
        C: BlockCipherDecrypt + KeyInit,
    {
        let first = D::digest([self.password.utf8(), self.salt].concat());
        let hash = (1..self.iterations).fold(first, |hash, _| D::digest(hash));
        decrypt_cbc::<C>(&hash[..8], &hash[8..16], data)
    }

    fn verify_hmac<D>(&self, data: &[u8], expected: &[u8]) -> Result<(), StoreError>
    where
        D: Digest + FixedOutputReset + BlockSizeUser,
    {
        let key = self.pkcs12::<D>(Pkcs12KeyType::Mac, <D as Digest>::output_size())?;
        let mac = SimpleHmac::<D>::new_from_slice(&key).map_err(|_| malformed())?;
        mac.chain_update(data).verify_slice(expected).map_err(|_| StoreError::Password)
    }
}

/// Checks the integrity of a store. `mac_data` holds the fields of its `MacData` element.
pub(super) fn verify_mac(
    mac_data: &[u8],
    data: &[u8],
    password: Password<'_>,
) -> Result<(), StoreError> {
    let (digest_info, rest) = der::expect(mac_data, SEQUENCE).ok_or_else(malformed)?;
    let (algorithm, digest) = der::expect(digest_info, SEQUENCE).ok_or_else(malformed)?;
    let (expected, _) = der::expect(digest, OCTET_STRING).ok_or_else(malformed)?;
    let (id, _) = der::object_id(algorithm).ok_or_else(malformed)?;
    let derivation = Derivation::read(rest, password)?;
    match id.as_str() {
        "1.3.14.3.2.26" => derivation.verify_hmac::<Sha1>(data, expected),
        "2.16.840.1.101.3.4.2.1" => derivation.verify_hmac::<Sha256>(data, expected),
        "2.16.840.1.101.3.4.2.2" => derivation.verify_hmac::<Sha384>(data, expected),
        "2.16.840.1.101.3.4.2.3" => derivation.verify_hmac::<Sha512>(data, expected),
        "2.16.840.1.101.3.4.2.4" => derivation.verify_hmac::<Sha224>(data, expected),
        "2.16.840.1.101.3.4.2.5" => derivation.verify_hmac::<Sha512_224>(data, expected),
        "2.16.840.1.101.3.4.2.6" => derivation.verify_hmac::<Sha512_256>(data, expected),
        "1.2.840.113549.2.5" => derivation.verify_hmac::<Md5>(data, expected),
        _ => Err(StoreError::Cipher),
    }
}

/// Decrypts an `EncryptedPrivateKeyInfo` element and returns the PKCS#8 key.
pub(super) fn decrypt_key(element: &[u8], password: Password<'_>) -> Result<Vec<u8>, StoreError> {
    let (fields, _) = der::expect(element, SEQUENCE).ok_or_else(malformed)?;
    let (algorithm, rest) = der::expect(fields, SEQUENCE).ok_or_else(malformed)?;
    let (data, _) = der::expect(rest, OCTET_STRING).ok_or_else(malformed)?;
    decrypt(algorithm, data, password)
}

/// Decrypts a sequence. `algorithm` holds the fields of an `AlgorithmIdentifier`.
pub(super) fn decrypt(
    algorithm: &[u8],
    data: &[u8],
    password: Password<'_>,
) -> Result<Vec<u8>, StoreError> {
    let (id, parameters) = der::object_id(algorithm).ok_or_else(malformed)?;
    let derivation = || {
        let (fields, _) = der::expect(parameters, SEQUENCE).ok_or_else(malformed)?;
        Derivation::read(fields, password)
    };
    let plain = match id.strip_prefix("1.2.840.113549.1.").unwrap_or_default() {
        "5.13" => decrypt_pbes2(parameters, data, password),
        "5.3" => derivation()?.decrypt_pbes1::<Md5, Des>(data),
        "5.10" => derivation()?.decrypt_pbes1::<Sha1, Des>(data),
        "12.1.3" => derivation()?.decrypt_pkcs12::<TdesEde3>(24, data),
        "12.1.4" => derivation()?.decrypt_pkcs12::<TdesEde2>(16, data),
        "12.1.5" => derivation()?.decrypt_pkcs12::<Rc2>(16, data),
        "12.1.6" => derivation()?.decrypt_pkcs12::<Rc2>(5, data),
        _ => Err(StoreError::Cipher),
    }?;
    // One wrong password in 256 yields valid padding, so the structure is checked as well.
    ber::normalize(&plain).filter(|plain| plain[0] == SEQUENCE).ok_or(StoreError::Password)
}

fn decrypt_pbes2(
    parameters: &[u8],
    data: &[u8],
    password: Password<'_>,
) -> Result<Vec<u8>, StoreError> {
    let parameters = pbes2::Parameters::from_der(parameters).map_err(|_| StoreError::Cipher)?;
    match &parameters.kdf {
        pbes2::Kdf::Pbkdf2(pbkdf2) => check_iterations(pbkdf2.iteration_count).map(drop)?,
        pbes2::Kdf::Scrypt(scrypt) => {
            let blocks = u128::from(scrypt.block_size) * u128::from(scrypt.parallelization);
            if 128 * blocks * u128::from(scrypt.cost_parameter) > MAX_SCRYPT_BYTES {
                return Err(StoreError::Damaged("its scrypt cost exceeds 1 GiB".into()));
            }
        }
        _ => return Err(StoreError::Cipher),
    }
    parameters.decrypt(password.utf8(), data).map_err(|error| match error {
        pkcs5::Error::UnsupportedAlgorithm { .. } => StoreError::Cipher,
        _ => StoreError::Password,
    })
}

fn decrypt_cbc<C>(key: &[u8], iv: &[u8], data: &[u8]) -> Result<Vec<u8>, StoreError>
where
    C: BlockCipherDecrypt + KeyInit,
{
    let cipher = cbc::Decryptor::<C>::new_from_slices(key, iv).map_err(|_| malformed())?;
    cipher.decrypt_padded_vec::<Pkcs7>(data).map_err(|_| StoreError::Password)
}

fn check_iterations(iterations: u32) -> Result<u32, StoreError> {
    if (1..=MAX_ITERATIONS).contains(&iterations) {
        return Ok(iterations);
    }
    Err(StoreError::Damaged(format!("its iteration count is not between 1 and {MAX_ITERATIONS}")))
}

fn malformed() -> StoreError {
    StoreError::Damaged("its encryption parameters are malformed".into())
}
