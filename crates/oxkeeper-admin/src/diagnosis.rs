//! Finds the problems of an ensemble that an operator should act on.
//!
//! A counter that only grows is reported only if each event is a fault in itself, such as a digest
//! mismatch. Otherwise one slow minute would raise an alarm until the next restart.

use oxkeeper_host::units::duration;

use crate::ensemble::{Ensemble, Server, State, Unreachable, lag, voters_in};
use crate::problem::{Kind, Problem, Severity};
use crate::situation::Situation;
use crate::thresholds::MAX_LAG;

mod agreement;
pub(crate) mod bursts;
pub(crate) mod guard;
mod hosts;
mod identity;
mod limits;
mod links;
mod metrics;
#[cfg(test)]
mod outlook_tests;
mod resources;
mod transfer;
mod waiting;
mod waits;

pub use agreement::unlisted_voters;
pub use identity::ensembles;
pub use links::{broken_links, link_problems};
pub use resources::{disk_percent, free_disk_bytes, fsync_p99};

/// The advice for every digest mismatch.
const SEE_DIGESTS: &str = "See \"Digests do not match\" in the manual";

/// Returns all problems and warnings except those of the backup, with causes before symptoms.
pub fn diagnose(ensemble: &Ensemble) -> Vec<Problem> {
    let servers = &ensemble.servers;
    let situation = Situation::of(ensemble.config.as_ref(), servers);
    let mut found = Vec::from_iter(
        situation.map(|it| Problem::of_ensemble(it.kind, it.evidence).advise(it.advice)),
    );
    for server in servers.iter().filter(|server| server.is_known()) {
        found.extend(metrics::lost_tail(server));
        found.extend(why_unavailable(server, servers));
        if let Some(lag) = lag(server, ensemble.leader()).filter(|lag| MAX_LAG < *lag) {
            let text = format!("it is {lag} transactions behind the leader");
            let advice = "Check its disk and network";
            found.push(Problem::of(server, Kind::Lagging, text).advise(advice));
        }
        found.extend(identity::dropped_recovery(server));
        found.extend(metrics::problems(server));
        found.extend(resources::slow_disk(server));
    }
    found.extend(
        missing_followers(ensemble).map(|text| Problem::of_ensemble(Kind::FollowerMissing, text)),
    );
    found.extend(identity::digests(ensemble));
    found.extend(outlook(servers));
    found.extend(agreement::problems(ensemble.config.as_ref(), servers));
    found.sort_by_key(|it| it.kind.order());
    found
}

/// Returns the part of [`diagnose`] that concerns what is about to happen, and what just did. It
/// needs no member list, and no other answers than those to `srvr` and `oxst`.
pub fn outlook(servers: &[Server]) -> Vec<Problem> {
    let mut found = hosts::problems(servers);
    found.extend(link_problems(servers, true));
    found.extend(guard::problems(servers));
    found.extend(bursts::elections(servers));
    found.extend(bursts::scattered_restarts(servers));
    for server in servers {
        found.extend(threats(server));
        found.extend(last_known(server));
        found.extend(bursts::of_clients(server));
        found.extend(waits::problems(server));
    }
    found.extend(bursts::expired_sessions(servers));
    found.extend(limits::problems(servers));
    found
}

/// Returns the signs that a running member may soon fail by itself.
pub(crate) fn threats(server: &Server) -> Vec<Problem> {
    let mut found = resources::problems(server);
    found.extend(bursts::restarts(server));
    found.extend(bursts::rejoins(server));
    found
}

/// Repeats the last threats to a member that no longer answers, since they may explain why.
fn last_known(server: &Server) -> Vec<Problem> {
    let Some(last) = &server.tracked.last_known else { return Vec::new() };
    let label = |Problem { kind, evidence, advice, .. }| {
        let text = format!("last known state, {} ago: {evidence}", duration(last.age_ms));
        Problem::of(server, kind, text).advise(advice).rated(Severity::Warning)
    };
    threats(&last.server).into_iter().map(label).collect()
}

/// Reports followers that the leader misses, if they are among those that could not be asked.
fn missing_followers(ensemble: &Ensemble) -> Option<String> {
    let config = ensemble.config.as_ref()?;
    let synced = ensemble.leader()?.metrics.count("synced_followers")?;
    let count = |states: &[State]| voters_in(config, &ensemble.servers, states).len() as u64;
    let (unknown, all) = (count(&[State::Unknown]), config.voters().count() as u64);
    (unknown > 0 && synced + 1 < count(&[State::Serving]) + unknown).then(|| {
        format!("the leader reports that only {synced} of {} followers are synchronized", all - 1)
    })
}

