//! Connects and waits for the lock.

use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

use oxkeeper_admin::controls::LOCK_COMMAND_MARK;
use oxkeeper_cli_common::{Failure, errln};
use oxkeeper_client::{
    Client, Error, ErrorCode, Lock, LockError, LockGuard, Naming, Settings, State,
};
use oxkeeper_common::escape;
use oxkeeper_host::units::exact_duration;
use tokio::time::{sleep, timeout};

use super::hold::Timing;
use super::{LockArgs, Recipe, TIMED_OUT};

/// How long the first connection is retried after all servers have failed, to outlast an election.
const CONNECT_RETRY: Duration = Duration::from_secs(2);
/// After each of these waits for the first connection, the servers are tried in a new random order.
/// A silent server would otherwise take its whole share of the session timeout.
const RESHUFFLE_MS: [u64; 4] = [500, 500, 1000, 1000];
/// After this time, the command prints at a terminal that it is waiting for the lock.
const NOTICE_DELAY: Duration = Duration::from_secs(2);
const CHECK_SERVERS: &str = "Check the connection flags, and the servers with `oxkeeper status`.";

/// Waits for the lock as long as `--timeout` allows, and returns `None` if it stays taken.
/// Replaces `client` if its session expires.
pub async fn within_timeout(
    args: &LockArgs,
    settings: &Settings,
    client: &mut Client,
) -> Result<Option<LockGuard>, Failure> {
    let waits = args.timeout() != Some(Duration::ZERO);
    let limit =
        if waits { args.timeout().unwrap_or(Duration::MAX) } else { settings.session_timeout };
    let notice = async {
        sleep(NOTICE_DELAY).await;
        if stderr().is_terminal() {
            errln!("Waiting for the lock {}.", escape::lines(&args.path));
        }
        std::future::pending().await
    };
    // A slow server also uses up the time. A run is skipped only if a rival was seen.
    let mut may_be_taken = waits && !args.skip_if_taken;
    let attempts = async {
        open_session(args, settings, client).await?;
        if waits && args.skip_if_taken {
            match acquire(args, settings, client, false).await? {
                None => may_be_taken = true,
                guard => return Ok(guard),
            }
        }
        acquire(args, settings, client, waits).await
    };
    let result = tokio::select! {
        result = timeout(limit, attempts) => result,
        never = notice => never,
    };
    let path = &args.path;
    match result {
        Ok(guard) => guard,
        Err(_) if may_be_taken && client.state() == State::Connected => Ok(None),
        Err(_) => {
            let what = format!("cannot take the lock {path}: no server answered in time");
            Err(Failure::new(what).hint(CHECK_SERVERS))
        }
    }
}

/// Returns the failure for a lock that another client holds.
pub fn taken(args: &LockArgs) -> Failure {
    let path = &args.path;
    let has_waited = args.timeout() != Some(Duration::ZERO);
    let problem = if has_waited { "was not acquired in time" } else { "is taken" };
    Failure { code: TIMED_OUT, ..Failure::new(format!("the lock {path} {problem}")) }
        .hint(format!("`oxkeeper locks {path}` shows the holder and the waiters."))
}

async fn open_session(
    args: &LockArgs,
    settings: &Settings,
    client: &mut Client,
) -> Result<(), Failure> {
    connect(args, settings, client).await.map_err(|error| failure(&args.path, &error.into()))?;
    if let (Some(asked), Some(granted)) = (args.session_timeout, client.session_timeout())
        && granted.as_millis() < asked.as_millis()
    {
        let granted = exact_duration(granted.as_millis() as u64);
        errln!("warning: the server's maxSessionTimeout limits the session timeout to {granted}");
    }
    Ok(())
}

async fn acquire(
    args: &LockArgs,
    settings: &Settings,
    client: &mut Client,
    waits: bool,
) -> Result<Option<LockGuard>, Failure> {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let owner = format!("{LOCK_COMMAND_MARK}{host}, process {}", std::process::id());
    let naming = match args.naming {
        Recipe::CuratorMutex => Naming::CuratorMutex,
        Recipe::CuratorLatch => Naming::CuratorLatch,
        Recipe::CuratorWrite => Naming::CuratorWrite,
        Recipe::Kazoo => Naming::Kazoo,
    };
    loop {
        let lock = Lock::new(client, &args.path).with_data(owner.as_str()).with_naming(naming);
        let lock = if args.container { lock.with_container() } else { lock };
        match if waits { lock.acquire().await.map(Some) } else { lock.try_acquire().await } {
            Ok(Some(guard)) if !wait_for_long_lease(client, &guard).await => {}
            Err(LockError::Request(Error::Refused(ErrorCode::SessionExpired))) => {
                *client = Client::open(settings.clone(), |_| ());
            }
            result => return result.map_err(|error| failure(&args.path, &error)),
        }
    }
}

/// Waits for the first connection. Without a time in `--timeout`, a wrong address fails soon.
async fn connect(args: &LockArgs, settings: &Settings, client: &mut Client) -> Result<(), Error> {
    for limit in RESHUFFLE_MS.map(Duration::from_millis) {
        if settings.connect.servers.len() == 1 || timeout(limit, client.ready()).await.is_ok() {
            break;
        }
        *client = Client::open(settings.clone(), |_| ());
    }
    let Err(error) = client.ready().await else { return Ok(()) };
    match timeout(CONNECT_RETRY, client.connected()).await {
        Ok(result) => result,
        Err(_) if args.timeout().is_none_or(|limit| limit.is_zero()) => Err(error),
        Err(_) => {
            errln!("warning: still trying to connect: {}", escape::lines(&error.to_string()));
            client.connected().await
        }
    }
}

/// Waits until the lease is so long that the command would not be stopped right after its start.
/// Returns `false` if the lock is lost first.
async fn wait_for_long_lease(client: &Client, guard: &LockGuard) -> bool {
    while guard.resumed().await {
        let timing = Timing::of(client);
        if guard.valid_until().is_some_and(|until| until > Instant::now() + timing.first_lease) {
            return true;
        }
        sleep(timing.poll).await;
    }
    false
}

fn failure(path: &str, error: &LockError) -> Failure {
    let failure = Failure::new(format!("cannot take the lock {path}: {error}"));
    let LockError::Request(error) = error else { return failure };
    match error {
        Error::ConnectionLoss(_) => failure.hint(CHECK_SERVERS),
        Error::Refused(ErrorCode::NoAuth) => failure.hint(
            "The lock needs the permissions READ, CREATE and DELETE on its path. Check --auth.",
        ),
        Error::Refused(ErrorCode::NoNode) => failure.hint("Create the chroot first."),
        _ => failure.hint(format!("`oxkeeper errors {}` explains this error.", error.code())),
    }
}
