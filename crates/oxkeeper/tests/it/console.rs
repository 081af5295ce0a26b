//! `oxkeeper console`, and the console of `oxkeeper ensemble`. The crate `oxkeeper-console` has the
//! tests of the pages.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use oxkeeper_testkit::TestServer;
use rustix::process::Signal;
use serde_json::Value;

use crate::process::{Process, ask, free_port, until, wait_until_it_serves};
use crate::test_dir::TestDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_oxkeeper");

/// The console for `connect`, which looks for an AdminServer only at a closed port.
fn console(connect: &str) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(["console", "--connect", connect, "--admin", &free_port().to_string()]);
    command
}

/// Starts `command` with JSON output, and returns the first object that it prints.
fn start(mut command: Command, dir: &Path) -> (Process, Value) {
    command.args(["-o", "json"]);
    let process = Process::spawn(command, &dir.join("output"));
    let first = || process.output().lines().find_map(|line| serde_json::from_str(line).ok());
    until("it prints its address", || first().is_some());
    let first = first().unwrap();
    (process, first)
}

fn start_console(connect: &str, flags: &[&str], dir: &Path) -> (Process, Value) {
    let mut command = console(connect);
    command.args(["--listen", "127.0.0.1:0"]).args(flags);
    start(command, dir)
}

fn between<'a>(text: &'a str, start: &str, end: char) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("no {start} in {text}"));
    rest.split(end).next().unwrap()
}

struct Browser {
    port: u16,
    cookie: String,
}

impl Browser {
    /// Sends `fields` with the sign-in form of the console at `url`.
    fn sign_in(url: &str, fields: &str) -> Browser {
        let port = between(url, "http://127.0.0.1:", '/').parse().unwrap();
        let visitor = Browser { port, cookie: String::new() };
        let page = visitor.get("login");
        let form = format!("csrf={}&{fields}", between(&page, "name=\"csrf\" value=\"", '"'));
        let answer = visitor.send("POST", "login", &form);
        Browser { port, cookie: between(&answer, "set-cookie: ", ';').to_owned() }
    }

    fn follow(link: &Value) -> Browser {
        let link = link.as_str().unwrap();
        Browser::sign_in(link, link.split_once("/login?").unwrap().1)
    }

    fn get(&self, page: &str) -> String {
        self.send("GET", page, "")
    }

    #[track_caller]
    fn assert_status(&self, page: &str, status: u16) {
        let answer = self.get(page);
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{page}: {answer}");
    }

    fn send(&self, method: &str, page: &str, form: &str) -> String {
        let (Browser { port, cookie }, length) = (self, form.len());
        let request = format!(
            "{method} /{page} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\
             Origin: http://127.0.0.1:{port}\r\nCookie: {cookie}\r\n\
             Content-Length: {length}\r\n\r\n{form}"
        );
        ask(*port, request).unwrap()
    }
}

fn user(arguments: &[&str], input: &str) -> Output {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(input.as_bytes()).unwrap();
    let mut command = Command::new(PROGRAM);
    command.args(["console", "user"]).args(arguments).stdin(file.reopen().unwrap());
    command.output().unwrap()
}

#[track_caller]
fn assert_fails(output: &Output, code: i32, reason: &str) {
    assert_eq!((output.status.code(), output.stdout.len()), (Some(code), 0), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains(reason), "{output:?}");
}

#[test]
fn it_prints_a_link_for_each_browser_and_ends_on_a_signal() {
    let (server, dir) = (TestServer::start().unwrap(), TestDir::new());
    let flags = ["--allow-writes=/app/", "--allow-writes=/other"];
    let (mut process, first) = start_console(&server.connect_string(), &flags, dir.path());
    let browser = Browser::follow(&first["link"]);
    for (page, status) in [("/app/a", 200), ("/other", 200), ("/apple", 403)] {
        browser.assert_status(&format!("create?path={page}"), status);
    }
    let next: Value = serde_json::from_str(process.output().lines().last().unwrap()).unwrap();
    assert!(next["url"] == first["url"] && next["link"] != first["link"], "{next}");
    Browser::follow(&next["link"]).assert_status("sessions", 200);
    let has_sessions = |count| {
        ask(server.address().port(), b"mntr")
            .is_ok_and(|it| it.contains(&format!("zk_global_sessions\t{count}\n")))
    };
    assert!(has_sessions(1));
    process.signal(Signal::TERM);
    assert_eq!(process.exit().0, 0);
    assert!(has_sessions(0));
}

#[test]
fn a_printed_user_line_signs_its_user_in_although_no_server_runs() {
    let dir = TestDir::new();
    let line = String::from_utf8(user(&["bob"], "long-enough\r\n").stdout).unwrap();
    assert!(line.starts_with("bob:user:v1:600000:") && !line.contains("long-enough"), "{line}");
    let file = dir.path().join("users");
    fs::write(&file, line).unwrap();
    let (connect, flags) =
        (format!("127.0.0.1:{}", free_port()), ["--users", file.to_str().unwrap()]);
    let (_process, first) = start_console(&connect, &flags, dir.path());
    assert_eq!(first["link"], Value::Null);
    let bob = Browser::sign_in(first["url"].as_str().unwrap(), "user=bob&password=long-enough");
    bob.assert_status("", 200);
    bob.assert_status("sessions", 403);
}

