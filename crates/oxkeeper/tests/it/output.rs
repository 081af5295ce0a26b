//! The conventions for output: closed pipes, a full disk, and `-o json`.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::process::{Command, Stdio};

use oxkeeper_testkit::TestServer;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::process::{Process, ask, free_port, until};
use crate::test_dir::TestDir;

/// Commands that need no server and print to standard output.
const LOCAL: &[&str] = &[
    "--help",
    "--version",
    "help status",
    "help start",
    "status --help",
    "completions bash",
    "completions zsh",
    "completions fish",
    "generate reference",
    "version",
    "errors",
    "errors -101 -o json",
    "digest a:b",
    "context list -o json",
    "certs ca --force",
    "test-server",
];

/// More commands that need no server. Some fail, some imitate scripts, and some read the files of
/// the server in `DATA`.
const LOCAL_OTHERS: &[&str] = &[
    "",
    "no-such-command",
    "errors no-such-error",
    "ensemble stop 1",
    "config keys",
    "config explain snapCount",
    "check-config DATA/zoo.cfg",
    "server no-such.cfg",
    "start --print-config",
    "start --no-such-flag",
    "cli --help",
    "control version",
    "control no-such-verb",
    "gen-config",
    "purge DATA DATA -n 3",
    "log verify DATA",
    "log dump DATA",
    "log set-aside list DATA",
    "snapshot summary DATA",
    "snapshot verify DATA",
    "snapshot export DATA",
    "snapshot big DATA",
];

/// Commands for the single server at `SERVER`.
const REMOTE: &[&str] = &[
    "shell ls /",
    "shell get /no-such-znode",
    "cli -server SERVER ls /",
    "ready",
    "metrics",
    "metrics -c SERVER,SERVER",
    "members",
    "status",
    "sessions",
    "watches",
    "events",
    "locks",
    "sizes /",
    "top --once --every 100ms",
    "migrate plan --on systemd",
    "migrate compare SERVER SERVER",
    "bench -d 100ms --warmup 0s -n 1 --znodes 5",
    "journal write",
];

/// A home and working directory, and a server, for the commands of one test.
struct Site {
    home: TestDir,
    server: TestServer,
    /// A port where nothing listens, so that no command tries the AdminServer's default port.
    admin_port: u16,
}

impl Site {
    fn new() -> Site {
        let (home, server) = (TestDir::new(), TestServer::start().unwrap());
        Site { home, server, admin_port: free_port() }
    }

    fn command(&self, line: &str) -> Command {
        let (server, data) = (self.server.connect_string(), self.server.directory());
        let fill =
            |word: &str| word.replace("SERVER", &server).replace("DATA", data.to_str().unwrap());
        let mut command = Command::new(env!("CARGO_BIN_EXE_oxkeeper"));
        command
            .args(line.split_whitespace().map(fill))
            .current_dir(self.home.path())
            .env_clear()
            .env("HOME", self.home.path())
            .env("OXKEEPER_CONNECT", &server)
            .env("OXKEEPER_ADMIN", self.admin_port.to_string())
            .env("OXKEEPER_TERMINATION_LOG", self.home.path().join("termination-log"))
            .stdin(Stdio::null());
        command
    }

    /// Runs a command with this standard output. Returns its exit code and standard error.
    fn run(&self, line: &str, stdout: impl Into<Stdio>) -> (Option<i32>, String) {
        let path = self.home.path().join("stderr");
        let stderr = File::create(&path).unwrap();
        let status = Process::start(self.command(line).stdout(stdout).stderr(stderr)).end();
        (status.code(), fs::read_to_string(path).unwrap())
    }

