//! The election port: one connection per pair of servers, always opened by the larger id.
//!
//! One task owns all peers ([`Actor`]); small tasks read, write, connect and run handshakes, and
//! report to it. Only the newest message for a peer waits, and it is sent on one connection only.
//! The election sends its current vote on each new connection. Nothing here blocks the caller.
//!
//! A disconnected peer is retried quickly while a message waits for it, so that servers that start
//! together connect without delay. A peer with a larger id only gets a *knock*: a short connection
//! that carries this server's id, and makes the peer connect back.
//!
//! A firewall or a proxy may drop a connection without telling either end. If an answer is late
//! ([`liveness`]) although a new connection reaches the peer, the connection is replaced.
//! Connecting is limited by `cnxTimeout`, including DNS lookups. An inbound introduction is limited
//! by `syncLimit`, and so is the time for which bytes may stay unacknowledged.
//!
//! Source: `docs/spec/quorum-protocol.md` 5.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::quorum::{InitialMessage, Notification, ServerState};
use oxkeeper_proto::{Encode, ServerId};
use oxkeeper_zab::Membership;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};
use tracing::{debug, error, info, warn};

use crate::auth::peer_access::PeerAccess;
use crate::net::descriptors::FileLimit;
use crate::net::link_errors::ELECTION;
use crate::net::listen::{BindError, IpStack, Opening, Purpose, RetryPolicy};
use crate::net::stream::Stream;
use crate::net::transport::{self, PendingHandshakes};
use crate::quorum::election_log::ElectionLog;
use oxkeeper_names as names;

mod checks;
mod contacts;
mod handshake;
mod link;
mod liveness;
mod reach;
#[cfg(test)]
mod tests;

pub use checks::PeerChecks;
pub use contacts::Contact;
use contacts::{Contacts, Ends};
use link::{Link, Setup};
use liveness::MIN_TRUST;
pub use reach::{PROBE_INTERVAL, Reach};

/// Pause between two attempts to open the election port.
const BIND_PAUSE: Duration = Duration::from_secs(1);
/// Longest pause between two attempts to reach a peer that a message waits for.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a connection that has ended without a frame, which is how a proxy refuses.
const REFUSED_PAUSE: Duration = Duration::from_millis(100);
/// Minimum time between two warnings about the same unreachable peer.
const UNREACHABLE_TOLD_EVERY: Duration = Duration::from_secs(10);
/// Maximum number of inbound connections that have not identified themselves yet.
const MAX_HANDSHAKES: usize = 64;
/// Servers outside the configuration that may hold a connection at once.
const MAX_STRANGERS: usize = 64;
/// A legacy observer that has no id of its own announces this one.
const NO_ID: ServerId = ServerId::MAX;

/// The settings of the election port.
#[derive(Clone, Debug)]
pub struct ElectionConfig {
    /// This server.
    pub me: ServerId,
    /// TLS and SASL for the connections from and to other servers.
    pub access: PeerAccess,
    /// All members at the start, with their election addresses; `me` must be one of them.
    pub members: Membership,
    /// Listen on all addresses of this machine instead of the configured one.
    pub listen_on_all: bool,
    /// The IP versions to listen on.
    pub ip_stack: IpStack,
    /// Announce all election addresses (`multiAddress.enabled`) instead of one.
    pub multi_address: bool,
    /// Limit of one attempt to connect (`cnxTimeout`), name resolution included.
    pub connect_timeout: Duration,
    /// How long an inbound connection may take to say who it is (`syncLimit * tickTime`).
    pub handshake_timeout: Duration,
    /// Attempts to open the port at each of its addresses, one second apart; 0 = forever.
    pub bind_retries: u32,
    /// TCP keepalive (`tcpKeepAlive`).
    pub keepalive: bool,
}

/// An event of the election port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ElectionEvent {
    /// A server has sent a notification. It need not be a member.
    Notified {
        /// The sender.
        from: ServerId,
        /// Its vote.
        notification: Notification,
    },
    /// The connection to a server is up, or down. One that is replaced goes down first.
    Link {
        /// The other end.
        peer: ServerId,
        /// Whether the connection is now up.
        up: bool,
    },
}

