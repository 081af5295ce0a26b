//! A flag that is set once, and that both threads and tasks can wait for.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;

/// A flag that starts unset and, once set, stays set.
#[derive(Debug, Default)]
pub struct Latch {
    is_set: Mutex<bool>,
    threads: Condvar,
    tasks: Notify,
}

impl Latch {
    /// Sets the flag and wakes all waiters.
    pub fn set(&self) {
        *self.is_set.lock() = true;
        self.threads.notify_all();
        self.tasks.notify_waiters();
    }

    /// Returns whether the flag is set.
    pub fn is_set(&self) -> bool {
        *self.is_set.lock()
    }

    /// Blocks until the flag is set.
    pub fn wait(&self) {
        self.threads.wait_while(&mut self.is_set.lock(), |is_set| !*is_set);
    }

    /// Blocks until the flag is set or `timeout` has passed. Returns whether it is set.
    pub fn wait_for(&self, timeout: Duration) -> bool {
        let mut is_set = self.is_set.lock();
        self.threads.wait_while_for(&mut is_set, |is_set| !*is_set, timeout);
        *is_set
    }

    /// Completes when the flag is set.
    pub async fn wait_async(&self) {
        // A `Notified` receives `notify_waiters` from its creation on, so no wake-up is lost.
        let notified = self.tasks.notified();
        if !self.is_set() {
            notified.await;
        }
    }
}