    /// Runs a command that must succeed and print one JSON document.
    fn json(&self, line: &str) -> Value {
        let output = self.command(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }
}

fn closed_pipe() -> io::PipeWriter {
    io::pipe().unwrap().1
}

/// Fails if a command panics, or complains, when its output goes to a closed pipe.
fn assert_quiet_ends(lines: &[&str]) {
    let (site, mut problems) = (Site::new(), Vec::new());
    for line in lines {
        let (code, stderr) = site.run(line, closed_pipe());
        if matches!(code, None | Some(101)) || stderr.contains("Broken pipe") {
            problems.push(format!("`{line}` with closed stdout: {code:?} {stderr}"));
        }
        let mut command = site.command(line);
        let code = Process::start(command.stdout(closed_pipe()).stderr(closed_pipe())).end().code();
        if matches!(code, None | Some(101)) {
            problems.push(format!("`{line}` with closed stdout and stderr: {code:?}"));
        }
    }
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

#[test]
fn a_closed_pipe_is_no_error() {
    let site = Site::new();
    for line in LOCAL {
        assert_eq!(site.run(line, closed_pipe()), (Some(0), String::new()), "{line}");
    }
}

#[test]
fn local_commands_end_quietly_on_closed_pipes() {
    assert_quiet_ends(LOCAL_OTHERS);
}

#[test]
fn client_commands_end_quietly_on_closed_pipes() {
    assert_quiet_ends(REMOTE);
}

#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_is_an_error() {
    let site = Site::new();
    for line in LOCAL.iter().filter(|line| **line != "help start").chain(&["journal write"]) {
        let (code, stderr) = site.run(line, File::options().write(true).open("/dev/full").unwrap());
        // Where writing is the command's whole job, it reports the failure itself, with code 1.
        let expected = if *line == "journal write" { 1 } else { 2 };
        assert_eq!(code, Some(expected), "{line}: {stderr}");
        assert!(stderr.contains("cannot write the output"), "{line}: {stderr}");
    }
}

#[test]
fn results_are_available_as_json() {
    let site = Site::new();
    assert_eq!(site.json("version -o json")["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(site.json("errors -101 -o json")["name"], "NoNode");
    assert_eq!(site.json("errors --json exit 3")["kind"], "exit_code");
    assert_eq!(site.json("errors -o json")[0]["remedy"], Value::Null);
    assert_eq!(
        site.json("digest super:secret -o json"),
        json!([{ "user": "super", "id": "super:lK75jTNcA+U9vtVEw5vB51mj/w4=" }])
    );

    assert_eq!(site.run("context add a -c h:1 --auth digest:u:secret", Stdio::null()).0, Some(0));
    let listed = json!([{ "name": "a", "connect": "h:1", "current": false }]);
    assert_eq!(site.json("context list -o json"), listed);
    assert_eq!(
        site.json("context show a -o json"),
        json!({ "connect": "h:1", "auth": "digest:…" })
    );

    let ca = site.json("certs -o json ca");
    let client = site.json("certs client ann -o json");
    assert_eq!((&client["ca"], &client["names"]), (&ca["certificate"], &json!(["ann"])));
    assert!(fs::read_to_string(ca["key"].as_str().unwrap()).unwrap().contains("PRIVATE KEY"));

    assert_eq!(site.json("bench -d 100ms --warmup 0s -n 1 --znodes 5 -o json")["workload"], "read");
    let filled = site.json("bench -d 0s --keep --root /kept --znodes 5 -o json");
    assert_eq!(filled, json!({ "root": "/kept", "kept": true }));
}

#[test]
fn journal_check_reads_the_json_of_journal_write() {
    let site = Site::new();
    let path = site.home.path().join("acknowledged");
    assert_eq!(
        site.run("journal write --count 3 -o json", File::create(&path).unwrap()).0,
        Some(0)
    );
    assert_eq!(site.run("shell delete /journal/1", Stdio::null()).0, Some(0));
    let mut check = site.command("journal check -o json");
    let output = check.stdin(File::open(&path).unwrap()).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(result, json!({ "acknowledged": 3, "lost": 1, "missing": [1] }));
}

#[test]
fn an_ensemble_prints_json_and_outlives_the_reader_of_its_output() {
    let (site, port) = (Site::new(), free_port());
    let mut command = site.command(&format!("ensemble --servers 1 --base-port {port} -o json"));
    let mut ensemble = Process::start(command.stdout(Stdio::piped()).stderr(closed_pipe()));
    let mut line = String::new();
    BufReader::new(ensemble.child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let started: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(started["connect"], format!("127.0.0.1:{port}"));
    let restarted = site.json("ensemble restart 1 -o json");
    assert_eq!(restarted, json!({ "id": 1, "state": "serving", "mode": "standalone" }));
    ensemble.signal(Signal::TERM);
    assert_eq!(ensemble.exit().0, 0);
}

#[test]
fn a_server_keeps_serving_when_its_log_is_not_read() {
    let (site, port) = (Site::new(), free_port());
    let config = format!(
        "dataDir=data\nclientPortAddress=127.0.0.1\nclientPort={port}\nadmin.enableServer=false\n"
    );
    fs::write(site.home.path().join("zoo.cfg"), config).unwrap();
    let mut command = site.command("server zoo.cfg");
    let mut server = Process::start(command.stdout(closed_pipe()).stderr(closed_pipe()));
    until("it serves", || ask(port, "srvr").is_ok_and(|text| text.contains("Mode:")));
    server.signal(Signal::TERM);
    assert_eq!(server.exit().0, 143);
}