/// Why the election port could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum ElectionError {
    /// This server is not in the list of members.
    #[error(
        "My id {0} not in the peer list. Correct the myid file, or add a server.{0} line to the \
         configuration"
    )]
    NotAMember(ServerId),
    /// The port cannot be opened.
    #[error("{0}")]
    Bind(#[from] BindError),
}

impl ElectionError {
    /// The process's exit code (`docs/spec/operations.md` 9.1).
    pub fn exit_code(&self) -> i32 {
        match self {
            ElectionError::NotAMember(_) => 1,
            ElectionError::Bind(_) => 14,
        }
    }
}

type Events = Arc<dyn Fn(ElectionEvent) + Send + Sync>;

/// The members that have had an election connection.
type Met = Arc<Mutex<Contacts>>;

/// The open election port. Closed by [`ElectionLinks::shutdown`] or when dropped.
pub struct ElectionLinks {
    me: ServerId,
    met: Met,
    mailbox: mpsc::UnboundedSender<Command>,
    events: Events,
    log: Arc<ElectionLog>,
    checks: Arc<PeerChecks>,
}

impl ElectionLinks {
    /// Opens the port. `events` is called from runtime threads and must not block.
    ///
    /// Fails if the port cannot be opened at any of its addresses within the configured number of
    /// attempts.
    pub async fn start(
        config: ElectionConfig,
        events: impl Fn(ElectionEvent) + Send + Sync + 'static,
    ) -> Result<ElectionLinks, ElectionError> {
        let me = config.me;
        let addresses = election_addresses(&config.members, me);
        if addresses.is_empty() {
            return Err(ElectionError::NotAMember(me));
        }
        let mut opening = open(&config, &addresses, config.bind_retries);
        let listeners = opening.first().await?;
        let events: Events = Arc::new(events);
        let (mailbox, commands) = mpsc::unbounded_channel();
        let met = Met::default();
        let log = Arc::new(ElectionLog::default());
        let (received, forward) = (log.clone(), events.clone());
        let checks = Arc::new(PeerChecks::new(config.clone()));
        let (noted, contacts) = (checks.clone(), met.clone());
        let from_peers: Events = Arc::new(move |event| {
            noted.note(&event);
            if let ElectionEvent::Notified { from, notification } = &event {
                received.received(*from, notification);
                if notification.state < SUSPECTING {
                    contacts.lock().note_vote(*from, notification.identity.is_some());
                }
            }
            forward(event);
        });
        let reach = checks.reach.clone();
        let actor = Actor::new(config, addresses, from_peers, mailbox.clone(), met.clone(), reach);
        actor.track_voters();
        tokio::spawn(actor.run(commands, opening, listeners));
        Ok(ElectionLinks { me, met, mailbox, events, log, checks })
    }

    /// Returns the log of this server's elections, in which the end of each one is to be noted.
    pub fn log(&self) -> Arc<ElectionLog> {
        self.log.clone()
    }

    /// Returns the means to find out which peers respond.
    pub fn checks(&self) -> Arc<PeerChecks> {
        self.checks.clone()
    }

    /// Puts a notification into the slot of `to`, in place of one not yet sent. Connects if there
    /// is no connection. A message to oneself comes back as an event.
    pub fn send(&self, to: ServerId, notification: Notification) {
        self.log.sent(self.me, &notification);
        if to == self.me {
            (self.events)(ElectionEvent::Notified { from: to, notification });
            return;
        }
        self.tell(Command::Send { to, notification });
    }

    /// Describes the last election connection with `peer`, if it has had one.
    pub fn contact(&self, peer: ServerId) -> Option<Contact> {
        self.met.lock().get(peer)
    }

    /// Tries to connect to every member that has no connection.
    pub fn connect_all(&self) {
        self.tell(Command::ConnectAll);
    }

    /// Tries once to connect to `peer`, unless it is connected. A server outside the configuration
    /// needs an `address`.
    pub fn connect(&self, peer: ServerId, address: Option<HostPort>) {
        self.tell(Command::Connect(peer, address));
    }

    /// Probes the ports of the other voters once. `leader` is `None` outside a quorum.
    pub fn probe_voters(&self, leader: Option<ServerId>) {
        self.tell(Command::ProbeVoters(leader));
    }

    /// Applies a membership that is committed or proposed.
    pub fn change_members(&self, members: Membership) {
        self.tell(Command::Members(members));
    }

