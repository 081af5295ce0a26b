//! Passes the reply of a [`KeeperStream`] to the output, as fast as the client reads it.

use oxkeeper_state::State;
use oxkeeper_state::serve::{KeeperStream, StreamLimits};

use super::reads::{ReadRequest, Unfinished};
use super::turn::Turn;
use super::{Client, ConnectionPhase, Inner};
use crate::flow::admission::{Class, Grant};
use crate::shared::Shared;

/// A reply is sent in parts if it is larger than this multiple of `FlowLimits::output_bytes`.
const WHOLE_REPLY_OUTPUTS: usize = 4;

/// The largest reply that is built as a whole. A stream reserves this much until it ends.
pub(super) fn whole_reply_bytes(shared: &Shared) -> usize {
    shared.settings.flow.output_bytes.saturating_mul(WHOLE_REPLY_OUTPUTS)
}

/// A ClickHouse Keeper read that is answered in steps, and its share of the server's limits.
#[derive(Debug)]
pub(super) struct Stream {
    read: KeeperStream,
    reservation: Grant,
}

impl Inner {
    /// Begins the read, and continues like [`Self::continue_stream`].
    pub(super) fn begin_stream(
        &mut self,
        request: ReadRequest<'_>,
        reservation: Grant,
        turn: &mut Turn,
    ) -> bool {
        let (shared, dialect) = (request.shared, self.dialect());
        let limits = StreamLimits {
            whole_bytes: whole_reply_bytes(shared),
            recursive_bytes: shared.settings.limits.multi_read.reply_limit(),
        };
        let read =
            self.with_call(request, &(), |call, _| KeeperStream::begin(dialect, call, limits));
        let stream = Box::new(Stream { read, reservation });
        self.continue_stream(request, stream, turn)
    }

    /// Does one step of the read. Returns whether its reply is complete.
    pub(super) fn continue_stream(
        &mut self,
        request: ReadRequest<'_>,
        mut stream: Box<Stream>,
        turn: &mut Turn,
    ) -> bool {
        let ReadRequest { client, shared, .. } = request;
        let Some(part) =
            self.with_call(request, &(), |call, _| stream.read.step(call, turn.limit()))
        else {
            self.close_for_lost_view(client);
            return false;
        };
        turn.spend(part.work);
        self.stats.read_bytes += part.bytes.len() as u64;
        if !self.out.is_in_frame() {
            self.meter.note_read(shared, request.header.op, &part.bytes);
        }
        self.out.put_part(shared, part.bytes);
        self.out.hold(shared, part.notifications);
        if part.is_last {
            self.out.reservation.absorb(stream.reservation);
            self.out.release_notifications(shared, 0);
            return true;
        }
        // Only recursive lists can outgrow the reservation, because their paths stay in memory.
        let needed = stream.read.memory();
        if !shared.output_budget.cover(&mut stream.reservation, whole_reply_bytes(shared), needed) {
            self.close_for_outgrown_reply(client);
            return false;
        }
        if stream.read.has_steady_memory() {
            // A slow client must not keep a long read's share of the budget.
            stream.reservation.shrink_to(needed.max(whole_reply_bytes(shared)), Class::Heavy);
        }
        self.unfinished = Some(Box::new(Unfinished::Stream(stream)));
        turn.interrupt();
        false
    }

    /// Closes the connection if the tree has dropped the consistent view that its long read uses. A
    /// client that does not read would otherwise keep the memory of that view.
    pub(super) fn close_if_view_is_lost(&mut self, client: &Client, state: &State) {
        if let Some(Unfinished::Stream(stream)) = self.unfinished.as_deref()
            && stream.read.is_lost(state)
        {
            self.close_for_lost_view(client);
        }
    }

    fn close_for_lost_view(&mut self, client: &Client) {
        tracing::info!(
            "Closing {client:?}: too much of the tree has changed while this server was \
             answering a large read. The client can reconnect and read again"
        );
        self.phase = ConnectionPhase::Closing;
    }
}
