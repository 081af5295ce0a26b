//! A server as a process: how it ends, and what it says on stdout and in the termination log.
//! Source: `docs/spec/operations.md` 7.1, 9.1, 9.2, `docs/spec/kubernetes.md` 8.1.

use std::fs;
use std::net::TcpListener;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rustix::fs::{Mode, OFlags, open};
use rustix::process::Signal;

use crate::process::{LIMIT, Process, ask, free_port, until, wait_until_it_serves};
use crate::test_dir::TestDir;

/// What is promised for a shutdown, and some room for a busy machine.
const END_LIMIT: Duration = Duration::from_secs(8);

fn standalone(port: u16) -> String {
    format!(
        "tickTime=2000\ndataDir=DIR/data\nclientPort={port}\nclientPortAddress=127.0.0.1\n\
         4lw.commands.whitelist=*\n"
    )
}

#[test]
fn a_bad_configuration_ends_with_2_and_a_termination_log() {
    let mut server = Process::server("tickTime=x\ndataDir=DIR/data\nclientPort=0\n", &[], &[]);
    assert_eq!(server.exit().0, 2);
    let word = server.termination_log().unwrap();
    assert!(word.contains("tickTime") && word.ends_with('\n'), "{word:?}");
    assert_eq!(word.lines().count(), 1, "{word:?}");
    let output = server.stdout();
    assert!(output.contains(" - ERROR [main:server@"), "{output}");
    assert!(output.contains("] - Exiting with code 2\n"), "{output}");
}

#[test]
fn a_busy_client_port_is_named_with_who_holds_it() {
    let held = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = held.local_addr().unwrap().port();
    let mut server = Process::server(&standalone(port), &[], &[]);
    assert_eq!(server.exit().0, 1);
    let word = server.termination_log().unwrap();
    assert!(word.contains(&format!("cannot open the client port 127.0.0.1:{port}: ")), "{word}");
}

fn ensemble(data: &Path, election_port: u16, retries: u32) -> String {
    fs::create_dir_all(data).unwrap();
    fs::write(data.join("myid"), "1\n").unwrap();
    let (own, client) = (free_port(), free_port());
    format!(
        "tickTime=200\ninitLimit=10\nsyncLimit=5\ndataDir=DIR/data\nclientPort={client}\n\
         clientPortAddress=127.0.0.1\nelectionPortBindRetry={retries}\n\
         server.1=127.0.0.1:{own}:{election_port}\nserver.2=127.0.0.1:1:2\n\
         server.3=no-such-host.invalid:1:2\n"
    )
}

#[test]
fn a_busy_election_port_ends_with_14() {
    let held = TcpListener::bind("127.0.0.1:0").unwrap();
    let dir = TestDir::new();
    let config = ensemble(&dir.path().join("data"), held.local_addr().unwrap().port(), 1);
    let mut server = Process::server_in(dir, &config, &[], &[]);
    assert_eq!(server.exit().0, 14);
    assert!(server.termination_log().unwrap().contains("election port"));
    let output = server.stdout();
    assert!(output.contains("Starting quorum peer, myid=1"), "{output}");
    assert!(output.contains(" [myid:1] - ERROR ["), "{output}");
    assert!(output.contains("Exiting with code 14"), "{output}");
}

#[test]
fn one_address_of_several_is_enough_to_start_and_the_other_is_told_of_once() {
    let dir = TestDir::new();
    let port = free_port();
    let config = ensemble(&dir.path().join("data"), port, 1).replace(
        "\nserver.2",
        &format!("|not-yet.invalid:1:{port}\nmultiAddress.enabled=true\nserver.2"),
    );
    let mut server = Process::server_in(dir, &config, &[], &[]);
    server.wait_for_stdout("cannot open the election port");
    std::thread::sleep(Duration::from_millis(3500));
    server.signal(Signal::TERM);
    let code = server.exit().0;
    let output = server.stdout();
    assert_eq!(code, 143, "{output}");
    let told = format!(
        "cannot open the election port not-yet.invalid:{port}: the name not-yet.invalid does not \
         resolve"
    );
    assert_eq!(output.matches(&told).count(), 1, "{output}");
}

#[test]
fn term_ends_the_wait_for_a_busy_election_port() {
    let held = TcpListener::bind("127.0.0.1:0").unwrap();
    let dir = TestDir::new();
    let config = ensemble(&dir.path().join("data"), held.local_addr().unwrap().port(), 0);
    let mut server = Process::server_in(dir, &config, &[], &[]);
    server.wait_for_stdout("trying again");
    server.signal(Signal::TERM);
    let (code, took) = server.exit();
    assert_eq!(code, 143);
    assert!(took < END_LIMIT, "{took:?}");
}

#[test]
fn a_member_alone_and_with_a_peer_that_does_not_resolve_goes_on_looking() {
    let dir = TestDir::new();
    let config = ensemble(&dir.path().join("data"), free_port(), 1);
    let mut server = Process::server_in(dir, &config, &[], &[]);
    server.wait_for_stdout("New election");
    std::thread::sleep(Duration::from_secs(3));
    server.signal(Signal::TERM);
    assert_eq!(server.exit().0, 143);
    let output = server.stdout();
    assert!(output.contains("New election. My id = 1, proposed zxid=0x0"), "{output}");
    // Some attempts are told, not each of them.
    for peer in [2, 3] {
        let line = format!("Cannot open channel to {peer} at election address");
        assert_eq!(output.matches(&line).count(), 1, "{output}");
    }
    assert!(server.termination_log().is_none());
}