/// Says why `server` is not serving, or why that is unknown. `servers` are all that were asked.
///
/// Returns `None` for a server that is serving, and for one without a known address.
pub fn why_unavailable(server: &Server, servers: &[Server]) -> Option<Problem> {
    if let Some(reason) = &server.unreachable {
        let kind = match reason {
            Unreachable::Refused => Kind::MemberDown,
            Unreachable::Certificate(_) | Unreachable::Tls(_) => Kind::TlsFailure,
            Unreachable::PlaintextRejected => Kind::ConnectionClosed,
            _ => Kind::MemberUnreachable,
        };
        let state = if kind == Kind::MemberDown { "no answer" } else { "could not be asked" };
        return Some(Problem::of(server, kind, format!("{state}: {reason}")));
    }
    let is_waiting = State::of(server) == State::NotServing;
    identity::why_not_serving(server)
        .or_else(|| is_waiting.then(|| waiting::problem(server, servers)))
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::Zxid;

    use oxkeeper_client::HostPort;

    use super::*;
    use crate::answers::{Metrics, Mode, Summary};

    fn server(id: i64, mode: &str, zxid: Zxid, mntr: &str) -> Server {
        Server {
            id: Some(id),
            address: Some(HostPort { host: "zk".to_owned(), port: 2181 }),
            summary: Summary {
                mode: Mode::read(mode),
                zxid: Some(zxid),
                version: Some("3.9.5-oxkeeper-0.1.0".to_owned()),
                ..Summary::default()
            },
            metrics: Metrics::of_text(&mntr.replace(' ', "\t")),
            ..Server::default()
        }
    }

    /// What is said of server 2, beside a leader at 0x500000800.
    fn said(server: Server) -> Vec<String> {
        let leader = self::server(1, "leader", Zxid::new(5, 0x800), "");
        let ensemble = Ensemble { config: None, servers: vec![leader, server] };
        diagnose(&ensemble)
            .into_iter()
            .map(|it| format!("{} {}", it.subject(), it.text()))
            .collect()
    }

    #[test]
    fn what_is_wrong_is_said_in_words() {
        let at = Zxid::new(5, 0x800);
        let metrics = |line: &str| server(2, "follower", at, line);
        let cases = [
            (server(2, "follower", at, ""), ""),
            (server(2, "follower", Zxid::new(5, 0x7f0), ""), ""),
            (server(2, "follower", Zxid::new(5, 1), ""), "server 2 it is 2047 transactions behind"),
            (server(2, "follower", Zxid::new(4, 9), ""), "server 2 it is 2048 transactions behind"),
            (server(2, "", at, ""), "server 2 does not serve: it is running, and only its log"),
            (server(2, "read-only", at, ""), "server 2 serves read-only clients old data"),
            (server(2, "leader", at, ""), "ensemble server 1 leads in epoch 5; server 2 leads"),
            (metrics("zk_outstanding_requests 500"), ""),
            (metrics("zk_outstanding_requests 501"), "server 2 501 requests are outstanding"),
            (metrics("zk_p99_fsynctime 400\nzk_cnt_fsynctime 0"), ""),
            (
                metrics("zk_p99_fsynctime 400\nzk_cnt_fsynctime 9"),
                "server 2 its disk has been slow: the p99 fsync latency is 400 ms",
            ),
            (metrics("zk_lost_tail 0\nzk_digest_mismatches_count 0.0"), ""),
            (metrics("zk_log_thread_hold_seconds_max 9.5\nzk_disk_probe_pending_seconds 0"), ""),
            (
                metrics("zk_log_thread_hold_seconds_max 26.05"),
                "server 2 its disk has stalled for 26 s",
            ),
            (metrics("zk_disk_probe_pending_seconds 11"), "server 2 its disk has stalled for 11 s"),
            (metrics("zk_lost_tail 1"), "server 2 acknowledged transactions are missing"),
            (
                metrics("zk_digest_mismatches_count 2.0"),
                "server 2 its data differs from the leader's: 2 digest",
            ),
            (
                metrics("zk_open_file_descriptor_count 900\nzk_max_file_descriptor_count 1000"),
                "server 2 900 of 1000",
            ),
            (
                metrics("zk_tls_certificate_seconds_left 172800"),
                "server 2 a certificate expires in 2.0 days",
            ),
            (metrics("zk_tls_certificate_seconds_left -5"), "server 2 a certificate has expired"),
        ];
        for (server, expected) in cases {
            let shown = format!("{server:?}");
            let said = said(server);
            match expected {
                "" => assert_eq!(said, [""; 0], "{shown}"),
                expected => assert!(said[0].starts_with(expected), "{said:?} of {shown}"),
            }
        }
    }

    #[test]
    fn digest_mismatches_that_a_server_of_apache_counts_are_no_alarm() {
        let mut server =
            server(2, "follower", Zxid::new(5, 0x800), "zk_digest_mismatches_count 2.0");
        server.summary.version = Some("3.9.5".to_owned());
        assert_eq!(said(server), [""; 0]);
    }

    #[test]
    fn an_unrecoverable_error_names_its_harmless_cause_and_the_way_out() {
        let server = server(2, "follower", Zxid::new(5, 0x800), "zk_unrecoverable_error_count 1");
        let [problem] = &metrics::problems(&server)[..] else { panic!("one problem is expected") };
        assert!(problem.advice.contains("Socket closed") && problem.advice.contains("restart"));
    }

    #[test]
    fn who_does_not_answer_is_told_of_once() {
        let unreachable = Some(Unreachable::Refused);
        let summary = Summary::default();
        let server = Server { unreachable, summary, ..server(2, "", Zxid::ZERO, "") };
        assert_eq!(said(server), [format!("server 2 no answer: {}", Unreachable::Refused)]);
    }

    #[test]
    fn after_an_election_without_writes_nobody_is_behind() {
        let leader = server(1, "leader", Zxid::new(6, 0), "");
        let follower = server(2, "follower", Zxid::new(5, 70), "");
        assert_eq!(lag(&follower, Some(&leader)), Some(0));
    }
}
