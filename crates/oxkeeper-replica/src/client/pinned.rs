//! Answers a costly read that has a write of its session behind it, without delaying that write.
//!
//! Such a read must not see the write. So the replica *pins* it: the read takes effect at once, as
//! a [`LongRead`], and leaves a gap in the output. Later replies and notifications queue behind the
//! gap. The connection's task builds the reply in steps when the client has received everything
//! before it.
//!
//! The view of a long read saves only the data and names that belong to its reply. A pinned read
//! therefore never takes more memory than that reply, whatever else changes in the tree.

use std::sync::Arc;

use oxkeeper_proto::client::RequestHeader;
use oxkeeper_state::State;
use oxkeeper_state::serve::{LongRead, Step};

use super::budget::{Charge, LARGE_OUTPUT};
use super::reads::ReadRequest;
use super::turn::Turn;
use super::{Client, Inner};
use crate::activity::CountReads;
use crate::shared::Shared;

/// Maximum number of pinned reads on a server. Each view makes every write a little more expensive,
/// and building this many replies takes longer than a flush anyway.
const MAX_PINS: usize = 16;

/// Counts the pinned reads of a server, and the queued reads that will become such.
#[derive(Debug, Default)]
pub(crate) struct Pins(Arc<()>);

/// The permission to pin one read. Dropping it frees it for another read.
#[derive(Debug)]
pub(super) struct Pin {
    _counted: Arc<()>,
}

impl Pins {
    /// Returns a pin, unless all are in use.
    pub(super) fn take(&self) -> Option<Pin> {
        let pin = Pin { _counted: self.0.clone() };
        (Arc::strong_count(&self.0) - 1 <= MAX_PINS).then_some(pin)
    }
}

/// Returns a pin for a read whose reply is expected to have `bytes`. The replies of all pins fit
/// into half of the output budget, and there is none while stalled clients use the other half.
pub(super) fn plan(shared: &Shared, bytes: usize) -> Option<Pin> {
    let budget = &shared.output_budget;
    if budget.is_half_used() || budget.limit() / 2 / MAX_PINS < bytes {
        return None;
    }
    shared.pins.take()
}

/// A read that has taken effect, and whose reply is not built yet.
#[derive(Debug)]
pub(super) struct PinnedRead {
    header: RequestHeader,
    body: Box<[u8]>,
    read: LongRead,
    /// Counts the reply in the output budget while it is built.
    charge: Charge,
    _pin: Pin,
}

impl Inner {
    /// Lets the read take effect, and leaves a gap for its reply.
    pub(super) fn pin_read(&mut self, request: ReadRequest<'_>, pin: Pin) {
        let ReadRequest { shared, header, body, .. } = request;
        let (read, charge) = (self.new_long_read(request), Charge::default());
        let pinned = PinnedRead { header, body: body.into(), read, charge, _pin: pin };
        self.out.put_gap(shared, Box::new(pinned));
        self.stats.reads += 1;
    }

    /// Does one step of the pinned read whose reply the client needs next, if there is one.
    pub(super) fn continue_pinned_read(
        &mut self,
        client: &Client,
        shared: &Shared,
        state: &State,
        turn: &mut Turn,
    ) {
        let Some(PinnedRead { header, body, read, charge, .. }) = self.out.next_gap() else {
            return;
        };
        let budget = &shared.output_budget;
        if charge.is_empty()
            && !budget.reserve(charge, LARGE_OUTPUT, (client.id, &client.connection))
        {
            return;
        }
        let (step, work) =
            read.step(state, &CountReads(&shared.activity, &self.read), turn.limit());
        turn.spend(work);
        turn.interrupt();
        match step {
            Step::Continues => charge.set(budget, read.reply_bytes().max(LARGE_OUTPUT)),
            Step::Done(reply) => {
                let (header, body, lacks_memory) =
                    (*header, std::mem::take(body), read.lacks_memory());
                let request = ReadRequest { client, shared, state, header, body: &body };
                self.note_long_reply(request, &reply, lacks_memory);
                self.out.fill_gap(shared, reply);
            }
            Step::Lost => {
                self.close_for_replaced_tree(client);
                self.out.discard();
            }
        }
    }
}
