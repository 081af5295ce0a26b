//! One client connection: handshake, the order of its requests, and its output.
//!
//! The connection task calls [`Client::on_input`] with the bytes it has; the replica answers through
//! `establish`, `complete`, `complete_sync`, `fail` and `notify`. Both sides append to one output, which
//! the task, or whoever replies in its stead ([`wake`]), takes with [`Client::take_output`] and writes
//! with one call.
//!
//! A request that cannot be answered at once (a write, a sync, or a read behind one) waits in a queue,
//! whose front is always a write or sync in flight. When that completes, the reads behind it are
//! answered at that very point of the history, before anything later is applied.
//! Source: `docs/spec/client-protocol.md` 2, 3.

pub(crate) mod output;
mod queue;
mod request;
pub mod statistics;
pub mod wake;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicI64, AtomicU64, Ordering};

use oxkeeper_proto::client::{ConnectResponse, EventKind, Id, ReplyHeader, RequestHeader};
use oxkeeper_proto::ids::session_password;
use oxkeeper_proto::{Encode, ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::apply::Outcome;
use oxkeeper_state::reply::put_reply;
use oxkeeper_state::serve::{ReadContext, serve};
use oxkeeper_state::watch::WatcherId;
use oxkeeper_state::{State, auth};
use parking_lot::Mutex;

use crate::activity::{CountReads, Operations, Tally};
use crate::replica::Input;
use crate::shared::Shared;
use output::Outgoing;
use queue::{Pending, RequestQueue, Waiting};
use request::Batch;
use statistics::ClientStats;
use wake::{Wake, Written};

/// Most identities of a connection, and most bytes of them together.
const MOST_IDS: (usize, usize) = (256, 64 << 10);

/// So many times `jute.maxbuffer` may be the answer to one request for several reads.
const READS_AT_ONCE: usize = 16;

/// What [`Client::on_input`] did.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Bytes of the input that are done with.
    pub consumed: usize,
    /// Do not read more until woken: a handshake, throttle or slow output is in the way.
    pub paused: bool,
    /// Close at once, in plain words why. Output already queued is not sent.
    pub close: Option<String>,
    /// Requests for data that were answered.
    pub reads: u64,
    /// A token of a SASL exchange. Nothing more is read until [`Client::on_login`] has the answer to it, which may
    /// take a while: whoever finds it must not hold up others.
    pub login: Option<Vec<u8>>,
}

/// What a token of a SASL exchange has come to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Login {
    /// The exchange goes on with this.
    Continues(Vec<u8>),
    /// The client is who it says it is.
    Done {
        /// The last word to it, if there is one.
        token: Option<Vec<u8>>,
        /// What it has gained.
        ids: Vec<Id>,
    },
    /// It is not, or could not prove it.
    Failed,
}

/// How far a connection has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionPhase {
    /// The ConnectRequest has not arrived.
    New,
    /// It has; the answer is on its way. Input waits.
    Connecting,
    /// Requests are served.
    Established,
    /// Close once the output is written; input is ignored.
    Closing,
}

struct Inner {
    phase: ConnectionPhase,
    out: Outgoing,
    pending: RequestQueue,
    ids: Arc<Vec<Id>>,
    /// The xid of a SASL request that is being answered elsewhere.
    login: Option<i32>,
    /// Since when input has been held back by the request throttle.
    throttled_since_ms: Option<u64>,
    wake: Wake,
    read_only_byte: Option<bool>,
    stats: ClientStats,
    /// What was read and is not entered into [`Shared::activity`] yet.
    read: Tally,
}

/// One client connection, shared by its task and the replica.
pub struct Client {
    /// Identifies the connection, also as the owner of watches. Never reused within a process.
    pub id: WatcherId,
    /// The other end.
    pub peer: SocketAddr,
    heard_ms: AtomicU64,
    session: AtomicI64,
    /// The session about which the leader was asked for it; 0: none.
    pub(crate) revalidates: AtomicI64,
    timeout_ms: AtomicI32,
    inner: Mutex<Inner>,
    connection: Arc<dyn Connection>,
}

