//! Handles signals for the whole life of the process.
//!
//! A dedicated thread receives them. It blocks on nothing except the log, and on that only briefly,
//! so a hung server can still be stopped. Source: `docs/spec/operations.md` 9.2.

use std::io;
use std::sync::Arc;
use std::sync::mpsc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::{logging, termination};

/// How long a shutdown may take before the process simply ends; operators are promised 5 s.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(4);

/// Returns the description of the server's state that SIGQUIT prints.
pub(crate) type Dump = Arc<dyn Fn() -> String + Send + Sync>;

/// The phase of the process, which decides how a signal is handled.
enum Phase {
    /// Nothing has been acknowledged yet, so a signal ends the process at once.
    Starting,
    /// A signal sends its exit code through this channel to the main thread, which shuts down.
    Running(mpsc::Sender<i32>, Dump),
    Stopping,
}

/// The thread that waits for signals.
pub(crate) struct Signals {
    phase: Arc<Mutex<Phase>>,
}

impl Signals {
    /// Takes over TERM, INT, HUP and QUIT.
    pub(crate) fn take_over() -> io::Result<Signals> {
        let runtime = Builder::new_current_thread().enable_io().build()?;
        let inside = runtime.enter();
        let mut ending = [
            (signal(SignalKind::terminate())?, "TERM", 143),
            (signal(SignalKind::interrupt())?, "INT", 130),
            (signal(SignalKind::hangup())?, "HUP", 129),
        ];
        let mut quit = signal(SignalKind::quit())?;
        drop(inside);
        let phase = Arc::new(Mutex::new(Phase::Starting));
        let signals = Signals { phase: phase.clone() };
        std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
            runtime.block_on(async {
                loop {
                    tokio::select! {
                        (name, code) = any(&mut ending) => end(&phase, name, code),
                        _ = quit.recv() => dump(&phase),
                    }
                }
            });
        })?;
        Ok(signals)
    }

    /// From now on, a signal sends its exit code to `stop`. The process then ends within
    /// [`SHUTDOWN_LIMIT`], whatever the receiver does.
    pub(crate) fn redirect(&self, stop: mpsc::Sender<i32>, dump: Dump) {
        *self.phase.lock() = Phase::Running(stop, dump);
    }

    /// Redirects the signals, calls `ready`, and waits for the exit code of a signal.
    pub(crate) fn wait(&self, dump: Dump, ready: impl FnOnce()) -> i32 {
        let (stop, stopped) = mpsc::channel();
        self.redirect(stop, dump);
        ready();
        // The sender lives in `phase` until it has sent.
        stopped.recv().unwrap_or(1)
    }
}

async fn any(signals: &mut [(Signal, &'static str, i32); 3]) -> (&'static str, i32) {
    let [(a, ..), (b, ..), (c, ..)] = signals;
    let at = tokio::select! {
        _ = a.recv() => 0,
        _ = b.recv() => 1,
        _ = c.recv() => 2,
    };
    let (_, name, code) = &signals[at];
    (name, *code)
}

fn end(phase: &Mutex<Phase>, name: &str, code: i32) {
    let mut phase = phase.lock();
    match std::mem::replace(&mut *phase, Phase::Stopping) {
        Phase::Starting => {
            tracing::info!("{name} received while starting");
            termination::announce(code);
            super::logging::flush();
            std::process::exit(code);
        }
        Phase::Running(tell, _) => {
            tracing::info!("{name} received, stopping");
            let limit = move || {
                std::thread::sleep(SHUTDOWN_LIMIT);
                tracing::error!(
                    "The shutdown takes too long (more than {SHUTDOWN_LIMIT:?}), so the server exits now"
                );
                termination::announce(code);
                std::process::exit(code);
            };
            let bounded = std::thread::Builder::new().name("limit".to_owned()).spawn(limit);
            let told = tell.send(code);
            if bounded.is_err() || told.is_err() {
                std::process::exit(code);
            }
        }
        // A second signal is ignored, so that it cannot interrupt the flushing of the log.
        Phase::Stopping => {}
    }
}

fn dump(phase: &Mutex<Phase>) {
    let dump = match &*phase.lock() {
        Phase::Starting => return logging::print("state: starting\n"),
        Phase::Stopping => return logging::print("state: stopping\n"),
        Phase::Running(_, dump) => dump.clone(),
    };
    // The state may be locked for long; the next signal must not wait for it.
    let print = move || logging::print(&dump());
    if let Err(error) = std::thread::Builder::new().name("dump".to_owned()).spawn(print) {
        tracing::warn!(%error, "Cannot start a thread to print the state that SIGQUIT asked for");
    }
}
