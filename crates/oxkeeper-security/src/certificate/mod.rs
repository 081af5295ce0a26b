//! What a certificate says, in the words that Java has for it.

mod client_id;
mod host;
mod name;
mod policy;

use std::net::IpAddr;

use thiserror::Error;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{DistributionPointName, GeneralName, ParsedExtension};
use x509_parser::oid_registry::{
    OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER, OID_X509_EXT_CRL_DISTRIBUTION_POINTS,
    OID_X509_EXT_KEY_USAGE, OID_X509_EXT_SUBJECT_ALT_NAME, OID_X509_EXT_SUBJECT_KEY_IDENTIFIER,
};
use x509_parser::prelude::FromDer;
use x509_parser::x509::X509Version;

pub use client_id::{ClientId, ClientIdError, CompiledClientId};

/// A certificate that was taken apart. Nobody has checked who signed it.
#[derive(Debug)]
pub struct Certificate<'a>(X509Certificate<'a>);

/// The bytes are no certificate.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("a certificate cannot be read: {0}")]
pub struct CertificateError(String);

impl<'a> Certificate<'a> {
    /// From its DER form.
    pub fn read(der: &'a [u8]) -> Result<Certificate<'a>, CertificateError> {
        match X509Certificate::from_der(der) {
            Ok(([], certificate)) if name::rfc2253(certificate.subject.as_raw()).is_some() => {
                Ok(Certificate(certificate))
            }
            Ok(([], _)) => {
                Err(CertificateError("its subject is not a valid distinguished name".into()))
            }
            Ok((rest, _)) => {
                Err(CertificateError(format!("it is followed by {} extra bytes", rest.len())))
            }
            Err(error) => Err(CertificateError(error.to_string())),
        }
    }

    /// The subject as Java's `X500Principal.getName()` writes it: `CN=client,O=ops`. Stored ACLs of scheme `x509`
    /// have this form.
    pub fn subject(&self) -> String {
        name::rfc2253(self.raw_subject()).expect("it was read")
    }

    /// Returns the subject for a message: in quotes, escaped, and of bounded length.
    pub(crate) fn quoted_subject(&self) -> String {
        name::quoted(self.raw_subject())
    }

    /// Returns the issuer in the form of [`Certificate::quoted_subject`].
    pub(crate) fn quoted_issuer(&self) -> String {
        name::quoted(self.raw_issuer())
    }

    /// First and last second in which it is valid, in Unix time.
    pub fn validity_s(&self) -> (i64, i64) {
        let validity = self.0.validity();
        (validity.not_before.timestamp(), validity.not_after.timestamp())
    }

    /// Where lists of revoked certificates are that may name this one. Only HTTP; none if it does not say.
    pub fn crl_urls(&self) -> Vec<&'a str> {
        let mut urls = self.distribution_point_urls();
        urls.retain(|url| url.starts_with("http://") || url.starts_with("https://"));
        urls
    }