/// How a [`Client`] reaches its socket. Nothing here may block.
pub trait Connection: Send + Sync {
    /// Makes the connection's task call [`Client::take_output`] and go on with its input.
    fn wake(&self);
    /// Takes the client's output and writes what the socket takes at once.
    fn write(&self, client: &Client) -> Written;
    /// Bytes of output that were taken and are not written, and room for more.
    fn memory(&self) -> usize {
        0
    }
    /// Gives back room that nothing lies in.
    fn rest(&self) {}
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {} of {} session {:#x}", self.id, self.peer, self.session())
    }
}

impl Client {
    /// A connection just accepted.
    pub fn new(
        id: WatcherId,
        peer: SocketAddr,
        now_ms: u64,
        connection: Arc<dyn Connection>,
    ) -> Client {
        Client {
            id,
            peer,
            heard_ms: AtomicU64::new(now_ms),
            session: AtomicI64::new(0),
            revalidates: AtomicI64::new(0),
            timeout_ms: AtomicI32::new(0),
            inner: Mutex::new(Inner {
                phase: ConnectionPhase::New,
                out: Outgoing::default(),
                pending: RequestQueue::default(),
                ids: Arc::new(vec![auth::ip_identity(peer.ip())]),
                login: None,
                throttled_since_ms: None,
                wake: Wake::default(),
                read_only_byte: None,
                stats: ClientStats::default(),
                read: Tally::default(),
            }),
            connection,
        }
    }

    /// The session, or 0 before one is established.
    pub fn session(&self) -> SessionId {
        self.session.load(Ordering::Relaxed)
    }

    /// The negotiated timeout in ms.
    pub fn timeout_ms(&self) -> i32 {
        self.timeout_ms.load(Ordering::Relaxed)
    }

    /// When the client was last heard, in monotonic ms.
    pub fn heard_ms(&self) -> u64 {
        self.heard_ms.load(Ordering::Relaxed)
    }

    /// Numbers for operators.
    pub fn stats(&self) -> ClientStats {
        self.inner.lock().stats.clone()
    }

    /// Requests not answered yet.
    pub fn queued(&self) -> usize {
        self.inner.lock().pending.len()
    }

    /// Starts counting anew (`crst`).
    pub fn reset_stats(&self) {
        self.inner.lock().stats.reset();
    }

    /// The identities of the connection.
    pub fn identities(&self) -> Arc<Vec<Id>> {
        self.inner.lock().ids.clone()
    }

    // ---- for the connection's task

    /// Takes whole frames from `buf`; answers what can be answered, and appends the rest to `inputs`
    /// for the replica, in order.
    pub fn on_input(
        self: &Arc<Self>,
        shared: &Shared,
        buf: &[u8],
        now_us: u64,
        inputs: &mut Vec<Input>,
    ) -> Progress {
        // Lock order: state before client. Held for the whole batch of pipelined requests.
        let state = shared.state.read();
        let mut inner = self.inner.lock();
        let limit_ms = shared.settings.limits.throttled_op_wait_ms;
        let held_ms =
            inner.throttled_since_ms.take().map_or(0, |since_ms| now_us / 1000 - since_ms);
        let too_late = limit_ms > 0 && held_ms > limit_ms;
        let batch = Batch {
            client: self,
            shared,
            state: &state,
            now_us,
            too_late,
            inputs,
            reads: 0,
            operations: Operations::default(),
            login: None,
        };
        let progress = batch.take(&mut inner, buf);
        inner.read.enter_reads();
        inner.out.measure(shared);
        inner.wake.looked(progress.paused);
        progress
    }

    /// The client has proved who it is before it said anything: by its certificate. The error says why it cannot be
    /// served as that.
    pub fn grant(&self, shared: &Shared, ids: Vec<Id>) -> Result<(), String> {
        self.inner.lock().grant(self.id, shared, ids)
    }

