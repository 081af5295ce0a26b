//! Decides whether a peer's certificate is trusted, as Java's PKIX trust manager does.
//!
//! The module `paths` chooses the paths to try, and two libraries validate them. `webpki` goes first
//! and accepts the usual paths. It implements only the profile of the public web, so AWS-LC decides
//! about everything else: certificate policies, name constraints, RSASSA-PSS, version 1, and
//! authorities that act as peers. AWS-LC cannot decide alone, because it refuses some certificates
//! that both Java and `webpki` accept. A test below lists them.
//!
//! As in Java, a certificate that is itself in the trust store is accepted. If it may not issue
//! certificates, it vouches only for itself; otherwise trusted clients could impersonate each other.
//! `tests/vectors/verdicts.txt` records Java's decision about each kind of certificate.

use std::time::Duration;

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, DistinguishedName, Error};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, VerifiedPath};

use super::aws_lc::{self, X509};
use super::paths::{self, Path};
use super::revocation::Revocation;
use crate::certificate::Certificate;

/// Maximum number of certificates that a peer may present, as in Java. It bounds the work.
const MAX_CHAIN_LENGTH: usize = 10;

/// The contents of a trust store, and the revocation lists that apply to them.
pub struct Trust {
    /// All certificates of the trust store.
    trusted: Vec<CertificateDer<'static>>,
    /// Their subjects in the same order, in the form in which names are compared.
    subjects: Vec<Option<Vec<u8>>>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    /// `None` if revocation is not checked.
    revocation: Option<Revocation>,
}

/// What a certificate must be good for. Source: RFC 5280, 4.2.1.12.
#[derive(Clone, Copy, Debug)]
pub(super) enum Usage {
    Server,
    Client,
}

