//! One client connection: its handshake, the order of its requests, and its output.
//!
//! The connection's task passes received bytes to [`Client::on_input`]. The replica answers through
//! `establish`, `complete`, `complete_sync`, `fail` and `deliver`. Both append to one buffer.
//! The task, or the replica's thread (see [`wake`]), takes that buffer with [`Client::take_output`]
//! and writes it with one system call.
//!
//! A request that cannot be answered at once (a write, a sync, or a read after one) waits in a
//! queue, whose front is a write or sync in flight. When that completes, the reads after it are
//! answered or `pinned` before any later write of the session is applied, and as fast as the client
//! reads (`replies`). The work of one call is bounded (`turn`), and a costly read takes several calls
//! (`reads`). Source: `docs/spec/client-protocol.md` 2, 3.

mod backlog;
mod barrier;
mod before_write;
mod estimate;
pub(crate) mod fanout;
mod output;
mod pinned;
mod queue;
mod rate;
mod reads;
mod refusals;
mod replies;
mod reply_grant;
mod request;
mod session_slot;
pub mod statistics;
mod stream;
mod turn;
mod usage;
pub mod wake;
mod watcher;
mod wide_xids;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use oxkeeper_proto::client::{ConnectResponse, Id, ReplyHeader};
use oxkeeper_proto::ids::session_password;
use oxkeeper_proto::keeper::Features;
use oxkeeper_proto::{Encode, ErrorCode, SessionId};
use oxkeeper_state::auth;
use oxkeeper_state::serve::{Dialect, work};
use oxkeeper_state::watch::WatcherId;
use parking_lot::Mutex;

use crate::connection::{ClientOutput, Connection, Written};
use crate::flow::admission::Place;
use crate::flow::pause::{Limit, Pause};
use crate::observe::activity::{Operations, Tally};
use crate::replica::Input;
use crate::shared::Shared;
use output::Outgoing;
use queue::RequestQueue;
use reads::Unfinished;
use request::Batch;
use request::long::LongRequest;
use request::upload::Upload;
use session_slot::SessionSlot;
use statistics::ClientStats;
use turn::Turn;
use usage::Meter;
use wake::Wake;
use wide_xids::WideXids;

/// Maximum number of identities of one connection.
const MAX_IDS: usize = 256;
/// Maximum total size of the identities of one connection, in bytes.
const MAX_ID_BYTES: usize = 64 << 10;

/// The result of [`Client::on_input`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The number of input bytes that were handled, which the caller must discard.
    pub consumed: usize,
    /// Whether the consumed input is only a part of a request above `jute.maxbuffer`.
    pub is_partial: bool,
    /// The length to which the remaining input may grow, because its first request has its memory.
    /// Beyond that, the caller may read [`FlowLimits::free_bytes`](crate::FlowLimits::free_bytes),
    /// or more while the server [has spare memory](Shared::has_spare_input).
    pub granted: usize,
    /// Whether a large request holds memory for which [others may wait](Client::delays_requests).
    pub holds_grant: bool,
    /// Why the connection takes no more input for now. Call [`Client::on_input`] again after taking
    /// output, when woken, and at [`Pause::until_us`].
    pub pause: Option<Pause>,
    /// Whether the task should leave its thread to other clients for about a millisecond, once it
    /// has written the output.
    pub rests: bool,
    /// Whether the task must let all other tasks run before its next call.
    pub yields: bool,
    /// The work of the call, in whole turns. Unless it is 0, the task queues for its next turn.
    pub turns: usize,
    /// If set, the reason to close the connection at once, without sending its queued output.
    pub close: Option<String>,
    /// Whether the reason for `close` is a session's request above `jute.maxbuffer`. That request
    /// follows the consumed input.
    pub is_oversized: bool,
    /// The number of reads that were answered immediately.
    pub reads: u64,
    /// A SASL token for the caller to evaluate. No input is taken until [`Client::on_login`] has
    /// the result. The evaluation may be slow, so it must not block other connections.
    pub login: Option<Vec<u8>>,
}

/// The result of evaluating a client's SASL token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Login {
    /// The exchange continues with this challenge.
    Continues(Vec<u8>),
    /// The client is authenticated.
    Done {
        /// The final token for the client, if there is one.
        token: Option<Vec<u8>>,
        /// The identities that the client has gained.
        ids: Vec<Id>,
    },
    /// The authentication has failed.
    Failed,
}

