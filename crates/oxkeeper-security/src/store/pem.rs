//! Key stores and trust stores in PEM: certificates and private keys in one text file.

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{Contents, Entry, StoreError, pbe, pkcs8};
use crate::der::{self, SEQUENCE};
use crate::pem::{self, Block, BlockError};

/// Every certificate counts as trusted and, in the order of the file, as the chain of the key.
pub(super) fn read(bytes: &[u8], password: &str) -> Result<Contents, StoreError> {
    let mut contents = Contents::default();
    let mut keys = Vec::new();
    for Block { label, content } in pem::blocks(bytes) {
        let content = content.map_err(|error| match error {
            BlockError::OldEncryption => StoreError::OldEncryption,
            _ => StoreError::Damaged(format!("a PEM block {label} cannot be read: {error}")),
        });
        // Other blocks, such as curve parameters and revocation lists, are not needed here.
        if label.ends_with("PRIVATE KEY") {
            keys.push(content.and_then(|content| private_key(content, password)));
        } else if label.ends_with("CERTIFICATE") {
            contents.trusted.push(certificate(content?)?);
        }
    }
    let number = |at: usize| format!("number {}", at + 1);
    let entry = |(at, key)| Entry { alias: number(at), key, chain: contents.trusted.clone() };
    contents.keys = keys.into_iter().enumerate().map(entry).collect();
    Ok(contents)
}

/// Drops OpenSSL's trust settings, which follow a `TRUSTED CERTIFICATE`. Java ignores them too.
fn certificate(mut content: Vec<u8>) -> Result<CertificateDer<'static>, StoreError> {
    let (_, rest) = der::expect(&content, SEQUENCE).ok_or_else(|| {
        StoreError::Damaged("a PEM block does not hold a complete certificate".into())
    })?;
    content.truncate(content.len() - rest.len());
    Ok(content.into())
}

/// Recognizes the format of a key by its content, because Apache ZooKeeper ignores the label.
fn private_key(content: Vec<u8>, password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    // An encrypted key starts with its algorithm, and every other key with a version number.
    let fields = der::expect(&content, SEQUENCE).map(|(fields, _)| fields);
    if !fields.is_some_and(|fields| fields.starts_with(&[SEQUENCE])) {
        let key = PrivateKeyDer::try_from(&content[..]).map(|key| key.clone_key());
        return Ok(key.unwrap_or_else(|_| pkcs8(content)));
    }
    match pbe::decrypt_key(&content, pbe::Password::Text(password)) {
        Err(StoreError::Password) if password.is_empty() => Err(StoreError::PasswordNeeded),
        result => result.map(pkcs8),
    }
}