    /// Answers the SASL token that [`Client::on_input`] has handed out.
    pub fn on_login(&self, shared: &Shared, login: Login) {
        // The replica holds both state and watches when it wants a client; a login holds the client when it wants watches.
        let _state = shared.state.read();
        let mut inner = self.inner.lock();
        let Some(xid) = inner.login.take() else { return };
        let auth = &shared.settings.auth;
        match login {
            Login::Continues(token) => inner.put_sasl_reply(xid, 0, Some(&token)),
            Login::Done { token, ids } => match inner.grant(self.id, shared, ids) {
                Ok(()) => inner.put_sasl_reply(xid, 0, token.as_deref()),
                Err(_) => inner.phase = ConnectionPhase::Closing,
            },
            Login::Failed if auth.enforces("sasl") => {
                inner.put_sasl_reply(xid, ErrorCode::SessionClosedRequireAuth.code(), None);
                inner.phase = ConnectionPhase::Closing;
            }
            Login::Failed if auth.failed_sasl_goes_on => inner.put_sasl_reply(xid, 0, None),
            Login::Failed => {
                inner.put_sasl_reply(xid, ErrorCode::AuthFailed.code(), None);
                inner.phase = ConnectionPhase::Closing;
            }
        }
    }

    /// Moves the output to `into` (which must be empty; its capacity is reused). True: close the
    /// connection once it is written.
    pub fn take_output(&self, into: &mut Vec<u8>) -> bool {
        let mut inner = self.inner.lock();
        inner.out.take(into);
        inner.is_closing()
    }

    /// The connection task has ended: what was not answered never will be.
    pub fn disconnected(&self, shared: &Shared) {
        let mut inner = self.inner.lock();
        inner.phase = ConnectionPhase::Closing;
        inner.pending.abandon(shared);
        inner.out.discard();
        drop(inner);
        shared.watches.lock().unregister(self.id);
    }

    // ---- for everybody

    /// Closes once the queued output is written.
    pub fn close(&self) {
        self.inner.lock().phase = ConnectionPhase::Closing;
    }

    /// Is the connection to be closed?
    pub fn is_closing(&self) -> bool {
        self.inner.lock().is_closing()
    }

    /// Makes the connection task look at its output.
    pub fn wake(&self) {
        self.inner.lock().wake.woken();
        self.connection.wake();
    }

    /// As [`Self::wake`], but writes the output at once and wakes the task only if more is to do: it
    /// costs the caller a system call, and spares the client the time until the task runs.
    pub fn write(&self) {
        let written = self.connection.write(self);
        let mut inner = self.inner.lock();
        let closing = inner.is_closing();
        let wake = inner.wake.written(written, closing);
        drop(inner);
        if wake {
            self.connection.wake();
        }
    }

    // ---- for the replica

    /// True: the caller must [wake](Self::wake) it, or [write](Self::write), at the end of its batch.
    pub(crate) fn needs_wake(&self) -> bool {
        self.inner.lock().wake.claim()
    }

    /// Answers the handshake: the session is (again) served here.
    pub(crate) fn establish(
        &self,
        shared: &Shared,
        session: SessionId,
        timeout_ms: i32,
        read_only: bool,
        now_ms: u64,
    ) {
        let mut inner = self.inner.lock();
        if inner.phase != ConnectionPhase::Connecting {
            return;
        }
        shared.watches.lock().register(self.id, inner.ids.clone());
        self.session.store(session, Ordering::Relaxed);
        self.timeout_ms.store(timeout_ms, Ordering::Relaxed);
        let read_only = inner.read_only_byte.map(|_| read_only);
        let password = session_password(session);
        let response = ConnectResponse { timeout_ms, session, password, read_only };
        inner.out.put_connect_response(&response);
        inner.phase = ConnectionPhase::Established;
        inner.stats.established_ms = now_ms;
        inner.stats.sent += 1;
        shared.stats.sent.fetch_add(1, Ordering::Relaxed);
    }

