//! Computes the condition `CertificateValid`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use oxkeeper_admin::ensemble::Unreachable;
use oxkeeper_client::{Access, Stream};
use oxkeeper_operator_core::api::{Cluster, TlsMode};
use oxkeeper_operator_core::model::{Check, Seconds, timestamp};
use oxkeeper_operator_core::plan::{EXPIRES_SOON, NOT_RELOADED};
use oxkeeper_security::certificate::Certificate;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::time::timeout;

use super::members::{ANSWER_LIMIT, Member};
use crate::context::now;
use crate::error::{Error, Result};
use crate::objects::Objects;
use crate::tls::{Credentials, Source, host_name};

/// The longest time before its expiry at which a certificate is reported.
const WARNING_TIME: Seconds = 14 * 24 * 3600;
/// The time that the kubelets and the servers get to load a renewed certificate.
const RELOAD_TIME: Duration = Duration::from_secs(180);

/// The certificates that the spec and the pods of a cluster name, or why they cannot be used.
pub struct Secrets(BTreeMap<Source, Result<Credentials, String>>);

impl Secrets {
    pub async fn load(objects: &Objects, cluster: &Cluster, members: &[Member]) -> Result<Secrets> {
        let wanted = (cluster.spec.tls.mode != TlsMode::Plain).then(|| Source::of(cluster));
        let sources: BTreeSet<_> =
            members.iter().filter_map(|it| it.source.clone()).chain(wanted).collect();
        let mut loaded = BTreeMap::new();
        for source in sources {
            let credentials = match source.load(objects).await {
                Err(Error::Other(problem)) => Err(problem),
                result => Ok(result?),
            };
            loaded.insert(source, credentials);
        }
        Ok(Secrets(loaded))
    }

    /// Returns the usable TLS settings, with those from `preferred` first.
    pub fn candidates(&self, preferred: Option<&Source>) -> Vec<Access> {
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|(source, _)| Some(*source) != preferred);
        all.into_iter()
            .filter_map(|(_, loaded)| Some(loaded.as_ref().ok()?.access.clone()))
            .collect()
    }
}

/// The progress of the current certificate toward the servers.
pub struct Renewal {
    certificate: CertificateDer<'static>,
    first_seen: Instant,
    /// Whether all servers have presented the certificate.
    is_complete: bool,
}

/// Examines the certificate that the spec names. Returns `None` if the spec has no TLS.
pub async fn check(
    cluster: &Cluster,
    secrets: &Secrets,
    members: &[Member],
    renewal: &mut Option<Renewal>,
) -> Option<Check> {
    let source = Source::of(cluster);
    let credentials =
        match secrets.0.get(&source).filter(|_| cluster.spec.tls.mode != TlsMode::Plain)? {
            Ok(credentials) => credentials,
            Err(problem) => return Some(Check::fail("SecretUnusable", problem)),
        };
    let chain: Vec<_> =
        CertificateDer::pem_slice_iter(&credentials.chain).map_while(Result::ok).collect();
    let mut check = examine(cluster, credentials, &chain);
    if check.passed == Some(true) {
        renewal.take_if(|renewal| renewal.certificate != chain[0]);
        let (certificate, first_seen) = (chain[0].clone(), Instant::now());
        let renewal =
            renewal.get_or_insert(Renewal { certificate, first_seen, is_complete: false });
        let users: Vec<_> =
            members.iter().filter(|it| it.source.as_ref() == Some(&source)).collect();
        check = renewal.check(&credentials.access, &users).await.unwrap_or(check);
    }
    check.message = format!("The certificate in the Secret {} {}", source.secret, check.message);
    Some(check)
}

/// Examines the files. The message continues a sentence that begins with the certificate.
fn examine(cluster: &Cluster, credentials: &Credentials, chain: &[CertificateDer<'_>]) -> Check {
    let Some(certificate) = chain.first().and_then(|der| Certificate::read(der).ok()) else {
        return Check::fail("SecretUnusable", "cannot be parsed. Store it in tls.crt as PEM.");
    };
    let dates = check_dates(certificate.validity_s(), now());
    let mut hosts = (0..cluster.spec.replicas)
        .map(|ordinal| host_name(cluster, &format!("{}-{ordinal}", cluster.name)));
    if dates.passed == Some(false) && dates.reason != EXPIRES_SOON {
        dates
    } else if let Some(host) = hosts.find(|host| !certificate.matches_host(host)) {
        let all = host_name(cluster, "*");
        Check::fail("WrongNames", format!("is not valid for {host}. Issue one for {all}."))
    } else if let Err(error) = credentials.trust.check(chain) {
        // Some of these errors contain the current time, which would change the status in each pass.
        tracing::debug!("The certificate of {} is not trusted: {error}", cluster.name);
        let message = "would be refused by the members. It must allow client authentication, and \
                       come from a valid authority in ca.crt or tls.trustBundle.";
        Check::fail("NotTrusted", message)
    } else {
        dates
    }
}

fn check_dates((first, last): (Seconds, Seconds), now: Seconds) -> Check {
    let (start, end) = (timestamp(first), timestamp(last));
    // cert-manager renews when a third of the lifetime remains, however short that is.
    let warning_time = WARNING_TIME.min((last - first) / 4);
    if last < now {
        Check::fail("Expired", format!("expired at {end}. Renew it."))
    } else if now < first {
        Check::fail("NotYetValid", format!("is not valid before {start}. Check the clocks."))
    } else if last - now < warning_time {
        Check::fail(EXPIRES_SOON, format!("expires at {end}. Renew it; no restart is needed."))
    } else {
        Check::pass("Valid", format!("is valid until {end}."))
    }
}

impl Renewal {
    /// Reports a server that should have loaded the certificate by now, and has not.
    async fn check(&mut self, access: &Access, members: &[&Member]) -> Option<Check> {
        if self.is_complete || self.first_seen.elapsed() < RELOAD_TIME {
            return None;
        }
        let results = join_all(members.iter().map(|it| self.is_presented_by(it, access))).await;
        self.is_complete = results.iter().all(|result| *result == Some(true));
        let name = &members[results.iter().position(|result| *result == Some(false))?].name;
        let message = format!(
            "has not been loaded by {name}, which presents another one. See `kubectl logs {name}`."
        );
        Some(Check::fail(NOT_RELOADED, message))
    }

    /// Returns `None` if the server cannot be reached.
    async fn is_presented_by(&self, member: &Member, access: &Access) -> Option<bool> {
        match timeout(ANSWER_LIMIT / 2, access.connect(member.target.as_ref()?)).await.ok()? {
            Ok(Stream::Tls(stream)) => {
                Some(*stream.get_ref().1.peer_certificates()?.first()? == self.certificate)
            }
            Ok(Stream::Plain(_)) => None,
            Err(error) => matches!(error.into(), Unreachable::Certificate(_)).then_some(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_expires_soon_only_after_its_renewal_was_due() {
        for (lifetime_hours, age_hours, reason) in [
            (24, -1, "NotYetValid"),
            (24, 17, "Valid"),
            (24, 19, EXPIRES_SOON),
            (24, 25, "Expired"),
            (365 * 24, 350 * 24, "Valid"),
            (365 * 24, 352 * 24, EXPIRES_SOON),
        ] {
            assert_eq!(check_dates((0, lifetime_hours * 3600), age_hours * 3600).reason, reason);
        }
    }
}
