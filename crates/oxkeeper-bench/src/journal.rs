//! `oxkeeper journal`: records acknowledged writes, and checks that the ensemble still has them.
//!
//! `write` makes one numbered znode after another and prints a line for each that was acknowledged;
//! `check` compares such lines with what is there. Between the two, servers are killed, nodes
//! drained, ensembles restarted. Source: `docs/spec/client-protocol.md` 2, 4, 5.

use std::collections::HashSet;
use std::io::{self, BufRead, Write};
use std::time::Duration;

use clap::{Args, Subcommand};
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, ServersArgs, output};
use oxkeeper_client::{Acl, Client, CreateMode, Error, ErrorCode, Event, Reply, Settings};
use oxkeeper_common::bounded;
use oxkeeper_host::units::parse_timeout;
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, timeout};

const AFTER_HELP: &str = "\
Use this to show that an upgrade, a failover or a migration loses no data. Run `write` during the \
change, save its output, and pass that output to `check` afterwards.

`write` prints `ack NUMBER TIME` for each acknowledged write, with the time in milliseconds since \
1970. After each reconnection, it prints `gap MILLISECONDS same-session|new-session REASON`. With \
-o json, each line is a JSON object instead. `check` reads both formats.

Exit codes of `check`: 0 if all writes exist, 1 if some are lost or the check fails, 2 if the input \
has no acknowledged writes.

Examples:
  oxkeeper journal write --connect zk-cs:2181 --rate 100 > acknowledged
  oxkeeper journal check --connect zk-cs:2181 < acknowledged";

/// Timeout of one attempt to connect. The next attempt tries the servers in another order.
const OPEN_LIMIT: Duration = Duration::from_secs(2);
/// Pause after a failed attempt to connect.
const BACKOFF: Duration = Duration::from_millis(50);
/// Missing numbers that are listed one by one.
const LISTED: usize = 20;

/// Record acknowledged writes, and check later that none is lost
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct JournalArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// Create numbered znodes and print each acknowledged write, until Ctrl-C or SIGTERM
    Write(WriteArgs),
    /// Read the output of `write` from standard input, and check that every znode exists
    Check(JournalTarget),
}

#[derive(Args, Debug)]
struct WriteArgs {
    #[command(flatten)]
    target: JournalTarget,
    /// Maximum number of writes per second. Each write waits for the previous one
    #[arg(long, default_value_t = 100, value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// Stop after this many acknowledged writes
    #[arg(long, value_name = "N")]
    count: Option<u64>,
}

#[derive(Args, Debug)]
struct JournalTarget {
    /// Parent of the numbered znodes. `write` creates it if it is missing
    #[arg(long, default_value = "/journal")]
    path: String,
    /// Session timeout to request
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = parse_timeout)]
    session_timeout: Duration,
    /// Timeout for the first connection of `write`, or for the whole `check`
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = parse_timeout)]
    limit: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    servers: ServersArgs,
}

/// Runs `journal write` or `journal check`.
pub fn run(args: JournalArgs) -> Result<(), Failure> {
    let runtime = oxkeeper_cli_common::single_threaded_runtime()?;
    match args.task {
        Task::Write(args) => runtime.block_on(write_until_signal(&args)),
        Task::Check(target) => {
            let acknowledged = acknowledged(io::stdin().lock())?;
            let activity = Activity::start("Reading the journal's znodes");
            let found = runtime.block_on(found(&target))?;
            drop(activity);
            verdict(&acknowledged, &found, target.output)
        }
    }
}

