//! `oxkeeper test-server`: its first line, and each way in which it ends.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::Signal;

use crate::process::{Process, ask, connect, until};
use crate::test_dir::TestDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_oxkeeper");

/// Starts `command` with a temporary directory of its own, and reads the port from its first line.
fn start(command: &mut Command) -> (Process, u16, TestDir) {
    let tmp = TestDir::new();
    let mut process = Process::start(command.env("TMPDIR", tmp.path()).stdout(Stdio::piped()));
    let mut line = String::new();
    BufReader::new(process.child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    let port = line.strip_prefix("127.0.0.1:").unwrap().trim_end().parse().unwrap();
    assert!(ask(port, "srvr").unwrap().contains("Mode: standalone"));
    assert!(has_data(&tmp));
    (process, port, tmp)
}

fn has_data(tmp: &TestDir) -> bool {
    fs::read_dir(tmp.path()).unwrap().next().is_some()
}

#[test]
fn it_ends_with_its_input_and_prints_only_the_connect_string() {
    let mut command = Command::new(PROGRAM);
    command.args(["test-server", "--set", "tickTime=77"]).env("RUST_LOG", "info");
    let (mut server, port, tmp) = start(command.stdin(Stdio::piped()).stderr(Stdio::piped()));
    assert!(ask(port, "conf").unwrap().contains("tickTime=77\n"));
    // A parent that ends closes the reader of the log as well.
    drop((server.child.stderr.take(), server.child.stdin.take()));
    assert_eq!(server.exit().0, 0);
    assert_eq!(server.stdout(), "");
    assert!(!has_data(&tmp));
}

#[test]
fn a_normal_run_prints_no_warning() {
    let mut command = Command::new(PROGRAM);
    command.arg("test-server").env_remove("RUST_LOG").stdin(Stdio::piped());
    let output = command.output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}

#[test]
fn without_input_it_runs_until_a_signal() {
    for (input, signal) in
        [("</dev/null", Signal::TERM), ("<&-", Signal::INT), ("<&-", Signal::HUP)]
    {
        let script = format!("exec \"$0\" test-server {input}");
        let (mut server, port, tmp) = start(Command::new("sh").args(["-c", &script, PROGRAM]));
        // This gives a wrong early end the time to happen.
        std::thread::sleep(Duration::from_millis(250));
        assert_eq!(ask(port, "ruok").unwrap(), "imok");
        server.signal(signal);
        assert_eq!(server.exit().0, 0);
        assert!(!has_data(&tmp));
    }
}

#[test]
fn it_ends_when_its_parent_is_killed() {
    let script = "\"$0\" test-server </dev/null & wait";
    let (parent, port, tmp) = start(Command::new("sh").args(["-c", script, PROGRAM]));
    parent.signal(Signal::KILL);
    until("the data is removed", || !has_data(&tmp));
    assert!(connect(port).is_err());
}

#[test]
fn a_wrong_setting_is_named_and_leaves_no_data() {
    for (setting, named) in [("snapcount=5", "snapCount"), ("tickTime=x", "tickTime"), ("a", "KEY")]
    {
        let tmp = TestDir::new();
        let mut command = Command::new(PROGRAM);
        command.args(["test-server", "--set", setting]).env("TMPDIR", tmp.path());
        let output = command.output().unwrap();
        assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(named), "{output:?}");
        assert!(!has_data(&tmp));
    }
}

#[test]
fn a_temporary_directory_that_is_not_utf8_is_refused() {
    use std::os::unix::ffi::OsStrExt;
    let outer = TestDir::new();
    let tmp = outer.path().join(std::ffi::OsStr::from_bytes(b"u\xff"));
    fs::create_dir(&tmp).unwrap();
    let mut command = Command::new(PROGRAM);
    let output = command.arg("test-server").env("TMPDIR", &tmp).stdin(Stdio::piped()).output();
    let output = output.unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("TMPDIR"));
    assert_eq!(fs::read_dir(outer.path()).unwrap().count(), 1);
}