    /// Closes the port and all connections; no events follow, except those already on their way.
    pub fn shutdown(&self) {
        self.tell(Command::Shutdown);
    }

    fn tell(&self, command: Command) {
        // The actor is gone only after a shutdown, when commands no longer matter.
        let _ = self.mailbox.send(command);
    }
}

impl Drop for ElectionLinks {
    fn drop(&mut self) {
        self.shutdown();
    }
}

enum Command {
    Send {
        to: ServerId,
        notification: Notification,
    },
    ConnectAll,
    Connect(ServerId, Option<HostPort>),
    Members(Membership),
    ProbeVoters(Option<ServerId>),
    Accepted {
        socket: TcpStream,
        from: SocketAddr,
    },
    /// An inbound connection has said who it is, or was given up.
    Introduced {
        handshake: u64,
        greeting: Option<handshake::Greeting>,
    },
    /// An outbound attempt ended.
    Attempted {
        peer: ServerId,
        result: io::Result<Outcome>,
    },
    /// A link's reader or writer ended.
    Lost {
        peer: ServerId,
        link_id: u64,
        reason: String,
    },
    /// A link is silent, although a new connection has reached the peer's address.
    Dead {
        peer: ServerId,
        link_id: u64,
    },
    Shutdown,
}

/// How an attempt that succeeded ended.
enum Outcome {
    /// The peer's id is smaller: this connection stays.
    Linked(Stream),
    /// The peer's id is larger: it has received this server's id, and will connect back.
    Knocked,
}

/// An attempt to connect, which may still be waiting for its time.
struct Attempt {
    task: AbortHandle,
    begins: Instant,
}

/// Another server, as the actor sees it.
#[derive(Default)]
struct Peer {
    /// The newest notification that waits for a connection.
    unsent: Option<Notification>,
    /// How long the next connection is safe from replacement, if the last one was found dead.
    next_trust: Option<Duration>,
    /// When the current [`REFUSED_PAUSE`] ends.
    paused_until: Option<Instant>,
    /// Since when a connection has been needed.
    waiting: Option<Instant>,
    /// Attempts that failed or only knocked since the last connection or new message.
    failures: u32,
    /// When the peer was last logged as unreachable. A new connection resets it.
    told: Option<Instant>,
    /// Addresses it announced on its last knock.
    announced: Vec<HostPort>,
    /// The source address of the peer's last knock. It is kept only until the knock is answered,
    /// because another host may have that address later.
    knocked_from: Option<IpAddr>,
    /// The number that [`Actor::greet`] gave the last inbound connection that was installed.
    accepted: u64,
    link: Option<Link>,
    attempt: Option<Attempt>,
}

impl Peer {
    /// Whether it has a connection that is meant to stay.
    fn is_linked(&self) -> bool {
        self.link.as_ref().is_some_and(|link| !link.is_being_replaced)
    }

    /// Logs a failed attempt to connect, with a rate limit: while a member is down there are many.
    /// The line is Apache ZooKeeper's, because log alerts match it.
    fn tell_unreachable(&mut self, id: ServerId, configured: &[HostPort], error: &io::Error) {
        let addresses: Vec<_> = configured.iter().map(HostPort::to_string).collect();
        let at = if addresses.is_empty() { "unknown".to_owned() } else { addresses.join("|") };
        let text = format!("Cannot open channel to {id} at election address {at}: {error}");
        if self.told.is_some_and(|told| told.elapsed() < UNREACHABLE_TOLD_EVERY) {
            return debug!("{text}");
        }
        self.told = Some(Instant::now());
        warn!("{text}");
    }
}

/// Pause before the next attempt to a peer for which a message has waited `waited`.
fn retry_pause(waited: Duration, failures: u32, knocked: bool) -> Duration {
    let quick = Duration::from_millis(20 << failures.min(8)).min(Duration::from_millis(100));
    let pause = match waited.as_secs() {
        0..3 => quick,
        3..60 => Duration::from_millis(500),
        _ => LONGEST_PAUSE,
    };
    // Another knock would make the peer drop the connection that it is opening, so wait longer.
    if knocked { pause.max(Duration::from_secs(1)) } else { pause }
}

