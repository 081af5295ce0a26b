//! PKCS#12 stores, which keytool writes since Java 9 and openssl exports. Source: RFC 7292.
//!
//! ```text
//! PFX:          version | ContentInfo(data: SEQUENCE OF ContentInfo) | MacData (optional)
//! ContentInfo:  type | [0] data or encrypted data, which holds a SEQUENCE OF SafeBag
//! SafeBag:      type | [0] key or certificate | SET OF attribute (optional)
//! ```
//!
//! Each layer may be in BER, so each is normalized before it is read.

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::pbe::{self, Password};
use super::{Contents, Entry, StoreError, fits, pkcs8};
use crate::ber;
use crate::certificate::Certificate;
use crate::der::{self, INTEGER, OCTET_STRING, SEQUENCE, SET};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const ENCRYPTED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const FRIENDLY_NAME: &str = "1.2.840.113549.1.9.20";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
/// The attribute with which Java marks a trusted certificate.
const TRUSTED_KEY_USAGE: &str = "2.16.840.1.113894.746875.1.1";
/// The tag `[0]` of a constructed element.
const CONTENT: u8 = 0xa0;
/// The tag `[0]` of a primitive element.
const PRIMITIVE_CONTENT: u8 = 0x80;

/// A key or certificate with its attributes.
struct Bag<T> {
    value: T,
    attributes: Attributes,
}

#[derive(Default)]
struct Attributes {
    alias: String,
    /// Links a key to its certificate.
    key_id: Option<Vec<u8>>,
    trusted: bool,
}

type KeyBag = Bag<Result<PrivateKeyDer<'static>, StoreError>>;
type CertificateBag = Bag<CertificateDer<'static>>;

#[derive(Default)]
struct Bags {
    keys: Vec<KeyBag>,
    certificates: Vec<CertificateBag>,
}

/// Checks the integrity of the store and decrypts it, with one password.
pub(super) fn read(bytes: &[u8], password: &str) -> Result<Contents, StoreError> {
    let store = ber::normalize(bytes).ok_or(StoreError::Cut)?;
    let Bags { keys, certificates } = match read_bags(&store, Password::Text(password)) {
        Err(StoreError::Password) if password.is_empty() => read_bags(&store, Password::Absent),
        result => result,
    }?;
    let keys = keys.into_iter().map(|key| entry(key, &certificates)).collect();
    // As in Java, a certificate is trusted only if it is marked as such.
    let trusted = certificates.into_iter().filter(|bag| bag.attributes.trusted);
    Ok(Contents { keys, trusted: trusted.map(|bag| bag.value).collect() })
}

fn read_bags(store: &[u8], password: Password<'_>) -> Result<Bags, StoreError> {
    let (fields, _) = field(store, SEQUENCE)?;
    let (_version, rest) = field(fields, INTEGER)?;
    let (content_info, rest) = field(rest, SEQUENCE)?;
    let (kind, content, _) = typed_content(content_info)?;
    if kind != DATA {
        return Err(StoreError::Cipher);
    }
    let (safes, _) = field(content, OCTET_STRING)?;
    if !rest.is_empty() {
        pbe::verify_mac(field(rest, SEQUENCE)?.0, safes, password)?;
    }
    let mut bags = Bags::default();
    for safe in sequences(&ber::normalize(safes).ok_or_else(malformed)?)? {
        for bag in sequences(&open_safe(safe, password)?)? {
            bags.add(bag, password)?;
        }
    }
    Ok(bags)
}

/// Returns the sequence of bags in a `ContentInfo`, decrypted if necessary.
fn open_safe(content_info: &[u8], password: Password<'_>) -> Result<Vec<u8>, StoreError> {
    let (kind, content, _) = typed_content(content_info)?;
    match kind.as_str() {
        DATA => ber::normalize(field(content, OCTET_STRING)?.0).ok_or_else(malformed),
        ENCRYPTED_DATA => {
            let (_version, rest) = field(field(content, SEQUENCE)?.0, INTEGER)?;
            let (_kind, rest) = der::object_id(field(rest, SEQUENCE)?.0).ok_or_else(malformed)?;
            let (algorithm, rest) = field(rest, SEQUENCE)?;
            let data = match der::expect(rest, CONTENT) {
                Some((segments, _)) => ber::join_segments(segments).ok_or_else(malformed)?,
                None => field(rest, PRIMITIVE_CONTENT)?.0.to_vec(),
            };
            pbe::decrypt(algorithm, &data, password)
        }
        _ => Err(StoreError::Cipher),
    }
}

