//! The client port: accepts connections, moves their bytes, answers four-letter words.
//!
//! One task per connection. It reads what has arrived, lets its [`Client`] answer the reads on the
//! spot, hands the rest to the replica in one batch, and writes all output with one call. Whoever
//! completes a write puts the reply into the socket itself, unless there are very many ([`Socket`]).
//! Source: `docs/spec/client-protocol.md` 2.

mod liveness;
mod task;

use std::collections::{HashMap, HashSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use oxkeeper_proto::SessionId;
use oxkeeper_proto::client::Id;
use oxkeeper_replica::{Client, Connection, Input, Service, Shared, Written};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore};
use tokio::task::yield_now;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::auth::identities::Identities;
use crate::base::clock::Clock;
use crate::base::mailbox::Mailbox;
use crate::client::recorder::{Recorder, Recording};
use crate::driver::task::Event;
use crate::net::descriptors::{FileLimit, PortKind};
use crate::net::pacing::Closer;
use crate::net::stream::{Stream, WriteHalf};
use crate::net::transport::{self, Acceptor, Refusals};
use crate::process::logging::connection_line;
use task::Task;

/// `SO_RCVBUF` of a client's socket. Linux would grow it to 6 MiB, and some hundred clients that are
/// held back would then use up the kernel's TCP memory, which also stalls the links to the peers.
const RECEIVE_BUFFER_BYTES: usize = 128 * 1024;

/// Longer output buffers are given back as soon as they are empty, all others every [`REST_EVERY`].
/// So what a burst on thousands of connections needs is used by one after the other.
const KEPT: usize = 256;
/// How often connections give back what they do not need.
const REST_EVERY: Duration = Duration::from_secs(5);
/// Connections that do so without a pause.
const REST_AT_ONCE: usize = 256;
/// Idle connections are looked for on a grid as wide as the time without a session, but not more often
/// than the first of these and not less often than the second (`docs/spec/client-protocol.md` 2.3).
const GRID: (Duration, Duration) = (Duration::from_millis(100), Duration::from_hours(24));
/// Answered words whose clients are given time to close; one more is closed at once.
const MAX_LINGERING: usize = 1024;

/// A client that cannot get in tries again and again; it is told of this often.
const REFUSALS_TOLD_EVERY_MS: u64 = 10_000;

/// Limits of the listener.
#[derive(Clone, Debug)]
pub struct Limits {
    /// `maxClientCnxns` per source address; 0 is no limit.
    pub per_address: usize,
    /// `maxCnxns` in total; 0 is no limit.
    pub total: usize,
    /// `nio.sessionlessCnxnTimeout` in ms.
    pub sessionless_ms: u64,
    /// `clientTcpKeepAlive`.
    pub keepalive: bool,
}

/// Answers four-letter words; see [`crate::monitor::four_letter`].
pub trait FourLetterCommands: Send + Sync + 'static {
    /// How many bytes behind the word belong to it, if `word` is one.
    fn extra(&self, word: [u8; 4]) -> Option<usize>;
    /// The text to send before closing.
    fn answer(&self, word: [u8; 4], extra: &[u8], peer: SocketAddr, port: &ClientPort) -> Vec<u8>;
}

/// How clients came in since the start.
#[derive(Debug, Default)]
pub struct Entries {
    /// TLS handshakes that go on now.
    pub shaking_hands: AtomicU64,
    /// Who failed in a handshake, or has no certificate that is good here.
    pub unproven: AtomicU64,
    /// In the open, from this machine.
    pub plain_local: AtomicU64,
    /// In the open, from elsewhere.
    pub plain_remote: AtomicU64,
}

