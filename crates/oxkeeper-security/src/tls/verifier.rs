//! What rustls asks when a peer shows its certificate.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved,
    SignatureScheme,
};

use super::refusal::noted;
use super::trust::{Trust, Usage};
use crate::certificate::Certificate;
use crate::{der, rsa_pss};

/// Checks those who connect.
#[derive(Debug)]
pub(super) struct Clients {
    pub trust: Arc<Trust>,
    /// Whose certificates are welcome: a hint to the client.
    pub names: Vec<DistinguishedName>,
    /// Whether one without a certificate is refused.
    pub mandatory: bool,
}

/// Checks those who were dialled.
#[derive(Debug)]
pub(super) struct Servers {
    pub trust: Arc<Trust>,
    pub check_name: bool,
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.names
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        noted(own, self.trust.check(own, others, now, Usage::Client))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        noted(certificate, signed_tls12(message, certificate, signature, &self.trust.algorithms))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        noted(certificate, self.trust.check_for_tls13(certificate))?;
        noted(certificate, signed_tls13(message, certificate, signature, &self.trust.algorithms))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes(&self.trust.algorithms)
    }
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        noted(own, self.trust.check(own, others, now, Usage::Server))?;
        let certificate = Certificate::read(own).map_err(|_| CertificateError::BadEncoding)?;
        if self.check_name && !certificate.matches_host(&name.to_str()) {
            return noted(own, Err(CertificateError::NotValidForName.into()));
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        noted(certificate, signed_tls12(message, certificate, signature, &self.trust.algorithms))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        noted(certificate, signed_tls13(message, certificate, signature, &self.trust.algorithms))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes(&self.trust.algorithms)
    }
}

/// Returns the signature schemes that a peer may use, in order of preference.
fn schemes(algorithms: &WebPkiSupportedAlgorithms) -> Vec<SignatureScheme> {
    let mut schemes = algorithms.supported_schemes();
    schemes.extend(rsa_pss::SCHEMES.map(|(scheme, _)| scheme));
    schemes
}

/// Verifies a TLS 1.2 signature. The function of rustls refuses all certificates that `webpki`
/// cannot parse, such as those of version 1 and those with critical policies.
fn signed_tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let read = Certificate::read(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let (kind, key) = der::public_key(read.public_key()).ok_or(CertificateError::BadEncoding)?;
    let mut candidates = algorithms_of(signature.scheme, algorithms)?.iter();
    let algorithm = candidates.find(|algorithm| *algorithm.public_key_alg_id() == *kind);
    verify(algorithm.copied(), key, message, signature)
}

fn algorithms_of(
    scheme: SignatureScheme,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<&'static [&'static dyn SignatureVerificationAlgorithm], Error> {
    let found = algorithms.mapping.iter().find(|(known, _)| *known == scheme);
    Ok(found.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?.1)
}

/// Verifies a signature. `algorithm` is `None` if the scheme does not fit the type of the key.
fn verify(
    algorithm: Option<&dyn SignatureVerificationAlgorithm>,
    key: &[u8],
    message: &[u8],
    signature: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    match algorithm.map(|one| one.verify_signature(key, message, signature.signature())) {
        Some(Ok(())) => Ok(HandshakeSignatureValid::assertion()),
        _ => Err(CertificateError::BadSignature.into()),
    }
}

fn signed_tls13(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let read = Certificate::read(certificate).map_err(|_| CertificateError::BadEncoding)?;
    if let Some(equivalent) = rsa_pss::equivalent(signature.scheme) {
        let (kind, key) =
            der::public_key(read.public_key()).ok_or(CertificateError::BadEncoding)?;
        let is_pss_key = der::object_id(kind).is_some_and(|(id, _)| id == rsa_pss::OBJECT_ID);
        let algorithm = algorithms_of(equivalent, algorithms)?.first().filter(|_| is_pss_key);
        return verify(algorithm.copied(), key, message, signature);
    }
    let key = SubjectPublicKeyInfoDer::from(read.public_key());
    verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
}
