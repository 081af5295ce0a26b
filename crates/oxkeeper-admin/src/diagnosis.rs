//! What is wrong, in words: only what was measured, and only what somebody should do something about.
//!
//! Counters that only grow are told of where each count is a fault by itself (digests, lost transactions), not where a
//! slow minute last month would ring for ever.

use oxkeeper_proto::Zxid;

use crate::ensemble::{Ensemble, Server};

mod identity;

pub use identity::ensembles;

/// Transactions that a member may lack that the leader had before. A busy follower has a few on their way.
const MAX_LAG: u64 = 1000;
/// ms that one in a hundred writes to the log may take. Members wait for each other's disks.
const SLOW_FSYNC_MS: f64 = 100.0;
/// Requests that wait. Above `globalOutstandingLimit`, by default 1000, servers stop to read from clients.
const MANY_OUTSTANDING: u64 = 500;
/// Share of the descriptors that may be in use.
const FULL: f64 = 0.85;
/// Days that a certificate should last.
const SHORT_LIFE_DAYS: f64 = 14.0;

/// How many transactions this server lacks that the leader had when it was asked, just before.
pub fn lag(server: &Server, leader: Option<&Server>) -> Option<u64> {
    let (own, first): (Zxid, Zxid) = (server.summary.zxid?, leader?.summary.zxid?);
    Some(match own.epoch() == first.epoch() {
        true => u64::try_from(first.0 - own.0).unwrap_or(0),
        // At least all of this epoch; none, if nothing was written since the election.
        false => u64::from(first.counter()),
    })
}

/// Everything that is wrong: whose fault, and what.
pub fn diagnose(ensemble: &Ensemble) -> Vec<(String, String)> {
    let mut found = Vec::new();
    found.extend(identity::split(ensemble).map(|text| ("ensemble".to_owned(), text)));
    let leaders: Vec<_> =
        ensemble.servers.iter().filter(|server| server.mode() == Some("leader")).collect();
    if let [one, two, ..] = &leaders[..] {
        let text = format!(
            "{} leads, too: one of them has not noticed yet that it was replaced. If this lasts, these are two \
             ensembles",
            one.name()
        );
        found.push((two.name(), text));
    }
    for server in ensemble.servers.iter().filter(|server| server.is_known()) {
        let texts = of_server(server, ensemble.leader());
        found.extend(texts.into_iter().map(|text| (server.name(), text)));
    }
    found.extend(identity::digests(ensemble));
    found
}

fn of_server(server: &Server, leader: Option<&Server>) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(unreachable) = &server.unreachable {
        found.push(format!("no answer: {unreachable}"));
    } else if let Some(why) = identity::why_not_serving(server) {
        found.push(why);
    } else if server.mode().is_none() {
        found.push(match server.phase.as_deref() {
            Some("synchronization") => {
                "does not serve yet: it copies what it lacks from the leader".to_owned()
            }
            Some(phase) => format!("does not serve: it looks for a leader ({phase})"),
            None => "runs, but does not serve: it has no quorum, or is still starting".to_owned(),
        });
    } else if server.mode() == Some("read-only") {
        found.push("is cut off from the quorum: it lets clients read old data".to_owned());
    }
    if let Some(lag) = lag(server, leader).filter(|lag| MAX_LAG < *lag) {
        found.push(format!(
            "is {lag} transactions behind the leader: its disk or its network is slow"
        ));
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
        found.push(format!("{waiting} requests wait for an answer: more comes in than it can do"));
    }
    if let Some(ms) = fsync_p99(server).filter(|ms| SLOW_FSYNC_MS < *ms) {
        found.push(format!(
            "its disk is slow: one write to the log in a hundred takes {ms:.0} ms or more"
        ));
    }
    let report = server.report.as_ref();
    if count("lost_tail").is_some() || report.is_some_and(|report| report.lost_tail) {
        found.push(
            "acknowledged transactions are gone from the end of its log: it has no vote until the leader has brought \
             it up to date"
                .to_owned(),
        );
    }
    // Apache's servers also count some when they join under writes, and never forget them.
    // The mismatches of a server that gives a report are described by `identity::digests`.
    let is_unreported = server.is_ours() && report.is_none();
    if let Some(times) = count("digest_mismatches_count").filter(|_| is_unreported) {
        found.push(format!(
            "its data differ from the leader's: {times} digest mismatches since its start"
        ));
    }
    if let Some(times) = count("unrecoverable_error_count") {
        found.push(format!("{times} errors that it cannot recover from: its log names them"));
    }
    let open = metrics.number("open_file_descriptor_count");
    if let (Some(open), Some(most)) = (open, metrics.number("max_file_descriptor_count"))
        && most * FULL < open
    {
        found.push(format!(
            "{open:.0} of {most:.0} file descriptors are in use: beyond that, nobody can connect"
        ));
    }
    if let Some(files) = count("tls_files_refused") {
        found.push(format!(
            "{files} changed certificate files cannot be used: the old ones are still in use"
        ));
    }
    if let Some(seconds) = metrics.number("tls_certificate_seconds_left") {
        let days = seconds / 86400.0;
        if seconds <= 0.0 {
            found.push("a certificate has ended: who checks it is not let in".to_owned());
        } else if days < SHORT_LIFE_DAYS {
            found.push(format!("a certificate ends in {days:.1} days"));
        }
    }
    found
}

