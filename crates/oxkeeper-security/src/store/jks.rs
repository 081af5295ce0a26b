//! Java's own key store, `JKS`.
//!
//! ```text
//! magic(4) FEEDFEED | version(4) 1 or 2 | entries(4) | entry… | SHA-1(password | "Mighty Aphrodite" | all before)(20)
//! entry 1, a key:         alias | created_ms(8) | length(4), protected key | certificates(4) | certificate…
//! entry 2, trusted:       alias | created_ms(8) | certificate
//! certificate:            "X.509" (version 2 only) | length(4), DER
//! ```
//!
//! Numbers are big-endian; names have a length of two bytes; the password counts as UTF-16, big-endian.
//! Source: OpenJDK's `JavaKeyStore` and `KeyProtector`, and stores that keytool wrote.

use rustls::pki_types::CertificateDer;
use sha1::{Digest, Sha1};

use super::{Contents, Entry, StoreError, pkcs8};
use crate::der;

pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const SEAL: &[u8] = b"Mighty Aphrodite";
const HASH: usize = 20;
/// Object identifier 1.3.6.1.4.1.42.2.17.1.1: keys hidden by `KeyProtector`.
const KEY_PROTECTOR: [u8; 12] = [6, 10, 0x2b, 6, 1, 4, 1, 42, 2, 17, 1, 1];

/// Checks the seal and opens the keys, all with one password.
pub(super) fn read(bytes: &[u8], password: &str) -> Result<Contents, StoreError> {
    let password: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let at = bytes.len().checked_sub(HASH).ok_or(StoreError::Cut)?;
    let (data, seal) = bytes.split_at(at);
    let contents = Reader(data).contents(&password);
    if Sha1::new().chain_update(&password).chain_update(SEAL).chain_update(data).finalize()[..]
        == *seal
    {
        return contents;
    }
    // A store that is cut has another seal as well: the structure tells the two apart.
    match contents {
        Err(StoreError::Cut) => Err(StoreError::Cut),
        _ => Err(StoreError::Password),
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn contents(&mut self, password: &[u8]) -> Result<Contents, StoreError> {
        self.take(MAGIC.len())?;
        let version = self.int()?;
        if !(1..=2).contains(&version) {
            return Err(StoreError::Damaged(format!(
                "it has JKS version {version}, but only 1 and 2 exist"
            )));
        }
        let mut contents = Contents::default();
        for _ in 0..self.int()? {
            let kind = self.int()?;
            let alias = self.name()?;
            self.take(8)?;
            match kind {
                1 => {
                    let key = self.piece()?;
                    let chain = (0..self.int()?)
                        .map(|_| self.certificate(version))
                        .collect::<Result<_, _>>()?;
                    contents.keys.push(Entry {
                        key: open(key, password, &alias).map(pkcs8),
                        chain,
                        alias,
                    });
                }
                2 => contents.trusted.push(self.certificate(version)?),
                _ => {
                    return Err(StoreError::Damaged(format!(
                        "it has an entry of the unknown type {kind}"
                    )));
                }
            }
        }
        if self.0.is_empty() {
            Ok(contents)
        } else {
            Err(StoreError::Damaged("it has extra bytes after its last entry".into()))
        }
    }

    fn certificate(&mut self, version: u32) -> Result<CertificateDer<'static>, StoreError> {
        if version == 2 {
            let kind = self.name()?;
            if kind != "X.509" {
                return Err(StoreError::Damaged(format!(
                    "it has a certificate of the unknown type {kind:?}"
                )));
            }
        }
        Ok(self.piece()?.to_vec().into())
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], StoreError> {
        let (piece, rest) = self.0.split_at_checked(length).ok_or(StoreError::Cut)?;
        self.0 = rest;
        Ok(piece)
    }

    fn int(&mut self) -> Result<u32, StoreError> {
        Ok(self.take(4)?.iter().fold(0, |value, byte| value << 8 | u32::from(*byte)))
    }

    fn piece(&mut self) -> Result<&'a [u8], StoreError> {
        let length = self.int()?;
        self.take(length as usize)
    }

    fn name(&mut self) -> Result<String, StoreError> {
        let length = self.take(2)?.iter().fold(0, |value, byte| value << 8 | usize::from(*byte));
        Ok(String::from_utf8_lossy(self.take(length)?).into_owned())
    }
}

/// `KeyProtector`: salt(20) | key XOR stream | SHA-1(password | key)(20), where the stream starts with
/// SHA-1(password | salt) and goes on with SHA-1(password | its last 20 bytes).
fn open(key: &[u8], password: &[u8], alias: &str) -> Result<Vec<u8>, StoreError> {
    let hidden = || {
        let (info, _) = der::expect(key, der::SEQUENCE)?;
        let (algorithm, rest) = der::expect(info, der::SEQUENCE)?;
        let (data, _) = der::expect(rest, der::OCTET_STRING)?;
        algorithm.starts_with(&KEY_PROTECTOR).then_some(data)
    };
    let unknown =
        || StoreError::Damaged(format!("the key {alias:?} is not encrypted in keytool's format"));
    let data = hidden().filter(|data| data.len() >= 2 * HASH).ok_or_else(unknown)?;
    let (salt, rest) = data.split_at(HASH);
    let (hidden, check) = rest.split_at(rest.len() - HASH);
    let hash = |data: &[u8]| Sha1::new().chain_update(password).chain_update(data).finalize();
    let mut stream = hash(salt);
    let mut plain = Vec::with_capacity(hidden.len());
    for block in hidden.chunks(HASH) {
        plain.extend(block.iter().zip(stream).map(|(hidden, mask)| hidden ^ mask));
        stream = hash(&stream);
    }
    if hash(&plain)[..] == *check {
        Ok(plain)
    } else {
        Err(StoreError::KeyPassword(alias.to_owned()))
    }
}
