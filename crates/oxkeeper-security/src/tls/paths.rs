//! Chooses the paths from a peer's certificate to the trust store that Java would try.
//!
//! This module only proposes paths, and the caller validates each of them. Java has two methods. It
//! takes a chain whose names are in order as it is, and searches any other chain for a path.
//! Source: OpenJDK's `PKIXValidator`, `PKIXCertPathValidator` and `ForwardBuilder`.

use std::collections::VecDeque;

use rustls::CertificateError;

use super::aws_lc::{X509, other};
use crate::certificate::Certificate;

/// Maximum number of intermediates in a path that Java finds by searching.
const MAX_SEARCHED_INTERMEDIATES: usize = 5;
/// Maximum number of signatures that one search follows. It bounds the work.
const MAX_SEARCHED_SIGNATURES: usize = 256;

/// The peer's certificate, the intermediates, and the trust anchor.
pub(super) type Path<'a> = Vec<&'a Certificate<'a>>;

/// Returns the first path that `validate` accepts. `chain` starts with the peer's certificate.
pub(super) fn find<'a>(
    chain: &'a [Certificate<'a>],
    trusted: &'a [Certificate<'a>],
    now_s: i64,
    validate: impl Fn(&Path<'a>) -> Result<(), CertificateError>,
) -> Result<Path<'a>, CertificateError> {
    let anchors = trusted.iter().filter(|one| one.is_issuer());
    let mut refusal = CertificateError::UnknownIssuer;
    if let Some(ordered @ [.., top]) = ordered_part(chain, trusted) {
        for anchor in anchors.filter(|anchor| top.has_issuer_name_of(anchor)) {
            let path = ordered.iter().chain([anchor]).collect();
            match (validate(&path), top.fits_identifiers_of(anchor)) {
                (Ok(()), true) => return Ok(path),
                (Err(error), true) => refusal = error,
                (Ok(()), false) => {
                    refusal = other(
                        "the chain names another certificate of the trusted CA by its key \
                         identifier or serial number; add that one to the trust store",
                    );
                }
                (Err(_), false) => {}
            }
        }
    } else {
        for path in search(chain, anchors) {
            match validate(&path).and_then(|()| check_searched(&path, chain, trusted, now_s)) {
                Ok(()) => return Ok(path),
                Err(error) => refusal = error,
            }
        }
    }
    Err(refusal)
}

/// Returns the part of the chain below the trust store, if the names lead there in order.
fn ordered_part<'a>(
    chain: &'a [Certificate<'a>],
    trusted: &[Certificate<'_>],
) -> Option<&'a [Certificate<'a>]> {
    for (at, certificate) in chain.iter().enumerate() {
        let mut named = trusted.iter().filter(|one| certificate.has_issuer_name_of(one));
        let ends_here = match chain.get(at + 1) {
            Some(next) if !certificate.has_issuer_name_of(next) => return None,
            Some(next) => named.any(|one| one.public_key() == next.public_key()),
            None => named.next().is_some(),
        };
        if ends_here {
            return Some(&chain[..=at]);
        }
    }
    None
}

/// Returns the paths along which names and signatures fit, the shortest first.
///
/// The search goes down from the anchors and only through CAs, so that a peer cannot prolong it with
/// certificates that it has made itself.
fn search<'a>(
    chain: &'a [Certificate<'a>],
    anchors: impl Iterator<Item = &'a Certificate<'a>>,
) -> Vec<Path<'a>> {
    let mut candidates: Vec<(&Certificate<'_>, X509)> = Vec::new();
    for (at, one) in chain.iter().enumerate() {
        let is_new = !candidates.iter().any(|(known, _)| known.der() == one.der());
        if is_new && (at == 0 || one.is_ca() && one.is_issuer()) {
            candidates.extend(X509::parse(one.der()).map(|parsed| (one, parsed)));
        }
    }
    let mut open: VecDeque<Path<'a>> = anchors.map(|anchor| vec![anchor]).collect();
    let (mut found, mut signatures) = (Vec::new(), 0);
    while let Some(above) = open.pop_front() {
        let Some(issuer) = X509::parse(above[0].der()) else { continue };
        for (one, parsed) in &candidates {
            let is_used = above.iter().any(|used| used.der() == one.der());
            if is_used || !one.has_issuer_name_of(above[0]) {
                continue;
            }
            signatures += 1;
            if signatures > MAX_SEARCHED_SIGNATURES {
                return found;
            }
            if parsed.is_signed_by(&issuer) {
                let path = [&[*one], &above[..]].concat();
                if one.der() == chain[0].der() { found.push(path) } else { open.push_back(path) }
            }
        }
    }
    found
}

/// Refuses a valid path that Java's search does not find.
fn check_searched(
    path: &Path<'_>,
    chain: &[Certificate<'_>],
    trusted: &[Certificate<'_>],
    now_s: i64,
) -> Result<(), CertificateError> {
    let [below @ .., top, anchor] = &path[..] else { return Err(CertificateError::UnknownIssuer) };
    let intermediates = below.iter().skip(1).filter(|one| !one.has_issuer_name_of(one));
    let (first_s, last_s) = top.validity_s();
    let outlasts_anchor = !anchor.is_valid_at(first_s) || !anchor.is_valid_at(last_s);
    let repeats = |at: usize| path[..at].iter().any(|one| one.has_same_holder_as(path[at]));
    let reason = if intermediates.count() >= MAX_SEARCHED_INTERMEDIATES {
        "has too many intermediate CAs"
    } else if !below.is_empty() && !anchor.is_valid_at(now_s) {
        "leads to a trusted CA that has expired or is not valid yet"
    } else if !anchor.has_extensions() && outlasts_anchor {
        "is valid for longer than its trusted CA of X.509 version 1 or 2"
    } else if (1..path.len())
        .any(|at| repeats(at) || has_rival(&path[..=at], chain, trusted, now_s))
    {
        "has several certificates with the same subject"
    } else {
        return Ok(());
    };
    Err(other(&format!(
        "the chain is out of order and {reason}; put each issuer after the certificate that it has \
         signed, and remove all others"
    )))
}

/// Returns whether Java's search may give up before it tries the last certificate of `path`.
///
/// Above a certificate with the subject of its issuer, the search ends at the first untrusted CA
/// that has this subject and issuer too. Candidates of equal rank come in an arbitrary order.
fn has_rival(
    path: &[&Certificate<'_>],
    chain: &[Certificate<'_>],
    trusted: &[Certificate<'_>],
    now_s: i64,
) -> bool {
    let [.., last, issuer] = path else { return false };
    let below = &path[..path.len() - 1];
    let rank = |one: &Certificate<'_>| match last.names_key_id_of(one) {
        Some(true) => 0,
        _ if trusted.iter().any(|anchor| one.has_issuer_name_of(anchor)) => 1,
        _ => 2,
    };
    let is_candidate = |one: &Certificate<'_>| {
        (one.is_ca() && one.is_issuer() && one.is_valid_at(now_s))
            && one.allows_intermediates(&below[1..])
            && !below.iter().any(|used| used.has_same_holder_as(one))
            && !trusted.iter().any(|anchor| anchor.der() == one.der())
    };
    let mut twins =
        chain.iter().filter(|one| last.has_issuer_name_of(one) && one.has_issuer_name_of(one));
    last.has_issuer_name_of(last) && twins.any(|one| is_candidate(one) && rank(one) <= rank(issuer))
}
