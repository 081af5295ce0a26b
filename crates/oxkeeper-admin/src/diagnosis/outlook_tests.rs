//! The findings and the fault tolerance that follow from the members' evidence.

use std::time::{Duration, Instant};

use oxkeeper_client::HostPort;
use oxkeeper_proto::ensemble::EnsembleConfig;
use serde_json::{Value, json};

use super::*;
use crate::answers::{Metrics, Mode};
use crate::status::{Overview, Status};
use crate::tracker::Tracker;

/// Builds an ensemble whose last member leads, and whose first member has this evidence.
pub(super) fn ensemble(size: i64, first: &Value) -> Ensemble {
    let server = |id| {
        let mut server = Server::at(HostPort { host: format!("zk{id}"), port: 2181 });
        server.summary.mode = Some(if id == size { Mode::Leader } else { Mode::Follower });
        let quiet = json!({"uptime_ms": 900_000, "settings": {"tickTime": "2000"}});
        let mut evidence = if id == 1 { first.clone() } else { quiet };
        evidence.as_object_mut().unwrap().entry("uses_logins").or_insert(json!(false));
        server.add_report(&json!({"format": 1, "server_id": id, "evidence": evidence}).to_string());
        assert!(server.evidence().is_some(), "{evidence}");
        server
    };
    let lines: String = (1..=size).map(|id| format!("server.{id}=zk{id}:1:2\n")).collect();
    Ensemble {
        config: EnsembleConfig::parse(&lines).ok(),
        servers: (1..=size).map(server).collect(),
    }
}

fn usage(percent: u8, free_mib: u64) -> Value {
    json!({"used_percent": percent, "free_bytes": free_mib << 20})
}

pub(super) fn recent(minute: u64, ten: u64, age_s: u64) -> Value {
    json!({"last_minute": minute, "last_10_minutes": ten, "age_ms": age_s * 1000})
}

fn cut_from_second() -> Value {
    json!({"link_errors": [{"server_id": 2, "port": "election", "error": "timed out"}]})
}

/// Lists the kinds, with `!` after a problem, and `!!` after one that blocks a migration.
pub(super) fn kinds(ensemble: &Ensemble) -> String {
    let marks = |it: &Problem| usize::from(it.is_urgent()) + usize::from(it.blocks_restarts());
    let show = |it: &Problem| it.kind.name().to_owned() + &"!".repeat(marks(it));
    Vec::from_iter(Status::of(ensemble).findings().map(show)).join(" ")
}

#[test]
fn evidence_gives_a_kind_and_a_severity() {
    for (key, value, expected) in [
        ("memory", usage(79, 50), ""),
        ("memory", usage(90, 25), "memory-full!"),
        ("data_disk", usage(79, 1000), ""),
        ("data_disk", usage(85, 1000), "disk-low"),
        ("log_disk", usage(97, 1000), "disk-full!"),
        ("log_disk", usage(70, 64), "disk-full!"),
        ("log_disk", usage(97, 60_000), "disk-full"),
        ("log_disk", usage(1, 64), "disk-full"),
        ("disk_stalled_ms", json!(11_000), "stalled-disk!!"),
        ("data_files", json!("missing-directory"), "data-files-missing!!"),
        ("data_files", json!("of-a-later-release"), "data-files-missing!!"),
        ("data_files_saved_again_ms", json!(60_000), "data-files-missing"),
        ("data_files_saved_again_ms", json!(90_000_000), ""),
        ("unplanned_elections", recent(2, 2, 1), ""),
        ("unplanned_elections", recent(3, 3, 30), "repeated-elections!!"),
        ("unplanned_elections", recent(1, 9, 50), "repeated-elections!!"),
        ("unplanned_elections", recent(0, 9, 70), "repeated-elections"),
        ("free_inodes", json!(16), ""),
        ("free_inodes", json!(0), "disk-full!"),
        ("unplanned_rejoins", recent(2, 2, 5), ""),
        ("unplanned_rejoins", recent(3, 3, 5), "repeated-rejoins!!"),
        ("unplanned_restarts", recent(3, 3, 5), "repeated-restarts!!"),
        ("unplanned_restarts", recent(1, 3, 5), "repeated-restarts"),
        ("expired_sessions", recent(5, 19, 1), ""),
        ("expired_sessions", recent(50, 50, 1), "expired-sessions"),
        ("expired_sessions", recent(50, 50, 20), "expired-sessions"),
        ("refused_connections", recent(50, 50, 1), "refused-connections!"),
        ("failed_requests", recent(5000, 5000, 1), "failing-requests!"),
        ("unmet_conditions", recent(90_000, 90_000, 0), ""),
        ("oversized_requests", recent(1, 1, 0), "oversized-request"),
        ("child_list_percent", json!(80), "large-child-list"),
        ("sequence_numbers_left", json!(100_000_000), "sequence-counter"),
        ("sequence_numbers_left", json!(0), "sequence-counter!"),
        ("settings", json!({"tickTime": "3000", "other": "1"}), "settings-differ"),
    ] {
        assert_eq!(kinds(&ensemble(3, &json!({key: value}))), expected, "{key}: {value}");
    }
}

