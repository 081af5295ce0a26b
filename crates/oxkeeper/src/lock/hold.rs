//! Starts the watchdog, and passes deadlines and signals to it while the command runs.

use std::ffi::OsString;
use std::time::{Duration, Instant};

use oxkeeper_cli_common::Failure;
use oxkeeper_client::{Client, LockGuard};
use rustix::process::{Pid, Signal, getpid};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::channel::{self, Deadline, Message};
use super::processes::{self, Caught};
use super::{cannot_supervise, stopped, watchdog};

/// The times that follow from the negotiated session timeout.
pub struct Timing {
    /// The shortest lease with which the command is started.
    pub first_lease: Duration,
    /// The interval at which the watchdog gets the current deadline.
    pub poll: Duration,
    /// The time between SIGTERM and SIGKILL.
    grace: Duration,
    /// The time between SIGKILL and the end of the lease, for scheduling delays and clock drift.
    margin: Duration,
}

impl Timing {
    /// Returns the times for a client that has been connected.
    pub fn of(client: &Client) -> Timing {
        let timeout = client.session_timeout().expect("a holder has been connected");
        Timing {
            first_lease: timeout / 2,
            poll: timeout / 60,
            grace: timeout / 10,
            margin: timeout / 15,
        }
    }
}

/// Runs the command. Returns only when none of its processes is left, except for the daemons of a
/// command that has exited by itself.
pub async fn run(
    command: &[OsString],
    client: &Client,
    guard: &LockGuard,
    signals: &mut mpsc::UnboundedReceiver<Caught>,
) -> Result<u8, Failure> {
    // A shell that has replaced itself with this program may have left it other children.
    let mut spared = processes::descendants(&[]);
    let (sender, watchdogs_end) = channel::open().map_err(cannot_supervise)?;
    let watchdog = watchdog::command(&[], command)
        .env("OXKEEPER_LOCK_TOKEN", guard.token().to_string())
        .env("OXKEEPER_LOCK_ZNODE", guard.path())
        .stdin(watchdogs_end)
        .spawn()
        .map(|child| Pid::from_child(&child))
        .map_err(cannot_supervise)?;
    let result = loop {
        if let Some(status) = processes::reap(watchdog).status {
            let code = status.exit_status().map(|code| code as u8);
            break code.ok_or_else(|| stopped("its watchdog process was killed"));
        }
        let Some(until) = guard.valid_until() else {
            break Err(stopped("the lock's znode was deleted or its session has ended"));
        };
        let Timing { poll, grace, margin, .. } = Timing::of(client);
        // In this order, a pause between the two readings makes the deadline earlier.
        let (now, left) = (channel::now(), until.saturating_duration_since(Instant::now()));
        if left <= margin {
            break Err(stopped(watchdog::UNCONFIRMED));
        }
        sender.send(Message::Deadline(Deadline { kill_at: now + left - margin, grace }));
        let lost_or_resumed = async {
            guard.interrupted().await;
            guard.resumed().await
        };
        tokio::select! {
            Some(caught) = signals.recv() => if !caught.is_about_child() {
                sender.send(Message::Signal(caught));
            },
            _ = lost_or_resumed => {}
            () = sleep(poll.min(left - margin)) => {}
        }
    };
    let ended = Instant::now();
    if result.is_ok() {
        spared.extend(processes::daemons(processes::session_of(getpid())));
    }
    // A watchdog that has exited in order has left nothing else to kill.
    while processes::reap(watchdog).has_children
        && processes::signal_descendants(Signal::KILL, &spared)
    {
        sleep(processes::kill_pause(ended.elapsed())).await;
    }
    result
}