    /// Answers the handshake: the session has expired, or the password is wrong. Closes.
    pub(crate) fn refuse(&self, read_only: bool) {
        let mut inner = self.inner.lock();
        if inner.phase == ConnectionPhase::Connecting {
            let response = ConnectResponse::refused(inner.read_only_byte.map(|_| read_only));
            inner.out.put_connect_response(&response);
        }
        inner.phase = ConnectionPhase::Closing;
    }

    /// The write `xid` was applied: answers it and the reads behind it. `outcome` `SessionMoved`
    /// closes instead.
    pub(crate) fn complete(
        &self,
        shared: &Shared,
        state: &State,
        xid: i32,
        outcome: &Outcome,
        now_us: u64,
    ) {
        let mut inner = self.inner.lock();
        if inner.is_closing() {
            return;
        }
        let Some(&Waiting { since_us, request: Pending::Write { xid: waiting, op, large } }) =
            inner.pending.front()
        else {
            return;
        };
        if waiting != xid {
            return;
        }
        if says_moved(outcome) {
            inner.phase = ConnectionPhase::Closing;
            return;
        }
        shared.large_bytes.fetch_sub(large, Ordering::Relaxed);
        shared.meters.updatelatency.record(ms_between(since_us, now_us));
        shared.meters.write_latency.record(now_us.saturating_sub(since_us), 1);
        inner.pending.pop();
        put_reply(inner.out.frames(), xid, state.last_zxid(), op, outcome);
        inner.answered(shared, state.last_zxid(), since_us, now_us);
        if op == OpCode::CloseSession.code() {
            inner.phase = ConnectionPhase::Closing;
        }
        inner.drain(self, shared, state, now_us);
    }

    /// The oldest sync is done: answers it and the reads behind it.
    pub(crate) fn complete_sync(&self, shared: &Shared, state: &State, now_us: u64) {
        let mut inner = self.inner.lock();
        if inner.is_closing() {
            return;
        }
        if !matches!(inner.pending.front(), Some(Waiting { request: Pending::Sync { .. }, .. })) {
            return;
        }
        let Some(Waiting { since_us, request: Pending::Sync { xid, body } }) = inner.pending.pop()
        else {
            return;
        };
        let header = ReplyHeader { xid, zxid: state.last_zxid().0, err: 0 };
        inner.out.put_reply(header, |out| out.extend_from_slice(&body));
        inner.answered(shared, state.last_zxid(), since_us, now_us);
        inner.drain(self, shared, state, now_us);
    }

    /// The replica refused the write `xid` without a transaction. Answered in its turn.
    pub(crate) fn fail(
        &self,
        shared: &Shared,
        state: &State,
        xid: i32,
        code: ErrorCode,
        now_us: u64,
    ) {
        let mut inner = self.inner.lock();
        let failed = Pending::Failed { xid, code, close: false };
        inner.pending.decide(shared, xid, failed);
        inner.drain(self, shared, state, now_us);
    }

    /// Its session has ended with the request `xid`, and nobody else has to know. Answered in its turn.
    pub(crate) fn end(&self, shared: &Shared, state: &State, xid: i32, now_us: u64) {
        let mut inner = self.inner.lock();
        inner.pending.decide(shared, xid, Pending::Ended { xid });
        inner.drain(self, shared, state, now_us);
    }

    /// Queues a notification. A client that has left too much unread is closed instead.
    pub(crate) fn notify(&self, shared: &Shared, zxid: Zxid, kind: EventKind, path: &str) {
        let mut inner = self.inner.lock();
        // Nothing follows the reply that ends a connection, or its being replaced by another one.
        if inner.is_closing() {
            return;
        }
        if inner.out.is_too_long() {
            inner.cut_off();
            return;
        }
        inner.out.put_notification(zxid, kind, path);
        inner.out.measure(shared);
        inner.stats.sent += 1;
        shared.stats.sent.fetch_add(1, Ordering::Relaxed);
    }

