//! Says in words whose certificate was refused, and why.
//!
//! rustls derives the TLS alert from the variant of the verifier's error, and most variants have no
//! room for text. The verifier therefore leaves the text with the thread that runs the handshake.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;

use rustls::{CertificateError, Error};

use super::aws_lc::other;
use crate::certificate::Certificate;

thread_local! {
    /// The description of the last refusal on this thread.
    static LAST: Cell<Option<String>> = const { Cell::new(None) };
}

/// Keeps the description of a refusal for [`explain_refusal`], and returns `result` as it is.
pub(super) fn noted<T>(certificate: &[u8], result: Result<T, Error>) -> Result<T, Error> {
    result.inspect_err(|error| LAST.set(Some(describe_refusal(certificate, error))))
}

/// Runs a handshake. If it refuses the peer's certificate, the cause of the error becomes a
/// [`CertificateError::Other`] with the text of [`describe_refusal`].
pub async fn explain_refusal<T>(handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let (mut handshake, mut text) = (pin!(handshake), None);
    let result = poll_fn(|context| {
        // No other task runs on this thread during a poll, so the text is about this handshake.
        LAST.set(None);
        let poll = handshake.as_mut().poll(context);
        text = LAST.take().or(text.take());
        poll
    })
    .await;
    result.map_err(|error| match (error.get_ref().and_then(|cause| cause.downcast_ref()), text) {
        (Some(Error::InvalidCertificate(_)), Some(text)) => {
            io::Error::new(error.kind(), Error::InvalidCertificate(other(&text)))
        }
        _ => error,
    })
}

/// Returns one line of bounded length with the subject, the issuer and the reason of a refusal.
pub fn describe_refusal(certificate: &[u8], error: &Error) -> String {
    let reason = match error {
        Error::InvalidCertificate(CertificateError::Other(reason)) => reason.to_string(),
        Error::InvalidCertificate(error) => format!("{} ({error:?})", in_words(error)),
        error => error.to_string(),
    };
    match Certificate::read(certificate) {
        Ok(one) => {
            format!("subject {}, issuer {}: {reason}", one.quoted_subject(), one.quoted_issuer())
        }
        Err(_) => reason,
    }
}

fn in_words(error: &CertificateError) -> &'static str {
    use CertificateError as E;
    match error {
        E::UnknownIssuer => "the chain does not lead to a CA in the trust store",
        E::BadSignature => {
            "a signature was not made with the expected key, as when two CAs have the same name"
        }
        E::Expired => "it or an intermediate CA has expired",
        E::NotValidYet => "it or an intermediate CA is not valid yet",
        E::InvalidPurpose => "its key usage or extended key usage does not allow this role in TLS",
        E::NotValidForName => "it does not name the host that was dialed",
        E::Revoked => "it or an intermediate CA is revoked",
        E::UnknownRevocationStatus => "no revocation list covers it or an intermediate CA",
        E::ExpiredRevocationList => "the revocation list for it or an intermediate CA has expired",
        E::UnhandledCriticalExtension => "the chain has an unknown critical extension",
        E::BadEncoding => "a certificate of the chain cannot be read",
        _ => "it is not valid",
    }
}
