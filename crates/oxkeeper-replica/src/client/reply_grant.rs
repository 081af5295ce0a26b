//! Reserves the memory for a reply that is built at once, while the read asks for it.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use oxkeeper_state::serve::{ReplyMemory, work};

use super::output::Outgoing;
use super::reads::ReadRequest;
use super::turn::Turn;
use crate::flow::budget::{Claim, LARGE_OUTPUT, OutputBudget, ReplyReservation};

/// A reservation grows by this many further bytes, so that a pipeline of small reads rarely touches
/// the budget's counter. The end of the batch returns them.
const SPARE_BYTES: usize = 8 << 10;

/// Holds a connection's reservation for the time of one read.
pub(super) struct ReplyGrant<'a> {
    budget: &'a Arc<OutputBudget>,
    reservation: RefCell<ReplyReservation>,
    /// The bytes of the output before this reply.
    queued: usize,
    /// Less output than this needs no reservation.
    unreserved: usize,
    /// A larger reply is left to a full turn of the connection's task.
    max_bytes: usize,
    /// The claim for more memory. It is `None` once the reply is granted, whatever its size.
    claim: Cell<Option<Claim<'a>>>,
    /// The most bytes that the read has asked for.
    asked: Cell<usize>,
}

impl<'a> ReplyGrant<'a> {
    /// The grant for a read that can wait.
    #[inline]
    pub fn for_waiting_read(out: &mut Outgoing, request: ReadRequest<'a>, turn: &Turn) -> Self {
        let grant = ReplyGrant::for_read_before_write(out, request);
        grant.claim.set(Some(Claim::Waiting(request.client.id, &request.client.connection)));
        match turn.is_full {
            true => ReplyGrant { unreserved: LARGE_OUTPUT, ..grant },
            false => ReplyGrant { max_bytes: work::copyable(turn.limit()), ..grant },
        }
    }

    /// The grant for a read whose reservation was made when a write was queued behind it. If the
    /// reply outgrows that, the caller must share it or drop it.
    #[inline]
    pub fn for_read_before_write(out: &mut Outgoing, request: ReadRequest<'a>) -> Self {
        ReplyGrant {
            budget: &request.shared.output_budget,
            reservation: std::mem::take(&mut out.reservation).into(),
            queued: out.queued(),
            unreserved: request.shared.settings.flow.unreserved_bytes,
            max_bytes: usize::MAX,
            claim: Cell::new(None),
            asked: Cell::new(0),
        }
    }

    /// Returns the reservation to the output, to which the read has appended `bytes`.
    #[inline]
    pub fn finish(self, out: &mut Outgoing, bytes: usize) {
        out.reservation = self.reservation.into_inner();
        if 0 < bytes {
            out.note_dropped(self.asked.get(), bytes);
            if self.unreserved <= self.queued + bytes {
                out.reservation.overdraw(self.budget, out.queued());
            }
        }
    }
}

impl ReplyMemory for ReplyGrant<'_> {
    #[inline]
    fn reserve(&self, bytes: usize) -> bool {
        if self.max_bytes < bytes {
            return false;
        }
        self.asked.set(self.asked.get().max(bytes));
        let total = self.queued + bytes;
        let mut reservation = self.reservation.borrow_mut();
        if total < self.unreserved || total <= reservation.bytes() {
            return true;
        }
        let Some(claim) = self.claim.get() else {
            reservation.overdraw(self.budget, total);
            return true;
        };
        let is_granted = reservation.try_grow(self.budget, total + SPARE_BYTES, claim);
        if is_granted {
            self.claim.set(None);
        }
        is_granted
    }
}
