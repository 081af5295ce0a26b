//! TLS 1.3 signatures with keys of the type RSASSA-PSS, which Java supports and rustls does not.
//!
//! The schemes `rsa_pss_pss_*` compute the same signatures as `rsa_pss_rsae_*`. Only the scheme
//! number and the type of the key differ. Source: RFC 8446, 4.2.3.

use std::sync::Arc;

use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs1KeyDer};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use crate::der::{self, INTEGER, OCTET_STRING, SEQUENCE};

/// The object identifier of RSASSA-PSS, as a type of key and as a signature algorithm.
pub(crate) const OBJECT_ID: &str = "1.2.840.113549.1.1.10";

/// Each scheme for RSASSA-PSS keys, with its equivalent for ordinary RSA keys.
pub(crate) const SCHEMES: [(SignatureScheme, SignatureScheme); 3] = [
    (SignatureScheme::Unknown(0x0809), SignatureScheme::RSA_PSS_SHA256),
    (SignatureScheme::Unknown(0x080a), SignatureScheme::RSA_PSS_SHA384),
    (SignatureScheme::Unknown(0x080b), SignatureScheme::RSA_PSS_SHA512),
];

/// Returns the equivalent for ordinary RSA keys if `scheme` is one for RSASSA-PSS keys.
pub(crate) fn equivalent(scheme: SignatureScheme) -> Option<SignatureScheme> {
    SCHEMES.iter().find(|(own, _)| *own == scheme).map(|(_, equivalent)| *equivalent)
}

/// Loads a private key of any type that rustls supports, or of the type RSASSA-PSS.
pub(crate) fn load_any_key(key: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, Error> {
    let Some((parameters, key)) = split_pss_key(key.secret_der()) else {
        return any_supported_type(key);
    };
    // The parameters of a key may restrict it to one hash: `SEQUENCE { [0] hash, ... }`.
    let hash = || {
        let (hash, _) = der::expect(der::expect(parameters, SEQUENCE)?.0, 0xa0)?;
        Some(der::object_id(der::expect(hash, SEQUENCE)?.0)?.0)
    };
    let schemes = match hash().as_deref() {
        Some("2.16.840.1.101.3.4.2.1") => &SCHEMES[..1],
        Some("2.16.840.1.101.3.4.2.2") => &SCHEMES[1..2],
        Some("2.16.840.1.101.3.4.2.3") => &SCHEMES[2..],
        _ => &SCHEMES[..],
    };
    let key = any_supported_type(&PrivatePkcs1KeyDer::from(key).into())?;
    Ok(Arc::new(PssKey { key, schemes }))
}

/// Returns the parameters and the PKCS#1 key inside a PKCS#8 key of the type RSASSA-PSS.
pub(crate) fn split_pss_key(pkcs8: &[u8]) -> Option<(&[u8], &[u8])> {
    let (_version, rest) = der::expect(der::expect(pkcs8, SEQUENCE)?.0, INTEGER)?;
    let (algorithm, rest) = der::expect(rest, SEQUENCE)?;
    let (_, parameters) = der::object_id(algorithm).filter(|(id, _)| id == OBJECT_ID)?;
    Some((parameters, der::expect(rest, OCTET_STRING)?.0))
}

#[derive(Debug)]
struct PssKey {
    key: Arc<dyn SigningKey>,
    schemes: &'static [(SignatureScheme, SignatureScheme)],
}

impl SigningKey for PssKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let (scheme, equivalent) = *self.schemes.iter().find(|(own, _)| offered.contains(own))?;
        Some(Box::new(PssSigner { signer: self.key.choose_scheme(&[equivalent])?, scheme }))
    }

    fn public_key(&self) -> Option<rustls::pki_types::SubjectPublicKeyInfoDer<'_>> {
        self.key.public_key()
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::RSA
    }
}

#[derive(Debug)]
struct PssSigner {
    signer: Box<dyn Signer>,
    scheme: SignatureScheme,
}

impl Signer for PssSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.signer.sign(message)
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}
