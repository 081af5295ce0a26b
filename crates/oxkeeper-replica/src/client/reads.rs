//! Answers one read: at once, or over several [turns](super::turn) if it is costly.
//!
//! An unfinished read stays at the front of the connection's queue, and the connection takes no
//! further request. Notifications of changes are held back meanwhile:
//!
//! | read | takes effect | held notifications are sent |
//! |---|---|---|
//! | [`LongRead`], [`Stream`] | in its first step | after its reply, which shows the older state |
//! | setWatches | path by path | after all missed events, which are older, and before its reply |

use std::cell::Cell;
use std::sync::atomic::Ordering;

use oxkeeper_proto::OpCode;
use oxkeeper_proto::client::{Id, RequestHeader};
use oxkeeper_state::State;
use oxkeeper_state::serve::{
    Dialect, LongRead, ReadCall, ReadContext, Reads, ReplyMemory, Served, Step, WatchesPosition,
    estimate_multi_read,
};

use super::estimate::{self, FIXED_BYTES};
use super::output::{Outgoing, REPLY_HEAD};
use super::reply_grant::ReplyGrant;
use super::stream::{self, Stream};
use super::turn::Turn;
use super::{Client, ConnectionPhase, Inner};
use crate::flow::admission::{Class, Grant, Place};
use crate::flow::budget::{LARGE_OUTPUT, MAX_LONG_READS, class_of};
use crate::observe::activity::{CountReads, Tally};
use crate::observe::denials::DeniedRequest;
use crate::shared::Shared;

/// Bytes of a request before its body: the length prefix, xid and operation.
const REQUEST_HEAD: usize = 12;

/// A read of a connection, and the server that answers it.
#[derive(Clone, Copy)]
pub(super) struct ReadRequest<'a> {
    pub client: &'a Client,
    pub shared: &'a Shared,
    pub state: &'a State,
    pub header: RequestHeader,
    pub body: &'a [u8],
}

impl ReadRequest<'_> {
    /// The bytes to reserve before the read is answered in steps.
    fn long_reply_bytes(&self, dialect: Dialect) -> usize {
        let ReadRequest { shared, state, header: RequestHeader { op, .. }, body, .. } = *self;
        let bytes = if dialect.streams(op) {
            stream::whole_reply_bytes(shared).max(LARGE_OUTPUT)
        } else if op == OpCode::MultiRead.code() {
            estimate_multi_read(&shared.settings.limits.multi_read, state, body)
        } else {
            estimate::of_read(state, op, body, 0, 0).map_or(LARGE_OUTPUT, |read| read.bytes)
        };
        let share = shared.output_budget.limit().div_ceil(MAX_LONG_READS);
        bytes.min(shared.guard.max_reply_bytes()).max(share)
    }

    /// Whether the read must wait because it would show an ephemeral of a session that is being
    /// closed in steps. False in read-only mode, or under a leader that does not finish the close.
    #[inline]
    pub fn waits_for_close(&self) -> bool {
        self.state.has_ending_sessions()
            && self.shared.closes_finish.load(Ordering::Relaxed)
            && self.state.read_sees_ending(self.header.op, self.body)
    }
}

/// Counts the parts of a read that succeed, and explains those that fail with NoAuth.
struct ReportReads<'a> {
    request: &'a ReadRequest<'a>,
    ids: &'a [Id],
    tally: &'a Tally,
}

impl Reads for ReportReads<'_> {
    fn read(&self, path: &str, bytes: usize) {
        CountReads(&self.request.shared.activity, self.tally).read(path, bytes);
    }

    fn denied(&self, path: &str, wanted: i32) {
        let ReadRequest { client, shared, header, .. } = self.request;
        let (session, address) = (client.session(), Some(client.peer));
        let request = DeniedRequest { op: header.op, session, address, ids: self.ids };
        shared.denials.note(request, path, wanted);
    }
}

/// The progress of the read at the front of the queue.
#[derive(Debug)]
pub(super) enum Unfinished {
    SetWatches(WatchesPosition),
    /// A read that will be answered in steps, and waits for this many bytes of memory.
    Queued(usize),
    /// A read that is being answered in steps.
    Running {
        read: LongRead,
        reservation: Grant,
    },
    /// A ClickHouse Keeper read that is answered in steps. Its reply may be sent in parts.
    Stream(Box<Stream>),
}

impl Unfinished {
    /// Whether other connections may be waiting for this read to end.
    pub fn is_long_read(&self) -> bool {
        !matches!(self, Unfinished::SetWatches(_))
    }
}

impl Inner {
    /// Appends the reply to a planned read, unless it takes more work than `limit`. Returns the
    /// number of bytes appended.
    pub(super) fn read_at_once(
        &mut self,
        request: ReadRequest<'_>,
        limit: usize,
        turn: &mut Turn,
    ) -> Option<usize> {
        let grant = ReplyGrant::for_read_before_write(&mut self.out, request.shared);
        let (Served::Done, bytes, _) = self.serve(request, grant, None, limit, turn) else {
            return None;
        };
        self.stats.reads += 1;
        Some(bytes)
    }

