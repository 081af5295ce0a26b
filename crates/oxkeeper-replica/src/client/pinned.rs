//! Answers a costly read that has a write of its session behind it, without delaying that write.
//!
//! Such a read must not see the write. So the replica *pins* it: the read takes effect at once, as
//! a long read with its own view of the tree, and leaves a gap in the output. Later replies and
//! notifications queue behind the gap. The connection's task builds the reply in steps when the
//! client has received everything before it, so only one such reply is in memory at a time.

use std::sync::Arc;

use oxkeeper_proto::client::{Id, RequestHeader};
use oxkeeper_state::State;
use oxkeeper_state::serve::{KeeperStream, LongRead, ReadCall, Step};

use super::budget::{Charge, LARGE_OUTPUT};
use super::reads::ReadRequest;
use super::turn::Turn;
use super::{Client, Inner};
use crate::activity::CountReads;
use crate::shared::Shared;

/// A server admits writes behind this many costly reads. Each view makes every write a little more
/// expensive, and building this many replies takes longer than a flush anyway.
const MAX_PLANNED: usize = 16;
/// Maximum number of pinned reads, including those that became costly only while they were queued.
const MAX_PINNED: usize = 256;

/// Counts the pinned reads of a server, and the queued reads that may become such.
#[derive(Debug, Default)]
pub(crate) struct Pins(Arc<()>);

/// The permission to pin one read. Dropping it frees it for another read.
#[derive(Debug)]
pub(super) struct Pin {
    _counted: Arc<()>,
}

impl Pins {
    /// Returns a pin for a read that is expected to be costly, unless too many are in use.
    pub(super) fn plan(&self) -> Option<Pin> {
        self.take(MAX_PLANNED)
    }

    fn take(&self, limit: usize) -> Option<Pin> {
        let pin = Pin { _counted: self.0.clone() };
        (Arc::strong_count(&self.0) - 1 <= limit).then_some(pin)
    }
}

/// A read that has taken effect, and whose reply is not built yet.
#[derive(Debug)]
pub(super) struct PinnedRead {
    header: RequestHeader,
    body: Box<[u8]>,
    /// The connection's identities when the read took effect.
    ids: Arc<Vec<Id>>,
    read: Read,
    /// Counts the reply in the output budget while it is built.
    charge: Charge,
    /// Whether a part of the reply is in the output.
    pub has_begun_reply: bool,
    _pin: Pin,
}

#[derive(Debug)]
enum Read {
    Whole(LongRead),
    Keeper(KeeperStream),
}

impl Inner {
    /// Lets the read take effect, and leaves a gap for its reply. `pin` is the one that was planned
    /// for it, if any. Closes the connection if the server has too many pinned reads.
    pub(super) fn pin_read(&mut self, request: ReadRequest<'_>, pin: Option<Pin>, turn: &mut Turn) {
        let ReadRequest { client, shared, header, body, .. } = request;
        let Some(pin) = pin.or_else(|| shared.pins.take(MAX_PINNED)) else {
            tracing::warn!(
                "Closing {client:?}: more than {MAX_PINNED} multiReads between pipelined writes \
                 have grown large while they waited. The client can reconnect and read again"
            );
            return self.cut_off();
        };
        let read = if self.dialect().streams(header.op) {
            let mut stream = self.new_stream(request);
            turn.spend(self.with_call(request, |call, _| stream.set_up(call)));
            Read::Keeper(stream)
        } else {
            Read::Whole(self.new_long_read(request))
        };
        let read = PinnedRead {
            header,
            body: body.into(),
            ids: self.ids.clone(),
            read,
            charge: Charge::default(),
            has_begun_reply: false,
            _pin: pin,
        };
        self.out.put_gap(shared, Box::new(read));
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
        let Some(mut pinned) = self.out.take_gap() else { return };
        let waiter = (client.id, &client.connection);
        if pinned.charge.is_empty()
            && !shared.output_budget.reserve(&mut pinned.charge, LARGE_OUTPUT, waiter)
        {
            return self.out.fill_gap(shared, Vec::new(), Some(pinned));
        }
        let request =
            ReadRequest { client, shared, state, header: pinned.header, body: &pinned.body };
        let step = self.step_pinned(request, &pinned.ids, &mut pinned.read, turn);
        let Some((part, memory)) = step else {
            self.close_for_lost_view(client);
            return self.cut_off();
        };
        if !pinned.has_begun_reply && !part.is_empty() {
            pinned.has_begun_reply = true;
            self.meter.note_read(shared, request.header.op, &part);
            self.note_large_reply(request, part.len());
            super::output::record_reply(shared, &part);
        }
        self.stats.read_bytes += part.len() as u64;
        let unfinished = memory.map(|bytes| {
            pinned.charge.set(&shared.output_budget, bytes.max(LARGE_OUTPUT));
            pinned
        });
        self.out.fill_gap(shared, part, unfinished);
        turn.interrupt();
    }

    /// Returns the next bytes of the reply and, unless they are the last, the memory that the read
    /// holds. Returns `None` if the tree has dropped the read's view.
    fn step_pinned(
        &self,
        request: ReadRequest<'_>,
        ids: &[Id],
        read: &mut Read,
        turn: &mut Turn,
    ) -> Option<(Vec<u8>, Option<usize>)> {
        match read {
            Read::Keeper(stream) => {
                let step = |call: &ReadCall<'_>| stream.step(call, turn.limit());
                let part = request.call(self.dialect(), ids, &self.read, step)?;
                turn.spend(part.work);
                Some((part.bytes, (!part.is_last).then(|| stream.memory())))
            }
            Read::Whole(read) => {
                let reads = CountReads(&request.shared.activity, &self.read);
                let (step, work) = read.step(request.state, &reads, turn.limit());
                turn.spend(work);
                if read.lacks_memory() {
                    super::refusals::report_refused_read(request);
                }
                match step {
                    Step::Continues => Some((Vec::new(), Some(read.reply_bytes()))),
                    Step::Done(reply) => Some((reply, None)),
                    Step::Lost => None,
                }
            }
        }
    }
}
