//! Catches signals, and finds, signals and reaps the descendants of this process.
//!
//! A process group would not do for that: descendants can leave it, and the command must stay in
//! the caller's group to share its terminal with the rest of a pipeline.

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;
use std::{fs, io, thread};

use oxkeeper_host::process::{all_relations, is_ignored, relations};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, set_child_subreaper, wait,
};
use serde::{Deserialize, Serialize};
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

const PASSED_ON: [i32; 6] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];
/// Linux's `si_code` of a signal that no process has sent.
const SI_KERNEL: i32 = 0x80;

/// A signal that this process has received.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Caught {
    pub number: i32,
    /// Whether a key such as Ctrl-C caused it. The whole process group has then received it.
    pub is_from_keyboard: bool,
}

impl Caught {
    /// Returns whether this is SIGCHLD.
    pub fn is_about_child(self) -> bool {
        self.number == SIGCHLD
    }
}

/// Makes this process adopt its orphaned descendants, and calls `handler` on a new thread for
/// SIGCHLD and for the signals that are passed on. An ignored signal, as under `nohup`, stays
/// ignored, so that the command inherits that.
pub fn supervise(mut handler: impl FnMut(Caught) + Send + 'static) -> io::Result<()> {
    let own = std::process::id().to_string();
    if !fs::read_link("/proc/self").is_ok_and(|link| link == Path::new(&own)) {
        return Err(io::Error::other("/proc is not mounted for this PID namespace"));
    }
    set_child_subreaper(Some(getpid()))?;
    let numbers = PASSED_ON.into_iter().filter(|number| is_ignored(*number) != Some(true));
    let mut signals = SignalsInfo::<WithRawSiginfo>::new(numbers.chain([SIGCHLD]))?;
    thread::Builder::new().spawn(move || {
        for info in signals.forever() {
            let number = info.si_signo;
            let is_from_keyboard = info.si_code == SI_KERNEL && matches!(number, SIGINT | SIGQUIT);
            handler(Caught { number, is_from_keyboard });
        }
    })?;
    Ok(())
}

/// Returns the exit code with which a shell reports the end by a signal.
pub fn code_of_signal(number: i32) -> u8 {
    (128 + number) as u8
}

/// The result of [`reap`].
pub struct Reaped {
    /// The status of the child that was asked for, if this call has reaped it.
    pub status: Option<WaitStatus>,
    /// Whether any child is left. Orphans are adopted, so no descendant is left otherwise.
    pub has_children: bool,
}

/// Reaps all children that have ended, without waiting.
pub fn reap(child: Pid) -> Reaped {
    let mut status = None;
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, ended))) if pid == child => status = Some(ended),
            Ok(Some(_)) => {}
            other => return Reaped { status, has_children: other.err() != Some(Errno::CHILD) },
        }
    }
}

/// Returns the descendants of this process, without the subtrees of `except`. Parents come first,
/// so that a script is signalled before it can see its current step fail and start the next one.
pub fn descendants(except: &[Pid]) -> Vec<Pid> {
    let mut children = HashMap::<Pid, Vec<Pid>>::new();
    for process in all_relations() {
        if let (Some(pid), Some(parent)) =
            (Pid::from_raw(process.pid), Pid::from_raw(process.parent))
            && !except.contains(&pid)
        {
            children.entry(parent).or_default().push(pid);
        }
    }
    let mut found = children.remove(&getpid()).unwrap_or_default();
    let mut visited = 0;
    while let Some(pid) = found.get(visited) {
        found.extend(children.remove(pid).unwrap_or_default());
        visited += 1;
    }
    found
}

/// Returns the descendants that have left `session`, as daemons do.
pub fn daemons(session: Option<Pid>) -> Vec<Pid> {
    descendants(&[]).into_iter().filter(|pid| session_of(*pid) != session).collect()
}

/// Sends `signal` to the [`descendants`], and returns whether there were any.
pub fn signal_descendants(signal: Signal, except: &[Pid]) -> bool {
    let found = descendants(except);
    for pid in &found {
        // The process may have ended, or may belong to another user.
        let _ = kill_process(*pid, signal);
    }
    !found.is_empty()
}

/// Returns the pause before SIGKILL is repeated, for processes that were forked in the meantime. It
/// grows with the time since the first attempt, because another user's process may stay for long.
pub fn kill_pause(elapsed: Duration) -> Duration {
    (elapsed / 10).clamp(Duration::from_millis(5), Duration::from_secs(1))
}

/// Returns the process group of `pid`, unless that group is outside this PID namespace.
pub fn group_of(pid: Pid) -> Option<Pid> {
    Pid::from_raw(relations(pid.as_raw_pid())?.group)
}

/// Returns the session of `pid`, unless that session is outside this PID namespace.
pub fn session_of(pid: Pid) -> Option<Pid> {
    Pid::from_raw(relations(pid.as_raw_pid())?.session)
}
