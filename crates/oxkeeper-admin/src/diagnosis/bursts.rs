//! Findings about events that are harmless alone, but not in numbers.
//!
//! A burst is a problem while it goes on, and then a warning until it is ten minutes old.

use std::fmt;

use oxkeeper_api::report::Recent;
use oxkeeper_host::units::{duration, grouped};

use crate::answers::Mode;
use crate::ensemble::Server;
use crate::problem::{Kind, Problem, Severity};
use crate::thresholds::{
    BURST_PAUSE_MS, ELECTIONS, EXPIRED_SESSIONS, FAILED_REQUESTS, NEWER_CLIENTS,
    REFUSED_CONNECTIONS, RESTARTS, ROUTINE_PERCENT,
};

/// Events that have reached their threshold. The graver of two bursts is the greater.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Burst {
    severity: Severity,
    last_10_minutes: u64,
    last_minute: u64,
    age_ms: u64,
}

impl Burst {
    fn new(recent: Recent, is_ongoing: bool) -> Burst {
        let Recent { last_minute, last_10_minutes, age_ms, .. } = recent;
        let (severity, age_ms) = (Severity::problem_if(is_ongoing), age_ms.unwrap_or(0));
        Burst { severity, last_10_minutes, last_minute, age_ms }
    }

    /// Judges elections or restarts. Timeouts and back-offs can stretch a storm of these, so twice
    /// the threshold in ten minutes counts too, until a minute passes without another.
    fn of_failures(recent: Recent, threshold: u64) -> Option<Burst> {
        let is_lasting = recent.last_minute > 0 && recent.last_10_minutes >= 2 * threshold;
        let is_ongoing = recent.last_minute >= threshold || is_lasting;
        (recent.last_10_minutes >= threshold).then(|| Burst::new(recent, is_ongoing))
    }

    /// Judges events of clients, with the thresholds for one minute and for ten.
    fn of_clients(recent: Recent, [in_one, in_ten]: [u64; 2]) -> Option<Burst> {
        let is_dense = recent.last_minute >= in_one;
        let is_ongoing = is_dense && recent.age_ms.is_some_and(|ms| ms < BURST_PAUSE_MS);
        (is_dense || recent.last_10_minutes >= in_ten).then(|| Burst::new(recent, is_ongoing))
    }
}

impl fmt::Display for Burst {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let period = if self.last_minute == self.last_10_minutes { "minute" } else { "10 minutes" };
        let (count, age) = (grouped(self.last_10_minutes), duration(self.age_ms));
        write!(f, "{count} in the last {period}, the latest {age} ago")
    }
}

/// Raises `threshold` to the number of events that is routine among `total`.
fn scaled(threshold: u64, total: u64) -> u64 {
    threshold.max(total.saturating_mul(ROUTINE_PERCENT.into()) / 100)
}

/// Reports repeated elections. Several members count each one, so the highest count is used.
pub(crate) fn elections(servers: &[Server]) -> Option<Problem> {
    // A planned restart of an Apache ZooKeeper leader looks like a crash. A member without evidence
    // counts planned elections too, and a rolling restart can cause one for each member.
    let apache = servers.iter().filter(|server| server.is_apache()).count() as u64;
    let reported =
        Vec::from_iter(servers.iter().filter_map(|it| Some(it.evidence()?.unplanned_elections)));
    let (counts, planned, what) = match reported.is_empty() {
        true => (
            servers.iter().map(|it| it.tracked.elections).collect(),
            servers.len() as u64,
            "elections",
        ),
        false => (reported, apache, "unplanned elections"),
    };
    let threshold = ELECTIONS.max(planned + 1);
    let burst = counts.into_iter().filter_map(|it| Burst::of_failures(it, threshold)).max()?;
    let text = format!("there were repeated {what}: {burst}");
    let advice = "Look for the causes in `oxkeeper events` or the logs";
    Some(Problem::of_ensemble(Kind::RepeatedElections, text).advise(advice).rated(burst.severity))
}

pub(super) fn restarts(server: &Server) -> Option<Problem> {
    let burst = Burst::of_failures(server.evidence()?.unplanned_restarts, RESTARTS)?;
    let text = format!("it had repeated restarts without an orderly stop: {burst}");
    let advice = "Read its log, and look for out-of-memory kills";
    Some(Problem::of(server, Kind::RepeatedRestarts, text).advise(advice).rated(burst.severity))
}

/// Reports crashes that are spread over the members. Each also erases a count of elections.
pub(super) fn scattered_restarts(servers: &[Server]) -> Option<Problem> {
    let counts =
        servers.iter().filter_map(|it| Some(it.evidence()?.unplanned_restarts.last_10_minutes));
    let total = counts.clone().fold(0, u64::saturating_add);
    let text =
        format!("the members had {total} restarts without an orderly stop in the last 10 minutes");
    let advice = "Read their logs, and look for out-of-memory kills";
    (counts.max()? < RESTARTS && RESTARTS <= total).then(|| {
        Problem::of_ensemble(Kind::RepeatedRestarts, text).advise(advice).rated(Severity::Warning)
    })
}