    /// Bytes that the connection takes here, but for its socket.
    pub fn memory(&self) -> usize {
        let inner = self.inner.lock();
        let queues = inner.out.capacity() + inner.pending.memory();
        size_of::<Client>() + queues + self.connection.memory()
    }

    /// Gives back the room that a burst of requests has left. To be called now and then: who is busy makes new
    /// room, and hardly notices.
    pub fn rest(&self) {
        let mut inner = self.inner.lock();
        inner.out.rest();
        inner.pending.rest();
        drop(inner);
        self.connection.rest();
    }

    /// Bytes of output that nobody has taken yet.
    pub(crate) fn unread(&self) -> usize {
        self.inner.lock().out.len()
    }

    /// Closes without sending what is unread.
    pub(crate) fn cut_off(&self) {
        self.inner.lock().cut_off();
    }
}

/// As the reference counts: between two readings of a clock of whole ms.
fn ms_between(since_us: u64, now_us: u64) -> u64 {
    (now_us / 1000).saturating_sub(since_us / 1000)
}

/// Did the request reach the leader from a server that its session has left?
fn says_moved(outcome: &Outcome) -> bool {
    let moved = ErrorCode::SessionMoved.code();
    match outcome {
        Outcome::Failed(code) => *code == moved,
        Outcome::MultiFailed(codes) => codes.contains(&moved),
        _ => false,
    }
}

impl Inner {
    fn is_closing(&self) -> bool {
        self.phase == ConnectionPhase::Closing
    }

    fn cut_off(&mut self) {
        self.phase = ConnectionPhase::Closing;
        self.out.discard();
    }

    /// More identities. A connection never loses one. They are copied, compared and sent with every write: a client that
    /// wants more than [`MOST_IDS`] is turned away.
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
        let (most, most_bytes) = MOST_IDS;
        let bytes: usize =
            self.ids.iter().chain(&new).map(|id| id.scheme.len() + id.id.len()).sum();
        if most < self.ids.len() + new.len() || most_bytes < bytes {
            return Err(format!(
                "a connection has {most} identities with {most_bytes} bytes at most"
            ));
        }
        Arc::make_mut(&mut self.ids).extend(new);
        if self.phase != ConnectionPhase::New {
            shared.watches.lock().register(client, self.ids.clone());
        }
        Ok(())
    }

    /// SASL is not answered in turn: its clients hold back everything else.
    fn put_sasl_reply(&mut self, xid: i32, err: i32, token: Option<&[u8]>) {
        self.out.put_reply(ReplyHeader { xid, zxid: 0, err }, |out| token.encode(out));
    }

    /// Answers everything at the front of the queue that is not in flight. Nothing follows the reply that
    /// ends a connection. A few bytes can ask for gigabytes: who does is closed.
    fn drain(&mut self, client: &Client, shared: &Shared, state: &State, now_us: u64) {
        let mut together = Together::default();
        while !self.is_closing()
            && let Some(Waiting { since_us, request }) = self.pending.pop_decided()
        {
            if since_us != together.since_us {
                together.enter(shared, now_us);
                together = Together { since_us, ..Together::default() };
            }
            together.requests += 1;
            together.reads += u64::from(matches!(request, Pending::Read { .. }));
            self.answer(client, shared, state, request);
            let latency_ms = ms_between(since_us, now_us);
            self.stats.answered(state.last_zxid(), now_us / 1000, latency_ms);
            if self.out.is_too_long() {
                self.cut_off();
            }
        }
        together.enter(shared, now_us);
        self.read.enter_reads();
        self.out.measure(shared);
    }

    /// Appends the reply to a request that needs nothing from the replica.
    fn answer(&mut self, client: &Client, shared: &Shared, state: &State, request: Pending) {
        match request {
            Pending::Read { header, body } => self.read(client, shared, state, header, &body),
            Pending::Failed { xid, code, close } => {
                // Unknown operations are answered with zxid -1, failed authentication with 0.
                let zxid = match (close, code) {
                    (true, ErrorCode::Unimplemented) => -1,
                    (true, _) => 0,
                    (false, _) => state.last_zxid().0,
                };
                self.out.put_header(ReplyHeader { xid, zxid, err: code.code() });
                if close {
                    self.phase = ConnectionPhase::Closing;
                }
            }
            Pending::Ended { xid } => {
                self.out.put_header(ReplyHeader { xid, zxid: state.last_zxid().0, err: 0 });
                self.phase = ConnectionPhase::Closing;
            }
            Pending::Authed { xid } => self.out.put_header(ReplyHeader { xid, zxid: 0, err: 0 }),
            Pending::Write { .. } | Pending::Sync { .. } => {
                unreachable!("a request in flight is answered by the replica")
            }
        }
    }

    fn read(
        &mut self,
        client: &Client,
        shared: &Shared,
        state: &State,
        header: RequestHeader,
        body: &[u8],
    ) {
        let reads = &CountReads(&shared.activity, &self.read);
        let context = ReadContext {
            watcher: client.id,
            session: client.session(),
            ids: &self.ids,
            settings: &shared.settings.auth,
            reply_limit: shared.settings.limits.max_buffer.saturating_mul(READS_AT_ONCE),
            reads,
        };
        let out = self.out.frames();
        let before = out.len();
        serve(state, &shared.watches, header, body, &context, out);
        self.stats.reads += 1;
        self.stats.read_bytes += (out.len() - before) as u64;
    }

    fn answered(&mut self, shared: &Shared, zxid: Zxid, since_us: u64, now_us: u64) {
        Together { since_us, requests: 1, reads: 0 }.enter(shared, now_us);
        self.stats.answered(zxid, now_us / 1000, ms_between(since_us, now_us));
    }
}