impl Bags {
    fn add(&mut self, bag: &[u8], password: Password<'_>) -> Result<(), StoreError> {
        let (kind, content, rest) = typed_content(bag)?;
        let attributes = Attributes::read(rest)?;
        match kind.as_str() {
            KEY_BAG => self.keys.push(Bag { value: Ok(pkcs8(content.to_vec())), attributes }),
            ENCRYPTED_KEY_BAG => {
                let key = match pbe::decrypt_key(content, password) {
                    Err(StoreError::Password) if matches!(password, Password::Text("")) => {
                        pbe::decrypt_key(content, Password::Absent)
                    }
                    result => result,
                };
                self.keys.push(Bag { value: key.map(pkcs8), attributes });
            }
            CERTIFICATE_BAG => {
                let (_kind, content, _) = typed_content(field(content, SEQUENCE)?.0)?;
                let value = field(content, OCTET_STRING)?.0.to_vec().into();
                self.certificates.push(Bag { value, attributes });
            }
            // Secret keys and revocation lists are not needed here.
            _ => {}
        }
        Ok(())
    }
}

impl Attributes {
    fn read(set: &[u8]) -> Result<Attributes, StoreError> {
        let mut attributes = Attributes::default();
        if set.is_empty() {
            return Ok(attributes);
        }
        for attribute in sequences(set)? {
            let (kind, rest) = der::object_id(attribute).ok_or_else(malformed)?;
            let value = der::element(field(rest, SET)?.0).map_or(&[][..], |first| first.content);
            match kind.as_str() {
                FRIENDLY_NAME => {
                    let units = value.as_chunks().0.iter().map(|unit| u16::from_be_bytes(*unit));
                    attributes.alias = String::from_utf16_lossy(&units.collect::<Vec<_>>());
                }
                LOCAL_KEY_ID => attributes.key_id = Some(value.to_vec()),
                TRUSTED_KEY_USAGE => attributes.trusted = true,
                _ => {}
            }
        }
        Ok(attributes)
    }
}

/// Pairs a key with its certificate and the issuers of that certificate.
///
/// Not every tool links the two by an identifier. Without one, the public key decides.
fn entry(Bag { value: key, attributes }: KeyBag, certificates: &[CertificateBag]) -> Entry {
    let id = &attributes.key_id;
    let marked = certificates.iter().find(|bag| id.is_some() && bag.attributes.key_id == *id);
    let fits = |bag: &&CertificateBag| match (&key, Certificate::read(&bag.value)) {
        (Ok(key), Ok(certificate)) => fits(key, &certificate) == Ok(true),
        _ => false,
    };
    let own = marked.or_else(|| certificates.iter().find(fits));
    let mut chain: Vec<_> = own.map(|bag| bag.value.clone()).into_iter().collect();
    while let Some(issuer) = chain.last().and_then(|last| issuer(last, certificates)) {
        if chain.contains(issuer) {
            break;
        }
        chain.push(issuer.clone());
    }
    Entry { alias: attributes.alias, key, chain }
}

fn issuer<'a>(
    of: &CertificateDer<'_>,
    certificates: &'a [CertificateBag],
) -> Option<&'a CertificateDer<'static>> {
    let of = Certificate::read(of).ok()?;
    let issued = |der: &&CertificateDer<'_>| {
        Certificate::read(der).is_ok_and(|issuer| of.names_issuer(&issuer))
    };
    certificates.iter().map(|bag| &bag.value).find(issued)
}

/// Splits `type | [0] content | rest`, the layout of `ContentInfo`, `SafeBag` and `CertBag`.
fn typed_content(fields: &[u8]) -> Result<(String, &[u8], &[u8]), StoreError> {
    let (kind, rest) = der::object_id(fields).ok_or_else(malformed)?;
    let (content, rest) = field(rest, CONTENT)?;
    Ok((kind, content, rest))
}

/// Returns the fields of each sequence in a sequence or set.
fn sequences(collection: &[u8]) -> Result<Vec<&[u8]>, StoreError> {
    let mut rest = der::element(collection).ok_or_else(malformed)?.content;
    let mut items = Vec::new();
    while !rest.is_empty() {
        let item;
        (item, rest) = field(rest, SEQUENCE)?;
        items.push(item);
    }
    Ok(items)
}

fn field(bytes: &[u8], tag: u8) -> Result<(&[u8], &[u8]), StoreError> {
    der::expect(bytes, tag).ok_or_else(malformed)
}

fn malformed() -> StoreError {
    StoreError::Damaged("it does not have the structure of a PKCS#12 store".into())
}
