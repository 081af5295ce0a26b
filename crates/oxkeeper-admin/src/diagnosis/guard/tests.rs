use serde_json::{Value, json};

use super::*;
use crate::diagnosis::outlook_tests::{ensemble, kinds, recent};
use crate::ensemble::Ensemble;

fn guarded(mode: &str, key: &str, value: &Value) -> Ensemble {
    ensemble(3, &json!({"guard": {"mode": mode, "used_percent": 86, key: value}}))
}

fn level(name: &str) -> Value {
    json!({"level": name, "own_level": name})
}

#[test]
fn every_state_that_refuses_has_a_finding() {
    for (mode, key, value, expected) in [
        ("enforce", "memory", level("normal"), ""),
        ("enforce", "memory", level("low"), "guard-memory"),
        ("enforce", "memory", level("short"), "guard-memory!"),
        ("enforce", "memory", json!({"level": "normal", "own_level": "full"}), "guard-memory"),
        ("warn", "memory", level("full"), "guard-memory!"),
        ("off", "memory", level("full"), ""),
        ("enforce", "disk", level("low"), ""),
        ("enforce", "disk", level("short"), "guard-disk!"),
        ("enforce", "refused_watches", recent(1, 1, 2), "guard-refusals!"),
        ("enforce", "refused_sessions", recent(0, 1, 200), "guard-refusals"),
        ("warn", "refused_writes", recent(1, 1, 2), ""),
    ] {
        assert_eq!(kinds(&guarded(mode, key, &value)), expected, "{mode}, {key}: {value}");
    }
}

#[test]
fn only_the_refused_users_are_named_and_each_once() {
    let mut servers = guarded("enforce", "memory", &level("short")).servers;
    assert!(problems(&servers)[0].text().contains("--auth"));
    for (server, host) in servers.iter_mut().zip([None, Some("10.0.0.7")]) {
        let users = json!([
            {"kind": "subtree", "path": "/a leak", "grown_bytes": 9 << 20, "is_refused": true},
            {"kind": "writer", "session": "0x1", "host": host, "grown_bytes": 8 << 20, "is_refused": true},
            {"kind": "subtree", "path": "/kafka", "grown_bytes": 1000},
        ]);
        let guard = json!({"mode": "enforce", "memory": level("short"), "users": users});
        server.tracked.guard = serde_json::from_value(guard).unwrap();
    }
    let text = &problems(&servers)[0].text();
    for part in ["`oxkeeper sizes '/a leak'`", "from 10.0.0.7", "`oxkeeper sessions --close 0x1`"] {
        assert_eq!(text.matches(part).count(), 1, "{text}");
    }
    assert!(!text.contains("kafka") && !text.contains("prune"), "{text}");
    let public = Ensemble { config: None, servers }.without_guard_users().unwrap();
    let text = &problems(&public.servers)[0].text();
    assert!(["leak", "10.0.0.7", "0x1"].iter().all(|part| !text.contains(part)), "{text}");
}

#[test]
fn other_programs_are_named_first_and_no_session_is_to_be_closed() {
    let mut servers = ensemble(3, &json!({})).servers;
    let writer = json!({"kind": "writer", "session": "0x1", "grown_bytes": 9, "is_refused": true});
    let memory = json!({"level": "short", "member": 2});
    let guard = json!({
        "mode": "enforce",
        "memory": memory,
        "used_percent": 9,
        "machines_decide": true,
        "users": [writer],
    });
    servers[0].tracked.guard = serde_json::from_value(guard).unwrap();
    for (bytes, amount) in [(json!(null), "80%"), (json!({"other_programs": 600 << 20}), "600")] {
        let guard = json!({"mode": "enforce", "other_programs_percent": 80, "bytes": bytes});
        servers[1].tracked.guard = serde_json::from_value(guard).unwrap();
        let text = &problems(&servers)[0].text();
        assert!(text.starts_with(&format!("other programs use {amount}")), "{text}");
        assert!(text.contains("--session 0x1") && !text.contains("--close"), "{text}");
    }
    // One crowded member does not explain a leak that has reached the configured limit.
    servers[0].tracked.guard.as_mut().unwrap().machines_decide = false;
    let text = &problems(&servers)[0].text();
    assert!(text.contains("--close 0x1") && !text.contains("other programs"), "{text}");
}

#[test]
fn the_sessions_of_a_refused_host_are_listed_and_not_closed() {
    let mut servers = ensemble(3, &json!({})).servers;
    let host = json!({"kind": "host", "host": "10.0.0.7", "grown_bytes": 9, "is_refused": true});
    let guard = json!({"mode": "enforce", "memory": level("short"), "users": [host]});
    servers[0].tracked.guard = serde_json::from_value(guard).unwrap();
    assert!(problems(&servers)[0].text().contains("`oxkeeper sessions --from 10.0.0.7`"));
}

#[test]
fn a_small_observer_is_not_reported_as_protected() {
    let mut servers = guarded("enforce", "memory", &level("full")).servers;
    assert!(problems(&servers)[0].text().contains("refuses all growth"));
    servers[0].summary.mode = Some(Mode::Observer);
    assert!(problems(&servers)[0].text().contains("limits only its own clients"));
}

#[test]
fn missing_protection_is_named() {
    assert_eq!(hints(&ensemble(3, &json!({})).servers), [""; 0]);
    let servers = guarded("warn", "memory", &level("normal")).servers;
    let [missing, lenient] = &hints(&servers)[..] else { panic!("{:?}", hints(&servers)) };
    assert!(missing.contains("2 and 3") && missing.contains("Under this leader"), "{missing}");
    assert!(lenient.contains("server 1"), "{lenient}");
}

#[test]
fn nobody_is_blamed_for_little_growth_or_for_unused_memory() {
    for (grown, overhead) in [(8000, 0), (9 << 20, 50)] {
        let mut servers = ensemble(3, &json!({})).servers;
        let guard = json!({
            "mode": "enforce",
            "memory": level("short"),
            "bytes": {"used": 100, "overhead": overhead},
            "users": [{"kind": "host", "host": "10.0.0.7", "grown_bytes": grown}],
        });
        servers[0].tracked.guard = serde_json::from_value(guard).unwrap();
        assert!(!problems(&servers)[0].text().contains("10.0.0.7"));
    }
}
