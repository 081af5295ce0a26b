//! Limits how many connections with much work are runnable at once.
//!
//! The runtime runs its tasks in order. If thousands of connections each took a full turn, the
//! replica, the links to other members and every ping would wait seconds for each of their steps.
//! So only a few full turns are admitted before all other tasks have run. Once they are used up, a
//! connection gets a brief turn, and queues here if that is not enough.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{Notify, Semaphore};
use tokio::task::yield_now;

/// The number of full turns after which all other tasks run.
const MIN_TURNS: usize = 32;
/// A queued connection waits for at most about this many rounds of the other tasks. Thousands of
/// light clients make each round long, and would otherwise starve a long queue.
const MAX_ROUNDS: usize = 32;

/// A queue of connections that wait for a full turn.
#[derive(Debug)]
pub struct FullTurns {
    left: Semaphore,
    /// The turns that were taken since the last refill.
    taken: AtomicUsize,
    queued: AtomicUsize,
    used_up: Notify,
}

impl FullTurns {
    /// Starts the task that refills the turns, on the current runtime.
    pub fn start() -> Arc<FullTurns> {
        let turns = Arc::new(FullTurns {
            left: Semaphore::new(MIN_TURNS),
            taken: AtomicUsize::new(0),
            queued: AtomicUsize::new(0),
            used_up: Notify::new(),
        });
        tokio::spawn(turns.clone().refill());
        turns
    }

    /// Whether a connection may take a full turn without queueing.
    pub fn has_spare(&self) -> bool {
        0 < self.left.available_permits()
    }

    /// Counts a spare turn that has turned out long. Short ones are free.
    pub fn count_long_turn(&self) {
        if let Ok(permit) = self.left.try_acquire() {
            permit.forget();
            self.note_taken();
        }
    }

    /// Waits for a full turn, in the order of arrival.
    pub async fn wait(&self) {
        self.queued.fetch_add(1, Ordering::Relaxed);
        self.left.acquire().await.expect("the semaphore is never closed").forget();
        self.queued.fetch_sub(1, Ordering::Relaxed);
        self.note_taken();
    }

    fn note_taken(&self) {
        self.taken.fetch_add(1, Ordering::Relaxed);
        if !self.has_spare() {
            self.used_up.notify_one();
        }
    }

    async fn refill(self: Arc<Self>) {
        // The turns that are left, granted, or counted in `taken`.
        let mut issued = MIN_TURNS;
        loop {
            self.used_up.notified().await;
            // The runtime polls the sockets and the timers before it resumes a task that yields.
            yield_now().await;
            issued -= self.taken.swap(0, Ordering::Relaxed);
            let wanted = MIN_TURNS.max(self.queued.load(Ordering::Relaxed) / MAX_ROUNDS);
            self.left.add_permits(wanted.saturating_sub(issued));
            issued = issued.max(wanted);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn other_tasks_run_between_the_turns_of_thousands_of_connections() {
        const CONNECTIONS: usize = 5_000;
        let turns = FullTurns::start();
        let done = Arc::new(AtomicUsize::new(0));
        for _ in 0..CONNECTIONS {
            let turns = turns.clone();
            let done = done.clone();
            tokio::spawn(async move {
                turns.wait().await;
                done.fetch_add(1, Ordering::Relaxed);
            });
        }
        let replica = tokio::spawn(async move {
            let mut seen = vec![0];
            while seen.last() != Some(&CONNECTIONS) {
                yield_now().await;
                seen.push(done.load(Ordering::Relaxed));
            }
            seen
        });
        let seen = replica.await.unwrap();
        let longest_wait = seen.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
        assert!(longest_wait <= 2 * CONNECTIONS / MAX_ROUNDS, "{longest_wait} turns in a row");
    }
}