struct Actor {
    config: Arc<ElectionConfig>,
    members: Membership,
    /// The addresses on which this server listens.
    own: Vec<HostPort>,
    /// The task that accepts connections on those addresses.
    accepting: Option<AbortHandle>,
    /// Our initial message, encoded.
    introduction: Bytes,
    events: Events,
    mailbox: mpsc::UnboundedSender<Command>,
    peers: BTreeMap<ServerId, Peer>,
    met: Met,
    reach: Arc<Reach>,
    pending: PendingHandshakes,
    next_id: u64,
    next_nameless: ServerId,
    tasks: JoinSet<()>,
}

impl Actor {
    fn new(
        config: ElectionConfig,
        own: Vec<HostPort>,
        events: Events,
        mailbox: mpsc::UnboundedSender<Command>,
        met: Met,
        reach: Arc<Reach>,
    ) -> Actor {
        Actor {
            introduction: introduction(&config, &own),
            members: config.members.clone(),
            config: Arc::new(config),
            own,
            accepting: None,
            events,
            mailbox,
            peers: BTreeMap::new(),
            met,
            reach,
            pending: PendingHandshakes::new(MAX_HANDSHAKES),
            next_id: 0,
            next_nameless: -1,
            tasks: JoinSet::new(),
        }
    }

    /// Runs until told to shut down; dropping the task set closes everything.
    async fn run(
        mut self,
        mut commands: mpsc::UnboundedReceiver<Command>,
        opening: Opening,
        listeners: Vec<TcpListener>,
    ) {
        let mailbox = self.mailbox.clone();
        let accept = move |listener| accept(listener, mailbox.clone());
        self.accepting = Some(self.tasks.spawn(opening.serve(listeners, accept)));
        loop {
            tokio::select! {
                Some(_ended) = self.tasks.join_next() => {}
                command = commands.recv() => match command {
                    None | Some(Command::Shutdown) => return,
                    Some(command) => self.handle(command),
                },
            }
        }
    }

    fn handle(&mut self, command: Command) {
        match command {
            Command::Send { to, notification } => self.send(to, notification),
            Command::ConnectAll => {
                let members = self.members.last_seen().clone();
                let me = self.config.me;
                for peer in members.servers.keys().copied().filter(|peer| *peer != me) {
                    self.attempt_now(peer);
                }
            }
            Command::Connect(peer, address) => {
                if let Some(address) = address {
                    self.peer(peer).announced = vec![address];
                }
                self.attempt_now(peer);
            }
            Command::Members(members) => self.change_members(members),
            Command::ProbeVoters(leader) => self.probe_voters(leader),
            Command::Accepted { socket, from } => self.greet(socket, from),
            Command::Introduced { handshake, greeting } => {
                self.pending.leave(handshake);
                if let Some(greeting) = greeting {
                    self.introduced(handshake, greeting);
                }
            }
            Command::Attempted { peer, result } => self.attempted(peer, result),
            Command::Lost { peer, link_id, reason } => self.lost(peer, link_id, &reason),
            Command::Dead { peer, link_id } => self.dead(peer, link_id),
            Command::Shutdown => unreachable!("handled by the loop"),
        }
    }

    /// Applies a new membership. Connections are kept, except to a peer whose address has changed,
    /// which must be reached at the new one.
    fn change_members(&mut self, members: Membership) {
        let before = std::mem::replace(&mut self.members, members);
        self.track_voters();
        for (id, peer) in &mut self.peers {
            if election_addresses(&before, *id) != election_addresses(&self.members, *id) {
                self.config.access.errors.forget(*id);
                peer.announced.clear();
            }
        }
        self.peers.keys().for_each(|id| self.update_checks(*id));
        let me = self.config.me;
        let own: Vec<_> = match self.members.committed().servers.get(&me) {
            Some(spec) => spec.election_addresses().collect(),
            // A removed server runs on without a vote. It keeps its port, so that others can still
            // reach it.
            None => return,
        };
        if own == self.own {
            return;
        }
        if let Some(accepting) = self.accepting.take() {
            accepting.abort();
        }
        self.introduction = introduction(&self.config, &own);
        // A running server does not give up, because its new name may resolve late.
        let opening = open(&self.config, &own, 0);
        self.own = own;
        let mailbox = self.mailbox.clone();
        let accept = move |listener| accept(listener, mailbox.clone());
        self.accepting = Some(self.tasks.spawn(opening.serve(Vec::new(), accept)));
    }