#[test]
fn expiries_are_a_problem_while_they_delete_ephemerals() {
    for (age_s, expected) in [(1, "expired-sessions!"), (20, "expired-sessions")] {
        let burst = recent(50, 50, age_s);
        let evidence = json!({"expired_sessions": burst, "expired_owners": burst});
        assert_eq!(kinds(&ensemble(3, &evidence)), expected);
    }
}

#[test]
fn crashes_of_different_members_add_up() {
    let evidence = json!({"unplanned_restarts": recent(2, 2, 5)});
    let mut seen = ensemble(3, &evidence);
    assert_eq!(kinds(&seen), "");
    seen.servers[1].add_report(&json!({"format": 1, "evidence": evidence}).to_string());
    assert_eq!(kinds(&seen), "repeated-restarts");
}

#[test]
fn failures_are_allowed_only_over_links_that_were_tested_with_their_login() {
    let logins = |ids: &[i64]| json!({"uses_logins": true, "logged_in_to": ids});
    for (second, end) in [
        (logins(&[1, 3]), "any one of them may fail."),
        (logins(&[3]), "but the links from server 2 are untested."),
        (json!({"uses_logins": false}), "but the links from server 2 are untested."),
        (json!({}), "but the links from server 2 are untested."),
        (Value::Null, "a quorum can spare any one, but the links from server 2 are untested."),
    ] {
        let mut seen = ensemble(3, &logins(&[2, 3]));
        seen.servers[1].add_report(&json!({"format": 1, "evidence": second}).to_string());
        seen.servers[2].add_report(&json!({"format": 1, "evidence": logins(&[1, 2])}).to_string());
        let summary = Overview::of(&seen).health.summary;
        assert!(summary.ends_with(end), "{second}: {summary}");
    }
}

#[test]
fn a_refusal_is_quoted_only_for_the_member_and_the_port_that_it_concerns() {
    let refusal = |id, port| json!({"server_id": id, "port": port, "error": "a wrong password"});
    for (evidence, is_quoted) in [
        (json!({"refused_members": [refusal(3, "election"), refusal(1, "election")]}), true),
        (json!({"refused_members": [refusal(3, "election"), refusal(1, "quorum")]}), false),
        (json!({"refused_peer": refusal(1, "election")}), false),
    ] {
        let (mut seen, mut evidence) = (ensemble(3, &cut_from_second()), evidence);
        evidence["uptime_ms"] = json!(900_000);
        seen.servers[1].add_report(&json!({"format": 1, "evidence": evidence}).to_string());
        assert_eq!(diagnose(&seen)[0].evidence.contains("password"), is_quoted, "{evidence}");
    }
}

/// Builds an ensemble whose first member does not serve, and has this report.
fn with_waiting_member(mut report: Value) -> Ensemble {
    let mut seen = ensemble(3, &json!({}));
    report["format"] = json!(1);
    seen.servers[0].summary.mode = None;
    seen.servers[0].add_report(&report.to_string());
    seen
}

#[test]
fn a_member_is_said_to_wait_only_for_what_it_reports() {
    for (waits_for, end) in [
        (json!({"what": "data", "servers": [2]}), "waiting for server 2, which may have the data"),
        (json!({"what": "votes", "missing": [2, 3], "emptied": []}), "from servers 2 and 3"),
        (json!({"what": "votes", "missing": [], "emptied": [2]}), "of the emptied server 2"),
        (json!({"what": "leader", "server": 3}), "waiting for its leader, server 3"),
        (json!({"what": "followers", "missing": [2]}), "not been joined by server 2"),
        (json!({"what": "backup", "timeline": 4}), "its backup has some in timeline 4"),
        (json!({"what": "of-a-later-release"}), "only its log gives the reason"),
        (Value::Null, "only its log gives the reason"),
    ] {
        let found = diagnose(&with_waiting_member(json!({"waits_for": waits_for})));
        assert!(found.len() == 1 && found[0].evidence.ends_with(end), "{found:?}");
    }
}

#[test]
fn a_members_own_disk_comes_before_its_timeouts() {
    let mut evidence = cut_from_second();
    evidence["join_error"] = json!({"server_id": 3, "error": "nothing was received"});
    for (ms, first) in [(4_000, "awaits-disk!!"), (25_000, "stalled-disk!! awaits-disk!!")] {
        evidence["disk_stalled_ms"] = json!(ms);
        let report = json!({"waits_for": {"what": "disk", "ms": ms}, "evidence": evidence});
        let expected = format!("{first} broken-link!! join-failed!!");
        assert_eq!(kinds(&with_waiting_member(report)), expected);
    }
}

#[test]
fn the_routine_failures_of_a_large_ensemble_are_no_finding() {
    let evidence = json!({
        "requests": recent(1_000_000, 10_000_000, 0),
        "failed_requests": recent(2000, 20_000, 0),
        "expired_sessions": recent(20, 200, 0),
    });
    let mut busy = ensemble(3, &evidence);
    busy.servers[0].summary.clients = Some(10_000);
    assert_eq!(kinds(&busy), "");
}