/// How long one write to the log in a hundred takes at least, in ms.
pub fn fsync_p99(server: &Server) -> Option<f64> {
    let p99 = |summary| server.metrics.p99(summary);
    p99("fsynctime").or_else(|| p99("sync_processor_queue_flush_time_ms"))
}

#[cfg(test)]
mod tests {
    use oxkeeper_client::HostPort;

    use super::*;
    use crate::answers::{Metrics, Summary};

    fn server(id: i64, mode: &str, zxid: Zxid, mntr: &str) -> Server {
        Server {
            id: Some(id),
            address: Some(HostPort { host: "zk".to_owned(), port: 2181 }),
            summary: Summary {
                mode: Some(mode.to_owned()).filter(|mode| !mode.is_empty()),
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
            (server(2, "", at, ""), "server 2 runs, but does not serve"),
            (server(2, "read-only", at, ""), "server 2 is cut off from the quorum"),
            (server(2, "leader", at, ""), "server 2 server 1 leads, too"),
            (metrics("zk_outstanding_requests 500"), ""),
            (metrics("zk_outstanding_requests 501"), "server 2 501 requests wait"),
            (metrics("zk_p99_fsynctime 400\nzk_cnt_fsynctime 0"), ""),
            (
                metrics("zk_p99_fsynctime 400\nzk_cnt_fsynctime 9"),
                "server 2 its disk is slow: one write to the log in a hundred takes 400 ms",
            ),
            (metrics("zk_lost_tail 0\nzk_digest_mismatches_count 0.0"), ""),
            (metrics("zk_lost_tail 1"), "server 2 acknowledged transactions are gone"),
            (
                metrics("zk_digest_mismatches_count 2.0"),
                "server 2 its data differ from the leader's: 2 digest",
            ),
            (
                metrics("zk_open_file_descriptor_count 900\nzk_max_file_descriptor_count 1000"),
                "server 2 900 of 1000",
            ),
            (
                metrics("zk_tls_certificate_seconds_left 172800"),
                "server 2 a certificate ends in 2.0 days",
            ),
            (metrics("zk_tls_certificate_seconds_left -5"), "server 2 a certificate has ended"),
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
        let unreachable = Some(crate::ensemble::Unreachable::Refused);
        let summary = Summary::default();
        let server = Server { unreachable, summary, ..server(2, "", Zxid::ZERO, "") };
        assert_eq!(said(server), ["server 2 no answer: connection refused: no server runs there"]);
    }

    #[test]
    fn after_an_election_without_writes_nobody_is_behind() {
        let leader = server(1, "leader", Zxid::new(6, 0), "");
        let follower = server(2, "follower", Zxid::new(5, 70), "");
        assert_eq!(lag(&follower, Some(&leader)), Some(0));
    }
}