impl Trust {
    pub(super) fn new(
        trusted: Vec<CertificateDer<'static>>,
        algorithms: WebPkiSupportedAlgorithms,
        revocation: Option<Revocation>,
    ) -> Trust {
        let subject = |der: &CertificateDer<'_>| {
            Certificate::read(der).ok().map(|it| it.comparable_subject())
        };
        let subjects = trusted.iter().map(subject).collect();
        Trust { trusted, subjects, algorithms, revocation }
    }

    /// The subjects of all that is trusted. Java's clients look among their certificates for one of these issuers.
    pub(super) fn names(&self) -> Vec<DistinguishedName> {
        let name = |der: &CertificateDer<'_>| {
            Some(Certificate::read(der).ok()?.raw_subject().to_vec().into())
        };
        self.trusted.iter().filter_map(name).collect()
    }

    /// The subjects of the trusted CAs that have no list, if lists are read from files.
    pub(super) fn cas_without_list(&self) -> Vec<String> {
        let lists = self.revocation.as_ref().map_or(&[][..], |it| &it.configured);
        let trusted = self.trusted.iter().filter_map(|der| Certificate::read(der).ok());
        let lacks_list = |ca: &Certificate<'_>| {
            !lists.is_empty() && lists.iter().all(|list| list.issuer != ca.raw_subject())
        };
        trusted.filter(|it| it.is_ca() && lacks_list(it)).map(|ca| ca.quoted_subject()).collect()
    }

    /// Checks the certificate `own`. The peer has sent `others` to link it to a trusted issuer.
    pub(super) fn check(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
        usage: Usage,
    ) -> Result<(), Error> {
        if others.len() >= MAX_CHAIN_LENGTH {
            let reason = format!("the chain has more than {MAX_CHAIN_LENGTH} certificates");
            return Err(aws_lc::other(&reason).into());
        }
        let certificate = Certificate::read(own).map_err(|_| CertificateError::BadEncoding)?;
        let now_s = unix_seconds(now);
        match certificate.validity_s() {
            (first_s, _) if now_s < first_s => return Err(CertificateError::NotValidYet.into()),
            (_, last_s) if now_s > last_s => return Err(CertificateError::Expired.into()),
            _ if self.trusted.contains(own) => return Ok(()),
            _ => {}
        }
        if !certificate.is_good_for(matches!(usage, Usage::Server)) {
            return Err(CertificateError::InvalidPurpose.into());
        }
        self.with_path(certificate, others, now, |path| match &self.revocation {
            Some(revocation) => Ok(revocation.check(path, now_s)?),
            None => Ok(()),
        })
    }

    /// Returns whether a current list revokes a certificate of `chain`, which a handshake has
    /// accepted earlier. It never waits for a list.
    pub(super) fn is_revoked(&self, chain: &[CertificateDer<'_>], now: UnixTime) -> bool {
        let (Some(revocation), [own, others @ ..]) = (&self.revocation, chain) else {
            return false;
        };
        let Ok(certificate) = Certificate::read(own) else { return false };
        // A connection can outlive its certificate, whose path is then the one of its last second.
        let last_s = u64::try_from(certificate.validity_s().1).unwrap_or(0);
        let then = now.min(UnixTime::since_unix_epoch(Duration::from_secs(last_s)));
        let revokes = |path: &[&[u8]]| Ok(revocation.revokes(path, unix_seconds(now)));
        !self.trusted.contains(own)
            && self.with_path(certificate, others, then, revokes) == Ok(true)
    }

    /// Finds a valid path from `own` to a certificate of the trust store, and passes it to `judge`.
    fn with_path<'a, T>(
        &self,
        own: Certificate<'a>,
        others: &'a [CertificateDer<'_>],
        now: UnixTime,
        judge: impl FnOnce(&[&[u8]]) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut chain = vec![own];
        for der in others {
            match Certificate::read(der) {
                Ok(other) => chain.push(other),
                // An unusual certificate does no harm unless the path needs it.
                Err(_) if X509::parse(der).is_some() => {}
                Err(_) => return Err(CertificateError::BadEncoding.into()),
            }
        }
        let named = self.named_by(&chain);
        let path = paths::find(&chain, &named, unix_seconds(now), |path| self.validate(path, now))?;
        judge(&encoded(&path))
    }

    /// Refuses a client's certificate with a SHA-224 signature, for which TLS 1.3 has no signature
    /// scheme. Apache ZooKeeper refuses it in TLS 1.3 and accepts it in TLS 1.2.
    ///
    /// Intermediates are not checked, because rustls does not pass the chain together with the
    /// protocol version.
    pub(super) fn check_for_tls13(&self, own: &CertificateDer<'_>) -> Result<(), Error> {
        let certificate = Certificate::read(own).map_err(|_| CertificateError::BadEncoding)?;
        if !certificate.has_sha224_signature() || self.trusted.contains(own) {
            return Ok(());
        }
        let reason = format!(
            "the certificate {} is signed with SHA-224, which TLS 1.3 does not allow; reissue it \
             with SHA-256",
            certificate.quoted_subject()
        );
        Err(aws_lc::other(&reason).into())
    }

    /// Returns the certificates of the trust store whose subject is an issuer in `chain`.
    fn named_by(&self, chain: &[Certificate<'_>]) -> Vec<Certificate<'_>> {
        let issuers: Vec<_> = chain.iter().map(|one| Some(one.comparable_issuer())).collect();
        let named = self.trusted.iter().zip(&self.subjects).filter(|(_, it)| issuers.contains(it));
        named.filter_map(|(der, _)| Certificate::read(der).ok()).collect()
    }

    /// Validates exactly this path.
    fn validate(&self, path: &Path<'_>, now: UnixTime) -> Result<(), CertificateError> {
        if self.is_web_path(path, now) {
            return Ok(());
        }
        aws_lc::verify_path(&encoded(path), unix_seconds(now))?;
        check_policy(path)
    }

    /// Returns whether `webpki` accepts exactly this path.
    fn is_web_path(&self, path: &Path<'_>, now: UnixTime) -> bool {
        let path_der: Vec<_> = encoded(path).into_iter().map(CertificateDer::from).collect();
        let [own, between @ .., anchor] = &path_der[..] else { return false };
        // `webpki` ignores the key usage of issuers and evaluates their constraints only in part.
        if !path[1..=between.len()].iter().all(|one| one.is_issuer() && !one.has_constraints()) {
            return false;
        }
        let (Ok(leaf), Ok(anchor)) =
            (EndEntityCert::try_from(own), webpki::anchor_from_trusted_cert(anchor))
        else {
            return false;
        };
        let only_this = |found: &VerifiedPath<'_>| {
            let used = found.intermediate_certificates().map(|one| one.der());
            used.eq(between.iter().cloned()).then_some(()).ok_or(webpki::Error::UnknownIssuer)
        };
        let (algorithms, anchors) = (self.algorithms.all, [anchor]);
        leaf.verify_for_usage(algorithms, &anchors, between, now, AnyUsage, None, Some(&only_this))
            .is_ok()
    }
}

fn encoded<'a>(path: &Path<'a>) -> Vec<&'a [u8]> {
    path.iter().map(|one| one.der()).collect()
}

/// Refuses a path that AWS-LC accepts although it has weak algorithms, or although Java refuses it.
fn check_policy(path: &Path<'_>) -> Result<(), CertificateError> {
    for (depth, (certificate, issuer)) in path.iter().zip(&path[1..]).enumerate() {
        let is_intermediate = depth > 0;
        let reason = if !certificate.has_strong_signature() {
            "is signed with SHA-1 or another unsupported algorithm; reissue it with SHA-256"
        } else if !issuer.has_strong_key() {
            "is signed with a key that is too short or of an unsupported type"
        } else if certificate.has_critical_policy_qualifier() {
            "has a critical certificate policy with a qualifier"
        } else if is_intermediate && !certificate.is_ca() {
            "has issued a certificate, but is not a certificate authority (CA)"
        } else if is_intermediate && !certificate.allows_intermediates(&path[1..depth]) {
            "has more certificate authorities below it than its path length allows"
        } else if is_intermediate && !certificate.allows_short_name_of(path[0]) {
            "has name constraints that exclude the peer's common name"
        } else {
            continue;
        };
        let subject = certificate.quoted_subject();
        return Err(aws_lc::other(&format!("the certificate {subject} {reason}")));
    }
    Ok(())
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Trust({} certificates)", self.trusted.len())
    }
}

