//! Serves a connection whose socket is full.
//!
//! The task normally takes no requests then, so a client that does not read holds up only itself.
//! In two cases that would do harm, and the task [parks](crate::client::parked) its output:
//!
//! - Half of the budget for replies is in use, so other clients would soon wait for this one.
//! - The client keeps sending. It may read nothing until it has finished, as kazoo does, so the
//!   task goes on taking its requests.
//!
//! A connection is closed only for output that cannot be parked, or that keeps others from parking.

use std::future::poll_fn;
use std::time::Duration;

use oxkeeper_host::tcp;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use super::input::{READ_AT_ONCE, end_of_input, poll_read};
use super::{CLOSE_GRACE, LONG_WRITE, STALL_LIMIT, Task};
use crate::client::close_reason::CloseReason;
use crate::client::liveness;
use crate::client::parked::Full;

/// Nothing is parked until the socket has stayed full for this long. Fast readers thus cause no
/// copy.
const PARK_AFTER: Duration = Duration::from_millis(10);
/// Bytes that are parked before other tasks run.
const PARK_STEP: usize = 1 << 20;
/// Requests are taken despite a full socket once this many bytes of them wait. An ordinary pipeline
/// of reads is shorter, so its replies are still built only as fast as the client reads them.
const MAX_WAITING_INPUT: usize = 1 << 20;

/// The state of a task whose socket is full.
struct Blocked {
    /// Since when the oldest output that is not parked has waited.
    since: Instant,
    /// When the socket last took bytes.
    progressed: Instant,
    /// Whether the socket has once stayed full for [`PARK_AFTER`].
    is_slow: bool,
    /// When the connection is dropped, once the server wants to close it.
    deadline: Option<Instant>,
}