/// The open connections of the client port.
pub struct ClientPort {
    /// State, settings, counters.
    pub shared: Arc<Shared>,
    /// Where requests go.
    pub mailbox: Arc<Mailbox<Event>>,
    /// What monitoring asks for.
    pub entries: Entries,
    recorder: Arc<Recorder>,
    clock: Clock,
    limits: Limits,
    words: Arc<dyn FourLetterCommands>,
    identities: Identities,
    next_id: AtomicU64,
    connections: Mutex<Connections>,
    /// Answered words whose connections are still open.
    lingering: Semaphore,
    /// Monotonic ms from which a refusal is told again.
    refusals_told_ms: AtomicU64,
}

#[derive(Default)]
struct Connections {
    clients: HashMap<u64, Arc<Client>>,
    /// Those of the port for TLS alone.
    secure: HashSet<u64>,
    per_address: HashMap<IpAddr, usize>,
}

impl std::fmt::Debug for ClientPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClientPort").field("limits", &self.limits).finish_non_exhaustive()
    }
}

impl ClientPort {
    /// No connections yet.
    pub fn new(
        shared: Arc<Shared>,
        mailbox: Arc<Mailbox<Event>>,
        clock: Clock,
        limits: Limits,
        (words, identities): (Arc<dyn FourLetterCommands>, Identities),
    ) -> Arc<ClientPort> {
        Arc::new(ClientPort {
            shared,
            mailbox,
            entries: Entries::default(),
            recorder: Arc::default(),
            clock,
            limits,
            words,
            identities,
            next_id: AtomicU64::new(1),
            connections: Mutex::default(),
            lingering: Semaphore::new(MAX_LINGERING),
            refusals_told_ms: AtomicU64::new(0),
        })
    }

    /// All open connections, sessionless ones included.
    pub fn clients(&self) -> Vec<Arc<Client>> {
        let mut clients: Vec<_> = self.connections.lock().clients.values().cloned().collect();
        clients.sort_by_key(|client| client.id);
        clients
    }

    /// The connections that came in by the port for TLS alone.
    pub fn secure(&self) -> HashSet<u64> {
        self.connections.lock().secure.clone()
    }

