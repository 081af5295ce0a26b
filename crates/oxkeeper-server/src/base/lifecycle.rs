//! The state that decides when one server and its threads end.
//!
//! A server ends in two steps. First it stops serving, because its owner has asked for that or
//! because it has failed. Then it is released: its background threads are woken and joined. The
//! `oxkeeper` binary skips the second step and exits.

use std::future::poll_fn;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::OnceLock;
use std::task::Poll;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;

use super::failure::{Failure, FailureCause, OnFatal};
use super::latch::Latch;

/// Shared by all threads of one server, and by no other server.
#[derive(Debug, Default)]
pub struct Lifecycle {
    /// Set when the server is to stop serving: on request, or after a failure.
    pub stopping: Latch,
    /// Set after a failure, once `on_fatal` has had its chance to end the process.
    pub failed: Latch,
    /// Set when the background threads are to end.
    pub released: Latch,
    failure: OnceLock<Failure>,
    on_fatal: Option<OnFatal>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl Lifecycle {
    /// Creates the state of a server that calls `on_fatal`, if there is one, when it fails.
    pub fn new(on_fatal: Option<OnFatal>) -> Lifecycle {
        Lifecycle { on_fatal, ..Lifecycle::default() }
    }

    /// Returns the first failure. This is a single atomic load, so the replica task and the log
    /// thread check it before each batch of work.
    pub fn failure(&self) -> Option<&Failure> {
        self.failure.get()
    }

    /// Records a failure of the calling thread, which must then abandon its work. From here on the
    /// replica task handles no event, so nothing more is acknowledged.
    pub fn fail(&self, cause: impl Into<FailureCause>) {
        let thread = thread::current().name().unwrap_or("?").to_owned();
        let failure = Failure { thread, cause: cause.into() };
        self.failure.get_or_init(|| failure.clone());
        if let Some(on_fatal) = self.on_fatal {
            on_fatal(&failure);
        }
        tracing::error!("{failure}");
        self.failed.set();
        self.stopping.set();
    }

    /// Runs `work`. If it panics, the server fails and the result is `None`.
    pub fn fail_on_panic<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        // A failed server does not work with the state that a panic may have left inconsistent.
        let panic = match catch_unwind(AssertUnwindSafe(work)) {
            Ok(result) => return Some(result),
            Err(panic) => panic,
        };
        let formatted = panic.downcast_ref::<String>().map(String::as_str);
        let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
        self.fail(FailureCause::Panic(message.unwrap_or("no message").to_owned()));
        None
    }

    /// Runs the future `work`. If it panics, the server fails.
    pub async fn fail_on_panic_async(&self, work: impl Future<Output = ()>) {
        let mut work = pin!(work);
        poll_fn(|cx| self.fail_on_panic(|| work.as_mut().poll(cx)).unwrap_or(Poll::Ready(()))).await
    }

    /// Starts a thread that [`Self::join_threads`] will wait for. `work` must return soon after
    /// [`Self::released`] is set.
    pub fn spawn(&self, name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let thread = thread::Builder::new().name(name.to_owned()).spawn(work)?;
        let mut threads = self.threads.lock();
        // Each snapshot has a thread of its own, so the list would grow without this.
        threads.extract_if(.., |thread| thread.is_finished()).for_each(join);
        threads.push(thread);
        Ok(())
    }

    /// Sleeps for `duration`. Returns false, as soon as possible, if the server is released.
    pub fn sleep(&self, duration: Duration) -> bool {
        !self.released.wait_for(duration)
    }

    /// Waits for all threads of [`Self::spawn`], including those that they start meanwhile.
    pub fn join_threads(&self) {
        let next = || self.threads.lock().pop();
        while let Some(thread) = next() {
            join(thread);
        }
    }
}

fn join(thread: JoinHandle<()>) {
    // The panic hook has reported a panic already.
    let _ = thread.join();
}
