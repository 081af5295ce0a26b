//! Makes a connection wait for the server. Its session stays alive meanwhile.
//!
//! If thousands of connections each took one turn after another, the replica, the links to other
//! members and every ping would wait seconds for each of their steps. So a connection that has used
//! up a turn queues for its next one. While that queue is short, it takes several turns in a row,
//! which saves system calls.

use std::pin::pin;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use oxkeeper_host::tcp;
use oxkeeper_replica::flow::pause::{Limit, Pause};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::{LONG_WRITE, Task};
use crate::client::close_reason::CloseReason;
use crate::client::liveness;
use crate::client::port::ClientPort;

/// The number of queued connections that run before all other tasks do, at least.
const AT_ONCE: usize = 32;
/// A queued connection waits for at most about this many rounds of the other tasks. Thousands of
/// light clients make each round long, and would otherwise starve a long queue.
const MAX_ROUNDS: usize = 32;
/// The permits of a queue, which those that run at once divide among themselves.
const PERMITS: usize = 1 << 20;
/// The queued connections share this many turns in one round, but each gets at least one.
const TURNS_PER_ROUND: usize = 2048;
/// Maximum number of turns that a connection takes in a row.
const MAX_TURNS_IN_A_ROW: usize = 8;
/// The bytes of plain reads that one turn answers, roughly.
const TURN_INPUT_BYTES: usize = 4 << 10;
/// A connection is overdue after its session timeout divided by this. Client libraries give up a
/// silent connection.
const WAITS_PER_TIMEOUT: u32 = 4;
/// The length of a ping with its prefix and a 64-bit xid.
const PING_BYTES: usize = 16;
/// The bytes of a backlog that are sent in one turn.
const BACKLOG_TURN_BYTES: usize = 64 << 10;

/// A task yields to the runtime's global queue for at most about this long.
const MAX_YIELD: Duration = Duration::from_millis(10);

/// Whether so many tasks can run that the runtime has moved some to its global queue.
fn are_tasks_waiting() -> bool {
    AT_ONCE <= Handle::current().metrics().global_queue_depth()
}

/// Lets the tasks in the runtime's global queue run. A task that was woken or has yielded is put
/// into the local queue, and would pass them.
async fn let_waiting_tasks_run() {
    if are_tasks_waiting() {
        let began = Instant::now();
        while are_tasks_waiting() && began.elapsed() < MAX_YIELD {
            yield_now().await;
        }
    }
}

/// Lets other tasks run, after the runtime has polled the sockets and the timers.
pub(super) async fn let_others_run() {
    yield_now().await;
    let_waiting_tasks_run().await;
}

/// The queue of the connections that have used up a turn.
pub struct TurnQueue {
    places: Semaphore,
    /// Further places for the connections that have waited for too long.
    overdue: Semaphore,
    len: AtomicUsize,
}

impl TurnQueue {
    pub fn new() -> TurnQueue {
        let [places, overdue] = [PERMITS, AT_ONCE].map(Semaphore::new);
        TurnQueue { places, overdue, len: AtomicUsize::new(0) }
    }

    /// The number of turns that a connection may take in a row now.
    pub(super) fn share(&self) -> usize {
        (TURNS_PER_ROUND / self.len.load(Relaxed).max(1)).clamp(1, MAX_TURNS_IN_A_ROW)
    }

    /// Waits in the order of arrival. After `limit`, it passes those that are not overdue.
    async fn wait(&self, limit: Duration) {
        let at_once = AT_ONCE.max(self.len.fetch_add(1, Relaxed) / MAX_ROUNDS);
        let _place = tokio::select! {
            biased;
            place = self.places.acquire_many((PERMITS / at_once) as u32) => place,
            place = async { sleep(limit).await; self.overdue.acquire().await } => place,
        };
        let_others_run().await;
        self.len.fetch_sub(1, Relaxed);
    }
}

