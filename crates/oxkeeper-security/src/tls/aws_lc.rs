//! A safe interface to the X.509 path validator of AWS-LC, the library that also provides the
//! cryptography of rustls. All unsafe code of certificate validation is in this file.

#![allow(unsafe_code)]

use std::ffi::{CStr, c_int, c_long, c_ulong, c_void};
use std::ptr::{self, NonNull};

use aws_lc_sys as sys;
use rustls::{CertificateError, OtherError};

use crate::der;

/// An object of AWS-LC that is freed when this value is dropped.
struct Owned<T> {
    pointer: NonNull<T>,
    free: unsafe extern "C" fn(*mut T),
}

impl<T> Owned<T> {
    /// Returns `None` for a null pointer.
    ///
    /// # Safety
    ///
    /// The caller must own `pointer`, and `free` must be the function that releases it.
    unsafe fn new(pointer: *mut T, free: unsafe extern "C" fn(*mut T)) -> Option<Owned<T>> {
        Some(Owned { pointer: NonNull::new(pointer)?, free })
    }

    /// Parses DER.
    ///
    /// # Safety
    ///
    /// `parse` must be a `d2i` function of AWS-LC, and `free` must release its result.
    unsafe fn parse(
        der: &[u8],
        parse: unsafe extern "C" fn(*mut *mut T, *mut *const u8, c_long) -> *mut T,
        free: unsafe extern "C" fn(*mut T),
    ) -> Option<Owned<T>> {
        let length = c_long::try_from(der.len()).ok()?;
        // SAFETY: `parse` reads at most `length` bytes and returns a new object that copies them.
        unsafe {
            let parsed = parse(ptr::null_mut(), &mut der.as_ptr(), length);
            sys::ERR_clear_error();
            Owned::new(parsed, free)
        }
    }

    fn get(&self) -> *mut T {
        self.pointer.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: This is the contract of `Owned::new`.
        unsafe { (self.free)(self.get()) }
    }
}

/// A parsed certificate.
pub(super) struct X509(Owned<sys::X509>);

/// A parsed certificate revocation list.
pub(super) struct Crl(Owned<sys::X509_CRL>);

// SAFETY: Neither object is modified once it exists. AWS-LC counts references atomically and guards
// the caches inside both objects with locks, so that threads can share them for validation.
unsafe impl Send for X509 {}
unsafe impl Sync for X509 {}
unsafe impl Send for Crl {}
unsafe impl Sync for Crl {}

impl X509 {
    pub(super) fn parse(der: &[u8]) -> Option<X509> {
        // SAFETY: The two functions belong together.
        unsafe { Owned::parse(der, sys::d2i_X509, sys::X509_free) }.map(X509)
    }

    /// Returns whether the issuer name equals the subject of `other`, ignoring case and encoding.
    fn names_issuer(&self, other: &X509) -> bool {
        // SAFETY: Both names are borrowed from certificates that outlive the call.
        unsafe {
            let issuer = sys::X509_get_issuer_name(self.0.get());
            sys::X509_NAME_cmp(issuer, sys::X509_get_subject_name(other.0.get())) == 0
        }
    }

    /// Returns whether the key of `issuer` has made its signature.
    pub(super) fn is_signed_by(&self, issuer: &X509) -> bool {
        // SAFETY: Both certificates outlive the calls, and the key is borrowed from `issuer`.
        unsafe {
            let key = sys::X509_get0_pubkey(issuer.0.get());
            let is_signed = !key.is_null() && sys::X509_verify(self.0.get(), key) == 1;
            sys::ERR_clear_error();
            is_signed
        }
    }

    /// Returns the subject key identifier.
    fn key_id(&self) -> Option<&[u8]> {
        // SAFETY: The string belongs to the certificate, and has data unless it is empty.
        unsafe {
            let id = sys::X509_get0_subject_key_id(self.0.get()).as_ref()?;
            let length = usize::try_from(sys::ASN1_STRING_length(id)).ok().filter(|it| *it > 0)?;
            Some(std::slice::from_raw_parts(sys::ASN1_STRING_get0_data(id), length))
        }
    }