    /// Continues a read as far as the work limit and the output budget allow. Returns true if the
    /// reply is complete. After false, the next call must pass the same read again.
    pub(super) fn try_read(&mut self, request: ReadRequest<'_>, turn: &mut Turn) -> bool {
        let header = request.header;
        let sets_watches = [OpCode::SetWatches, OpCode::SetWatches2].map(OpCode::code);
        if !turn.is_task && (self.unfinished.is_some() || sets_watches.contains(&header.op)) {
            turn.interrupt();
        }
        if !turn.admits_more() {
            return false;
        }
        let has_begun = !matches!(self.unfinished.as_deref(), None | Some(Unfinished::Queued(_)));
        if !has_begun && request.waits_for_close() {
            // The replica wakes the connection when the ending session is closed.
            self.unfinished = None;
            return false;
        }
        let done = match self.unfinished.take().map(|unfinished| *unfinished) {
            None => self.read_within_turn(request, None, turn),
            Some(Unfinished::SetWatches(at)) => self.read_within_turn(request, Some(at), turn),
            Some(Unfinished::Queued(bytes)) => self.begin_long_read(request, bytes, turn),
            Some(Unfinished::Stream(stream)) => self.continue_stream(request, stream, turn),
            Some(running @ Unfinished::Running { .. }) => {
                self.continue_long_read(request, running, turn)
            }
        };
        self.stats.reads += u64::from(done);
        done
    }

    fn read_within_turn(
        &mut self,
        request: ReadRequest<'_>,
        from: Option<WatchesPosition>,
        turn: &mut Turn,
    ) -> bool {
        let granted = Place::redeem(&mut self.reply_place);
        if self.reply_place.is_some() {
            turn.awaits_memory = true;
            return false;
        }
        let grant = ReplyGrant::for_waiting_read(&mut self.out, request.shared, turn, granted);
        let (served, bytes, asked) = self.serve(request, grant, from, turn.limit(), turn);
        self.out.note_paced(bytes);
        let unfinished = match served {
            Served::Done => {
                if !self.close_if_watches_are_refused(request) && from.is_some() {
                    self.out.release_notifications(request.shared, REPLY_HEAD);
                }
                return true;
            }
            Served::Continues(position) => {
                self.out.hold_notifications();
                Some(Unfinished::SetWatches(position))
            }
            // The connection's task has higher limits, and can wait.
            Served::TooCostly | Served::NoMemory if !turn.is_task => None,
            Served::NoMemory => {
                self.queue_for_reply(request, asked, turn);
                return false;
            }
            Served::TooCostly => Some(Unfinished::Queued(request.long_reply_bytes(self.dialect()))),
        };
        self.unfinished = unfinished.map(Box::new);
        turn.interrupt();
        false
    }

    /// Queues a read that was refused `asked` bytes, for its reply and those of the rest of a turn.
    /// If the connection has other output, the read is tried again once that is written, and may
    /// then need no grant.
    #[cold]
    fn queue_for_reply(&mut self, request: ReadRequest<'_>, asked: usize, turn: &mut Turn) {
        let ReadRequest { client, shared, state, header, body } = request;
        if self.out.queued() == 0 {
            let estimate = estimate::of_read(state, header.op, body, 0, 0);
            let bytes = asked.max(estimate.map_or(0, |read| read.bytes));
            // With one reply for each grant, pipelines would keep the queue long for ever.
            let reads = 1 + self.pending.len() + self.upload.held() / (REQUEST_HEAD + body.len());
            let bytes = bytes.max(bytes.saturating_mul(reads).min(turn.bytes()));
            let replies = &shared.output_budget.admission;
            let place = Place::join(replies, bytes, class_of(bytes), &client.connection);
            (self.reply_place, turn.awaits_memory) = (Some(place), true);
        }
    }

    /// Runs the read within the work `limit`. Returns its progress, the bytes appended, and the
    /// most bytes that it has asked for.
    fn serve(
        &mut self,
        request: ReadRequest<'_>,
        grant: ReplyGrant<'_>,
        from: Option<WatchesPosition>,
        limit: usize,
        turn: &mut Turn,
    ) -> (Served, usize, usize) {
        let dialect = self.dialect();
        let (served, bytes) = self.with_call(request, &grant, |call, out| {
            let out = out.frames();
            let before = out.len();
            let (served, work) = match from {
                None if !grant.reserve(FIXED_BYTES) => (Served::NoMemory, 0),
                None => call.serve(dialect, limit, out),
                Some(position) => call.resume(position, limit, out),
            };
            turn.spend(work);
            (served, out.len() - before)
        });
        let asked = grant.finish(&mut self.out, bytes);
        if bytes == REPLY_HEAD {
            let out = self.out.frames();
            self.meter.note_read(request.shared, request.header.op, &out[out.len() - bytes..]);
        }
        self.note_large_reply(request, bytes);
        self.stats.read_bytes += bytes as u64;
        (served, bytes, asked)
    }