/// The bytes of spare memory that a connection may use for its input. `None` means that the server
/// is quiet, and sets no such limit.
pub(super) fn input_share(port: &ClientPort) -> Option<usize> {
    match port.turns.share() {
        _ if !port.shared.has_spare_input(1) => Some(0),
        1 => Some(0),
        MAX_TURNS_IN_A_ROW => None,
        turns => Some(turns * TURN_INPUT_BYTES),
    }
}

impl Task<'_> {
    /// Waits for `event`. The session counts as active meanwhile if the input holds a request, or
    /// if a request `is_taken` and not answered yet.
    pub(super) async fn wait_for_server(&mut self, event: impl Future, is_taken: bool) {
        let mut event = pin!(event);
        while self.wait_for_check(&mut event, is_taken).await {}
    }

    /// Like [`Self::wait_for_server`], but returns true after a check of the client.
    async fn wait_for_check(&mut self, event: impl Future, is_taken: bool) -> bool {
        // This time does not count against the client.
        self.upload = None;
        tokio::select! {
            biased;
            // The check comes first, or a connection that is woken often would never have one.
            () = self.checks.due(self.client) => {}
            _ = event => return false,
        }
        self.read_allowed_input().await;
        let waits = is_taken || self.has_waiting_request();
        if waits && self.input_end.is_none() && !self.ask_socket(tcp::has_hung_up) {
            self.keep_alive();
        }
        true
    }

    /// Waits for the end of `pause`. A delay also ends at each check, so that pings are seen.
    pub(super) async fn wait_for_wake_up(&mut self, pause: Pause) {
        let (woken, clock) = (self.socket.notify.notified(), &self.port.clock);
        let Some(until_us) = pause.until_us() else {
            self.wait_for_server(woken, pause == Pause::Replies).await;
            match pause {
                Pause::Replies => self.wait_for_server(let_waiting_tasks_run(), true).await,
                // The order in which the runtime wakes thousands of tasks is far from fair.
                Pause::Limit(Limit::Outstanding) if self.has_long_pipeline => {
                    self.queue_for_turn().await;
                }
                _ => {}
            }
            return;
        };
        let due = sleep_until(clock.instant(until_us.div_ceil(1000)).into());
        let event = async {
            tokio::select! {
                () = woken => {}
                () = due => {}
            }
        };
        self.wait_for_check(event, false).await;
    }

    /// Whether the connection has queued for memory, and therefore runs to the end of its request.
    pub(super) fn is_admitted(&self) -> bool {
        self.client.awaits_admission() || self.client.awaits_pinned_read()
    }

    /// Whether a busy connection has yet to wait for its next turn.
    pub(super) fn must_queue(&self) -> bool {
        !self.has_queued && !self.is_admitted()
    }

    /// Whether the connection queues before it takes its new input. Thousands of busy clients may
    /// send their next requests at the same time.
    pub(super) fn must_queue_first(&self) -> bool {
        (self.has_long_pipeline || self.was_busy)
            && PING_BYTES < self.input.len()
            && (input_share(self.port).is_some() || are_tasks_waiting())
            && self.must_queue()
    }

    /// Waits for the connection's next turn, in the order of arrival.
    pub(super) async fn queue_for_turn(&mut self) {
        let limit = liveness::timeout(self.client) / WAITS_PER_TIMEOUT;
        self.wait_for_server(self.port.turns.wait(limit), true).await;
        self.has_queued = true;
    }

    /// Sends the next parts of output that is taken in parts, such as the notifications of a large
    /// transaction. A connection that is far behind does not queue: the writes that cause its
    /// notifications then slow down instead.
    pub(super) async fn send_backlog(&mut self) -> Result<(), CloseReason> {
        let limit = if self.client.is_far_behind() || self.is_admitted() {
            self.wait_for_server(let_others_run(), true).await;
            LONG_WRITE
        } else {
            self.queue_for_turn().await;
            BACKLOG_TURN_BYTES
        };
        let mut sent = 0;
        while sent < limit
            && let (written @ 1.., true) = self.write()?
        {
            sent += written;
        }
        self.read_allowed_input().await;
        Ok(())
    }
}