#[test]
fn fault_tolerance_counts_links_resources_and_storms() {
    for (size, evidence, end) in [
        (3, cut_from_second(), "each other: the loss of one member could end the quorum."),
        (5, cut_from_second(), "each other: any one of them may fail."),
        (7, json!({}), "serve: any three of them may fail."),
        (8, json!({}), "serve: any three of them may fail."),
        (9, json!({}), "serve: any four of them may fail."),
        (7, cut_from_second(), "each other: any two of them may fail."),
        (9, json!({"log_disk": usage(97, 9)}), "at risk: any three of them may fail."),
        (3, json!({"memory": usage(90, 9)}), "could end the quorum."),
        (5, json!({"log_disk": usage(97, 9)}), "server 1 is at risk: any one of them may fail."),
        (3, json!({"data_files": "deleted"}), "could end the quorum."),
        (2, json!({"log_disk": usage(97, 9)}), "the quorum itself is in danger."),
        (3, json!({"log_disk": usage(97, 60_000)}), "serve: any one of them may fail."),
        (3, json!({"unplanned_elections": recent(4, 4, 3)}), "keeps losing its leader."),
        (3, json!({"unplanned_elections": recent(0, 4, 99)}), "any one of them may fail."),
    ] {
        let summary = Overview::of(&ensemble(size, &evidence)).health.summary;
        assert!(summary.ends_with(end), "{evidence}: {summary}");
    }
}

#[test]
fn a_member_that_restarts_is_no_broken_link() {
    let mut seen = ensemble(3, &cut_from_second());
    assert_eq!(kinds(&seen), "broken-link!!");
    seen.servers[1].add_report(r#"{"format":1,"evidence":{"uptime_ms":2000}}"#);
    assert_eq!(kinds(&seen), "");
    stop(&mut seen.servers[1]);
    assert_eq!(kinds(&seen), "member-down!!");
}

fn stop(server: &mut Server) {
    *server = Server { unreachable: Some(Unreachable::Refused), ..server.without_answers() };
}

#[test]
fn a_warning_is_not_among_the_problems_in_json() {
    let mut seen = ensemble(3, &json!({}));
    seen.servers[0].tracked.accepts_super_user = Some(false);
    assert_eq!(kinds(&seen), "");
    seen.servers[1].tracked.accepts_super_user = Some(true);
    let shown = serde_json::to_value(Overview::of(&seen)).unwrap();
    assert_eq!(shown["problems"], json!([]));
    assert_eq!(
        ["of", "kind", "severity", "runbook"].map(|key| &shown["warnings"][0][key]),
        ["ensemble", "settings-differ", "warning", "Settings differ between members"]
    );
}

#[test]
fn the_full_disk_of_a_dead_member_is_remembered_as_such() {
    let (mut tracker, start) = (Tracker::default(), Instant::now());
    let mut seen = ensemble(3, &json!({"log_disk": usage(99, 1)}));
    tracker.record(&mut seen, start);
    stop(&mut seen.servers[0]);
    tracker.record(&mut seen, start + Duration::from_secs(7200));
    assert_eq!(kinds(&seen), "member-down!! disk-full");
    let text = &Status::of(&seen).warnings[0].text();
    assert!(text.starts_with("last known state, 2h ago: its log disk is nearly full"), "{text}");
    let mut back = ensemble(3, &json!({}));
    tracker.record(&mut back, start + Duration::from_secs(7300));
    assert_eq!(kinds(&back), "");
}

#[test]
fn without_evidence_the_growth_of_counters_gives_the_findings() {
    let (mut tracker, start) = (Tracker::default(), Instant::now());
    let mut seen = ensemble(3, &json!({}));
    seen.servers.iter_mut().for_each(|server| server.report = None);
    for (second, mntr, expected) in [
        (0, "connection_rejected 900,looking_count 50", ""),
        (2, "connection_rejected 950,looking_count 53", "refused-connections!"),
        (30, "connection_rejected 0,looking_count 54", "repeated-elections!! refused-connections"),
        (700, "connection_rejected 99,cnt_fsynctime 900,sum_fsynctime 900", ""),
        (702, "cnt_fsynctime 905,sum_fsynctime 2400", "slow-disk!!"),
        (730, "cnt_fsynctime 915,sum_fsynctime 2410,p99_fsynctime 300", "slow-disk"),
        (750, "cnt_fsynctime 915,sum_fsynctime 2410,p99_fsynctime 300", "slow-disk"),
        (752, "cnt_fsynctime 916,sum_fsynctime 2610,p99_fsynctime 300", "slow-disk"),
        (754, "cnt_fsynctime 919,sum_fsynctime 3210,p99_fsynctime 300", "slow-disk!!"),
        (756, "log_disk_free_bytes 3000,log_disk_used_bytes 97000", "disk-full!"),
    ] {
        let mntr = format!("zk_{mntr}").replace(',', "\nzk_").replace(' ', "\t");
        seen.servers[0].metrics = Metrics::of_text(&mntr);
        tracker.record(&mut seen, start + Duration::from_secs(second));
        assert_eq!(kinds(&seen), expected, "{mntr}");
    }
}