    fn peer(&mut self, id: ServerId) -> &mut Peer {
        self.peers.entry(id).or_default()
    }

    /// The addresses at which a server is dialed: those that it has announced, and its configured
    /// ones.
    fn addresses(&self, id: ServerId) -> Vec<HostPort> {
        let mut addresses = self.peers.get(&id).map(|it| it.announced.clone()).unwrap_or_default();
        for address in election_addresses(&self.members, id) {
            if !names::is_wildcard(&address.host) && !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses
    }

    fn link(&self, id: ServerId) -> Option<&Link> {
        self.peers.get(&id)?.link.as_ref()
    }

    /// Tells a connection where to check its peer. Only members are checked.
    fn update_checks(&self, id: ServerId) {
        if let Some(link) = self.link(id) {
            let is_member = self.members.contains(id);
            link.set_addresses(if is_member { self.addresses(id) } else { Vec::new() });
        }
    }

    fn send(&mut self, to: ServerId, notification: Notification) {
        if notification.state == ServerState::Looking as i32 {
            // Observers are about to ask for the new leader, and those of Apache ZooKeeper would
            // never notice a dead connection.
            let observers = self.peers.keys().filter(|id| !self.members.is_voter(**id));
            observers.filter_map(|id| self.link(*id)).for_each(Link::note_needed);
        }
        let peer = self.peer(to);
        if let Some(link) = &peer.link {
            link.send(&notification);
        }
        if peer.is_linked() {
            return;
        }
        let news = peer.unsent.as_ref() != Some(&notification);
        let is_vote = notification.state <= SUSPECTING;
        peer.unsent = Some(notification);
        if news || peer.waiting.is_none() {
            peer.waiting = Some(Instant::now());
            peer.failures = 0;
        }
        // Grants always differ, and each further knock would make the peer replace its call.
        if (news && is_vote) || peer.attempt.is_none() {
            self.attempt_now(to);
        }
    }

    /// Starts an attempt unless there is a connection or an attempt is already under way.
    fn attempt_now(&mut self, id: ServerId) {
        let peer = self.peer(id);
        let under_way = |attempt: &Attempt| attempt.begins <= Instant::now();
        if peer.is_linked() || peer.attempt.as_ref().is_some_and(under_way) {
            return;
        }
        let pause = peer.paused_until.map(|until| until.saturating_duration_since(Instant::now()));
        self.attempt_after(id, pause.unwrap_or_default());
    }

    fn attempt_after(&mut self, id: ServerId, pause: Duration) {
        let config = self.config.clone();
        let peer = self.peer(id);
        if let Some(old) = peer.attempt.take() {
            old.task.abort();
        }
        let addresses = self.addresses(id);
        if addresses.is_empty() {
            debug!(
                "Cannot connect to server {id}: it is not in the configuration and has announced \
                 no address"
            );
            self.take_down(id, "it cannot be replaced without an address");
            self.forget_stranger(id);
            return;
        }
        let (mailbox, introduction) = (self.mailbox.clone(), self.introduction.clone());
        let begins = Instant::now() + pause;
        let knocked_from = self.peer(id).knocked_from.take();
        let task = self.tasks.spawn(async move {
            sleep(pause).await;
            let call = handshake::call(&config, id, &addresses, knocked_from, &introduction);
            let result = call.await;
            let _ = mailbox.send(Command::Attempted { peer: id, result });
        });
        self.peer(id).attempt = Some(Attempt { task, begins });
    }

    fn attempted(&mut self, id: ServerId, result: io::Result<Outcome>) {
        let configured = election_addresses(&self.members, id);
        let peer = self.peer(id);
        peer.attempt = None;
        if peer.is_linked() {
            // The peer has connected to this server in the meantime.
            return;
        }
        let knocked = match result {
            Ok(Outcome::Linked(stream)) => return self.install(id, stream),
            Ok(Outcome::Knocked) => {
                if peer.waiting.is_some() && peer.failures > 0 {
                    self.note_error(id, &"it accepts the connection, but does not connect back");
                }
                true
            }
            Err(error) => {
                peer.tell_unreachable(id, &configured, &error);
                if peer.waiting.is_some() || !peer.announced.is_empty() {
                    self.note_error(id, &error);
                }
                self.take_down(id, "the attempt to replace it has failed");
                false
            }
        };
        let peer = self.peer(id);
        peer.failures += 1;
        match peer.waiting {
            Some(since) => {
                let pause = retry_pause(since.elapsed(), peer.failures, knocked);
                self.attempt_after(id, pause);
            }
            None => self.forget_stranger(id),
        }
    }

    /// Keeps the error of a connection that is needed, if `id` is a member.
    fn note_error(&self, id: ServerId, error: &dyn std::fmt::Display) {
        if self.members.contains(id) {
            self.config.access.errors.election_failed(id, &self.addresses(id), error);
        }
    }

    /// Starts the task that reads the initial message of an inbound connection.
    fn greet(&mut self, socket: TcpStream, from: SocketAddr) {
        self.next_id += 1;
        let (id, mailbox, config) = (self.next_id, self.mailbox.clone(), self.config.clone());
        let members = self.members.last_seen().clone();
        let task = self.tasks.spawn(async move {
            let greeting = handshake::receive(socket, from, &config, &members).await;
            let _ = mailbox.send(Command::Introduced { handshake: id, greeting });
        });
        self.pending.enter(id, task);
    }

    /// Handles the inbound connection `number`, which has said who it is.
    fn introduced(&mut self, number: u64, greeting: handshake::Greeting) {
        let handshake::Greeting { stream, from, mut peer, announced } = greeting;
        if peer == NO_ID {
            peer = self.next_nameless;
            self.next_nameless -= 1;
        }
        if peer == self.config.me {
            let claim = format!(
                "claims to be server {peer}, which is this server's id. Give every server its own \
                 number in its myid file"
            );
            error!("The server at {from} {claim}");
            return self.config.access.errors.refused(ELECTION, from, &format!("it {claim}"));
        }
        if !self.admits(peer) {
            warn!(
                "Refused the election connection of unknown server {peer} at {from}: too many \
                 servers that are not in the configuration are connected. Check which hosts can \
                 reach the election port"
            );
            return;
        }
        if peer > self.config.me && self.link(peer).is_some() && number < self.peer(peer).accepted {
            // Handshakes can end in any order. The peer keeps the connection that it has opened
            // last, so installing this one would leave the two servers without any.
            return debug!("Closed an election connection that server {peer} has already replaced");
        }
        self.peer(peer).announced = announced;
        if peer > self.config.me {
            self.peer(peer).accepted = number;
            return self.install(peer, stream);
        }
        // A peer with a smaller id is asking for a connection, so any existing one is stale.
        self.peer(peer).knocked_from = self.note_connection(peer, &stream);
        drop(stream);
        self.replace(peer);
    }

    /// Records the remote address of a connection, and returns it if `peer` may be dialed there.
    fn note_connection(&self, peer: ServerId, stream: &Stream) -> Option<IpAddr> {
        let local = stream.local_addr().ok()?.ip().to_canonical();
        let remote = stream.peer_addr().ok()?.ip().to_canonical();
        let ends = Ends { me: self.config.me, local, peer, remote };
        self.met.lock().note_connection(&self.members, ends)
    }

    /// Opens a new connection. The old one is used meanwhile, in case it still works.
    fn replace(&mut self, id: ServerId) {
        let peer = self.peer(id);
        peer.paused_until = None;
        if let Some(link) = &mut peer.link {
            link.is_being_replaced = true;
        }
        self.attempt_now(id);
    }

    /// Like [`Self::replace`], but keeps trying until there is a connection.
    fn dial_again(&mut self, id: ServerId) {
        self.peer(id).waiting = Some(Instant::now());
        self.replace(id);
    }

    fn dead(&mut self, id: ServerId, link_id: u64) {
        let Some(link) = self.link(id).filter(|link| link.id == link_id) else { return };
        if link.is_being_replaced {
            return self.take_down(id, "that server does not answer, and has not called back");
        }
        info!("Server {id} does not answer on its election connection, so it is dialed again");
        self.peer(id).next_trust = Some(link.liveness().next_trust(Instant::now()));
        self.dial_again(id);
    }

    fn admits(&self, peer: ServerId) -> bool {
        let strangers = self.peers.keys().filter(|id| !self.members.contains(**id)).count();
        // An unknown server can ask to be dialled, which may use the disk's file descriptors.
        let limit = || MAX_STRANGERS.min(FileLimit::current().max_unidentified());
        self.members.contains(peer) || self.peers.contains_key(&peer) || strangers < limit()
    }

    fn install(&mut self, id: ServerId, stream: Stream) {
        self.take_down(id, "a newer connection has replaced it");
        self.next_id += 1;
        let link_id = self.next_id;
        self.note_connection(id, &stream);
        info!("The election connection to server {id} is up");
        (self.events)(ElectionEvent::Link { peer: id, up: true });
        let (events, mailbox) = (self.events.clone(), self.mailbox.clone());
        let peer = self.peers.entry(id).or_default();
        if let Some(attempt) = peer.attempt.take() {
            attempt.task.abort();
        }
        peer.waiting = None;
        peer.knocked_from = None;
        peer.failures = 0;
        peer.told = None;
        let (unsent, trust) = (peer.unsent.take(), peer.next_trust.take().unwrap_or(MIN_TRUST));
        let config = self.config.clone();
        let setup = Setup { id: link_id, peer: id, config, events, mailbox, unsent, trust };
        peer.link = Some(Link::start(&mut self.tasks, stream, setup));
        self.update_checks(id);
    }

    /// Ends the connection to a peer, if there is one.
    fn take_down(&mut self, id: ServerId, reason: &str) {
        if let Some(link) = self.peer(id).link.take() {
            info!("The election connection to server {id} is down: {reason}");
            link.close();
            (self.events)(ElectionEvent::Link { peer: id, up: false });
        }
    }

    fn lost(&mut self, id: ServerId, link_id: u64, reason: &str) {
        let Some(link) = self.link(id).filter(|link| link.id == link_id) else { return };
        let is_missed = !link.is_being_replaced && link.liveness().is_missed(Instant::now());
        let is_refused = link.liveness().heard().is_none();
        self.peer(id).paused_until = is_refused.then(|| Instant::now() + REFUSED_PAUSE);
        self.take_down(id, reason);
        if is_refused {
            self.note_error(id, &format!("the connection ended before any message: {reason}"));
        }
        if is_missed && self.members.contains(id) {
            self.dial_again(id);
        }
        self.forget_stranger(id);
    }

    /// Drops what is known of a server outside the configuration that has no connection.
    fn forget_stranger(&mut self, id: ServerId) {
        let idle = |peer: &Peer| peer.link.is_none() && peer.attempt.is_none();
        if !self.members.contains(id) && self.peers.get(&id).is_some_and(idle) {
            self.peers.remove(&id);
        }
    }
}

/// Returns a member's election addresses in the committed configuration and in the proposed one.
fn election_addresses(members: &Membership, id: ServerId) -> Vec<HostPort> {
    let mut addresses = Vec::new();
    for config in [members.committed(), members.last_seen()] {
        let own = config.servers.get(&id).into_iter().flat_map(|spec| spec.election_addresses());
        for address in own {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
    }
    addresses
}

/// Begins to open this server's port. With 0 `attempts`, it tries for ever.
fn open(config: &ElectionConfig, addresses: &[HostPort], attempts: u32) -> Opening {
    let retry = RetryPolicy { attempts, pause: |_| BIND_PAUSE, told: true };
    Opening::start(addresses, config.listen_on_all, config.ip_stack, Purpose::Election, retry)
}

/// Encodes the initial message, which this server sends on each connection that it opens.
fn introduction(config: &ElectionConfig, own: &[HostPort]) -> Bytes {
    let (protocol, told) = match config.multi_address {
        true => (InitialMessage::V2, own.len()),
        false => (InitialMessage::V1, 1),
    };
    let told: Vec<_> = own.iter().take(told).map(HostPort::to_string).collect();
    let message = InitialMessage { protocol, server: config.me, addresses: told.join("|") };
    message.to_bytes().into()
}

async fn accept(listener: TcpListener, mailbox: mpsc::UnboundedSender<Command>) {
    // Sending fails only if the actor is gone, and this task then ends too.
    let admit = |socket, from| drop(mailbox.send(Command::Accepted { socket, from }));
    transport::accept(listener, "election", admit).await;
}