    /// Returns a copy with these identifiers for its own key and for its issuer's key.
    ///
    /// AWS-LC takes a certificate with the subject of its issuer for self-signed, unless the two
    /// identifiers differ. They only guide the search for a path: AWS-LC keeps the original
    /// encoding, and verifies the signature over that.
    fn with_key_ids(&self, own: &[u8], issuer: &[u8]) -> Option<X509> {
        /// The tag of `keyIdentifier` in RFC 5280, 4.2.1.1.
        const KEY_ID: u8 = 0x80;
        let issuer = der::wrap(KEY_ID, &[issuer]);
        let extensions = [
            (sys::NID_subject_key_identifier, der::wrap(der::OCTET_STRING, &[own])),
            (sys::NID_authority_key_identifier, der::wrap(der::SEQUENCE, &[&issuer])),
        ];
        // SAFETY: Nothing else refers to the copy yet. Each new object is paired with the function
        // that frees it, and the setters copy their arguments.
        unsafe {
            let copy = Owned::new(sys::X509_dup(self.0.get()), sys::X509_free)?;
            for (nid, value) in extensions {
                let index = sys::X509_get_ext_by_NID(copy.get(), nid, -1);
                let old =
                    Owned::new(sys::X509_delete_ext(copy.get(), index), sys::X509_EXTENSION_free);
                let critical = old.map_or(0, |old| sys::X509_EXTENSION_get_critical(old.get()));
                let value = der::wrap(der::OCTET_STRING, &[&value]);
                let value =
                    Owned::parse(&value, sys::d2i_ASN1_OCTET_STRING, sys::ASN1_OCTET_STRING_free)?;
                let new =
                    sys::X509_EXTENSION_create_by_NID(ptr::null_mut(), nid, critical, value.get());
                let new = Owned::new(new, sys::X509_EXTENSION_free)?;
                if sys::X509_add_ext(copy.get(), new.get(), -1) != 1 {
                    return None;
                }
            }
            Some(X509(copy))
        }
    }
}

impl Crl {
    pub(super) fn parse(der: &[u8]) -> Option<Crl> {
        // SAFETY: The two functions belong together.
        unsafe { Owned::parse(der, sys::d2i_X509_CRL, sys::X509_CRL_free) }.map(Crl)
    }
}

/// Validates exactly this path, from the peer's certificate to the anchor, as RFC 5280 describes.
///
/// The caller must check key usage and the strength of the algorithms.
pub(super) fn verify_path(path: &[&[u8]], now_s: i64) -> Result<(), CertificateError> {
    // Numbering the keys leaves AWS-LC no other path to find, even where subjects repeat.
    let numbered = path.iter().enumerate().map(|(depth, der)| {
        X509::parse(der)?.with_key_ids(&depth.to_be_bytes(), &(depth + 1).to_be_bytes())
    });
    match numbered.collect::<Option<Vec<_>>>().as_deref() {
        Some([leaf, between @ .., anchor]) => verify(leaf, between, anchor, None, now_s),
        _ => Err(CertificateError::BadEncoding),
    }
}

/// Checks that `crl` is signed by `issuer`, covers `certificate` and does not list it.
///
/// The caller must check the dates of the list.
pub(super) fn verify_not_revoked(
    certificate: &X509,
    issuer: &X509,
    crl: &Crl,
    now_s: i64,
) -> Result<(), CertificateError> {
    let copy = certificate
        .names_issuer(certificate)
        .then(|| certificate.with_key_ids(b"subject", issuer.key_id().unwrap_or(b"issuer")));
    verify(copy.flatten().as_ref().unwrap_or(certificate), &[], issuer, Some(crl), now_s)
}

fn verify(
    leaf: &X509,
    intermediates: &[X509],
    anchor: &X509,
    crl: Option<&Crl>,
    now_s: i64,
) -> Result<(), CertificateError> {
    let no_memory = || refusal(sys::X509_V_ERR_OUT_OF_MEM);
    let untrusted = stack(intermediates.iter().map(|one| one.0.get())).ok_or_else(no_memory)?;
    let trusted = stack([anchor.0.get()]).ok_or_else(no_memory)?;
    let crls = stack(crl.map(|crl| crl.0.get())).ok_or_else(no_memory)?;
    let checks =
        if crl.is_some() { sys::X509_V_FLAG_CRL_CHECK } else { sys::X509_V_FLAG_POLICY_CHECK };
    // PARTIAL_CHAIN allows an anchor that is not self-signed.
    let flags = checks | sys::X509_V_FLAG_TRUSTED_FIRST | sys::X509_V_FLAG_PARTIAL_CHAIN;
    // SAFETY: The context borrows the store, the stacks and their elements. It is declared after
    // them and therefore dropped first; only the policies are copied.
    // Each stack holds the type of object that its parameter expects.
    unsafe {
        let store = Owned::new(sys::X509_STORE_new(), sys::X509_STORE_free);
        let store = store.ok_or_else(no_memory)?;
        let context = Owned::new(sys::X509_STORE_CTX_new(), sys::X509_STORE_CTX_free);
        let context = context.ok_or_else(no_memory)?;
        let ctx = context.get();
        if sys::X509_STORE_CTX_init(ctx, store.get(), leaf.0.get(), untrusted.get().cast()) != 1 {
            return Err(no_memory());
        }
        // Without an initial policy, AWS-LC fails on every path that requires an explicit one.
        let policies = stack([sys::OBJ_nid2obj(sys::NID_any_policy)]).ok_or_else(no_memory)?;
        let parameters = sys::X509_STORE_CTX_get0_param(ctx);
        if sys::X509_VERIFY_PARAM_set1_policies(parameters, policies.get().cast()) != 1 {
            return Err(no_memory());
        }
        sys::X509_STORE_CTX_set0_trusted_stack(ctx, trusted.get().cast());
        sys::X509_STORE_CTX_set0_crls(ctx, crls.get().cast());
        sys::X509_STORE_CTX_set_flags(ctx, c_ulong::from(flags.cast_unsigned()));
        sys::X509_STORE_CTX_set_time_posix(ctx, 0, now_s);
        sys::X509_STORE_CTX_set_verify_cb(ctx, Some(tolerate));
        let verified = sys::X509_verify_cert(ctx);
        sys::ERR_clear_error();
        if verified != 1 {
            return Err(refusal(sys::X509_STORE_CTX_get_error(ctx)));
        }
        let length = sys::OPENSSL_sk_num(sys::X509_STORE_CTX_get0_chain(ctx).cast());
        (length == intermediates.len() + 2).then_some(()).ok_or(CertificateError::UnknownIssuer)
    }
}

