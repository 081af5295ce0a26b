//! Finds the problems of an ensemble that an operator should act on.
//!
//! A counter that only grows is reported only if each event is a fault in itself, such as a digest
//! mismatch. Otherwise one slow minute would raise an alarm until the next restart.

use oxkeeper_host::units::plain_count;
use oxkeeper_proto::Zxid;

use crate::answers::Phase;
use crate::ensemble::{Ensemble, Server, Unreachable};
use crate::health::{State, voters_in};
use crate::situation::{Situation, refuses_leader};

mod identity;

pub use identity::ensembles;
pub(crate) use identity::ensembles_among;

/// Transactions that a member may lack that the leader had before. A busy follower has a few on their way.
const MAX_LAG: u64 = 1000;
/// The highest p99 fsync latency that is not reported, in ms.
const SLOW_FSYNC_MS: f64 = 100.0;
/// The longest wait for a disk that is not reported, in seconds, as in `ZooKeeperDiskStalled`.
const STALLED_DISK_S: f64 = 10.0;
/// Requests that wait. Above `globalOutstandingLimit`, by default 1000, servers stop to read from clients.
const MANY_OUTSTANDING: u64 = 500;
/// Share of the descriptors that may be in use.
const FULL: f64 = 0.85;
/// Days that a certificate should last.
const SHORT_LIFE_DAYS: f64 = 14.0;
/// The advice for every digest mismatch.
const SEE_DIGESTS: &str = "See \"Digests do not match\" in the manual";

/// How many transactions this server lacks that the leader had when it was asked, just before.
pub fn lag(server: &Server, leader: Option<&Server>) -> Option<u64> {
    let (own, first): (Zxid, Zxid) = (server.summary.zxid?, leader?.summary.zxid?);
    Some(match own.epoch() == first.epoch() {
        true => u64::try_from(first.0 - own.0).unwrap_or(0),
        // At least all of this epoch; none, if nothing was written since the election.
        false => u64::from(first.counter()),
    })
}

/// Returns all problems, each with the name of its server or with `ensemble`.
pub fn diagnose(ensemble: &Ensemble) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let situation = Situation::of(ensemble.config.as_ref(), &ensemble.servers);
    found.extend(situation.map(|situation| ("ensemble".to_owned(), situation.advice)));
    for server in ensemble.servers.iter().filter(|server| server.is_known()) {
        let texts = of_server(server, ensemble);
        found.extend(texts.into_iter().map(|text| (server.name(), text)));
    }
    found.extend(missing_followers(ensemble).map(|text| ("ensemble".to_owned(), text)));
    found.extend(identity::digests(ensemble));
    found
}