/// Requests that came together and are answered together. Counted at once: all connections have one set of counters,
/// which processors would take from each other for each of them.
#[derive(Default)]
struct Together {
    since_us: u64,
    requests: u64,
    /// Of these.
    reads: u64,
}

impl Together {
    fn enter(&self, shared: &Shared, now_us: u64) {
        let Together { since_us, requests, reads } = *self;
        if requests == 0 {
            return;
        }
        let latency_ms = ms_between(since_us, now_us);
        shared.add_outstanding(-(requests as i64));
        shared.stats.sent.fetch_add(requests, Ordering::Relaxed);
        shared.stats.answered(latency_ms, requests);
        if reads > 0 {
            shared.meters.readlatency.record_many(latency_ms, reads);
            shared.meters.read_latency.record(now_us.saturating_sub(since_us), reads);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::sync::{OnceLock, mpsc};
    use std::thread;
    use std::time::Duration;

    use oxkeeper_proto::Encode;
    use oxkeeper_proto::client::{Acl, ConnectRequest, put_frame};
    use oxkeeper_proto::jute::put_string;
    use oxkeeper_proto::txn::{CreateMode, CreateTxn, Payload, Txn, TxnHeader};

    use super::*;
    use crate::shared::ClientPortSettings;

    /// A socket that takes everything. While it does, the task looks at its input, and pauses.
    struct Busy {
        shared: Shared,
        client: OnceLock<Arc<Client>>,
        input: Vec<u8>,
        wakes: AtomicUsize,
    }

    impl Connection for Busy {
        fn wake(&self) {
            self.wakes.fetch_add(1, Ordering::Relaxed);
        }

        fn write(&self, client: &Client) -> Written {
            let task = self.client.get().unwrap();
            let progress = task.on_input(&self.shared, &self.input, 0, &mut Vec::new());
            assert_eq!(progress.paused, !self.input.is_empty());
            client.take_output(&mut Vec::new());
            Written::All
        }
    }

    fn settings() -> ClientPortSettings {
        ClientPortSettings {
            server: 1,
            tick_ms: 2000,
            min_session_timeout_ms: 4000,
            max_session_timeout_ms: 40_000,
            auth: Default::default(),
            activity: true,
            limits: Default::default(),
        }
    }

    fn wakes_after_a_write(input: Vec<u8>) -> usize {
        let busy = Arc::new(Busy {
            shared: Shared::new(State::new(1), settings(), 1),
            client: OnceLock::new(),
            input,
            wakes: AtomicUsize::new(0),
        });
        busy.shared.set_service(crate::shared::Service::Full);
        let peer = SocketAddr::from(([127, 0, 0, 1], 1));
        let client = Arc::new(Client::new(1, peer, 0, busy.clone()));
        assert!(busy.client.set(client.clone()).is_ok());
        client.write();
        busy.wakes.load(Ordering::Relaxed)
    }

    fn connect() -> Vec<u8> {
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms: 10_000,
            session: 0,
            password: Some(&[0; 16]),
            read_only: None,
        };
        let mut connect = Vec::new();
        put_frame(&mut connect, |out| request.encode(out));
        connect
    }

    /// A client whose output nobody takes.
    struct Idle;

    impl Connection for Idle {
        fn wake(&self) {}

        fn write(&self, _: &Client) -> Written {
            Written::NotAll
        }
    }

    /// A connection with a session, to a server with a node `/a` of 600,000 bytes.
    fn connected() -> (Shared, Arc<Client>) {
        connected_to(settings())
    }

    fn connected_to(settings: ClientPortSettings) -> (Shared, Arc<Client>) {
        let data = vec![7; 600_000];
        let mut state = State::new(1);
        let txn = Txn::Create(CreateTxn {
            op: OpCode::Create,
            path: "/a".into(),
            data: Some(&data),
            acl: Acl::open_unsafe().into(),
            mode: CreateMode::Persistent,
            parent_cversion: -1,
        });
        let header = TxnHeader { client_id: 1, cxid: 0, zxid: 1, time_ms: 0, kind: txn.kind() };
        state.apply(&Payload { header, txn, digest: None }, &mut (), false);
        let shared = Shared::new(state, settings, 1);
        shared.set_service(crate::shared::Service::Full);
        let peer = SocketAddr::from(([127, 0, 0, 1], 1));
        let client = Arc::new(Client::new(1, peer, 0, Arc::new(Idle)));
        client.on_input(&shared, &connect(), 0, &mut Vec::new());
        client.establish(&shared, 7, 10_000, false, 0);
        client.take_output(&mut Vec::new());
        (shared, client)
    }

    fn request(frames: &mut Vec<u8>, xid: i32, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) {
        put_frame(frames, |out| {
            RequestHeader { xid, op: op.code() }.encode(out);
            body(out);
        });
    }

    /// Takes the output and returns the numbers of the requests that it answers.
    fn answered(client: &Client) -> Vec<i32> {
        let (mut output, mut xids) = (Vec::new(), Vec::new());
        client.take_output(&mut output);
        let mut rest = &output[..];
        while let Some((len, behind)) = rest.split_first_chunk::<4>() {
            let (frame, behind) = behind.split_at(i32::from_be_bytes(*len) as usize);
            xids.push(i32::from_be_bytes(frame[..4].try_into().unwrap()));
            rest = behind;
        }
        xids
    }

    /// Reads of `/a` behind a write. Returns the numbers of the requests that are answered.
    fn answered_behind_a_write(reads: i32) -> Vec<i32> {
        let (shared, client) = connected();
        let mut frames = Vec::new();
        for xid in 0..=reads {
            let op = if xid == 0 { OpCode::Delete } else { OpCode::GetData };
            request(&mut frames, xid, op, |out| {
                put_string(out, "/a");
                out.push(0);
            });
        }
        client.on_input(&shared, &frames, 0, &mut Vec::new());
        let refused = Outcome::Failed(ErrorCode::NotEmpty.code());
        client.complete(&shared, &shared.state.read(), 0, &refused, 0);
        answered(&client)
    }

    #[test]
    fn reads_behind_a_write_are_answered_at_once_unless_they_ask_for_gigabytes() {
        assert_eq!(answered_behind_a_write(100), (0..=100).collect::<Vec<_>>());
        assert_eq!(answered_behind_a_write(900), []);
    }

    /// The replica holds state and watches, and tells the client of a change; the login wants to register it.
    #[test]
    #[expect(clippy::disallowed_methods, reason = "it is about two threads")]
    fn a_login_does_not_stop_the_replica() {
        let mut settings = settings();
        settings.auth.sasl_logins = true;
        let (shared, client) = connected_to(settings);
        let mut frame = Vec::new();
        request(&mut frame, 1, OpCode::Sasl, |out| Some(&b"token"[..]).encode(out));
        assert!(client.on_input(&shared, &frame, 0, &mut Vec::new()).login.is_some());
        let (shared, told) = (Arc::new(shared), mpsc::channel());
        let (replica, login) = (shared.clone(), (shared, client.clone()));
        thread::spawn(move || {
            let (_state, _watches) = (replica.state.write(), replica.watches.lock());
            thread::spawn(move || {
                let ids = vec![Id::new("sasl", "ann")];
                login.1.on_login(&login.0, Login::Done { token: None, ids });
            });
            thread::sleep(Duration::from_millis(100));
            client.notify(&replica, Zxid(2), EventKind::NodeDataChanged, "/a");
            told.0.send(()).unwrap();
        });
        told.1.recv_timeout(Duration::from_secs(10)).expect("both wait for each other");
    }

    #[test]
    fn what_a_burst_has_left_is_given_back() {
        let (shared, client) = connected();
        let idle = client.memory();
        let mut frames = Vec::new();
        for xid in 1..=1000 {
            request(&mut frames, xid, OpCode::Exists, |out| {
                put_string(out, "/a");
                out.push(0);
            });
        }
        client.on_input(&shared, &frames, 0, &mut Vec::new());
        let mut written = Vec::new();
        client.take_output(&mut written);
        written.clear();
        client.take_output(&mut written);
        assert!(client.memory() > idle + 10_000);
        client.rest();
        assert_eq!(client.memory(), idle);
    }

    #[test]
    fn a_client_has_as_many_identities_as_it_can_use_and_no_more() {
        let (shared, client) = connected();
        let log_in = |user: String| {
            let mut frame = Vec::new();
            request(&mut frame, -4, OpCode::Auth, |out| {
                0.encode(out);
                put_string(out, "digest");
                Some(format!("{user}:secret").as_bytes()).encode(out);
            });
            client.on_input(&shared, &frame, 0, &mut Vec::new()).close
        };
        for user in 1..MOST_IDS.0 {
            assert_eq!(log_in(user.to_string()), None);
            assert_eq!(log_in("1".to_owned()), None, "nothing new");
        }
        assert!(log_in("another".to_owned()).unwrap().contains("256 identities"));
        let (shared, client) = connected();
        let mut frame = Vec::new();
        request(&mut frame, -4, OpCode::Auth, |out| {
            0.encode(out);
            put_string(out, "digest");
            Some(&[b"x".repeat(70_000), b":secret".to_vec()].concat()[..]).encode(out);
        });
        assert!(client.on_input(&shared, &frame, 0, &mut Vec::new()).close.is_some());
    }

    #[test]
    fn a_task_that_pauses_while_its_output_is_written_is_woken() {
        let connect = connect();
        assert_eq!(wakes_after_a_write(connect), 1);
        assert_eq!(wakes_after_a_write(Vec::new()), 0, "nothing is left for the task");
    }
}
