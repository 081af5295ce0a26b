//! Key stores and trust stores: Java's JKS, PKCS#12, PEM. Bytes and a password in, certificates and keys out.

mod jks;
mod pbe;
mod pem;
mod pkcs12;

use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use thiserror::Error;

use crate::certificate::Certificate;
use crate::{der, rsa_pss};

/// How a store is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    /// Java's own, as keytool wrote it up to Java 8.
    Jks,
    /// What keytool writes since, and openssl.
    Pkcs12,
    /// Text blocks.
    Pem,
}

impl StoreKind {
    /// By the setting `…Store.type`, in any case; without it by the end of the file's name, as it stands.
    /// Source: Apache ZooKeeper's `KeyStoreFileType`.
    pub fn of(setting: &str, file_name: &str) -> Result<StoreKind, StoreError> {
        let extension = file_name.rsplit_once('.').map_or("", |(_, extension)| extension);
        match (setting.trim().to_ascii_uppercase().as_str(), extension) {
            ("JKS", _) | ("", "jks") => Ok(StoreKind::Jks),
            ("PKCS12", _) | ("", "p12") => Ok(StoreKind::Pkcs12),
            ("PEM", _) | ("", "pem") => Ok(StoreKind::Pem),
            ("BCFKS", _) | ("", "bcfks") => Err(StoreError::Bcfks),
            ("JCEKS", _) => Err(StoreError::Jceks),
            ("", _) => Err(StoreError::UnknownName),
            (other, _) => Err(StoreError::UnknownKind(other.to_owned())),
        }
    }
}

/// A private key and the certificates that go with it: its own first, then from issuer to issuer.
#[derive(Debug)]
pub struct Identity {
    /// Never empty.
    pub chain: Vec<CertificateDer<'static>>,
    /// Fits the first certificate.
    pub key: PrivateKeyDer<'static>,
}

/// Why a store is of no use. The caller adds which file, and which setting names it.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum StoreError {
    /// Neither the setting nor the file's name tells how it is written.
    #[error(
        "the type of the store cannot be determined from the file name. Use the extension .jks, \
         .p12 or .pem, or set the matching .type setting to JKS, PKCS12 or PEM"
    )]
    UnknownName,
    /// A type that nobody knows.
    #[error("{0} is not a supported store type. Use JKS, PKCS12 or PEM")]
    UnknownKind(String),
    /// Bouncy Castle's store.
    #[error(
        "BCFKS stores cannot be read. Convert the store with: keytool -importkeystore \
         -srcstoretype BCFKS -srckeystore OLD -destkeystore NEW.p12 -deststoretype PKCS12 \
         -providerpath bc-fips.jar -providerclass \
         org.bouncycastle.jcajce.provider.BouncyCastleFipsProvider"
    )]
    Bcfks,
    /// Java's store for secret keys.
    #[error(
        "JCEKS stores cannot be read. Convert the store with: keytool -importkeystore \
         -srcstoretype JCEKS -srckeystore OLD -destkeystore NEW.p12 -deststoretype PKCS12"
    )]
    Jceks,
    /// No byte in it.
    #[error("the file is empty")]
    Empty,
    /// The end is missing.
    #[error(
        "the file is truncated, or is not a store of the configured type. Check the type, or copy \
         the file again"
    )]
    Cut,
    /// Something else in it is not as it must be.
    #[error("the file is damaged: {0}")]
    Damaged(String),
    /// The seal does not match.
    #[error(
        "the password is wrong, or the file is damaged. Check the password or passwordPath \
         setting of this store"
    )]
    Password,
    /// The password is wrong, and the file that holds it is not text in a supported encoding.
    #[error("its password file cannot be decoded: {0}")]
    PasswordFile(String),
    /// An encrypted key, and no password.
    #[error(
        "its private key is encrypted, but no password is set. Add the password or passwordPath \
         setting of this store"
    )]
    PasswordNeeded,
    /// One key has another password than the store.
    #[error(
        "the key {0:?} has a different password from the store, and only one can be configured. \
         Change it to that of the store with: keytool -keypasswd -alias {0} -keystore FILE"
    )]
    KeyPassword(String),
    /// Encrypted in a way that was weak thirty years ago.
    #[error(
        "its private key uses the legacy PEM encryption (Proc-Type: 4,ENCRYPTED), which is not \
         supported. Convert it to PKCS#8 with: openssl pkcs8 -topk8 -in OLD -out NEW"
    )]
    OldEncryption,
    /// The file is protected with RC4 or with another algorithm that is not supported.
    #[error(
        "it is protected with an algorithm that is not supported, such as the obsolete cipher RC4. Convert a PKCS#12 \
         store with: keytool -importkeystore -srckeystore OLD -destkeystore NEW.p12 -deststoretype PKCS12. Convert a \
         PEM key with: openssl pkcs8 -provider legacy -provider default -topk8 -v2 aes256 -in OLD -out NEW"
    )]
    Cipher,
    /// A key store without a key.
    #[error("it holds no private key. A key store needs both the private key and its certificate")]
    NoKey,
    /// [`identity`] was asked for the only key of a store that holds several.
    #[error("it holds {} private keys ({}), but only one is allowed here. Remove the others", .0.len(), .0.join(", "))]
    SeveralKeys(Vec<String>),
    /// A key alone.
    #[error(
        "it holds a private key, but no certificate for it. Add the certificate to the same file"
    )]
    NoCertificate,
    /// A kind of key that TLS cannot use here.
    #[error(
        "the type or size of its private key is not supported. Use RSA with at least 2048 bits, \
         EC (P-256, P-384 or P-521) or Ed25519"
    )]
    KeyKind,
    /// The only keys are of the type RSASSA-PSS, and TLS 1.3 is disabled.
    #[error(
        "its key is of the type RSASSA-PSS, which is supported only with TLS 1.3. Enable TLSv1.3"
    )]
    PssWithoutTls13,
    /// The first certificate is of another key.
    #[error(
        "its private key does not match its first certificate, {0}. Put the key's own certificate \
         first, followed by the CA certificates"
    )]
    Mismatch(String),
    /// A trust store that trusts nobody.
    #[error(
        "it holds no trusted certificate. Append the CA certificate to a PEM file, or add it to a \
         JKS or PKCS#12 store with: keytool -importcert -keystore FILE -file CA.pem"
    )]
    NoAnchor,
}

