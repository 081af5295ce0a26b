//! Reserves the memory for a reply that is built at once, while the read asks for it.

use std::cell::{Cell, RefCell};

use oxkeeper_state::serve::{ReplyMemory, work};

use super::output::Outgoing;
use super::turn::Turn;
use crate::flow::admission::Grant;
use crate::flow::budget::{LARGE_OUTPUT, class_of};
use crate::shared::Shared;

/// A grant grows by this many further bytes, so that a pipeline of small reads rarely touches the
/// budget's counter. The end of the turn returns them.
const EXTRA_BYTES: usize = 16 << 10;

/// Holds a connection's grant for the time of one read.
pub(super) struct ReplyGrant<'a> {
    shared: &'a Shared,
    reservation: RefCell<Grant>,
    /// The bytes of the output before this reply.
    queued: usize,
    /// A larger reply is left to the connection's task.
    max_bytes: usize,
    /// A reply of up to this many bytes has been admitted.
    admitted: Cell<usize>,
    /// The most bytes that the read has asked for.
    asked: Cell<usize>,
}

impl<'a> ReplyGrant<'a> {
    /// The grant for a read that can wait, and that has been `granted` these bytes in the queue.
    #[inline]
    pub fn for_waiting_read(
        out: &mut Outgoing,
        shared: &'a Shared,
        turn: &Turn,
        granted: Option<Grant>,
    ) -> Self {
        let mut grant = ReplyGrant::for_read_before_write(out, shared);
        grant.admitted.set(0);
        if let Some(granted) = granted {
            grant.admit(granted.bytes());
            grant.reservation.get_mut().absorb(granted);
        }
        if !turn.is_task {
            grant.max_bytes = work::copyable(turn.limit());
        }
        grant
    }

    /// The grant for a read whose reservation was made when a write was queued behind it. If the
    /// reply outgrows that, the caller must share it or drop it.
    #[inline]
    pub fn for_read_before_write(out: &mut Outgoing, shared: &'a Shared) -> Self {
        ReplyGrant {
            shared,
            reservation: std::mem::take(&mut out.reservation).into(),
            queued: out.queued(),
            max_bytes: usize::MAX,
            admitted: Cell::new(usize::MAX),
            asked: Cell::new(0),
        }
    }

    /// Lets the reply run to its end after a grant for `bytes`, unless it outgrows the light pool.
    fn admit(&self, bytes: usize) {
        self.admitted.set(if bytes < LARGE_OUTPUT { 2 * bytes } else { usize::MAX });
    }

    /// Returns the reservation to the output, to which the read has appended `bytes`. Returns the
    /// most bytes that the read has asked for.
    #[inline]
    pub fn finish(self, out: &mut Outgoing, bytes: usize) -> usize {
        out.reservation = self.reservation.into_inner();
        if 0 < bytes {
            out.note_dropped(self.asked.get(), bytes);
        }
        self.asked.get()
    }
}

impl ReplyMemory for ReplyGrant<'_> {
    #[inline]
    fn reserve(&self, bytes: usize) -> bool {
        if self.max_bytes < bytes {
            return false;
        }
        self.asked.set(self.asked.get().max(bytes));
        let (total, budget) = (self.queued + bytes, &self.shared.output_budget);
        let mut reservation = self.reservation.borrow_mut();
        if total < self.shared.settings.flow.free_bytes || total <= reservation.bytes() {
            return true;
        }
        if bytes <= self.admitted.get() {
            budget.overdraw(&mut reservation, total);
        } else if reservation.try_grow(&budget.admission, total + EXTRA_BYTES, class_of(total)) {
            self.admit(total);
        } else {
            return false;
        }
        true
    }
}
