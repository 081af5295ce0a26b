//! Answers a costly read that has a write of its session behind it, without delaying that write.
//!
//! Such a read must not see the write. So the replica *pins* it: the read takes effect at once, as
//! a [`LongRead`], and leaves a gap in the output. Later replies and notifications queue behind the
//! gap. The connection's task builds the reply in steps when the client has received everything
//! before it.
//!
//! The view of a long read saves only the data and names that belong to its reply. A pinned read
//! has reserved that reply, so it never waits for the budget.

use oxkeeper_proto::client::RequestHeader;
use oxkeeper_state::State;
use oxkeeper_state::serve::{LongRead, Step};

use super::reads::ReadRequest;
use super::turn::Turn;
use super::{Client, Inner};
use crate::flow::pins::Pin;
use crate::observe::activity::CountReads;
use crate::shared::Shared;

/// A read that has taken effect, and whose reply is not built yet.
#[derive(Debug)]
pub(super) struct PinnedRead {
    header: RequestHeader,
    body: Box<[u8]>,
    read: LongRead,
    pin: Pin,
}

impl Inner {
    /// Leaves a gap for the reply to a `read` that has taken effect.
    pub(super) fn pin_read(&mut self, request: ReadRequest<'_>, read: LongRead, pin: Pin) {
        let ReadRequest { shared, header, body, .. } = request;
        let pinned = PinnedRead { header, body: body.into(), read, pin };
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
        let Some(PinnedRead { header, body, read, pin }) = self.out.next_gap() else {
            return;
        };
        let (step, work) =
            read.step(state, &CountReads(&shared.activity, &self.read), turn.limit());
        turn.spend(work);
        turn.interrupt();
        match step {
            Step::Continues => {
                shared.output_budget.overdraw(&mut pin.reservation, read.reply_bytes())
            }
            Step::Done(reply) => {
                let body = std::mem::take(body);
                let lacks_memory = read.lacks_memory();
                let reservation = std::mem::take(&mut pin.reservation);
                let request = ReadRequest { client, shared, state, header: *header, body: &body };
                self.note_long_reply(request, &reply, lacks_memory);
                self.out.fill_gap(shared, reply, reservation);
            }
            Step::Lost => {
                self.close_for_replaced_tree(client);
                self.out.discard();
            }
        }
    }
}
