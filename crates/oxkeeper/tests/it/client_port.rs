//! The client port before any session: four-letter words, silent connections, places.
//! Source: `docs/spec/client-protocol.md` 2.2, 2.3, `docs/spec/operations.md` 2.1.

use std::io::{Read, Write};
use std::net::Shutdown;
use std::time::{Duration, Instant};

use crate::process::{Process, ask, ask_and_stay, connect, free_port, wait_until_it_serves};

/// Starts a standalone server, waits until it serves, and returns it with its port.
fn start(settings: &str) -> (Process, u16) {
    let port = free_port();
    let config = format!(
        "tickTime=2000\ndataDir=DIR/data\nclientPort={port}\nclientPortAddress=127.0.0.1\n{settings}"
    );
    let server = Process::server(&config, &[], &[]);
    wait_until_it_serves(port);
    (server, port)
}

#[test]
fn an_answered_word_takes_no_place_from_others() {
    let (_server, port) = start("maxClientCnxns=2\n4lw.commands.whitelist=*\n");
    // They stay open on the client's side.
    let mut answered = Vec::new();
    for round in 0..8 {
        let (text, stream) = ask_and_stay(port, b"ruok").unwrap();
        assert_eq!(text, "imok", "round {round}");
        answered.push(stream);
    }
    let text = ask(port, b"srvr").unwrap();
    assert!(text.contains("\nConnections: 1\n"), "{text}");
    // Without an answer it counts. One of these may be refused while the last command still counts.
    let mut silent = vec![connect(port).unwrap()];
    let refuses = |_| {
        silent.push(connect(port).unwrap());
        std::thread::sleep(Duration::from_millis(200));
        ask(port, b"ruok").map_or(true, |text| text.is_empty())
    };
    assert!((0..3).any(refuses));
}

#[test]
fn an_answer_arrives_whole_whatever_else_the_client_has_sent() {
    let (_server, port) = start("4lw.commands.whitelist=*\n");
    let mut bytes = b"ruok".to_vec();
    bytes.resize(100_000, b'\n');
    assert_eq!(ask(port, &bytes).unwrap(), "imok");
    let mut stream = connect(port).unwrap();
    stream.write_all(b"isro").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    assert_eq!(text, "rw");
}

#[test]
fn every_known_word_outside_of_the_whitelist_is_told_so() {
    let (_server, port) = start("");
    let words =
        "conf cons crst dirs dump envi gtmk hash isro mntr ruok srst stat stmk wchc wchp wchs";
    for word in words.split(' ') {
        let refusal = format!("{word} is not executed because it is not in the whitelist.\n");
        assert_eq!(ask(port, word).unwrap(), refusal);
    }
    let refusal = "stmk is not executed because it is not in the whitelist.\n";
    assert_eq!(ask(port, b"stmk12345678").unwrap(), refusal);
    let refusal = "telnet close is not executed because it is not in the whitelist.\n";
    assert_eq!(ask(port, b"\xff\xf4\xff\xfd").unwrap(), refusal);
}

#[test]
fn the_trace_mask_is_set_by_eight_bytes_behind_the_word() {
    let (_server, port) = start("4lw.commands.whitelist=*\n");
    assert_eq!(ask(port, b"stmk\0\0\0\0\0\0\x01\x33").unwrap(), "307");
    assert_eq!(ask(port, b"gtmk").unwrap(), "307");
    assert_eq!(ask(port, b"\xff\xf4\xff\xfd").unwrap(), "");
}

#[test]
fn a_connection_without_a_session_ends_after_one_to_two_of_its_timeouts() {
    let (_server, port) = start("maxClientCnxns=0\nnio.sessionlessCnxnTimeout=600\n");
    let start = Instant::now();
    let connections: Vec<_> = (0..20u8)
        .map(|n| {
            let mut stream = connect(port).unwrap();
            // Some have sent a part of a word.
            stream.write_all(&b"ruo"[..usize::from(n % 4)]).unwrap();
            stream
        })
        .collect();
    for mut stream in connections {
        assert_eq!(stream.read(&mut [0; 16]).unwrap_or(0), 0);
        let took = start.elapsed();
        assert!(
            (Duration::from_millis(590)..Duration::from_millis(1700)).contains(&took),
            "{took:?}"
        );
    }
}

#[test]
fn a_fresh_server_has_a_snapshot_and_no_log() {
    let (_server, port) = start("4lw.commands.whitelist=*\n");
    assert_eq!(ask(port, b"dirs").unwrap(), "datadir_size: 478\nlogdir_size: 478\n");
    let conf = ask(port, b"conf").unwrap();
    assert!(conf.contains("\ndataDirSize=478\n") && conf.contains("\ndataLogSize=478\n"), "{conf}");
}