#[test]
fn wrong_arguments_are_explained() {
    assert_fails(&user(&["bob"], "short\n"), 2, "at least 8 characters");
    assert_fails(&user(&["bob"], ""), 2, "at least 8 characters");
    assert_fails(&user(&["a:admin"], "long-enough\n"), 2, "a user name consists of");
    assert_fails(&user(&["bob", "--role", "root"], "long-enough\n"), 2, "user or admin");

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (taken, dir) = (listener.local_addr().unwrap().to_string(), TestDir::new());
    let missing = dir.path().join("missing").display().to_string();
    for (flags, code, reason) in [
        (&["--listen", "0.0.0.0:0"][..], 2, "needs a login"),
        (&["--listen", &taken], 1, "Choose another address"),
        (&["--listen", &taken, "--users", &missing], 2, "cannot read the user file"),
        (&["--listen", &taken, "--proxy-secret-file", &missing], 2, "cannot read"),
        (&["--listen", &taken, "--allow-writes=app"], 2, "does not name a znode"),
        // An unset variable or a space must not allow writes everywhere.
        (&["--listen", &taken, "--allow-writes="], 2, "--allow-writes"),
        (&["--listen", &taken, "--allow-writes", "/app"], 2, "/app"),
    ] {
        let mut command = console(&format!("127.0.0.1:{}", free_port()));
        assert_fails(&command.args(flags).stdin(Stdio::null()).output().unwrap(), code, reason);
    }
}

#[test]
fn timeline_shows_a_killed_leader_even_after_a_restart_of_the_console() {
    let ports = [(); 3].map(|()| free_port());
    let line = |id| format!("server.{id}=127.0.0.1:{}:{}\n", free_port(), free_port());
    let members = [1, 2, 3].map(line).concat();
    let servers = [1, 2, 3].map(|id| {
        let data = TestDir::new();
        fs::write(data.path().join("myid"), id.to_string()).unwrap();
        let config = format!(
            "dataDir=DIR\nclientPort={}\nclientPortAddress=127.0.0.1\ninitLimit=10\nsyncLimit=5\n\
             4lw.commands.whitelist=*\nadmin.enableServer=false\n{members}",
            ports[id - 1]
        );
        Process::server_in(data, &config, &[], &[])
    });
    ports.into_iter().for_each(wait_until_it_serves);
    let leader = ports.iter().position(|port| ask(*port, "srvr").unwrap().contains("Mode: leader"));
    let (leader, dir) = (leader.unwrap(), TestDir::new());
    let connect = ports.map(|port| format!("127.0.0.1:{port}")).join(",");
    let (process, first) = start_console(&connect, &[], dir.path());
    let (browser, cause) =
        (Browser::follow(&first["link"]), format!("leader, server {}", leader + 1));
    assert!(!browser.get("timeline").contains(&cause));
    servers[leader].signal(Signal::KILL);
    let killed = Instant::now();
    until("Timeline names the lost leader", || browser.get("timeline").contains(&cause));
    assert!(killed.elapsed() < Duration::from_secs(5));
    drop(process);
    let (_process, first) = start_console(&connect, &[], dir.path());
    assert!(Browser::follow(&first["link"]).get("timeline").contains(&cause));
}

/// Starts an ensemble of one server, whose `zoo.cfg` has the line `setting`.
fn ensemble(dir: &Path, setting: &str, flags: &[&str]) -> (Process, Value) {
    let data = dir.join("server1");
    fs::create_dir_all(&data).unwrap();
    let config = format!(
        "dataDir={}\nclientPort={}\nclientPortAddress=127.0.0.1\n4lw.commands.whitelist=*\n\
         admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={}\n{setting}\n",
        data.display(),
        free_port(),
        free_port()
    );
    fs::write(data.join("zoo.cfg"), config).unwrap();
    let mut command = Command::new(PROGRAM);
    command.args(["ensemble", "--dir"]).arg(dir).args(flags);
    start(command, dir)
}

/// Whether the server of `ensemble` takes the credentials in `flags` for the super user's.
fn is_super_user(ensemble: &Value, flags: [&str; 2]) -> bool {
    let mut command = Command::new(PROGRAM);
    command.args(["shell", "--connect", ensemble["connect"].as_str().unwrap()]).args(flags);
    let output = command.arg("whoami").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).lines().any(|line| line.starts_with("super"))
}

#[test]
fn an_ensemble_prints_a_link_to_a_read_only_console_with_a_super_user() {
    let dir = TestDir::new();
    let (_process, started) = ensemble(dir.path(), "", &[]);
    let browser = Browser::follow(&started["console"]);
    assert!(browser.get("account").contains("digest:super"));
    browser.assert_status("create?path=/a", 403);
    assert!(is_super_user(&started, ["--auth-file", started["auth_file"].as_str().unwrap()]));
}

#[test]
fn an_ensemble_without_a_console_has_no_super_user() {
    let dir = TestDir::new();
    let (_process, started) = ensemble(dir.path(), "", &["--no-console"]);
    assert!(started["console"].is_null() && started["auth_file"].is_null(), "{started}");
    assert!(!dir.path().join("super.auth").exists());
}

#[test]
fn an_ensemble_keeps_a_configured_super_user() {
    let (dir, digest) = (TestDir::new(), oxkeeper_server::digest("root:secret"));
    let setting = format!("DigestAuthenticationProvider.superDigest={digest}");
    let (_process, started) = ensemble(dir.path(), &setting, &["--allow-writes"]);
    assert!(started["auth_file"].is_null() && !dir.path().join("super.auth").exists());
    assert!(is_super_user(&started, ["--auth", "digest:root:secret"]));
    let browser = Browser::follow(&started["console"]);
    assert!(!browser.get("account").contains("digest:super"));
    browser.assert_status("create?path=/a", 200);
}