/// The phase of a connection, from its handshake to its close.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionPhase {
    /// The ConnectRequest has not arrived.
    New,
    /// The ConnectRequest waits for the replica's answer. No further input is taken meanwhile.
    Connecting,
    /// Requests are served.
    Established,
    /// Close once the output is written; input is ignored.
    Closing,
}

struct Inner {
    phase: ConnectionPhase,
    /// See [`Client::awaits_barrier`].
    awaits_barrier: bool,
    /// See [`Client::require_lease`].
    lease_timeout_ms: Option<i32>,
    out: Outgoing,
    pending: RequestQueue,
    /// The progress of the first read in `pending`, if that read is answered in several steps.
    unfinished: Option<Box<Unfinished>>,
    /// Present while a request above `jute.maxbuffer` arrives.
    long_request: Option<Box<LongRequest>>,
    upload: Upload,
    /// See [`Client::is_closed_by_ending_session`].
    closed_by_ending_session: bool,
    /// See [`Client::is_closed_by_guard`].
    closed_by_guard: bool,
    /// Units of [`work`] that the connection's task has done since it was last asked to yield.
    worked: usize,
    /// Present while the next request of the input waits for its memory.
    request_place: Option<Place>,
    /// Present while the first read in `pending` waits for the memory of its reply.
    reply_place: Option<Place>,
    ids: Arc<Vec<Id>>,
    /// The xid of the SASL request whose token the driver is evaluating.
    login: Option<i32>,
    /// Since when input has been held back by the request throttle.
    throttled_since_ms: Option<u64>,
    /// The limit that holds the next request back, which has been counted.
    limited_by: Option<Limit>,
    /// A copy of [`Shared::held_back`] while `globalOutstandingLimit` holds a request back.
    held_back: Option<Arc<()>>,
    wake: Wake,
    read_only_byte: Option<bool>,
    /// The features of ClickHouse Keeper offered to this connection. The set changes only while no
    /// request is queued.
    features: Features,
    /// Present if the handshake has asked for 64-bit xids.
    wide_xids: Option<Box<WideXids>>,
    stats: ClientStats,
    meter: Meter,
    /// Present once the server has had a rate limit.
    pacer: Option<Box<rate::Pacer>>,
    /// The read traffic that has not been flushed to [`Shared::activity`] yet.
    read: Tally,
}

/// One client connection, shared by its task and the replica.
pub struct Client {
    /// Identifies the connection, also as the owner of watches. Never reused within a process.
    pub id: WatcherId,
    /// The client's address.
    pub peer: SocketAddr,
    session: SessionSlot,
    /// The session that the leader was asked to revalidate for this connection, or 0.
    pub(crate) revalidates: AtomicI64,
    inner: Mutex<Inner>,
    connection: Arc<dyn Connection>,
}

impl ClientOutput for Client {
    fn take_output(&self, into: &mut Vec<u8>) -> bool {
        Client::take_output(self, into)
    }

    fn output_written(&self) -> bool {
        Client::output_written(self)
    }