#[test]
fn signals_end_a_server_with_their_code() {
    for (signal, code) in [(Signal::TERM, 143), (Signal::INT, 130), (Signal::HUP, 129)] {
        let port = free_port();
        let mut server = Process::server(&standalone(port), &[], &[]);
        wait_until_it_serves(port);
        server.signal(signal);
        let (found, took) = server.exit();
        assert_eq!(found, code);
        assert!(took < END_LIMIT, "{took:?}");
        let output = server.stdout();
        assert!(output.contains("received, stopping"), "{output}");
        assert!(output.ends_with(&format!("Exiting with code {code}\n")), "{output}");
        assert!(server.termination_log().is_none(), "a signal is no failure");
    }
}

#[test]
fn quit_dumps_the_state_and_the_server_goes_on() {
    let (port, dir) = (free_port(), TestDir::new());
    let path = dir.path().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    let environment = [("NOTIFY_SOCKET", path.to_str().unwrap())];
    let mut server = Process::server_in(dir, &standalone(port), &[], &environment);
    // A server answers clients a moment before its start has ended. Until it reports that it is
    // ready, QUIT prints only "state: starting".
    let mut message = [0; 64];
    systemd.set_read_timeout(Some(LIMIT)).unwrap();
    systemd.recv(&mut message).unwrap();
    assert!(message.starts_with(b"READY=1"));
    wait_until_it_serves(port);
    server.signal(Signal::QUIT);
    server.wait_for_stdout("state: znodes ");
    assert_eq!(ask(port, "ruok").unwrap(), "imok");
    server.signal(Signal::TERM);
    assert_eq!(server.exit().0, 143);
}

/// A file that nobody writes to stands for a disk that hangs.
#[test]
fn term_ends_a_server_whose_disk_hangs_while_it_starts() {
    let dir = TestDir::new();
    let data = dir.path().join("data");
    let config = ensemble(&data, free_port(), 1);
    fs::remove_file(data.join("myid")).unwrap();
    assert!(Command::new("mkfifo").arg(data.join("myid")).status().unwrap().success());
    let mut server = Process::server_in(dir, &config, &[], &[]);
    // This succeeds once the server has opened the file. Its read then waits for data.
    let mut writer = None;
    until("the server opens myid", || {
        writer = open(data.join("myid"), OFlags::WRONLY | OFlags::NONBLOCK, Mode::empty()).ok();
        writer.is_some()
    });
    server.signal(Signal::TERM);
    let (code, took) = server.exit();
    assert_eq!(code, 143);
    assert!(took < END_LIMIT, "{took:?}");
}

#[test]
fn a_reader_of_stdout_that_stalls_holds_up_neither_service_nor_end() {
    let port = free_port();
    let mut server = Process::server(&standalone(port), &[], &[("OXKEEPER_LOG_COMPAT", "3.4")]);
    wait_until_it_serves(port);
    // More than a pipe holds, three lines each.
    for _ in 0..400 {
        assert_eq!(ask(port, "ruok").unwrap(), "imok");
    }
    server.signal(Signal::TERM);
    let (code, took) = server.exit();
    assert_eq!(code, 143);
    assert!(took < END_LIMIT, "{took:?}");
}

#[test]
fn a_four_letter_word_is_told_as_in_3_4_if_that_was_asked_for() {
    for (compat, lines) in [("3.4", 3), ("", 0)] {
        let port = free_port();
        let config = standalone(port);
        let mut server = Process::server(&config, &[], &[("OXKEEPER_LOG_COMPAT", compat)]);
        wait_until_it_serves(port);
        assert_eq!(ask(port, "ruok").unwrap(), "imok");
        std::thread::sleep(Duration::from_millis(300));
        server.signal(Signal::TERM);
        server.exit();
        let output = server.stdout();
        // The lines of that connection, by the client's port: others come and go beside it.
        let told = output.lines().find(|line| line.contains("Processing ruok command"));
        let client = told.and_then(|line| line.split_once("/127.0.0.1:")).map(|(_, port)| port);
        let found: Vec<_> = output
            .lines()
            .filter_map(|line| {
                let (before, behind) = line.split_once("/127.0.0.1:")?;
                behind.starts_with(client?).then_some(before.rsplit_once("] - ")?.1)
            })
            .collect();
        let expected = [
            "Accepted socket connection from ",
            "Processing ruok command from ",
            "Closed socket connection for client ",
        ];
        assert_eq!(found, &expected[..lines], "{output}");
    }
}

#[test]
fn the_log_file_beside_the_configuration_sets_the_level_and_json_is_a_choice() {
    let port = free_port();
    let mut server = Process::server(&standalone(port), &["--log-format", "json"], &[]);
    wait_until_it_serves(port);
    server.signal(Signal::TERM);
    server.exit();
    let output = server.stdout();
    for line in output.lines() {
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        assert!(line["message"].is_string() && line["level"].is_string(), "{line}");
    }
    assert!(output.contains("Exiting with code 143"), "{output}");

    let dir = TestDir::new();
    fs::write(dir.path().join("log4j.properties"), "zookeeper.console.threshold=ERROR\n").unwrap();
    let port = free_port();
    let mut server = Process::server_in(dir, &standalone(port), &[], &[]);
    wait_until_it_serves(port);
    server.signal(Signal::TERM);
    server.exit();
    assert_eq!(server.stdout(), "", "an end that was asked for is no error");
}