pub(super) fn rejoins(server: &Server) -> Option<Problem> {
    let burst = Burst::of_failures(server.evidence()?.unplanned_rejoins, RESTARTS)?;
    let text = format!("it has repeatedly dropped out of the quorum: {burst}");
    let advice = "Look for the causes in `oxkeeper events` or its log";
    Some(Problem::of(server, Kind::RepeatedRejoins, text).advise(advice).rated(burst.severity))
}

/// Reports expired sessions. Members count only their own local sessions, so there may be more.
pub(super) fn expired_sessions(servers: &[Server]) -> Option<Problem> {
    let clients = servers.iter().filter_map(|it| it.summary.clients).fold(0, u64::saturating_add);
    let thresholds = [scaled(EXPIRED_SESSIONS, clients); 2];
    let expired =
        |it: &Server| it.evidence().map_or(it.tracked.expired_sessions, |it| it.expired_sessions);
    let burst = servers.iter().filter_map(|it| Burst::of_clients(expired(it), thresholds)).max()?;
    let text = format!("many sessions have expired: at least {burst}");
    let advice = "Look for them in `oxkeeper sessions --ended` or the logs";
    // Scripts often exit without closing a session, which harms nobody if it has no ephemerals.
    let owners = servers.iter().filter_map(|it| Some(it.evidence()?.expired_owners.last_minute));
    let severity = burst.severity.min(Severity::problem_if(owners.max() != Some(0)));
    Some(Problem::of_ensemble(Kind::ExpiredSessions, text).advise(advice).rated(severity))
}

/// Reports the connections and requests that one server has turned down.
pub(super) fn of_clients(server: &Server) -> Vec<Problem> {
    let mut found = Vec::new();
    let mut add = |kind, severity, text: String, advice: &str| {
        found.push(Problem::of(server, kind, text).advise(advice).rated(severity));
    };
    let refused =
        server.evidence().map_or(server.tracked.refused_connections, |it| it.refused_connections);
    if let Some(burst) = Burst::of_clients(refused, [REFUSED_CONNECTIONS; 2]) {
        let text = format!(
            "it has refused connections because of a limit such as maxClientCnxns: {burst}"
        );
        let advice = "Read its log, and run `oxkeeper sessions --by-host`";
        add(Kind::RefusedConnections, burst.severity, text, advice);
    }
    let Some(evidence) = server.evidence() else { return found };
    let refusals = evidence.refusals;
    if let Some(burst) = Burst::of_clients(refusals.tls, [REFUSED_CONNECTIONS; 2]) {
        let text = format!("connections have failed because of TLS: {burst}");
        let advice = "The usual causes are an expired or untrusted certificate, and TLS on only \
                      one side. Its log names the clients and the error";
        add(Kind::FailedHandshakes, burst.severity, text, advice);
    }
    if let Some(burst) = Burst::of_clients(refusals.authentication, [REFUSED_CONNECTIONS; 2]) {
        let text =
            format!("it has closed connections because their login failed or was missing: {burst}");
        let advice = "Check the credentials of the hosts that have these errors in `oxkeeper top`";
        add(Kind::FailedLogins, burst.severity, text, advice);
    }
    // A learner refuses such clients whenever it lags. Only a leader knows that nobody has more.
    if (server.leads() || server.mode() == Some(Mode::Standalone))
        && let Some(burst) = Burst::of_clients(refusals.newer_zxid, [NEWER_CLIENTS; 2])
    {
        let text =
            format!("it has refused clients that have seen a newer zxid than its own: {burst}");
        let advice = "Their history is not here, as after a restore or the loss of all data. If \
                      the present data is right, restart those clients. Its log has their \
                      addresses";
        add(Kind::NewerClients, burst.severity, text, advice);
    }
    for (recent, what) in [
        (evidence.quota_refusals, "a hard quota has refused writes"),
        (evidence.throttled_requests, "it has throttled requests that waited too long"),
    ] {
        if let Some(burst) = Burst::of_clients(recent, [REFUSED_CONNECTIONS; 2]) {
            let advice =
                "`oxkeeper top` names the hosts, and the leader's log names a quota's path";
            add(Kind::RefusedRequests, Severity::Warning, format!("{what}: {burst}"), advice);
        }
    }
    let requests = [evidence.requests.last_minute, evidence.requests.last_10_minutes];
    let thresholds = requests.map(|total| scaled(FAILED_REQUESTS, total));
    if let Some(burst) = Burst::of_clients(evidence.failed_requests, thresholds) {
        let text = format!("many requests have failed: {burst}");
        let advice = "`oxkeeper top` names the errors and hosts";
        add(Kind::FailingRequests, burst.severity, text, advice);
    }
    if let Some(burst) = Burst::of_clients(evidence.oversized_requests, [1; 2]) {
        let text =
            format!("it has closed connections because of a request above jute.maxbuffer: {burst}");
        let advice = "`oxkeeper events` shows the super user the path and the client";
        add(Kind::OversizedRequest, Severity::Warning, text, advice);
    }
    found
}
