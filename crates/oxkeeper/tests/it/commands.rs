//! Commands that act as clients, against a test server.

#[path = "../../../oxkeeper-client/tests/it/authority.rs"]
mod authority;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use authority::Authority;
use oxkeeper_testkit::TestServer;

use crate::process::{LIMIT, free_port};

/// Runs a command of the binary; its exit code and all that it says.
fn command(words: &[&str], variables: &[(&str, &Path)]) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_oxkeeper"))
        .args(words)
        .envs(variables.iter().copied())
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.code().unwrap(), String::from_utf8(text).unwrap())
}

/// Repeats a command until it succeeds.
fn succeeds(words: &[&str], variables: &[(&str, &Path)]) -> String {
    let start = Instant::now();
    loop {
        match command(words, variables) {
            (0, text) => return text,
            (code, text) => assert!(start.elapsed() < LIMIT, "{words:?}: {code} {text}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn every_command_speaks_tls() {
    let authority = Authority::new();
    let (server, reserved) = authority.server("localhost");
    let port = reserved.port();
    let (port, at) = (port.to_string(), format!("localhost:{port}"));
    let [ca, cert, key] =
        ["ca.crt", "ann.crt", "ann.key"].map(|name| authority.path(name).display().to_string());
    let keys = ["--ca", &ca, "--cert", &cert, "--key", &key];
    let with = |words: &[&str]| succeeds(&[words, &keys].concat(), &[]);

    assert!(with(&["ready", &port, "--host", "localhost"]).contains("is serving (standalone)"));
    assert!(
        with(&["bench", "-c", &at, "--duration", "100ms", "--warmup", "0s", "--json"])
            .contains("errors")
    );
    assert!(with(&["journal", "write", "--connect", &at, "--count", "2"]).contains("ack 1 "));
    let shell =
        |words: &[&str]| succeeds(&[&["shell", "-server", &at], &keys[..], words].concat(), &[]);
    assert_eq!(shell(&["create", "/hello", "world"]), "Created /hello\n");
    assert_eq!(shell(&["get", "/hello"]), "world\n");

    // On the server's machine its own keys do.
    let conf = [("ZOOCFGDIR", server.directory())];
    assert!(succeeds(&["ready", &port, "--tls"], &conf).contains("is serving (standalone)"));
    assert!(succeeds(&["metrics", &port, "--tls"], &conf).contains("zk_version"));
    let (code, text) = command(&["ready", &port], &conf);
    assert_eq!(code, 1, "{text}");
}

/// Source: `docs/spec/operations.md` 3.6.
#[test]
fn what_clients_asked_for_is_sent_again() {
    let admin = free_port();
    let server = TestServer::start_with(&[
        ("admin.serverPort", &admin.to_string()),
        ("admin.record.enabled", "true"),
        ("forceSync", "yes"),
    ])
    .unwrap();
    let at = server.connect_string();
    let file = server.directory().join("clients.rec");
    let (file, place) = (file.to_str().unwrap(), format!("127.0.0.1:{admin}"));
    let load = ["bench", "-c", &at, "--workload", "lock", "-n", "4", "--duration", "3s", "--json"];
    let load = std::thread::scope(|scope| {
        let load = scope.spawn(|| succeeds(&load, &[]));
        std::thread::sleep(Duration::from_millis(1000));
        let words = ["bench", "-c", &at, "--record", file, "--admin", &place, "--duration", "1s"];
        let told = succeeds(&words, &[]);
        assert!(told.contains(" requests of 4 connections"), "{told}");
        // What is there is not overwritten.
        assert_eq!(command(&words, &[]).0, 1);
        load.join().unwrap()
    });
    let report = |text: &str| -> serde_json::Value { serde_json::from_str(text).unwrap() };
    assert_eq!(report(&load)["errors"], serde_json::json!({}));

    let replayed =
        succeeds(&["bench", "-c", &at, "--replay", file, "--speed", "0.5", "--json"], &[]);
    let replayed = report(&replayed);
    assert_eq!((&replayed["workload"], &replayed["connections"]), (&"replay".into(), &4.into()));
    let count = |kind: &str| replayed["latency"][kind]["count"].as_u64().unwrap();
    assert!(count("create") > 0 && count("list") > 0, "{replayed}");
    // A lock that was held when the recording began cannot be given back.
    assert!(count("create").abs_diff(count("delete")) <= 8, "{replayed}");
    let clean = succeeds(&["shell", "-server", &at, "ls", "/"], &[]);
    assert_eq!(clean.trim(), "zookeeper");
}

#[test]
fn bench_lists_and_watches_on_what_answers_at_once() {
    for load in ["list", "watch", "watch --persistent --idle-watches 3"] {
        let words = format!("bench --bare --json -n 4 -d 1s --warmup 200ms -w {load}");
        let report = succeeds(&words.split(' ').collect::<Vec<_>>(), &[]);
        let report: serde_json::Value = serde_json::from_str(&report).unwrap();
        assert!(report["operations"].as_u64().unwrap() > 8, "{report}");
        assert_eq!(report["errors"], serde_json::json!({}));
    }
}

#[test]
fn a_benchmark_that_fails_removes_its_znodes() {
    let server = TestServer::start_with(&[("maxClientCnxns", "4")]).unwrap();
    let at = server.connect_string();
    let (code, text) =
        command(&["bench", "-c", &at, "-n", "8", "--znodes", "3", "--timeout", "2s"], &[]);
    assert!(code == 1 && text.contains("maxClientCnxns"), "{text}");
    assert_eq!(succeeds(&["shell", "-c", &at, "ls", "/"], &[]).trim(), "zookeeper");
}