/// Builds a stack that borrows its elements.
fn stack<T>(elements: impl IntoIterator<Item = *mut T>) -> Option<Owned<sys::OPENSSL_STACK>> {
    // SAFETY: `OPENSSL_sk_free` releases the stack but not its elements, which are only stored.
    unsafe {
        let stack = Owned::new(sys::OPENSSL_sk_new_null(), sys::OPENSSL_sk_free)?;
        let push = |element: *mut T| sys::OPENSSL_sk_push(stack.get(), element.cast::<c_void>());
        elements.into_iter().map(push).all(|length| length != 0).then_some(stack)
    }
}

/// The callback that lets validation continue after the errors that Java does not report.
///
/// Java takes only the name and the key from a trust anchor. It also allows clock skew in the dates
/// of a revocation list, which the caller of [`verify_not_revoked`] checks for that reason.
unsafe extern "C" fn tolerate(ok: c_int, ctx: *mut sys::X509_STORE_CTX) -> c_int {
    if ok == 1 {
        return 1;
    }
    // SAFETY: AWS-LC passes the context of the running validation.
    let (error, depth, length) = unsafe {
        let length = sys::OPENSSL_sk_num(sys::X509_STORE_CTX_get0_chain(ctx).cast());
        (sys::X509_STORE_CTX_get_error(ctx), sys::X509_STORE_CTX_get_error_depth(ctx), length)
    };
    // A path without an anchor has failed before any of the errors below can occur.
    let at_anchor = depth > 0 && usize::try_from(depth + 1) == Ok(length);
    c_int::from(match error {
        sys::X509_V_ERR_CRL_HAS_EXPIRED | sys::X509_V_ERR_CRL_NOT_YET_VALID => true,
        sys::X509_V_ERR_CERT_HAS_EXPIRED
        | sys::X509_V_ERR_CERT_NOT_YET_VALID
        | sys::X509_V_ERR_INVALID_CA
        | sys::X509_V_ERR_PATH_LENGTH_EXCEEDED
        | sys::X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION => at_anchor,
        _ => false,
    })
}

/// Translates an error code, because rustls derives the TLS alert from the variant.
fn refusal(code: c_int) -> CertificateError {
    match code {
        sys::X509_V_ERR_CERT_HAS_EXPIRED => CertificateError::Expired,
        sys::X509_V_ERR_CERT_NOT_YET_VALID => CertificateError::NotValidYet,
        sys::X509_V_ERR_CERT_REVOKED => CertificateError::Revoked,
        sys::X509_V_ERR_CERT_SIGNATURE_FAILURE => CertificateError::BadSignature,
        sys::X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION => {
            CertificateError::UnhandledCriticalExtension
        }
        sys::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT
        | sys::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
        | sys::X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT
        | sys::X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN => CertificateError::UnknownIssuer,
        sys::X509_V_ERR_INVALID_CA => {
            other("it or an intermediate was signed by a certificate that is not a CA")
        }
        _ => {
            // SAFETY: The function returns a static string for every code.
            let text = unsafe { CStr::from_ptr(sys::X509_verify_cert_error_string(code.into())) };
            other(&text.to_string_lossy())
        }
    }
}

/// Returns an error for a reason that rustls has no variant for.
pub(super) fn other(reason: &str) -> CertificateError {
    let error: Box<dyn std::error::Error + Send + Sync> = reason.into();
    CertificateError::Other(OtherError(error.into()))
}
