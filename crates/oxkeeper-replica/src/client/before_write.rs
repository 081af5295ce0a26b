//! Answers a read that has a write or sync of its session in flight behind it.
//!
//! Such a read must not see that write, so it takes effect at once and cannot wait for memory. Its
//! reply was [reserved](super::queue) before the write was submitted. Earlier writes may have grown
//! the znodes since. A reply that has more than doubled has *outgrown* its reservation:
//!
//! - If one turn can build it, its [body is shared](crate::flow::reply_bodies) with equal replies.
//! - Otherwise the read is [pinned](super::pinned).
//!
//! Both may overdraw the [budget](crate::flow::budget). Beyond that, the connection is closed.

use oxkeeper_proto::OpCode;

use super::reads::ReadRequest;
use super::turn::Turn;
use super::{Client, ConnectionPhase, Inner};
use crate::flow::budget::has_outgrown;
use crate::flow::pins::Pin;

impl Inner {
    /// Answers or pins a read that has just left the queue, with the plan that it had there.
    pub(super) fn read_before_write(
        &mut self,
        request: ReadRequest<'_>,
        expected: usize,
        pin: Option<Pin>,
        turn: &mut Turn,
    ) {
        let ReadRequest { client, shared, state, header, .. } = request;
        if state.is_deleting_ephemerals() && request.waits_for_close() {
            tracing::info!(
                "Closing {client:?}: its read between two pipelined writes would see a part of the \
                 ephemeral znodes of a session that is ending. The client can reconnect and read \
                 again"
            );
            self.closed_by_ending_session = true;
            self.phase = ConnectionPhase::Closing;
            return;
        }
        let flow = &shared.settings.flow;
        let expected = expected + pin.as_ref().map_or(0, |pin| pin.reservation.bytes());
        self.out.reservation.absorb(self.pending.take_unneeded_reservation());
        let bytes = match pin {
            // A getData would copy its data whatever the limit is.
            Some(_) if header.op == OpCode::GetData.code() => None,
            Some(_) => self.read_at_once(request, turn.limit(), turn),
            None => self.read_at_once(request, flow.step_work, turn),
        };
        let has_memory = match bytes {
            Some(bytes)
                if has_outgrown(expected, bytes) && flow.free_bytes <= self.out.queued() =>
            {
                self.out.share_last_reply(shared, bytes)
            }
            Some(bytes) => {
                self.out.note_paced(bytes);
                true
            }
            None => self.pin_within_budget(request, expected, pin),
        };
        if !has_memory {
            self.close_for_outgrown_reply(client);
        }
    }

    /// Pins a read, unless it has outgrown its reservation and there is no memory for it.
    fn pin_within_budget(
        &mut self,
        request: ReadRequest<'_>,
        expected: usize,
        pin: Option<Pin>,
    ) -> bool {
        let budget = &request.shared.output_budget;
        let mut pin = pin.unwrap_or_else(|| request.shared.pins.take_beyond_limit());
        let read = self.new_long_read(request);
        let has_memory = budget.cover(&mut pin.reservation, expected, read.reply_bytes());
        if has_memory {
            self.pin_read(request, read, pin);
        }
        has_memory
    }

    pub(super) fn close_for_outgrown_reply(&mut self, client: &Client) {
        tracing::warn!(
            "Closing {client:?}: a reply has become much larger than the memory that was reserved \
             for it, and the memory for replies is used up. The client can reconnect and read again"
        );
        self.phase = ConnectionPhase::Closing;
    }
}