/// The process may be the first one of a container, which no signal ends by itself.
async fn write_until_signal(args: &WriteArgs) -> Result<(), Failure> {
    let no_signals = |error| Failure::new(format!("cannot install signal handlers: {error}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(no_signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(no_signals)?;
    tokio::select! {
        written = write(args, io::stdout()) => written,
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    }
}

/// Writes number after number; every line is out before the next write begins.
async fn write(args: &WriteArgs, out: impl Write) -> Result<(), Failure> {
    let mut out = Recorder { out, is_json: args.target.output.is_json(), is_closed: false };
    let mut journal = Journal::new(&args.target)?;
    let activity = Activity::start("Connecting");
    timeout(args.target.limit, journal.connect()).await.map_err(|_| journal.no_session())?;
    drop(activity);
    journal.make_parents().await?;
    let numbers = journal.numbers().await;
    let numbers = numbers.map_err(|(request, error)| refused(request, &journal.path, &error))?;
    let first = numbers.into_iter().max().map_or(0, |last| last + 1);
    let period = Duration::from_secs(1) / args.rate;
    let mut due = Instant::now();
    for number in first..first.saturating_add(args.count.unwrap_or(u64::MAX)) {
        tokio::time::sleep_until(due).await;
        // Time lost is not made up for: a burst after an outage would hide how it recovers.
        due = Instant::now().max(due + period);
        journal.write(number, &mut out).await?;
        if out.is_closed {
            break;
        }
    }
    Ok(())
}

/// Prints the lines of `journal write`.
struct Recorder<W> {
    out: W,
    is_json: bool,
    /// Whether the reader has closed the pipe, after which the command ends quietly.
    is_closed: bool,
}

impl<W: Write> Recorder<W> {
    fn ack(&mut self, number: u64) -> Result<(), Failure> {
        let time_ms = crate::unix_ms();
        let object = json!({ "event": "ack", "number": number, "time_ms": time_ms });
        self.put(format!("ack {number} {time_ms}\n"), &object)
    }

    fn gap(&mut self, length: Duration, is_same: bool, reason: &str) -> Result<(), Failure> {
        let ms = length.as_millis() as u64;
        let session = if is_same { "same-session" } else { "new-session" };
        let object =
            json!({ "event": "gap", "duration_ms": ms, "same_session": is_same, "reason": reason });
        self.put(format!("gap {ms} {session} {reason}\n"), &object)
    }

    fn put(&mut self, text: String, object: &Value) -> Result<(), Failure> {
        let line = if self.is_json { output::json_line(object) } else { text };
        match self.out.write_all(line.as_bytes()).and_then(|()| self.out.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.is_closed = true,
            Err(error) => return Err(Failure::new(format!("cannot write the output: {error}"))),
            Ok(()) => {}
        }
        Ok(())
    }
}

/// The journal's session. This type moves it from server to server in turn, replaces it when it has
/// expired, and records each outage.
struct Journal {
    settings: Settings,
    /// The parent of the numbered znodes, with the chroot.
    path: String,
    client: Client,
    /// The events of `client`. They reveal a connection that was lost between two writes.
    events: UnboundedReceiver<Event>,
    last_error: String,
}

impl Journal {
    /// Begins to connect. Must be called inside a runtime.
    fn new(target: &JournalTarget) -> Result<Journal, Failure> {
        let mut connect = target.servers.connect()?;
        let path = target.path.as_str();
        if !path.starts_with('/') || path.ends_with('/') || path.contains("//") {
            return Err(Failure::usage(format!("--path '{path}' is not a valid znode path"))
                .hint("Write it as /name or /parent/name."));
        }
        if i32::try_from(target.session_timeout.as_millis()).is_err() {
            return Err(Failure::usage("--session-timeout must not be longer than 24 days"));
        }
        // The client gets no chroot, so that it can create a chroot that does not exist yet.
        let path = std::mem::take(&mut connect.chroot) + path;
        let settings = Settings {
            connect,
            session_timeout: target.session_timeout,
            read_only: false,
            access: target.servers.access()?,
            resume: None,
        };
        let client = open_first(settings.clone());
        let events = client.events();
        Ok(Journal { settings, path, client, events, last_error: "no answer".to_owned() })
    }

    fn no_session(&self) -> Failure {
        let error = &self.last_error;
        Failure::new(format!("cannot open a session on any server; the last error was: {error}"))
            .hint("Check with `oxkeeper status` that the servers are running and have a quorum.")
    }

    /// Moves to the next server after `error`. The session is resumed unless it has expired.
    fn reopen(&mut self, error: &Error) {
        let is_expired = *error == Error::Refused(ErrorCode::SessionExpired);
        let resume = self.client.session().filter(|_| !is_expired);
        self.settings.connect.servers.rotate_left(1);
        self.client = open_first(Settings { resume, ..self.settings.clone() });
        self.events = self.client.events();
    }

    /// Waits for a connection, however long that takes.
    async fn connect(&mut self) {
        while let Err(error) = self.client.ready().within(OPEN_LIMIT).await {
            self.last_error = match error {
                Error::Timeout => format!("no session within {OPEN_LIMIT:?}"),
                _ => describe(&error),
            };
            // A new client tries again at once, where the old one would add its pause to the gap.
            sleep(BACKOFF).await;
            self.reopen(&error);
        }
        while self.events.try_recv().is_ok() {}
    }

    /// Waits for a reply. A server that takes two thirds of the session timeout is given up.
    async fn wait<T>(&self, reply: Reply<T>) -> Result<T, Error> {
        reply.within(self.settings.session_timeout * 2 / 3).await
    }

    async fn create(&self, path: &str, data: &[u8]) -> Result<(), Error> {
        let acl = Acl::open_unsafe();
        self.wait(self.client.create(path, Some(data), &acl, CreateMode::Persistent))
            .await
            .map(drop)
    }

    async fn make_parents(&self) -> Result<(), Failure> {
        let path = &self.path;
        for end in path.match_indices('/').map(|(at, _)| at).skip(1).chain([path.len()]) {
            match self.create(&path[..end], b"").await {
                Ok(()) | Err(Error::Refused(ErrorCode::NodeExists)) => {}
                Err(error) => return Err(refused("create", &path[..end], &error)),
            }
        }
        Ok(())
    }

    /// Writes one number, repeating until the outcome is known, and records its `ack` line.
    ///
    /// The number is its own identity: if a retry finds the znode, an earlier try has made it.
    async fn write(&mut self, number: u64, out: &mut Recorder<impl Write>) -> Result<(), Failure> {
        let (path, data) = (format!("{}/{number}", self.path), number.to_string());
        if self.events.try_recv().is_ok() {
            let error = Error::ConnectionLoss("the connection was lost between writes".to_owned());
            self.reconnect(&error, out).await?;
        }
        let mut is_retry = false;
        loop {
            match self.create(&path, data.as_bytes()).await {
                Ok(()) => break,
                Err(Error::Refused(ErrorCode::NodeExists)) if is_retry => break,
                Err(error) if is_interruption(&error) => self.reconnect(&error, out).await?,
                Err(error) => return Err(refused("create", &path, &error)),
            }
            is_retry = true;
        }
        out.ack(number)
    }

    /// Connects again after `error`, and records the `gap` line.
    async fn reconnect(
        &mut self,
        error: &Error,
        out: &mut Recorder<impl Write>,
    ) -> Result<(), Failure> {
        let (since, before) = (Instant::now(), self.client.session());
        // After a lost connection the client is reconnecting to the same server by itself.
        if !matches!(error, Error::ConnectionLoss(_)) || self.settings.connect.servers.len() > 1 {
            self.reopen(error);
        }
        self.connect().await;
        out.gap(since.elapsed(), self.client.session() == before, &describe(error))
    }

    /// Reads the numbers that the leader has now. An error comes with the name of its request.
    async fn numbers(&self) -> Result<HashSet<u64>, (&'static str, Error)> {
        self.wait(self.client.sync(&self.path)).await.map_err(|error| ("sync", error))?;
        let children = self.wait(self.client.get_children(&self.path, false)).await;
        let children = children.map_err(|error| ("getChildren", error))?;
        Ok(children.iter().filter_map(|name| name.parse().ok()).collect())
    }
}

/// Opens a client for the first server only. With all of them, each new client would choose at
/// random, and could choose a server that hangs again and again.
fn open_first(mut settings: Settings) -> Client {
    settings.connect.servers.truncate(1);
    Client::open(settings, |_| ())
}

/// Whether the request may succeed on another connection or in another session.
fn is_interruption(error: &Error) -> bool {
    matches!(
        error,
        Error::ConnectionLoss(_)
            | Error::Timeout
            | Error::AuthFailed(_)
            | Error::Refused(ErrorCode::SessionExpired | ErrorCode::SessionMoved)
    )
}

fn describe(error: &Error) -> String {
    match error {
        Error::ConnectionLoss(reason) => reason.clone(),
        Error::Refused(ErrorCode::SessionExpired) => "the session has expired".to_owned(),
        Error::Refused(ErrorCode::SessionMoved) => "the session has moved".to_owned(),
        error => error.to_string(),
    }
}

fn refused(request: &str, path: &str, error: &Error) -> Failure {
    Failure::new(format!("{request} {path} failed: {}", describe(error)))
}

/// Returns the numbers of the `ack` lines, which may be text or JSON. Other lines are ignored.
fn acknowledged(lines: impl BufRead) -> Result<Vec<u64>, Failure> {
    let mut numbers = Vec::new();
    for line in bounded::lines(lines) {
        let line =
            line.map_err(|error| Failure::new(format!("cannot read standard input: {error}")))?;
        // Some editors and shells start a file with a byte-order mark.
        let line = line.trim_start_matches('\u{feff}');
        let mut words = line.split_whitespace();
        let number = if words.next() == Some("ack") {
            words.next().and_then(|word| word.parse().ok())
        } else {
            match serde_json::from_str::<Value>(line) {
                Ok(object) if object["event"] == "ack" => object["number"].as_u64(),
                _ => continue,
            }
        };
        numbers.push(number.ok_or_else(|| {
            Failure::usage(format!("the line '{line}' of standard input has no valid number"))
        })?);
    }
    if numbers.is_empty() {
        return Err(Failure::usage("standard input contains no acknowledged writes")
            .hint("Pass the output of `oxkeeper journal write` to this command."));
    }
    Ok(numbers)
}

/// Reads the numbers that the ensemble has. An interrupted read is repeated within the limit.
async fn found(target: &JournalTarget) -> Result<HashSet<u64>, Failure> {
    let mut journal = Journal::new(target)?;
    let deadline = Instant::now() + target.limit;
    loop {
        let connected = tokio::time::timeout_at(deadline, journal.connect()).await;
        connected.map_err(|_| journal.no_session())?;
        match journal.numbers().await {
            Ok(numbers) => return Ok(numbers),
            Err((_, error)) if is_interruption(&error) && Instant::now() < deadline => {
                journal.last_error = describe(&error);
                journal.reopen(&error);
            }
            Err((request, error)) => return Err(refused(request, &journal.path, &error)),
        }
    }
}

fn verdict(acknowledged: &[u64], found: &HashSet<u64>, format: OutputArgs) -> Result<(), Failure> {
    let missing: Vec<u64> =
        acknowledged.iter().copied().filter(|number| !found.contains(number)).collect();
    let (count, lost) = (acknowledged.len(), missing.len());
    output::print(&match format.is_json() {
        true => output::json(&json!({ "acknowledged": count, "lost": lost, "missing": missing })),
        false => format!("{count} acknowledged, {lost} lost\n"),
    });
    if missing.is_empty() {
        return Ok(());
    }
    let listed: Vec<String> = missing.iter().take(LISTED).map(u64::to_string).collect();
    let more = if missing.len() > LISTED { ", …" } else { "" };
    let subject = if lost == 1 { "write is" } else { "writes are" };
    Err(Failure::new(format!("{lost} acknowledged {subject} lost: {}{more}", listed.join(", "))))
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};

    use oxkeeper_proto::client::{
        ConnectRequest, ConnectResponse, PathRequest, ReplyHeader, RequestHeader, put_frame,
    };
    use oxkeeper_proto::{Decode, Encode, OpCode, Reader};

    use super::*;

    fn receive(stream: &mut TcpStream) -> Vec<u8> {
        let mut len = [0; 4];
        stream.read_exact(&mut len).unwrap();
        let mut body = vec![0; i32::from_be_bytes(len) as usize];
        stream.read_exact(&mut body).unwrap();
        body
    }

    fn send(stream: &mut TcpStream, body: impl FnOnce(&mut Vec<u8>)) {
        let mut out = Vec::new();
        put_frame(&mut out, body);
        stream.write_all(&out).unwrap();
    }

    /// Accepts a connection, grants `session`, and returns what session was asked for.
    fn accept(listener: &TcpListener, session: i64) -> (TcpStream, i64) {
        let (mut stream, _) = listener.accept().unwrap();
        let request = receive(&mut stream);
        let asked = ConnectRequest::from_bytes(&request).unwrap().session;
        let timeout_ms = if session == 0 { 0 } else { 600_000 };
        let response =
            ConnectResponse { timeout_ms, session, password: [7; 16], read_only: Some(false) };
        send(&mut stream, |out| response.encode(out));
        (stream, asked)
    }

    /// Receives one request, checks its operation and path, and answers it if told to.
    fn serve(stream: &mut TcpStream, op: OpCode, path: &str, err: Option<i32>) {
        let request = receive(stream);
        let mut reader = Reader::new(&request);
        let header = RequestHeader::decode(&mut reader).unwrap();
        assert_eq!(header.op, op.code());
        assert_eq!(PathRequest::decode(&mut reader).unwrap().path, path);
        let Some(err) = err else { return };
        send(stream, |out| {
            ReplyHeader { xid: header.xid, zxid: 5, err }.encode(out);
            if op == OpCode::Create && err == 0 {
                path.to_owned().encode(out);
            } else if op == OpCode::GetChildren {
                vec!["4".to_owned(), "x".to_owned()].encode(out);
            }
        });
    }

    /// From the handshake to the first write: the parents, and where the numbers go on.
    fn begin(listener: &TcpListener) -> TcpStream {
        let (mut stream, asked) = accept(listener, 1);
        assert_eq!(asked, 0);
        serve(&mut stream, OpCode::Create, "/a", Some(ErrorCode::NodeExists.code()));
        serve(&mut stream, OpCode::Create, "/a/j", Some(0));
        serve(&mut stream, OpCode::Sync, "/a/j", Some(0));
        serve(&mut stream, OpCode::GetChildren, "/a/j", Some(0));
        stream
    }

    fn args(port: u16, count: u64) -> WriteArgs {
        let target = JournalTarget {
            path: "/j".to_owned(),
            session_timeout: Duration::from_secs(600),
            limit: Duration::from_secs(60),
            output: OutputArgs::default(),
            servers: ServersArgs::default().meaning(&format!("127.0.0.1:{port}/a")),
        };
        WriteArgs { target, rate: 1000, count: Some(count) }
    }

    #[tokio::test]
    async fn servers_are_tried_in_turn() {
        let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = listeners.each_ref().map(|it| it.local_addr().unwrap().to_string());
        let mut target = args(1, 1).target;
        target.servers = ServersArgs::default().meaning(&addresses.join(","));
        let mut journal = Journal::new(&target).unwrap();
        let mut accepted = Vec::new();
        for listener in listeners.iter().cycle().take(6) {
            listener.set_nonblocking(true).unwrap();
            let listener =
                tokio::net::TcpListener::from_std(listener.try_clone().unwrap()).unwrap();
            let stream = tokio::time::timeout(Duration::from_secs(30), listener.accept()).await;
            accepted.push(stream.expect("the next server is tried").unwrap());
            journal.reopen(&Error::Timeout);
        }
    }

    /// Runs `write` against the server of `script`; the lines without their times.
    fn lines(
        count: u64,
        script: impl FnOnce(TcpListener) + Send + 'static,
    ) -> Result<Vec<String>, Failure> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = std::thread::spawn(move || script(listener));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let mut out = Vec::new();
        let written = runtime.block_on(write(&args(port, count), &mut out));
        server.join().unwrap();
        written?;
        let text = String::from_utf8(out).unwrap();
        Ok(text
            .lines()
            .map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
                ["ack", number, _] => format!("ack {number}"),
                ["gap", _, session, ..] => format!("gap {session}"),
                _ => panic!("unknown line {line}"),
            })
            .collect())
    }

    #[test]
    fn a_write_whose_reply_is_lost_is_tried_again_and_counts_once() {
        let told = lines(2, |listener| {
            let mut stream = begin(&listener);
            serve(&mut stream, OpCode::Create, "/a/j/5", Some(0));
            serve(&mut stream, OpCode::Create, "/a/j/6", None);
            drop(stream);
            let (mut stream, asked) = accept(&listener, 1);
            assert_eq!(asked, 1);
            serve(&mut stream, OpCode::Create, "/a/j/6", Some(ErrorCode::NodeExists.code()));
        });
        assert_eq!(told.unwrap(), ["ack 5", "gap same-session", "ack 6"]);
    }

    #[test]
    fn a_session_that_has_moved_is_resumed() {
        let told = lines(1, |listener| {
            let mut stream = begin(&listener);
            serve(&mut stream, OpCode::Create, "/a/j/5", Some(ErrorCode::SessionMoved.code()));
            let (mut stream, asked) = accept(&listener, 1);
            assert_eq!(asked, 1);
            serve(&mut stream, OpCode::Create, "/a/j/5", Some(0));
        });
        assert_eq!(told.unwrap(), ["gap same-session", "ack 5"]);
    }

    #[test]
    fn an_expired_session_is_replaced() {
        let told = lines(1, |listener| {
            let mut stream = begin(&listener);
            serve(&mut stream, OpCode::Create, "/a/j/5", None);
            drop(stream);
            let (refused, asked) = accept(&listener, 0);
            assert_eq!(asked, 1);
            drop(refused);
            let (mut stream, asked) = accept(&listener, 2);
            assert_eq!(asked, 0);
            serve(&mut stream, OpCode::Create, "/a/j/5", Some(0));
        });
        assert_eq!(told.unwrap(), ["gap new-session", "ack 5"]);
    }

    #[test]
    fn a_znode_that_somebody_else_made_is_not_acknowledged() {
        let failure = lines(1, |listener| {
            let mut stream = begin(&listener);
            serve(&mut stream, OpCode::Create, "/a/j/5", Some(ErrorCode::NodeExists.code()));
        });
        assert_eq!(failure.unwrap_err().to_string(), "error: create /a/j/5 failed: node exists");
    }

    #[test]
    fn a_missing_number_is_named() {
        let text = "ack 1 10\ngap 3 same-session end of file\nack 2 20\nack 3 30\n";
        let acknowledged = acknowledged(text.as_bytes()).unwrap();
        assert_eq!(acknowledged, [1, 2, 3]);
        assert!(
            verdict(&acknowledged, &HashSet::from([0, 1, 2, 3, 4]), OutputArgs::default()).is_ok()
        );
        let failure =
            verdict(&acknowledged, &HashSet::from([1, 3]), OutputArgs::default()).unwrap_err();
        assert_eq!(failure.to_string(), "error: 1 acknowledged write is lost: 2");
        assert_eq!(failure.code, 1);
    }

    #[test]
    fn a_check_of_nothing_is_refused() {
        assert_eq!(super::acknowledged(&b"gap 1 same-session x\n"[..]).unwrap_err().code, 2);
        assert_eq!(super::acknowledged(&b"ack x 1\n"[..]).unwrap_err().code, 2);
    }
}