/// Joins a problem from [`diagnose`] and the name of its server into one line.
pub fn describe(whose: &str, what: &str) -> String {
    let separator = if what.starts_with("is ") { " " } else { ": " };
    format!("{whose}{separator}{what}")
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
pub fn why_unavailable(server: &Server, servers: &[Server]) -> Option<String> {
    match &server.unreachable {
        Some(refused @ Unreachable::Refused) => return Some(format!("no answer: {refused}")),
        Some(reason) => return Some(format!("could not be asked: {reason}")),
        None => {}
    }
    if let Some(why) = identity::why_not_serving(server) {
        return Some(why);
    }
    if State::of(server) != State::NotServing {
        return None;
    }

    let others_serve = servers.iter().any(Server::serves);
    let why = match (server.mode(), server.phase.or(server.reported().phase)) {
        _ if refuses_leader(server, servers) => {
            "does not serve: it refuses the leader, whose history is older than its own. Keep its \
             data directory"
        }
        (None, Some(Phase::Election)) if server.is_empty() && others_serve => {
            "does not serve: it is empty, and has not found the leader from which it would copy \
             the data. Run `oxkeeper check` on its host, and read its log"
        }
        (None, Some(Phase::Election)) if server.is_empty() => {
            "does not serve: it is empty, and is waiting for a quorum to elect a leader"
        }
        (Some(_), _) => "is cut off from the quorum, and serves read-only clients with old data",
        (_, Some(Phase::Synchronization)) => {
            "does not serve yet: it is synchronizing with the leader"
        }
        (_, Some(Phase::Discovery)) => "does not serve yet: it is connecting to the elected leader",
        (_, Some(Phase::Election)) if others_serve => {
            "does not serve: it has not found the leader. Run `oxkeeper check` on its host, and \
             read its log"
        }
        (_, Some(Phase::Election)) => {
            "does not serve: it is waiting for a quorum to elect a leader"
        }
        _ if server.rejects_report && servers.len() == 1 => {
            "does not serve: it is running, but is still starting or is not part of a quorum, \
             unless it is the leader and has leaderServes=no"
        }
        _ if !others_serve => {
            "does not serve: it is running, but is still starting or is not part of a quorum"
        }
        _ if servers.iter().any(Server::leads) => {
            "does not serve: it is still starting, or cannot reach the leader, or refuses it. Read \
             its log"
        }
        _ => {
            "does not serve: it is still starting, cannot reach the leader, or is the leader and \
             has leaderServes=no"
        }
    };
    Some(why.to_owned())
}

fn of_server(server: &Server, ensemble: &Ensemble) -> Vec<String> {
    let mut found = Vec::from_iter(why_unavailable(server, &ensemble.servers));
    if let Some(lag) = lag(server, ensemble.leader()).filter(|lag| MAX_LAG < *lag) {
        found.push(format!("is {lag} transactions behind the leader. Check its disk and network"));
    }
    found.extend(of_metrics(server));
    found
}

fn of_metrics(server: &Server) -> Vec<String> {
    let metrics = &server.metrics;
    let count = |name| metrics.count(name).filter(|count| *count > 0);
    let mut found = Vec::new();
    let outstanding = count("outstanding_requests").or(server.summary.outstanding);
    if let Some(waiting) = outstanding.filter(|waiting| MANY_OUTSTANDING < *waiting) {
        found.push(format!(
            "{waiting} requests are outstanding, so it may be overloaded. Find the busiest \
             clients with `oxkeeper top`"
        ));
    }
    if let Some(ms) = fsync_p99(server).filter(|ms| SLOW_FSYNC_MS < *ms) {
        found.push(format!(
            "its disk is slow: the p99 fsync latency is {ms:.0} ms. Give the transaction log \
             (dataLogDir) a faster or dedicated disk"
        ));
    }
    // An fsync that never returns is in no latency figure.
    let waits = ["log_thread_hold_seconds_max", "disk_probe_pending_seconds"];
    let longest = waits.into_iter().filter_map(|name| metrics.number(name)).reduce(f64::max);
    if let Some(seconds) = longest.filter(|seconds| STALLED_DISK_S < *seconds) {
        found.push(format!(
            "its disk has stalled for {seconds:.0} s within the last minute. See \"Writes are \
             slow\" in the manual"
        ));
    }
    let report = server.report.as_ref();
    if count("lost_tail").is_some() || report.is_some_and(|report| report.lost_tail) {
        found.push(
            "acknowledged transactions are missing from the end of its log. It cannot vote until \
             it has synchronized with a leader. Check its disk"
                .to_owned(),
        );
    }
    // Apache's servers also count some when they join under writes, and never forget them.
    // The mismatches of a server that gives a report are described by `identity::digests`.
    let is_unreported = server.is_ours() && report.is_none();
    if let Some(times) = count("digest_mismatches_count").filter(|_| is_unreported) {
        found.push(format!(
            "its data differs from the leader's: {times} digest mismatches since it started. \
             {SEE_DIGESTS}"
        ));
    }
    if let Some(times) = count("unrecoverable_error_count") {
        found.push(format!(
            "has had {}. Read its log",
            plain_count(times as usize, "unrecoverable error")
        ));
    }
    let open = metrics.number("open_file_descriptor_count");
    if let (Some(open), Some(most)) = (open, metrics.number("max_file_descriptor_count"))
        && most * FULL < open
    {
        found.push(format!(
            "{open:.0} of {most:.0} file descriptors are in use. At the limit, clients cannot \
             connect. Raise the limit (ulimit -n, LimitNOFILE)"
        ));
    }
    if let Some(files) = count("tls_files_refused") {
        found.push(format!(
            "could not load {}, and still uses the old certificates. Its log gives the reason",
            plain_count(files as usize, "changed TLS file")
        ));
    }
    if let Some(seconds) = metrics.number("tls_certificate_seconds_left") {
        let days = seconds / 86400.0;
        if seconds <= 0.0 {
            found.push(
                "a certificate has expired, and peers that verify it will refuse to connect. \
                 Renew it"
                    .to_owned(),
            );
        } else if days < SHORT_LIFE_DAYS {
            found.push(format!("a certificate expires in {days:.1} days. Renew it"));
        }
    }
    found
}

/// Returns the p99 fsync latency of the transaction log, in ms.
pub fn fsync_p99(server: &Server) -> Option<f64> {
    let p99 = |summary| server.metrics.p99(summary);
    p99("fsynctime").or_else(|| p99("sync_processor_queue_flush_time_ms"))
}

#[cfg(test)]
mod tests {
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
        diagnose(&ensemble).into_iter().map(|(whose, text)| format!("{whose} {text}")).collect()
    }

    #[test]
    fn what_is_wrong_is_said_in_words() {
        let at = Zxid::new(5, 0x800);
        let metrics = |line: &str| server(2, "follower", at, line);
        let cases = [
            (server(2, "follower", at, ""), ""),
            (server(2, "follower", Zxid::new(5, 0x7f0), ""), ""),
            (server(2, "follower", Zxid::new(5, 1), ""), "server 2 is 2047 transactions behind"),
            (server(2, "follower", Zxid::new(4, 9), ""), "server 2 is 2048 transactions behind"),
            (server(2, "", at, ""), "server 2 does not serve: it is still starting"),
            (server(2, "read-only", at, ""), "server 2 is cut off from the quorum"),
            (server(2, "leader", at, ""), "ensemble server 1 leads in epoch 5; server 2 leads"),
            (metrics("zk_outstanding_requests 500"), ""),
            (metrics("zk_outstanding_requests 501"), "server 2 501 requests are outstanding"),
            (metrics("zk_p99_fsynctime 400\nzk_cnt_fsynctime 0"), ""),
            (
                metrics("zk_p99_fsynctime 400\nzk_cnt_fsynctime 9"),
                "server 2 its disk is slow: the p99 fsync latency is 400 ms",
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