/// The one private key of a store, with its certificates. The password opens store and key, as in ZooKeeper.
pub fn identity(bytes: &[u8], kind: StoreKind, password: &str) -> Result<Identity, StoreError> {
    let mut keys = read(bytes, kind, password)?.keys;
    if keys.len() > 1 {
        return Err(StoreError::SeveralKeys(keys.into_iter().map(|key| key.alias).collect()));
    }
    keys.pop().ok_or(StoreError::NoKey)?.into_identity()
}

/// Returns all usable private keys of a store with their certificates, in the order of the file.
///
/// # Errors
///
/// Fails if no key is usable, with the reason for the first key.
pub fn identities(
    bytes: &[u8],
    kind: StoreKind,
    password: &str,
) -> Result<Vec<Identity>, StoreError> {
    let (mut usable, mut first_error) = (Vec::new(), None);
    for entry in read(bytes, kind, password)?.keys {
        match entry.into_identity() {
            Ok(identity) => usable.push(identity),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    if usable.is_empty() { Err(first_error.unwrap_or(StoreError::NoKey)) } else { Ok(usable) }
}

/// The certificates that a store trusts, never none. In JKS and PKCS#12 a key's own certificates are not among them.
pub fn anchors(
    bytes: &[u8],
    kind: StoreKind,
    password: &str,
) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let trusted = read(bytes, kind, password)?.trusted;
    if trusted.is_empty() { Err(StoreError::NoAnchor) } else { Ok(trusted) }
}

/// What stands in a store of any kind.
#[derive(Default)]
struct Contents {
    keys: Vec<Entry>,
    trusted: Vec<CertificateDer<'static>>,
}

struct Entry {
    alias: String,
    /// Whoever wants only the trusted certificates does not mind a key that cannot be opened.
    key: Result<PrivateKeyDer<'static>, StoreError>,
    chain: Vec<CertificateDer<'static>>,
}

impl Entry {
    fn into_identity(self) -> Result<Identity, StoreError> {
        let (key, chain) = (self.key?, self.chain);
        let first = chain.first().ok_or(StoreError::NoCertificate)?;
        let certificate =
            Certificate::read(first).map_err(|error| StoreError::Damaged(error.to_string()))?;
        if !fits(&key, &certificate)? {
            return Err(StoreError::Mismatch(certificate.subject()));
        }
        Ok(Identity { chain, key })
    }
}

fn read(bytes: &[u8], kind: StoreKind, password: &str) -> Result<Contents, StoreError> {
    const JCEKS_MAGIC: [u8; 4] = [0xce; 4];
    match kind {
        _ if bytes.is_empty() => Err(StoreError::Empty),
        StoreKind::Pem => pem::read(bytes, password),
        _ if bytes.starts_with(&JCEKS_MAGIC) => Err(StoreError::Jceks),
        // Java takes either for the other: keytool has written PKCS#12 into files named .jks for years.
        _ if bytes.starts_with(&jks::MAGIC) => jks::read(bytes, password),
        _ => pkcs12::read(bytes, password),
    }
}

fn pkcs8(key: Vec<u8>) -> PrivateKeyDer<'static> {
    PrivatePkcs8KeyDer::from(key).into()
}

/// Whether the certificate is one for this key.
fn fits(key: &PrivateKeyDer<'_>, certificate: &Certificate<'_>) -> Result<bool, StoreError> {
    let key = rsa_pss::load_any_key(key).map_err(|_| StoreError::KeyKind)?;
    // The algorithms are not compared, because an RSASSA-PSS key reports itself as an RSA key.
    let certified = der::public_key(certificate.public_key()).map(|(_, key)| key);
    Ok(key.public_key().is_none_or(|own| der::public_key(&own).map(|(_, key)| key) == certified))
}
