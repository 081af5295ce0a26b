//! Counts the failed requests of a connection, and reports its traffic to
//! [`crate::observe::usage`].

use oxkeeper_proto::{ErrorCode, OpCode};
use oxkeeper_state::Outcome;

use super::output::REPLY_HEAD;
use super::refusals::Penalty;
use super::{Client, Inner};
use crate::observe::usage::{Failures, Traffic};
use crate::shared::Shared;

/// The counters of a connection that its `ClientStats` lack.
#[derive(Debug, Default)]
pub(super) struct Meter {
    /// The requests that `crst` has removed from the statistics.
    pub reset_requests: u64,
    /// Present if the guard has refused requests recently.
    pub penalty: Option<Box<Penalty>>,
    /// Whether the guard may ever have refused a request of this connection.
    pub was_refused: bool,
    /// Whether the guard has refused the watches that the client restores.
    pub lacks_watches: bool,
    failures: Failures,
    /// An error code, and its occurrences in the current batch that are not in `failures` yet.
    recent: (i32, u32),
    /// The traffic that was already added to the host.
    reported: Traffic,
}

impl Meter {
    /// Counts a failed request. [`Self::flush`] must follow at the end of the batch.
    #[inline]
    pub fn failed(&mut self, shared: &Shared, code: i32) {
        if self.recent.0 != code {
            self.flush(shared);
            self.recent.0 = code;
        }
        self.recent.1 += 1;
    }

    /// Notes that the guard has refused a request, or may have.
    #[cold]
    pub fn note_refusal(&mut self, shared: &Shared) {
        self.was_refused = true;
        if shared.guard.is_refusing() {
            self.penalty.get_or_insert_default().refusals += 1;
        }
    }

    /// Counts a read with the opcode `op` as failed if its whole `reply` is an error.
    #[inline]
    pub fn note_read(&mut self, shared: &Shared, op: i32, reply: &[u8]) {
        // An error has no body, and its code ends the header.
        let Ok(&[.., a, b, c, d]) = <&[u8; REPLY_HEAD]>::try_from(reply) else { return };
        let code = i32::from_be_bytes([a, b, c, d]);
        if code != 0 && (op, code) != (OpCode::Exists.code(), ErrorCode::NoNode.code()) {
            self.failed(shared, code);
        }
    }

    /// Counts a write as failed if its `outcome` is an error.
    #[inline]
    pub fn note_write(&mut self, shared: &Shared, outcome: &Outcome) {
        let code = match outcome {
            Outcome::Failed(code) => Some(code),
            Outcome::MultiFailed(codes) => codes.iter().find(|code| **code != 0),
            _ => None,
        };
        if let Some(&code) = code.filter(|code| **code != 0) {
            self.failed(shared, code);
            // The leader's refusal is a transaction like any other error, and may arrive before this
            // server knows of the shortage.
            if code == ErrorCode::BadArguments.code() {
                self.note_refusal(shared);
            }
        }
    }

    /// Adds the failures of this batch to the totals of the connection and the server.
    #[inline]
    pub fn flush(&mut self, shared: &Shared) {
        if let (code, count @ 1..) = self.recent {
            self.recent.1 = 0;
            self.failures.add(code, count.into());
            shared.usage.add_failures(code, count.into());
        }
    }
}

impl Client {
    /// Adds the traffic since the last call to the client's host. Returns all the traffic of this
    /// connection.
    pub fn report_usage(&self, shared: &Shared) -> Traffic {
        let Inner { stats, meter, .. } = &mut *self.inner.lock();
        meter.flush(shared);
        let now = Traffic {
            requests: meter.reset_requests + stats.received,
            reads: stats.reads,
            read_bytes: stats.read_bytes,
            writes: stats.writes,
            written_bytes: stats.written_bytes,
            connects: u64::from(self.session() != 0),
            failures: meter.failures.clone(),
        };
        if now != meter.reported {
            shared.usage.add_traffic(self.peer.ip(), &meter.reported, &now);
            meter.reported = now.clone();
        }
        now
    }
}
