//! `oxkeeper lock`: runs a command under a distributed lock.
//!
//! This process has the session. Its child, the [`watchdog`], starts the command, and stops it
//! unless this process keeps extending a deadline. If either of the two is killed or stopped, the
//! other one still ends the command in time.

mod acquire;
mod channel;
mod hold;
mod processes;
pub mod watchdog;

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use oxkeeper_cli_common::{Failure, ServersArgs, errln, single_threaded_runtime};
use oxkeeper_client::{Client, Settings};
use oxkeeper_host::units::parse_timeout;
use signal_hook::consts::SIGINT;
use signal_hook::low_level::emulate_default_handler;
use tokio::sync::mpsc;
use tokio::time::timeout;

use self::processes::Caught;

/// The exit code if the lock was not free in time, as in `timeout`.
const TIMED_OUT: u8 = 124;
/// The exit code if the command was stopped to keep the lock exclusive.
const STOPPED: u8 = 125;
/// Maximum time to wait for a server at the end. After it, the session is left to expire.
const CLOSE_LIMIT: Duration = Duration::from_secs(3);

const AFTER_HELP: &str = "\
The command gets the fencing token in OXKEEPER_LOCK_TOKEN, and the path of its znode in \
OXKEEPER_LOCK_ZNODE. It keeps the standard streams and the terminal. SIGHUP, SIGINT, SIGQUIT, SIGTERM, \
SIGUSR1 and SIGUSR2 are passed on to it. When it exits, the processes that it has left behind get a \
tenth of the session timeout to finish. Then they are stopped, and the lock is released. Daemons, \
which have a session of their own, keep running.

The command keeps running through a short disconnect. If the lock cannot be confirmed for about half \
of the session timeout, the command and all its descendants get SIGTERM. SIGKILL follows a tenth of \
the timeout later, before the session can expire. If the znode is deleted, they get SIGKILL at once.

Exit codes (otherwise that of the command):
  1      No server was reached, or a server refused a request
  2      The command line is wrong
  124    The lock was not free within --timeout
  125    The command was stopped, because the lock was lost or in doubt
  126    The command cannot be run
  127    The command was not found
  128+N  Signal N ended the command, or the wait for the lock

Examples:
  oxkeeper lock /locks/migrate -- ./migrate.sh
  oxkeeper lock --skip-if-taken /locks/report -- make report   # for cron
  oxkeeper lock --container /locks/order-17 -- ./ship.sh 17
  oxkeeper lock /locks/job -- sh -c 'echo $OXKEEPER_LOCK_TOKEN'";

/// Run a command while holding a distributed lock
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct LockArgs {
    /// The path of the lock, which is created if it is missing
    #[arg(value_parser = parse_path)]
    path: String,
    /// The command and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
    /// The longest wait for a server and the lock; with 0, give up if the lock is taken
    /// [default: no limit once a server has answered]
    #[arg(long, value_name = "TIME", value_parser = parse_timeout)]
    timeout: Option<Duration>,
    /// Exit with 0 and print nothing if the lock is taken, at once or after --timeout
    #[arg(long)]
    skip_if_taken: bool,
    /// Create a missing path as a container, which disappears when nobody uses the lock
    #[arg(long)]
    container: bool,
    /// The session timeout to request, after which a dead holder's lock is freed [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse_session_timeout)]
    session_timeout: Option<Duration>,
    /// Name the znode as this recipe does, so that its clients respect the lock
    #[arg(long, default_value = "curator-mutex", value_name = "RECIPE")]
    naming: Recipe,
    #[command(flatten)]
    servers: ServersArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Recipe {
    CuratorMutex,
    CuratorLatch,
    CuratorWrite,
    Kazoo,
}

impl LockArgs {
    /// The longest wait for a server and the lock, or `None` for no limit.
    fn timeout(&self) -> Option<Duration> {
        self.timeout.or(self.skip_if_taken.then_some(Duration::ZERO))
    }
}

fn parse_path(path: &str) -> Result<String, &'static str> {
    let is_valid = |names: &str| names.split('/').all(|name| !matches!(name, "" | "." | ".."));
    match path == "/" || path.strip_prefix('/').is_some_and(is_valid) {
        true => Ok(path.to_owned()),
        false => Err("must be an absolute znode path without a final slash, such as /locks/job"),
    }
}

fn parse_session_timeout(text: &str) -> Result<Duration, String> {
    let time = Some(parse_timeout(text)?).filter(|time| time.as_secs() >= 1);
    time.ok_or_else(|| "must be at least 1s, to leave time for stopping the command".to_owned())
}

/// Waits for the lock, runs the command, and returns its exit code.
pub fn run(args: &LockArgs) -> Result<ExitCode, Failure> {
    let settings = Settings {
        connect: args.servers.connect()?,
        session_timeout: args.session_timeout.unwrap_or(Duration::from_secs(30)),
        read_only: false,
        access: args.servers.access()?,
        resume: None,
    };
    let (sender, signals) = mpsc::unbounded_channel();
    let (notice, ctrl_c) = mpsc::channel(1);
    let handler = move |caught: Caught| {
        if caught.is_from_keyboard && caught.number == SIGINT {
            let _ = notice.try_send(());
        }
        let _ = sender.send(caught);
    };
    processes::supervise(handler).map_err(cannot_supervise)?;
    let runtime = single_threaded_runtime()?;
    let code = runtime.block_on(async {
        let mut client = Client::open(settings.clone(), |_| ());
        let code = run_locked(args, &settings, &mut client, signals).await;
        let _ = timeout(CLOSE_LIMIT, client.close()).await;
        code
    });
    runtime.shutdown_background();
    // A shell continues its script after Ctrl-C, unless its child has died of that signal.
    if !ctrl_c.is_empty() && code.as_ref().ok() == Some(&processes::code_of_signal(SIGINT)) {
        let _ = emulate_default_handler(SIGINT);
    }
    code.map(ExitCode::from)
}

async fn run_locked(
    args: &LockArgs,
    settings: &Settings,
    client: &mut Client,
    mut signals: mpsc::UnboundedReceiver<Caught>,
) -> Result<u8, Failure> {
    let guard = tokio::select! {
        biased;
        code = interruption(&mut signals) => return Ok(code),
        guard = acquire::within_timeout(args, settings, client) => guard?,
    };
    let guard = match guard {
        Some(guard) => guard,
        None if args.skip_if_taken => return Ok(0),
        None => return Err(acquire::taken(args)),
    };
    let code = hold::run(&args.command, client, &guard, &mut signals).await;
    let Some(until) = guard.valid_until() else { return code };
    let left = until.saturating_duration_since(Instant::now());
    let limit = if code.is_ok() { left } else { left.min(CLOSE_LIMIT) };
    tokio::select! {
        _ = interruption(&mut signals) => {}
        released = timeout(limit, guard.release()) => if released.is_err() {
            errln!("warning: the lock may stay taken until its session expires");
        },
    }
    code
}

/// Waits for a signal that ends the wait for the lock, and returns the exit code for it.
async fn interruption(signals: &mut mpsc::UnboundedReceiver<Caught>) -> u8 {
    while let Some(caught) = signals.recv().await {
        if !caught.is_about_child() {
            return processes::code_of_signal(caught.number);
        }
    }
    std::future::pending().await
}

fn cannot_supervise(error: std::io::Error) -> Failure {
    Failure::new(format!("cannot supervise the command: {error}"))
}

fn stopped(reason: &str) -> Failure {
    Failure { code: STOPPED, ..Failure::new(format!("the command was stopped, because {reason}")) }
        .hint("Its work may be incomplete.")
}