    /// Returns the identities of a caller that presented `chain` to the AdminServer.
    pub fn identify(&self, chain: &[CertificateDer<'_>], from: IpAddr) -> Result<Vec<Id>, String> {
        let ids = self.identities.of_admin_certificates(chain);
        ids.inspect_err(|error| tracing::debug!("the x509 login from {from} has failed: {error}"))
    }

    /// Keeps what clients ask for from now on, unless somebody else has that done. With `data`, znodes' data too.
    pub fn record(&self, data: bool) -> Option<Recording> {
        self.recorder.start(self.clock.mono_us(), data)
    }

    /// Number of open connections.
    pub fn len(&self) -> usize {
        self.connections.lock().clients.len()
    }

    /// Accepts connections for ever. Run one per listener, and [`Self::reap_idle`] once.
    pub async fn accept(self: Arc<Self>, listener: TcpListener, acceptor: Acceptor) {
        let closer = Closer::start();
        let mut refusals = Refusals::new("client");
        let admit = |socket, peer| {
            let limit = FileLimit::current();
            if limit.admits(PortKind::Client, &socket) {
                self.clone().accepted(socket, peer, acceptor.clone(), closer.clone());
            } else {
                self.shared.meters.connection_rejected.fetch_add(1, Ordering::Relaxed);
                refusals.log(format_args!("/{peer} is refused: {limit}"));
            }
        };
        transport::accept_all(listener, "client", admit).await;
    }

    fn accepted(
        self: Arc<Self>,
        tcp: TcpStream,
        peer: SocketAddr,
        acceptor: Acceptor,
        closer: Closer,
    ) {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let secure = matches!(acceptor, Acceptor::Tls(_));
        let socket = Arc::new(Socket::default());
        let client = Arc::new(Client::new(id, peer, self.clock.mono_ms(), socket.clone()));
        if let Err(limit) = self.register(&client, secure) {
            self.shared.meters.connection_rejected.fetch_add(1, Ordering::Relaxed);
            self.refused(peer.ip(), limit);
            return;
        }
        connection_line!("Accepted socket connection from /{peer}");
        if let Err(error) = socket2::SockRef::from(&tcp).set_recv_buffer_size(RECEIVE_BUFFER_BYTES)
        {
            tracing::debug!(%peer, %error, "cannot limit the receive buffer");
        }
        if self.limits.keepalive
            && let Err(error) = socket2::SockRef::from(&tcp).set_keepalive(true)
        {
            tracing::debug!(%peer, %error, "no TCP keepalive");
        }
        tokio::spawn(async move {
            let reason = self.serve(&client, &socket, tcp, &acceptor).await;
            // The replica may hold the client for longer, but not the descriptor.
            let half = std::mem::take(&mut *socket.writer.lock()).half;
            let (session, gone) = (client.session(), reason == END_OF_INPUT);
            let close = move || {
                half.into_iter().for_each(WriteHalf::close);
                closed(peer, session, &reason);
            };
            match gone {
                true => closer.push(close),
                false => close(),
            }
            self.unregister(&client);
        });
    }

    /// Serves a connection until it ends; says why it did.
    async fn serve(
        &self,
        client: &Arc<Client>,
        socket: &Socket,
        tcp: TcpStream,
        acceptor: &Acceptor,
    ) -> String {
        // Boxed, as all that happens once: else each task has room for it as long as it lives.
        let stream = match Box::pin(self.enter(client, socket, tcp, acceptor)).await {
            Ok(stream) => stream,
            Err(reason) => return reason,
        };
        let (read_half, write_half) = stream.into_split();
        socket.writer.lock().half = Some(write_half);
        Task::new(self, client, socket, read_half).run().await
    }

    /// Lets a connection in, and knows its certificate from then on. The error says why not.
    async fn enter(
        &self,
        client: &Client,
        socket: &Socket,
        tcp: TcpStream,
        acceptor: &Acceptor,
    ) -> Result<Stream, String> {
        let entries = &self.entries;
        let count = |counter: &AtomicU64| counter.fetch_add(1, Ordering::Relaxed);
        let shaking_hands = u64::from(!matches!(acceptor, Acceptor::Plain));
        entries.shaking_hands.fetch_add(shaking_hands, Ordering::Relaxed);
        let entered = tokio::select! {
            biased;
            entered = acceptor.enter(tcp) => Some(entered),
            () = socket.notify.notified() => None,
        };
        entries.shaking_hands.fetch_sub(shaking_hands, Ordering::Relaxed);
        let stream = entered.ok_or(NO_SESSION)?.map_err(|error| {
            count(&self.shared.meters.unsuccessful_handshake);
            count(&entries.unproven);
            error.to_string()
        })?;
        if stream.is_plain() {
            let local = client.peer.ip().is_loopback();
            count(if local { &entries.plain_local } else { &entries.plain_remote });
        }
        let ids = self.identities.of_certificates(&stream.certificates(), client.peer.ip()).await;
        if ids.is_err() {
            count(&entries.unproven);
        }
        let ids = ids?;
        if !ids.is_empty() {
            client.grant(&self.shared, ids)?;
        }
        Ok(stream)
    }

    /// Tells of a connection that is one too many; some of them, if there are many.
    fn refused(&self, from: IpAddr, limit: usize) {
        let now_ms = self.clock.mono_ms();
        let due_ms = self.refusals_told_ms.load(Ordering::Relaxed);
        if due_ms <= now_ms {
            self.refusals_told_ms.store(now_ms + REFUSALS_TOLD_EVERY_MS, Ordering::Relaxed);
            tracing::warn!("Too many connections from /{from} - max is {limit}");
        } else {
            tracing::debug!("Too many connections from /{from} - max is {limit}");
        }
    }

    /// The error is the limit that is reached.
    fn register(&self, client: &Arc<Client>, secure: bool) -> Result<(), usize> {
        let mut connections = self.connections.lock();
        if 0 < self.limits.total && self.limits.total <= connections.clients.len() {
            return Err(self.limits.total);
        }
        let here = connections.per_address.entry(client.peer.ip()).or_default();
        if 0 < self.limits.per_address && self.limits.per_address <= *here {
            return Err(self.limits.per_address);
        }
        *here += 1;
        connections.clients.insert(client.id, client.clone());
        if secure {
            connections.secure.insert(client.id);
        }
        Ok(())
    }

    /// Forgets a connection, and gives its place to others; at most once.
    fn unregister(&self, client: &Arc<Client>) {
        let mut connections = self.connections.lock();
        if connections.clients.remove(&client.id).is_none() {
            return;
        }
        connections.secure.remove(&client.id);
        if let Some(here) = connections.per_address.get_mut(&client.peer.ip()) {
            *here -= 1;
            if *here == 0 {
                connections.per_address.remove(&client.peer.ip());
            }
        }
        drop(connections);
        client.disconnected(&self.shared);
        self.mailbox.push(Event::input(Input::Disconnected(client.clone())));
    }

    /// Closes connections that never made a session, or were not heard for their session's timeout.
    ///
    /// They are looked for on a grid: as in the reference, whose deadlines are rounded up to a multiple
    /// of the time without a session. So one that says nothing lives once to twice that time.
    pub async fn reap_idle(self: Arc<Self>) {
        let grid = Duration::from_millis(self.limits.sessionless_ms).clamp(GRID.0, GRID.1);
        let mut ticks = interval(grid);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            ticks.tick().await;
            for client in self.idle() {
                if client.session() == 0 {
                    let meters = &self.shared.meters;
                    meters.sessionless_connections_expired.fetch_add(1, Ordering::Relaxed);
                }
                client.close();
                client.wake();
            }
        }
    }

