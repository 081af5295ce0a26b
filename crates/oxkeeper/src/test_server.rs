//! `oxkeeper test-server`: a temporary server for the tests of an application in any language.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::Duration;

use clap::Args;
use oxkeeper_cli_common::{Failure, OutputArgs, output};
use oxkeeper_testkit::{Error, TestServer};
use rustix::fs::{FileType, fstat};
use rustix::process::getppid;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use tracing_subscriber::EnvFilter;

const AFTER_HELP: &str = "\
The server listens on a free port of 127.0.0.1 and keeps its data in a temporary directory. When it \
serves clients, it prints the connect string as the first and only line of standard output. \
Warnings and errors go to standard error. RUST_LOG=info shows more.

The server stops and removes its data when one of these happens:
  - Its standard input is a pipe or a socket, and the other end is closed.
  - Its parent process ends.
  - It receives SIGTERM, SIGINT or SIGHUP.

Examples:
  oxkeeper test-server
  oxkeeper test-server --set extendedTypesEnabled=true --set jute.maxbuffer=4194304

Exit codes: 0 after any of the three events above, 2 for a wrong setting, 1 for any other error.";

/// How often the command checks that its parent process and its server are alive. The kernel's own
/// notification, `PR_SET_PDEATHSIG`, would also fire when only the parent's starting thread ends.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// Run a temporary server for tests, and print its connect string
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct TestServerArgs {
    /// A setting of zoo.cfg. Repeat the flag for several settings
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    output: OutputArgs,
}

fn parse_setting(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) =
        text.split_once('=').ok_or("expected KEY=VALUE, for example tickTime=100")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Runs the server until it is no longer wanted.
pub fn run(args: &TestServerArgs) -> Result<(), Failure> {
    let parent = getppid();
    // Signals are caught before the data exists, so that they never leave it behind.
    let (end, ended) = mpsc::channel();
    watch_signals_and_input(&end)
        .map_err(|error| Failure::new(format!("cannot install signal handlers: {error}")))?;
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("warn"));
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(false)
        .with_writer(io::stderr)
        // Reporting a failed write would panic if the parent has closed standard error.
        .log_internal_errors(false)
        .init();

    let settings: Vec<_> = args.settings.iter().map(|(key, value)| (&**key, &**value)).collect();
    let mut server = TestServer::start_with(&settings).map_err(failure)?;
    let line = match args.output.is_json() {
        true => serde_json::json!({ "connect": server.connect_string() }).to_string(),
        false => server.connect_string(),
    };
    // If the line cannot be written, nobody can find the server, and it stops at once.
    let is_announced = output::print(&(line + "\n"));
    while is_announced
        && ended.recv_timeout(CHECK_EVERY) == Err(RecvTimeoutError::Timeout)
        && getppid() == parent
        && server.is_running()
    {}
    server.stop().map_err(failure)
}

/// Sends to `end` at a signal, or at the end of standard input. The threads end with the process.
fn watch_signals_and_input(end: &Sender<()>) -> io::Result<()> {
    let mut signals = Signals::new([SIGTERM, SIGINT, SIGHUP])?;
    let at_signal = end.clone();
    thread::Builder::new()
        .name("signals".to_owned())
        .spawn(move || signals.forever().try_for_each(|_| at_signal.send(())))?;
    // The end of a file or of /dev/null says nothing about the parent, and reading a terminal would
    // suspend a background job. A closed standard input is /dev/null in a Rust program.
    let input = fstat(io::stdin()).map(|stat| FileType::from_raw_mode(stat.st_mode));
    if matches!(input, Ok(FileType::Fifo | FileType::Socket)) {
        let at_end = end.clone();
        thread::Builder::new().name("stdin".to_owned()).spawn(move || {
            // A parent can pass a non-blocking pipe. Every other error counts as its end.
            while io::copy(&mut io::stdin(), &mut io::sink())
                .is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
            {
                thread::sleep(CHECK_EVERY);
            }
            at_end.send(())
        })?;
    }
    Ok(())
}

fn failure(error: Error) -> Failure {
    let is_wrong_setting = match &error {
        Error::UnknownSetting { .. } | Error::ReservedSetting(_) => true,
        Error::Start(error) => error.exit_code() == 2,
        _ => false,
    };
    if is_wrong_setting {
        Failure::usage(error.to_string())
    } else {
        Failure::new(error.to_string())
    }
}
