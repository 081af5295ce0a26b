//! Takes a measurement that may block forever, without blocking its callers for long.

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Runs a measurement on demand, on a thread of its own.
///
/// At most one measurement is in progress, so a hung disk costs one thread. The server does not
/// wait for that thread when it stops, because a hung system call cannot be interrupted.
pub(super) struct Probe<T> {
    shared: Arc<Shared<T>>,
    timeout: Duration,
}

/// The result of [`Probe::read`].
pub(super) struct Reading<T> {
    /// The result of the last measurement that has finished, if any has.
    pub latest: Option<T>,
    /// The age of the measurement that is still in progress, or zero if it finished in time.
    pub pending: Duration,
}

struct Shared<T> {
    measure: Box<dyn Fn() -> T + Send + Sync>,
    state: Mutex<State<T>>,
    finished: Condvar,
}

struct State<T> {
    latest: Option<T>,
    /// The start of the measurement in progress.
    started: Option<Instant>,
}

impl<T: Clone + Send + 'static> Probe<T> {
    /// Creates a probe whose callers wait until at most `timeout` after a measurement's start.
    pub fn new(timeout: Duration, measure: impl Fn() -> T + Send + Sync + 'static) -> Self {
        let state = Mutex::new(State { latest: None, started: None });
        let shared = Shared { measure: Box::new(measure), state, finished: Condvar::new() };
        Probe { shared: Arc::new(shared), timeout }
    }

    /// Starts a measurement unless one is in progress, and waits for it until its timeout.
    pub fn read(&self) -> Reading<T> {
        let mut state = self.shared.state.lock();
        let thread = if state.started.is_none() { self.start(&mut state) } else { None };
        if let Some(started) = state.started {
            let is_pending = |state: &mut State<T>| state.started == Some(started);
            self.shared.finished.wait_while_until(&mut state, is_pending, started + self.timeout);
            if is_pending(&mut state) {
                return Reading { latest: state.latest.clone(), pending: started.elapsed() };
            }
        }
        if let Some(thread) = thread {
            // The thread is about to exit. An embedded server must leave no thread behind.
            let _ = thread.join();
        }
        Reading { latest: state.latest.clone(), pending: Duration::ZERO }
    }

    fn start(&self, state: &mut State<T>) -> Option<JoinHandle<()>> {
        let shared = self.shared.clone();
        let spawned = thread::Builder::new().name("probe".to_owned()).spawn(move || {
            let latest = Some((shared.measure)());
            *shared.state.lock() = State { latest, started: None };
            shared.finished.notify_all();
        });
        match &spawned {
            Ok(_) => state.started = Some(Instant::now()),
            Err(error) => tracing::warn!("Cannot start a thread to update the metrics: {error}"),
        }
        spawned.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[test]
    fn each_reading_is_a_new_measurement() {
        let count = AtomicU32::new(0);
        let measure = move || count.fetch_add(1, Ordering::Relaxed);
        let probe = Probe::new(Duration::from_secs(60), measure);
        for expected in 0..3 {
            let Reading { latest, pending } = probe.read();
            assert_eq!((latest, pending), (Some(expected), Duration::ZERO));
        }
    }
}