    /// Returns the URLs of its revocation lists. Those with the schemes `http` and `file` can be
    /// fetched. Others are returned only if there is no such URL, so that the log names the cause.
    pub(crate) fn distribution_points(&self) -> Vec<&'a str> {
        let (supported, others): (Vec<_>, _) =
            self.distribution_point_urls().into_iter().partition(|url| {
                let scheme = url.split(':').next().unwrap_or_default();
                scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("file")
            });
        if supported.is_empty() { others } else { supported }
    }

    fn distribution_point_urls(&self) -> Vec<&'a str> {
        let Some(ParsedExtension::CRLDistributionPoints(points)) =
            self.extension(&OID_X509_EXT_CRL_DISTRIBUTION_POINTS)
        else {
            return Vec::new();
        };
        let names = points.iter().filter_map(|point| match &point.distribution_point {
            Some(DistributionPointName::FullName(names)) => Some(names),
            _ => None,
        });
        let url = |name: &GeneralName<'a>| match name {
            GeneralName::URI(url) => Some(*url),
            _ => None,
        };
        names.flatten().filter_map(url).collect()
    }

    /// Returns the DNS names and IP addresses that [`Certificate::matches_host`] compares with, or
    /// the subject if it has none, as text for a message.
    pub fn describe_hosts(&self) -> String {
        let host = |name: GeneralName<'_>| match name {
            GeneralName::DNSName(name) => Some(name.escape_debug().to_string()),
            GeneralName::IPAddress(bytes) => {
                let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
                address.ok().map(|address| address.to_string())
            }
            _ => None,
        };
        let hosts: Vec<_> = self.alternative_names().into_iter().filter_map(host).collect();
        if hosts.is_empty() { self.subject().escape_debug().to_string() } else { hosts.join(", ") }
    }

    /// Whether it is one for this host: a name, or an address with or without brackets. See the module `host`.
    pub fn matches_host(&self, host: &str) -> bool {
        host::matches(host, &self.alternative_names(), self.raw_subject())
    }

    /// Whether it may issue others: of version 1 all may, since they cannot say it.
    pub(crate) fn is_issuer(&self) -> bool {
        let may_sign = match self.extension(&OID_X509_EXT_KEY_USAGE) {
            None => true,
            Some(ParsedExtension::KeyUsage(usage)) => usage.key_cert_sign(),
            Some(_) => false,
        };
        !self.has_extensions() || self.is_ca() && may_sign
    }

    /// Whether it says that it is one of an authority.
    pub(crate) fn is_ca(&self) -> bool {
        self.0.basic_constraints().ok().flatten().is_some_and(|constraints| constraints.value.ca)
    }

    /// Whether it is of version 3: older ones have no extensions.
    pub(crate) fn has_extensions(&self) -> bool {
        self.0.version() == X509Version::V3
    }

    /// Returns whether `now_s`, in Unix time, lies in its validity period.
    pub(crate) fn is_valid_at(&self, now_s: i64) -> bool {
        let (first_s, last_s) = self.validity_s();
        (first_s..=last_s).contains(&now_s)
    }

    /// Returns whether it names `other` as its issuer. Key identifiers tell apart authorities with
    /// the same subject. The signature is not checked.
    pub(crate) fn names_issuer(&self, other: &Certificate<'_>) -> bool {
        self.names_key_id_of(other) != Some(false) && self.raw_issuer() == other.raw_subject()
    }

    /// Returns whether it names the key identifier of `other`, or `None` if either has none.
    pub(crate) fn names_key_id_of(&self, other: &Certificate<'_>) -> Option<bool> {
        let authority = self.extension(&OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER);
        match (authority?, other.extension(&OID_X509_EXT_SUBJECT_KEY_IDENTIFIER)?) {
            (
                ParsedExtension::AuthorityKeyIdentifier(authority),
                ParsedExtension::SubjectKeyIdentifier(id),
            ) => authority.key_identifier.as_ref().map(|named| named.0 == id.0),
            _ => None,
        }
    }

    /// Returns whether both have the same key, subject and alternative names.
    pub(crate) fn has_same_holder_as(&self, other: &Certificate<'_>) -> bool {
        self.public_key() == other.public_key()
            && self.comparable_subject() == other.comparable_subject()
            && self.alternative_names() == other.alternative_names()
    }

    /// Returns whether its issuer is the subject of `other`, as Java compares names.
    pub(crate) fn has_issuer_name_of(&self, other: &Certificate<'_>) -> bool {
        self.raw_issuer() == other.raw_subject()
            || self.comparable_issuer() == other.comparable_subject()
    }

    /// Returns whether its authority key identifier, if any, allows `anchor` as its issuer.
    /// Source: OpenJDK's `AdaptableX509CertSelector`.
    pub(crate) fn fits_identifiers_of(&self, anchor: &Certificate<'_>) -> bool {
        let Some(ParsedExtension::AuthorityKeyIdentifier(authority)) =
            self.extension(&OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER)
        else {
            return true;
        };
        let serial = authority.authority_cert_serial.filter(|_| anchor.has_extensions());
        self.names_key_id_of(anchor) != Some(false)
            && serial.is_none_or(|serial| serial == anchor.0.raw_serial())
    }

    pub(crate) fn comparable_subject(&self) -> Vec<u8> {
        name::comparable(self.raw_subject())
    }

    pub(crate) fn comparable_issuer(&self) -> Vec<u8> {
        name::comparable(self.raw_issuer())
    }

    pub(crate) fn der(&self) -> &'a [u8] {
        self.0.as_raw()
    }

    pub(crate) fn raw_subject(&self) -> &'a [u8] {
        self.0.subject.as_raw()
    }

    pub(crate) fn raw_issuer(&self) -> &'a [u8] {
        self.0.issuer.as_raw()
    }

    /// Its public key with the kind of it: the element `SubjectPublicKeyInfo`.
    pub(crate) fn public_key(&self) -> &'a [u8] {
        self.0.subject_pki.raw
    }

    fn alternative_names(&self) -> Vec<GeneralName<'a>> {
        match self.extension(&OID_X509_EXT_SUBJECT_ALT_NAME) {
            Some(ParsedExtension::SubjectAlternativeName(names)) => names.general_names.clone(),
            _ => Vec::new(),
        }
    }

    fn extension(&self, id: &x509_parser::der_parser::Oid<'_>) -> Option<&ParsedExtension<'a>> {
        self.0.get_extension_unique(id).ok().flatten().map(|extension| extension.parsed_extension())
    }
}