    fn note_unsent(&self, bytes: usize) {
        Client::note_unsent(self, bytes);
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {} of client /{} (session {:#x})", self.id, self.peer, self.session())
    }
}

impl Client {
    /// Creates the state of a newly accepted connection.
    pub fn new(
        id: WatcherId,
        peer: SocketAddr,
        now_ms: u64,
        connection: Arc<dyn Connection>,
    ) -> Client {
        Client {
            id,
            peer,
            session: SessionSlot::new(now_ms),
            revalidates: AtomicI64::new(0),
            inner: Mutex::new(Inner {
                phase: ConnectionPhase::New,
                awaits_barrier: false,
                lease_timeout_ms: None,
                out: Outgoing::default(),
                pending: RequestQueue::default(),
                unfinished: None,
                long_request: None,
                closed_by_ending_session: false,
                closed_by_guard: false,
                worked: 0,
                upload: Upload::default(),
                request_place: None,
                reply_place: None,
                ids: Arc::new(vec![auth::ip_identity(peer.ip())]),
                login: None,
                throttled_since_ms: None,
                limited_by: None,
                held_back: None,
                wake: Wake::default(),
                read_only_byte: None,
                features: Features::NONE,
                wide_xids: None,
                stats: ClientStats::default(),
                meter: Meter::default(),
                pacer: None,
                read: Tally::default(),
            }),
            connection,
        }
    }

    /// The session, or 0 before one is established.
    pub fn session(&self) -> SessionId {
        self.session.id()
    }

    /// The address and the session, by which events name the client.
    pub fn sender(&self) -> (SocketAddr, SessionId) {
        (self.peer, self.session())
    }

    /// The negotiated timeout in ms.
    pub fn timeout_ms(&self) -> i32 {
        self.session.timeout_ms()
    }

    /// When the client was last heard, in monotonic ms.
    pub fn heard_ms(&self) -> u64 {
        self.session.heard_ms()
    }

    /// Records a heartbeat of the session. The driver calls this when it has evidence that the
    /// client is alive, but back-pressure or a slow link keeps its pings from being parsed.
    pub fn keep_alive(&self, now_ms: u64) {
        self.session.keep_alive(now_ms);
    }

    /// Whether a request waits for memory, or is being answered with memory that others may wait
    /// for. The task must then call [`Self::on_input`] when woken, even if its socket is full, and
    /// must not queue for a turn.
    pub fn awaits_admission(&self) -> bool {
        let inner = self.inner.lock();
        inner.request_place.is_some()
            || inner.reply_place.is_some()
            || inner.unfinished.as_ref().is_some_and(|read| read.is_long_read())
    }

    /// The number of paths handled by the setWatches in progress, or `None` if there is none.
    pub fn watches_set_so_far(&self) -> Option<usize> {
        match self.inner.lock().unfinished.as_deref()? {
            Unfinished::SetWatches(position) => Some(position.paths()),
            _ => None,
        }
    }

    /// The connection's statistics, as `cons` shows them.
    pub fn stats(&self) -> ClientStats {
        self.inner.lock().stats.clone()
    }

    /// The number of requests that are not answered yet.
    pub fn queued(&self) -> usize {
        self.inner.lock().pending.len()
    }

    /// Resets the connection's statistics (`crst`).
    pub fn reset_stats(&self) {
        let mut inner = self.inner.lock();
        inner.meter.reset_requests += inner.stats.received;
        inner.stats.reset();
    }

    /// The identities of the connection.
    pub fn identities(&self) -> Arc<Vec<Id>> {
        self.inner.lock().ids.clone()
    }

    /// The features of ClickHouse Keeper that were offered to this connection.
    pub fn keeper_features(&self) -> Features {
        self.inner.lock().features
    }

    /// Whether the client is taken for ClickHouse, which never resumes a session.
    pub(crate) fn speaks_keeper_dialect(&self) -> bool {
        matches!(self.inner.lock().dialect(), Dialect::Keeper)
    }

    /// Whether the connection's requests and replies have 64-bit xids.
    pub fn has_wide_xids(&self) -> bool {
        self.inner.lock().wide_xids.is_some()
    }

    // ---- Called by the connection's task

    /// Handles the whole frames in `buf`. Answers the requests that it can, and appends the others
    /// to `inputs` for the replica, in order. If that is too much work for one turn, it pauses and
    /// wakes the connection.
    pub fn on_input(
        self: &Arc<Self>,
        shared: &Shared,
        buf: &[u8],
        now_us: u64,
        inputs: &mut Vec<Input>,
    ) -> Progress {
        // The state must be locked before the client. Both locks are held for the whole turn.
        let state = shared.state.read();
        let mut inner = self.inner.lock();
        if inner.ends_with_lease(shared, now_us / 1000) {
            return Progress { close: Some(crate::lease::ENDED.to_owned()), ..Progress::default() };
        }
        let limit_ms = shared.settings.limits.throttled_op_wait_ms;
        let held_ms =
            inner.throttled_since_ms.take().map_or(0, |since_ms| now_us / 1000 - since_ms);
        let waited_too_long = limit_ms > 0 && held_ms > limit_ms;
        let turn = &mut Turn::of_task(&shared.settings.flow);
        inner.continue_pinned_read(self, shared, &state, turn);
        if inner.pending.is_deferred() {
            inner.drain_in_turn(self, shared, &state, now_us, turn);
        }
        let batch = Batch {
            client: self,
            shared,
            state: &state,
            now_us,
            waited_too_long,
            inputs,
            turn,
            reads: 0,
            operations: Operations::default(),
            login: None,
            frame_bytes: 0,
        };
        let mut progress = batch.take(&mut inner, buf);
        if inner.has_more_output() {
            progress.pause.get_or_insert(Pause::Replies);
        }
        inner.read.flush_reads();
        inner.meter.flush(shared);
        inner.out.measure(shared);
        inner.wake.set_paused(progress.pause.is_some());
        inner.close_if_view_is_lost(self, &state);
        if !turn.awaits_memory || inner.is_closing() {
            // The client must read first, and others must not wait for that.
            inner.reply_place = None;
        }
        if inner.is_closing() {
            inner.unfinished = None;
        }
        // Add up the work of all calls. Otherwise a task with endless small inputs never yields.
        inner.worked += turn.spent();
        progress.turns = turn.used();
        progress.yields = turn.is_interrupted()
            || 0 < progress.turns
            || shared.settings.flow.step_work <= inner.worked;
        if progress.yields {
            inner.worked = 0;
        }
        if turn.is_interrupted() {
            self.connection.wake();
        }
        progress
    }

    /// Adds the identities from the client's TLS certificate, before its first request. Returns the
    /// reason as an error if they exceed the limits on identities.
    pub fn grant(&self, shared: &Shared, ids: Vec<Id>) -> Result<(), String> {
        self.inner.lock().grant(self.id, shared, ids)
    }

    /// Answers the SASL token that [`Client::on_input`] has handed out.
    ///
    /// # Panics
    ///
    /// If no token waits for its answer.
    pub fn on_login(&self, shared: &Shared, login: Login) {
        // The replica locks the watches and then a client, and a login does the reverse. Holding
        // the state's lock excludes the replica, and so prevents a deadlock.
        let _state = shared.state.read();
        let mut inner = self.inner.lock();
        let xid = inner.login.take().expect("a login is answered once, after its token");
        if inner.is_closing() {
            return;
        }
        let auth = &shared.settings.auth;
        if matches!(login, Login::Failed) && (auth.enforces("sasl") || !auth.failed_sasl_goes_on) {
            shared.metrics.refused_authentication.fetch_add(1, Ordering::Relaxed);
        }
        match login {
            Login::Continues(token) => inner.put_sasl_reply(xid, 0, Some(&token)),
            Login::Done { token, ids } => match inner.grant(self.id, shared, ids) {
                Ok(()) => inner.put_sasl_reply(xid, 0, token.as_deref()),
                Err(_) => inner.phase = ConnectionPhase::Closing,
            },
            Login::Failed if auth.enforces("sasl") => {
                inner.meter.failed(shared, ErrorCode::SessionClosedRequireAuth.code());
                inner.put_sasl_reply(xid, ErrorCode::SessionClosedRequireAuth.code(), None);
                inner.phase = ConnectionPhase::Closing;
            }
            Login::Failed if auth.failed_sasl_goes_on => inner.put_sasl_reply(xid, 0, None),
            Login::Failed => {
                inner.meter.failed(shared, ErrorCode::AuthFailed.code());
                inner.put_sasl_reply(xid, ErrorCode::AuthFailed.code(), None);
                inner.phase = ConnectionPhase::Closing;
            }
        }
    }

    /// Moves the output to `into`, which must be empty and whose capacity is reused. Returns true
    /// if the connection must be closed once this output is written.
    ///
    /// The output counts towards the [`budget`](crate::flow::budget) until [`Self::output_written`]
    /// or the next call.
    pub fn take_output(&self, into: &mut Vec<u8>) -> bool {
        let mut inner = self.inner.lock();
        inner.out.take(into);
        if let Some(xids) = &mut inner.wide_xids {
            xids.widen(into);
        }
        inner.is_closing() && !inner.out.has_backlog()
    }

    /// Records that the output from the last [`Self::take_output`] was written and freed.
    /// Returns true if so many notifications were written that [`Self::note_unsent`] is due.
    pub fn output_written(&self) -> bool {
        self.inner.lock().out.written()
    }

    /// Whether the connection's unsent output counts towards the server's limit; see
    /// [`budget`](crate::flow::budget).
    pub fn has_large_output(&self) -> bool {
        self.inner.lock().out.is_charged()
    }

    /// Whether a part of a reply has been built, and the rest has not.
    pub fn is_in_long_reply(&self) -> bool {
        self.inner.lock().out.is_in_frame()
    }

    /// Drops the unanswered requests, output and watches of a connection whose task has ended.
    pub fn disconnected(&self, shared: &Shared) {
        self.disconnected_keeping_watches(shared);
        shared.watches.lock().unregister(self.id);
    }

    /// Like [`Self::disconnected`], but leaves the watches. The caller must then call
    /// [`remove_some_watches`] until that returns true.
    pub fn disconnected_keeping_watches(&self, shared: &Shared) {
        let mut inner = self.inner.lock();
        inner.phase = ConnectionPhase::Closing;
        inner.unfinished = None;
        let long_request = inner.long_request.take();
        (inner.request_place, inner.reply_place, inner.upload) = Default::default();
        inner.held_back = None;
        inner.pending.abandon(shared);
        inner.out = Outgoing::default();
        drop(inner);
        drop(long_request);
        if self.report_usage(shared).written_bytes > 0 {
            shared.usage.add_closed_writer(self.session(), self.peer);
        }
    }

    // ---- Called from any thread

    /// Closes once the queued output is written.
    pub fn close(&self) {
        self.inner.lock().phase = ConnectionPhase::Closing;
    }

    /// Whether the connection closes once its output is written.
    pub fn is_closing(&self) -> bool {
        self.inner.lock().is_closing()
    }

    /// Whether the connection was closed to hide another session's partly deleted ephemerals from a
    /// read between two pipelined writes. Source: `docs/spec/large-sessions.md` 3.
    pub fn is_closed_by_ending_session(&self) -> bool {
        self.inner.lock().closed_by_ending_session
    }

    /// Wakes the connection's task, so that it writes the output and continues with its input.
    pub fn wake(&self) {
        self.inner.lock().wake.woken();
        self.connection.wake();
    }

    /// Writes the output from the calling thread, and wakes the task only if work is left. Compared
    /// with [`Self::wake`], this costs a system call, but the client need not wait for the task.
    pub fn write(&self) {
        let written = self.connection.write(self);
        let mut inner = self.inner.lock();
        let closing = inner.is_closing();
        let written = if inner.out.has_backlog() { Written::NotAll } else { written };
        let wake = inner.wake.written(written, closing);
        drop(inner);
        if wake {
            self.connection.wake();
        }
    }

    // ---- Called by the replica

    /// Returns true unless a wake-up is already pending. After true, the caller must call
    /// [`Self::wake`] or [`Self::write`] at the end of its batch.
    pub(crate) fn needs_wake(&self) -> bool {
        self.inner.lock().wake.claim()
    }

    /// Accepts the handshake, for a new or a resumed session.
    pub(crate) fn establish(
        &self,
        shared: &Shared,
        session: SessionId,
        timeout_ms: i32,
        read_only: bool,
        now_ms: u64,
    ) {
        let mut inner = self.inner.lock();
        if inner.is_closing() {
            return;
        }
        assert_eq!(inner.phase, ConnectionPhase::Connecting, "a handshake is answered once");
        shared.watches.lock().register(self.id, inner.ids.clone());
        self.session.establish(session, timeout_ms, now_ms);
        let read_only = inner.read_only_byte.map(|_| read_only);
        let password = session_password(session);
        let response = ConnectResponse { timeout_ms, session, password, read_only };
        inner.out.put_connect_response(&response);
        inner.phase = ConnectionPhase::Established;
        inner.stats.established_ms = now_ms;
        inner.stats.sent += 1;
        shared.stats.sent.fetch_add(1, Ordering::Relaxed);
    }

    /// Makes the connection close if this server is out of contact with the quorum for so long that
    /// a session with `timeout_ms` could soon expire. Global sessions need this.
    pub(crate) fn require_lease(&self, timeout_ms: i32) {
        self.inner.lock().lease_timeout_ms = Some(timeout_ms);
    }

    /// The timeout given to [`Self::require_lease`]. `None` if unset or the connection is closing.
    pub(crate) fn lease_timeout_ms(&self) -> Option<i32> {
        let inner = self.inner.lock();
        inner.lease_timeout_ms.filter(|_| !inner.is_closing())
    }

    /// Refuses the handshake and closes, because the session has expired or the password is wrong.
    pub(crate) fn refuse(&self, read_only: bool) {
        let mut inner = self.inner.lock();
        if inner.phase == ConnectionPhase::Connecting {
            let response = ConnectResponse::refused(inner.read_only_byte.map(|_| read_only));
            inner.out.put_connect_response(&response);
        }
        inner.phase = ConnectionPhase::Closing;
    }

    /// The memory that the connection uses, in bytes, without the kernel's socket buffers.
    pub fn memory(&self) -> usize {
        let inner = self.inner.lock();
        let queues = inner.out.capacity() + inner.pending.memory();
        size_of::<Client>() + queues + self.connection.memory()
    }

    /// Frees the buffer capacity that a burst of requests has left. Call it periodically. A busy
    /// connection allocates its buffers again, which costs little.
    pub fn shrink(&self) {
        let mut inner = self.inner.lock();
        inner.out.shrink();
        inner.pending.shrink();
        drop(inner);
        self.connection.shrink();
    }

    /// Whether the connection has requests that it answers only when it is woken.
    pub(crate) fn has_deferred_requests(&self) -> bool {
        self.inner.lock().pending.is_deferred()
    }
}

/// Removes a bounded number of a closed connection's watches. Returns true when none are left.
///
/// The argument is an id, because keeping the [`Client`] alive would also keep the bytes of its
/// last requests reserved.
pub fn remove_some_watches(shared: &Shared, connection: WatcherId) -> bool {
    let max_paths = (shared.settings.flow.step_work / work::WATCH).max(1);
    shared.watches.lock().unregister_some(connection, max_paths)
}

impl Inner {
    fn is_closing(&self) -> bool {
        self.phase == ConnectionPhase::Closing
    }

    /// Closes the connection if the lease of its session has ended. Returns whether it did.
    fn ends_with_lease(&mut self, shared: &Shared, now_ms: u64) -> bool {
        let has_ended = |timeout_ms| shared.lease.end_ms(timeout_ms) <= now_ms;
        let ends = self.lease_timeout_ms.is_some_and(has_ended) && !self.is_closing();
        if ends {
            self.phase = ConnectionPhase::Closing;
            shared.metrics.session_lease_disconnects_total.fetch_add(1, Ordering::Relaxed);
        }
        ends
    }

    fn dialect(&self) -> Dialect {
        match self.read_only_byte {
            _ if self.features == Features::NONE => Dialect::ZooKeeper,
            // ClickHouse sends `readOnly=true`, and its older versions omit the field.
            Some(false) => Dialect::ExtendedZooKeeper,
            _ => Dialect::Keeper,
        }
    }

    /// Whether more output is ready to follow as soon as the current output is taken.
    fn has_more_output(&self) -> bool {
        self.out.has_backlog() || self.pending.is_deferred() && !self.is_closing()
    }

    /// Adds identities, which a connection never loses. They are copied, compared and sent with
    /// every write, so exceeding [`MAX_IDS`] or [`MAX_ID_BYTES`] is an error.
    fn grant(
        &mut self,
        client: WatcherId,
        shared: &Shared,
        granted: Vec<Id>,
    ) -> Result<(), String> {
        let new: Vec<Id> = granted.into_iter().filter(|id| !self.ids.contains(id)).collect();
        if new.is_empty() {
            return Ok(());
        }
        // A leader refuses a forwarded identity that is longer than its record limit.
        let max_bytes = MAX_ID_BYTES.min(shared.settings.limits.max_buffer.max(1024));
        let bytes: usize =
            self.ids.iter().chain(&new).map(|id| id.scheme.len() + id.id.len()).sum();
        if MAX_IDS < self.ids.len() + new.len() || max_bytes < bytes {
            return Err(format!(
                "a connection may have at most {MAX_IDS} authenticated identities, with \
                 {max_bytes} bytes in total"
            ));
        }
        if self.phase != ConnectionPhase::New {
            refusals::admit_identities(shared, client, &self.ids, &new)?;
        }
        Arc::make_mut(&mut self.ids).extend(new);
        if self.phase != ConnectionPhase::New {
            shared.watches.lock().register(client, self.ids.clone());
        }
        Ok(())
    }

    /// Appends a SASL reply directly to the output. The request queue can be bypassed, because
    /// clients hold back other requests during a login.
    fn put_sasl_reply(&mut self, xid: i32, err: i32, token: Option<&[u8]>) {
        self.out.put_reply(ReplyHeader { xid, zxid: 0, err }, |out| token.encode(out));
    }
}

#[cfg(test)]
mod tests;