    /// Lets connections give back the room that a burst has left.
    pub async fn rest(self: Arc<Self>) {
        loop {
            sleep(REST_EVERY).await;
            let clients: Vec<_> = self.connections.lock().clients.values().cloned().collect();
            for some in clients.chunks(REST_AT_ONCE) {
                some.iter().for_each(|client| client.rest());
                yield_now().await;
            }
        }
    }

    fn idle(&self) -> Vec<Arc<Client>> {
        let now_ms = self.clock.mono_ms();
        let is_idle = |client: &&Arc<Client>| {
            let limit_ms = match client.session() {
                0 => self.limits.sessionless_ms,
                _ => client.timeout_ms().max(0) as u64,
            };
            client.heard_ms().saturating_add(limit_ms) < now_ms
        };
        self.connections.lock().clients.values().filter(is_idle).cloned().collect()
    }

    /// Gives a role the time to begin. When another server is to lead, nobody serves for some milliseconds, and
    /// there are clients that give up a request once every server has turned them away.
    async fn wait_for_service(&self) {
        let end = Instant::now() + ROLE_BEGINS;
        let waits = || self.shared.service() == Service::None && !self.shared.is_shutting_down();
        while waits() && Instant::now() < end {
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Closes every connection once its output is written (shutdown; sessions survive).
    pub fn close_all(&self) {
        for client in self.clients() {
            client.close();
            client.wake();
        }
    }
}

/// How long a new client waits for a server that serves nobody now.
const ROLE_BEGINS: Duration = Duration::from_millis(250);

/// Why a connection ended: the client went away without a word.
const END_OF_INPUT: &str = "closed by the client";

/// Why a connection ended: this side wanted it.
const CLOSED_HERE: &str = "closed by the server";

/// Why a connection ended: it said nothing of use.
const NO_SESSION: &str = "no session request in time";

/// Why a connection ended: the wrong port. Taken for a length, the first bytes would say nothing to anybody.
const SPEAKS_TLS: &str = "it speaks TLS, and this port does not: secureClientPort does";

/// Tells of the end of a connection.
fn closed(peer: SocketAddr, session: SessionId, reason: &str) {
    match reason {
        // A look at the port, as load balancers and probes do, is no news.
        END_OF_INPUT if session == 0 => {}
        END_OF_INPUT => tracing::info!(
            "Unable to read additional data from client, it probably closed the socket: address = \
             /{peer}, session = {session:#x}"
        ),
        WORD_ANSWERED | CLOSED_HERE => {}
        _ => tracing::warn!(
            "Exception causing close of session {session:#x} from client /{peer}: {reason}"
        ),
    }
    match session {
        0 => connection_line!(
            "Closed socket connection for client /{peer} (no session established for client)"
        ),
        _ => connection_line!(
            "Closed socket connection for client /{peer} which had sessionid {session:#x}"
        ),
    }
}

/// Why a connection ended: that was all there was to do.
const WORD_ANSWERED: &str = "four-letter word answered";

/// What the connection's task and the replica share of a socket.
#[derive(Default)]
struct Socket {
    writer: Mutex<Writer>,
    notify: Notify,
}

/// Whoever holds it writes; so output leaves in the order in which it was taken.
#[derive(Default)]
struct Writer {
    /// Nothing before the start and after the end.
    half: Option<WriteHalf>,
    /// Taken from the client, on its way.
    output: Vec<u8>,
    /// How much of it the socket has taken.
    written: usize,
    /// Close once it is written.
    closing: bool,
}

impl Connection for Socket {
    fn wake(&self) {
        self.notify.notify_one();
    }

    fn write(&self, client: &Client) -> Written {
        // Locked, the task is writing; it may have taken the output before this was added.
        let Some(mut writer) = self.writer.try_lock() else { return Written::NotAll };
        // A slow client or a lost connection is for the task to deal with.
        match writer.write(client) {
            Ok(_) if writer.output.is_empty() => Written::All,
            _ => Written::NotAll,
        }
    }

    fn memory(&self) -> usize {
        // Locked, it is being written.
        self.writer.try_lock().map_or(0, |writer| writer.output.capacity())
    }

    fn rest(&self) {
        if let Some(mut writer) = self.writer.try_lock()
            && writer.output.is_empty()
        {
            writer.output = Vec::new();
        }
    }
}

impl Writer {
    /// Writes as much of the client's output as the socket takes; says how many bytes that was.
    fn write(&mut self, client: &Client) -> io::Result<usize> {
        // What an earlier call has left goes first. Whoever left it was heard only once: what has come
        // since goes in the same call.
        let left = self.write_taken(client)?;
        if !self.output.is_empty() {
            return Ok(left);
        }
        self.closing |= client.take_output(&mut self.output);
        Ok(left + self.write_taken(client)?)
    }

    /// Writes to a full socket without waiting until it is reported as writable, which happens only
    /// when a large part of its buffer is free. Returns whether it took any bytes, which shows that
    /// the client reads.
    fn probe(&mut self, client: &Client) -> io::Result<bool> {
        let half = self.half.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        // The replica's thread may have written the rest meanwhile.
        if self.output.is_empty() {
            return Ok(true);
        }
        let written = half.probe_write(&self.output[self.written..])?;
        self.written += written.unwrap_or(0);
        self.write_taken(client)?;
        Ok(written.is_some())
    }

    fn write_taken(&mut self, client: &Client) -> io::Result<usize> {
        let before = self.written;
        while self.written < self.output.len() {
            let Some(half) = &self.half else { return Err(io::ErrorKind::NotConnected.into()) };
            match half.try_write(&self.output[self.written..]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => self.written += n,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Ok(self.written - before);
                }
                Err(error) => return Err(error),
            }
        }
        let bytes = self.written - before;
        self.written = 0;
        let was_taken = !self.output.is_empty();
        empty(&mut self.output);
        if was_taken {
            client.output_written();
        }
        Ok(bytes)
    }
}

fn empty(buffer: &mut Vec<u8>) {
    buffer.clear();
    if KEPT < buffer.capacity() {
        *buffer = Vec::new();
    }
}

#[cfg(test)]
mod writer_tests;