impl Task<'_> {
    /// Writes the output that a full socket or a long write has left. Once the server wants to
    /// close the connection, the client gets [`CLOSE_GRACE`].
    pub(super) async fn write_slowly(&mut self) -> Result<(), CloseReason> {
        let now = Instant::now();
        let since = match self.client.is_in_long_reply() {
            true => *self.long_reply_since.get_or_insert(now),
            false => now,
        };
        let mut blocked = Blocked { since, progressed: now, is_slow: false, deadline: None };
        loop {
            if blocked.deadline.is_none() && self.client.is_closing() {
                blocked.deadline = Some(Instant::now() + CLOSE_GRACE);
            }
            let progressed = self.wait_for_socket(&mut blocked).await?;
            // Parked output has no grant, and thousands of sockets may take some at once.
            let is_parked = self.socket.writer.lock().has_parked();
            if progressed && is_parked && self.upload.is_none() && !self.is_admitted() {
                self.queue_for_turn().await;
            }
            let yields = self.client.awaits_admission()
                && self.take_input(self.port.clock.mono_us()).await?.yields;
            let (written, complete) = self.write()?;
            if progressed || written > 0 {
                blocked.progressed = Instant::now();
                self.note_movement();
                self.keep_alive();
            }
            if yields || written > LONG_WRITE {
                yield_now().await;
            }
            if complete {
                return Ok(());
            }
            let parking = match blocked.is_slow {
                true if self.must_take_input() => self.serve_sender(&mut blocked).await?,
                true if self.must_leave_budget() => {
                    let parking = self.park(&mut blocked).await;
                    // A pinned read keeps its reservation until its reply is built and parked.
                    if parking.is_ok() && self.client.awaits_pinned_read() {
                        self.take_input(self.port.clock.mono_us()).await?;
                        yield_now().await;
                    }
                    parking
                }
                _ => Ok(0),
            };
            self.check_memory(&mut blocked, parking.is_err())?;
            self.check_upload()?;
        }
    }

    /// The bytes of input that may be read now.
    fn read_limit(&self) -> usize {
        match self.input.len() < MAX_WAITING_INPUT && self.port.shared.has_spare_input(2) {
            true => READ_AT_ONCE,
            false => self.allowed_input(),
        }
    }

    /// Whether a request has arrived whose grant others wait for, or so much input waits that the
    /// client may be unable to send more.
    fn must_take_input(&self) -> bool {
        let has_arrived = (1..=self.input.len()).contains(&self.granted);
        has_arrived && self.client.delays_requests()
            || MAX_WAITING_INPUT.max(self.granted) <= self.input.len()
            || self.read_limit() == 0 && self.ask_socket(tcp::may_block_sender)
    }

    /// Whether the output must be parked for the sake of other clients. A reply that is sent in
    /// parts would only be followed by its next part, and unread notifications have their own
    /// limit.
    fn must_leave_budget(&self) -> bool {
        self.port.shared.output_budget.is_half_used()
            && self.client.has_large_output()
            && !self.client.is_in_long_reply()
            && !self.client.is_slow_reader()
    }

    /// Parks all output. Returns how many bytes that was.
    async fn park(&mut self, blocked: &mut Blocked) -> Result<usize, Full> {
        let mut total = 0;
        loop {
            let bytes =
                self.socket.writer.lock().park(&**self.client, &self.port.parked, PARK_STEP)?;
            total += bytes;
            if bytes < PARK_STEP {
                blocked.since = Instant::now();
                return Ok(total);
            }
            yield_now().await;
        }
    }

    /// Takes one turn of requests, and parks the replies. Returns the result of [`Self::park`].
    async fn serve_sender(
        &mut self,
        blocked: &mut Blocked,
    ) -> Result<Result<usize, Full>, CloseReason> {
        self.port.parked.wait_for_turn().await;
        let progress = self.take_input(self.port.clock.mono_us()).await?;
        let Ok(parked) = self.park(blocked).await else {
            // The client's pings cannot arrive. It must be able to reconnect before it expires.
            let silent_ms = self.port.clock.mono_ms().saturating_sub(self.client.heard_ms());
            return match Duration::from_millis(silent_ms) < liveness::timeout(self.client) / 2 {
                true => Ok(Err(Full)),
                false => Err(CloseReason::UnreadReplies),
            };
        };
        // Any request that is left waits for the server, and not for the client.
        self.keep_alive();
        if parked > 0 || progress.consumed > 0 {
            self.socket.notify.notify_one();
        }
        Ok(Ok(parked))
    }

    /// Fails if other clients need the memory of this one's output, and it has stopped
    /// reading or has been reading the same output for a whole session timeout.
    fn check_memory(&self, blocked: &mut Blocked, cannot_park: bool) -> Result<(), CloseReason> {
        let budget = &self.port.shared.output_budget;
        let holds_budget = || self.client.has_large_output() || self.client.is_in_long_reply();
        let reason = if budget.is_exhausted() && holds_budget() {
            CloseReason::OutputBudget { limit: budget.limit() }
        } else if cannot_park && budget.is_half_used()
            || self.socket.writer.lock().displaces_others(&self.port.parked)
        {
            CloseReason::UnreadReplies
        } else {
            return Ok(());
        };
        if blocked.progressed.elapsed() >= STALL_LIMIT && self.probe()? {
            blocked.progressed = Instant::now();
        }
        let too_slow = blocked.since.elapsed() >= liveness::timeout(self.client).max(STALL_LIMIT);
        if too_slow || blocked.progressed.elapsed() >= STALL_LIMIT { Err(reason) } else { Ok(()) }
    }

    /// Whether the full socket takes bytes again, which shows that the client reads.
    fn probe(&self) -> Result<bool, CloseReason> {
        self.socket.writer.lock().probe(&**self.client).map_err(CloseReason::Io)
    }

    /// Notes that input has arrived from a client that does not read.
    fn note_sender(&mut self, blocked: &Blocked) {
        let unread_for = blocked.progressed.elapsed();
        if self.input_end.is_none() && liveness::input_counts(self.client, unread_for) {
            self.note_movement();
            self.keep_alive();
        }
    }

    /// Waits until the socket is writable, input arrives, the task is woken or a check is due.
    /// Returns whether the client is known to have read.
    async fn wait_for_socket(&mut self, blocked: &mut Blocked) -> Result<bool, CloseReason> {
        let limit = if blocked.is_slow && self.input_end.is_none() { self.read_limit() } else { 0 };
        let Task { read_half, input, .. } = self;
        let socket = poll_fn(|context| match read_half.poll_writable(context) {
            writable if writable.is_ready() || limit == 0 => writable.map_ok(|()| None),
            _ => poll_read(read_half, input, limit, context).map(|read| Ok(Some(read))),
        });
        let (deadline, slow_at) = (blocked.deadline, blocked.progressed + PARK_AFTER);
        tokio::select! {
            biased;
            () = sleep_until(deadline.unwrap_or(slow_at)), if deadline.is_some() => {
                return Err(CloseReason::DoesNotRead);
            }
            ready = socket => {
                let Some(read) = ready? else { return Ok(true) };
                self.input_end = end_of_input(read);
                self.client.hold_input(&self.port.shared, self.input.len());
                self.note_sender(blocked);
            }
            () = sleep_until(slow_at), if !blocked.is_slow => {
                blocked.is_slow = true;
                self.client.hold_input(&self.port.shared, self.input.len());
            }
            () = self.checks.due(self.client) => {
                if self.has_socket_filled() {
                    self.note_sender(blocked);
                }
                return self.probe();
            }
            () = self.socket.notify.notified() => {}
        }
        Ok(false)
    }
}