pub(super) fn unix_seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Accepts every extended key usage. Java checks it only in the peer's own certificate, which
/// [`Trust::check`] has done.
struct AnyUsage;

impl ExtendedKeyUsageValidator for AnyUsage {
    fn validate(&self, mut usages: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        usages.try_for_each(|usage| usage.map(drop))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType,
        GeneralSubtree, IsCa, KeyPair, NameConstraints,
    };
    use rustls::crypto::aws_lc_rs::default_provider;
    use x509_parser::pem::Pem;

    use super::*;

    /// Cases in which this server decides otherwise than Java, and why.
    const OTHERWISE: &[(&str, &str)] = &[
        ("sha1", "such signatures can be forged"),
        ("critical-policy-sha1", "such signatures can be forged"),
        ("pss-sha1", "such signatures can be forged"),
        ("issuer-with-rsa-1024", "such keys can be broken"),
        ("outside-of-limits", "limits to names hold for authorities in the trust store as well"),
        ("expired-self-signed", "an end is an end"),
        ("twin-by-client-of-version-1", "a client could issue itself any identity"),
    ];

    /// `tests/vectors/make.sh` made the certificates and asked Java 17.
    #[test]
    fn java_trusts_the_same_certificates_but_for_known_exceptions() {
        let text = include_str!("../../tests/vectors/certificates.pem");
        let names = text.lines().filter_map(|line| line.strip_prefix("# "));
        let blocks =
            Pem::iter_from_buffer(text.as_bytes()).map(|block| block.unwrap().contents.into());
        let known: HashMap<&str, CertificateDer<'static>> = names.zip(blocks).collect();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(1_800_000_000));
        for line in include_str!("../../tests/vectors/verdicts.txt").lines() {
            let words: Vec<&str> = line.split(' ').collect();
            let [client, server, case, trusted, ref chain @ ..] = words[..] else {
                panic!("{line}")
            };
            let algorithms = default_provider().signature_verification_algorithms;
            let trust = Trust::new(vec![known[trusted].clone()], algorithms, None);
            let chain: Vec<_> = chain.iter().map(|name| known[name].clone()).collect();
            for (usage, java) in [(Usage::Client, client), (Usage::Server, server)] {
                let ours = trust.check(&chain[0], &chain[1..], now, usage);
                let otherwise = OTHERWISE.iter().any(|(name, _)| *name == case);
                assert_eq!(ours.is_ok() != otherwise, java == "yes", "{case}, {usage:?}: {ours:?}");
                assert!(!otherwise || ours.is_err(), "{case}: never more than Java");
            }
        }
    }

    /// Java 25 and `webpki` accept each of these, whereas AWS-LC or `check_policy` refuses it.
    #[test]
    fn certificates_that_only_webpki_validates_are_accepted() {
        let usual = &rcgen::PKCS_ECDSA_P256_SHA256;
        // The last number of the extension's object id, and its DER.
        let path_length = Some((19, vec![0x30, 3, 2, 1, 0]));
        let no_policies = Some((32, vec![0x30, 0]));
        let policy_twice = Some((32, vec![0x30, 10, 0x30, 3, 6, 1, 42, 0x30, 3, 6, 1, 42]));
        for (case, algorithm, domain, extension) in [
            ("a CA with ML-DSA", &rcgen::PKCS_ML_DSA_65, None, None),
            ("a user's name with a dot, below a CA for one domain", usual, Some("corp.test"), None),
            ("CA:FALSE with pathlen:0", usual, None, path_length),
            ("an empty list of policies", usual, None, no_policies),
            ("the same policy twice", usual, None, policy_twice),
        ] {
            let mut ca = CertificateParams::default();
            ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            ca.name_constraints = domain.map(|domain| NameConstraints {
                permitted_subtrees: vec![GeneralSubtree::DnsName(domain.into())],
                excluded_subtrees: Vec::new(),
            });
            let key = KeyPair::generate_for(algorithm).unwrap();
            let ca = CertifiedIssuer::self_signed(ca, key).unwrap();
            let mut own = CertificateParams::default();
            own.distinguished_name.push(DnType::CommonName, "ann.lee");
            if let Some((id, value)) = extension {
                let extension = CustomExtension::from_oid_content(&[2, 5, 29, id], value);
                own.custom_extensions.push(extension);
            }
            let own = own.signed_by(&KeyPair::generate().unwrap(), &ca).unwrap();
            let algorithms = default_provider().signature_verification_algorithms;
            let trust = Trust::new(vec![ca.der().clone()], algorithms, None);
            let verdict = trust.check(own.der(), &[], UnixTime::now(), Usage::Client);
            assert_eq!(verdict, Ok(()), "{case}");
        }
    }
}