    /// Looks for large child lists in a reply. ClickHouse's client has no limit on their size.
    #[inline]
    fn note_large_reply(&self, request: ReadRequest<'_>, bytes: usize) {
        let ReadRequest { client, shared, state, header, body } = request;
        let min_bytes = shared.large_list_bytes();
        if min_bytes <= bytes as u64 && self.dialect() == Dialect::ZooKeeper {
            let lists =
                shared.large_lists.note_read(state, min_bytes, client.sender(), header.op, body);
            shared.metrics.large_child_lists_total.fetch_add(lists, Ordering::Relaxed);
            // The length prefix does not count toward the limit.
            let bytes = bytes.saturating_sub(4);
            if lists == 0 && shared.settings.limits.max_buffer < bytes {
                shared.large_lists.note_reply(client.sender(), header.op, body, bytes as u64);
            }
        }
    }

    pub(super) fn with_call<T>(
        &mut self,
        request: ReadRequest<'_>,
        memory: &dyn ReplyMemory,
        with: impl FnOnce(&ReadCall<'_>, &mut Outgoing) -> T,
    ) -> T {
        let ReadRequest { client, shared, state, header, body } = request;
        let multi_read =
            crate::keeper::read_limits(&shared.settings.keeper, self.dialect(), header.op);
        let multi_read = multi_read.unwrap_or(shared.settings.limits.multi_read);
        let refusal = &Cell::new(None);
        let context = &ReadContext {
            watcher: client.id,
            session: client.session(),
            ids: &self.ids,
            settings: &shared.settings.auth,
            limits: multi_read,
            reads: &ReportReads { request: &request, ids: &self.ids, tally: &self.read },
            memory,
            refusal,
        };
        let call = ReadCall { state, watches: &shared.watches, header, body, context };
        let result = with(&call, &mut self.out);
        if let Some(refusal) = refusal.get() {
            self.note_refused_watch(request, refusal);
        }
        result
    }

    /// Lets a read take effect whose reply is built in steps.
    pub(super) fn new_long_read(&mut self, request: ReadRequest<'_>) -> LongRead {
        let dialect = self.dialect();
        let mut read = self.with_call(request, &(), |call, _| LongRead::begin(dialect, call));
        read.limit_memory(request.shared.guard.max_reply_bytes());
        read
    }

    /// Begins a long read, unless it must queue for its `bytes`.
    fn begin_long_read(&mut self, request: ReadRequest<'_>, bytes: usize, turn: &mut Turn) -> bool {
        let ReadRequest { client, shared, header, .. } = request;
        let (replies, mut reservation) = (&shared.output_budget.admission, Grant::default());
        let place = &mut self.reply_place;
        if !reservation.grow_or_queue(replies, (bytes, Class::Heavy), place, &client.connection) {
            self.unfinished = Some(Box::new(Unfinished::Queued(bytes)));
            turn.awaits_memory = true;
            return false;
        }
        self.out.hold_notifications();
        if self.dialect().streams(header.op) {
            return self.begin_stream(request, reservation, turn);
        }
        let read = self.new_long_read(request);
        self.continue_long_read(request, Unfinished::Running { read, reservation }, turn)
    }

    fn continue_long_read(
        &mut self,
        request: ReadRequest<'_>,
        mut running: Unfinished,
        turn: &mut Turn,
    ) -> bool {
        let ReadRequest { client, shared, state, .. } = request;
        let Unfinished::Running { read, reservation } = &mut running else {
            unreachable!("only a running read is continued")
        };
        let (step, work) =
            read.step(state, &CountReads(&shared.activity, &self.read), turn.limit());
        turn.spend(work);
        match step {
            Step::Continues => {
                shared.output_budget.overdraw(reservation, read.reply_bytes());
                self.unfinished = Some(Box::new(running));
                turn.interrupt();
                false
            }
            Step::Done(reply) => {
                let bytes = reply.len();
                self.note_long_reply(request, &reply, read.lacks_memory());
                self.out.reservation.absorb(std::mem::take(reservation));
                self.out.put_long_reply(reply);
                self.out.note_paced(bytes);
                self.out.release_notifications(shared, 0);
                true
            }
            Step::Lost => {
                self.close_for_replaced_tree(client);
                false
            }
        }
    }

    /// Counts the finished `reply` of a [`LongRead`], which the guard has refused if `lacks_memory`.
    pub(super) fn note_long_reply(
        &mut self,
        request: ReadRequest<'_>,
        reply: &[u8],
        lacks_memory: bool,
    ) {
        if lacks_memory {
            self.meter.note_refusal(request.shared);
            super::refusals::report_refused_read(request);
        }
        self.meter.note_read(request.shared, request.header.op, reply);
        self.note_large_reply(request, reply.len());
        self.stats.read_bytes += reply.len() as u64;
    }

    pub(super) fn close_for_replaced_tree(&mut self, client: &Client) {
        tracing::info!(
            "Closing {client:?}: this server has replaced its tree while it was answering a large \
             read. The client can reconnect and read again"
        );
        self.phase = ConnectionPhase::Closing;
    }
}
