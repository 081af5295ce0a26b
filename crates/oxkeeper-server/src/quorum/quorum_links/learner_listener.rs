//! A leader's quorum port, or a follower's observer master port, and the links to learners.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use oxkeeper_node::transfer::Progress;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort};
use oxkeeper_proto::quorum::{Packet, PacketKind};
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tracing::{info, warn};

use super::packets::PacketReader;
use super::{LinkId, LinkLimits, SnapshotSource};
use crate::auth::peer_access::PeerAccess;
use crate::base::memory::MemoryMeter;
use crate::net::link_errors::QUORUM;
use crate::net::listen::{BindError, IpStack, Opening, Purpose, RetryPolicy};
use crate::net::stream::WriteHalf;
use crate::net::transport::{self, PendingHandshakes};
use crate::quorum::heartbeats::Heartbeats;
use crate::quorum::outbox::{Outbox, Traffic};
use crate::quorum::peers::Port;
use crate::quorum::sockets;

/// Maximum number of connections that have not identified themselves yet.
const MAX_UNKNOWN: usize = 64;
/// Longest string or buffer accepted before a connection has identified itself, in bytes.
const MAX_UNKNOWN_LEN: usize = 64 << 10;
/// Learners that may be connected at once.
const MAX_LINKS: usize = 1024;
/// Attempts to open the port at each of its addresses. The first pauses between them are short,
/// since the listener of the role before may still be closing; they grow up to [`BIND_PAUSE`].
const BIND_ATTEMPTS: u32 = 14;
const BIND_PAUSE: Duration = Duration::from_millis(100);

/// The settings of a port for learners.
#[derive(Clone, Debug)]
pub struct ListenerConfig {
    /// Which port it is.
    pub port: Port,
    /// TLS and SASL for the connections from learners.
    pub access: PeerAccess,
    /// The initial members, against which learners are authenticated. See
    /// [`LearnerListener::change_members`].
    pub members: Arc<EnsembleConfig>,
    /// The addresses to listen on.
    pub addresses: Vec<HostPort>,
    /// Listen on all addresses of this machine instead (`quorumListenOnAllIPs`).
    pub listen_on_all: bool,
    /// The IP versions to listen on.
    pub ip_stack: IpStack,
    /// How long a connection may take to send its first packet (`initLimit` ticks).
    pub first_packet_timeout: Duration,
    /// Bounds of each connection.
    pub limits: LinkLimits,
    /// Decides how long the queue of a connection may become.
    pub memory: Arc<MemoryMeter>,
    /// Watches the connections whose learners answer heartbeats.
    pub heartbeats: Heartbeats,
    /// The id of the next link. All listeners of a server share it, so that no id is used twice.
    pub next_link: Arc<AtomicU64>,
}

/// An event of a port for learners.
#[derive(Debug)]
pub enum LearnerEvent {
    /// The port is open, at one of its addresses at least.
    Listening,
    /// The port cannot be opened; the listener is of no use.
    ListenFailed(BindError),
    /// A learner connected and said who it is: its first packets follow.
    Connected {
        /// The new link.
        link: LinkId,
    },
    /// Packets, in order.
    Packets {
        /// From which learner.
        link: LinkId,
        /// All packets that one read has completed.
        packets: Vec<Packet>,
    },
    /// More of a snapshot, a DIFF or a backlog has left this server.
    Streamed {
        /// To which learner.
        link: LinkId,
        /// Bytes so far.
        bytes: u64,
        /// Whether that is all.
        ended: bool,
    },
    /// The link ended. The last event of a link; none follows [`LearnerListener::close`].
    Closed {
        /// The link that has ended.
        link: LinkId,
        /// The reason, for the log.
        #[cfg_attr(not(test), expect(dead_code, reason = "logged where it is known"))]
        reason: String,
    },
}

struct Listening {
    config: ListenerConfig,
    events: Box<dyn Fn(LearnerEvent) + Send + Sync>,
    links: Mutex<Links>,
}

/// A learner's connection, for operators.
#[derive(Clone, Debug)]
pub struct LearnerConnection {
    /// The other end.
    pub remote: SocketAddr,
    /// When the learner identified itself, in ms since 1970.
    pub since_ms: i64,
    /// The statistics of its packets and its queue.
    pub traffic: Traffic,
}

struct Known {
    outbox: Arc<Outbox>,
    remote: SocketAddr,
    since_ms: i64,
}

struct Links {
    known: HashMap<LinkId, Known>,
    /// The server id of each learner that has not been sent its DIFF, TRUNC or SNAP yet.
    unsynced: HashMap<LinkId, ServerId>,
    /// Connections without a first packet.
    unknown: PendingHandshakes,
    /// The members against which new connections are authenticated, if TLS or SASL checks them.
    members: Arc<EnsembleConfig>,
    /// The listener was shut down: nothing may be added.
    closed: bool,
}

/// A port for learners. Closed by [`LearnerListener::shutdown`] or when dropped.
pub struct LearnerListener {
    listening: Arc<Listening>,
    runtime: Handle,
    task: AbortHandle,
}

impl LearnerListener {
    /// Starts opening the port. `events` is called from runtime threads and must not block.
    pub fn start(
        runtime: &Handle,
        config: ListenerConfig,
        events: impl Fn(LearnerEvent) + Send + Sync + 'static,
    ) -> LearnerListener {
        let links = Links {
            known: HashMap::new(),
            unsynced: HashMap::new(),
            unknown: PendingHandshakes::new(MAX_UNKNOWN),
            members: config.members.clone(),
            closed: false,
        };
        let listening =
            Arc::new(Listening { config, events: Box::new(events), links: Mutex::new(links) });
        let task = runtime.spawn(listen(listening.clone())).abort_handle();
        LearnerListener { listening, runtime: runtime.clone(), task }
    }

    /// Authenticates new connections against `members`. A removed member keeps its existing link.
    pub fn change_members(&self, members: Arc<EnsembleConfig>) {
        self.listening.links.lock().members = members;
    }

    /// Sends encoded packets to a learner; dropped if its link has ended.
    pub fn send(&self, link: LinkId, packets: impl Into<Bytes>) {
        let packets = packets.into();
        let (outbox, is_history) = {
            let mut links = self.listening.links.lock();
            let told = |sid: &mut ServerId| {
                tell_of_sync(*sid, &packets, self.listening.config.limits.max_len)
            };
            let is_history = links.unsynced.get_mut(&link).is_some_and(told);
            if is_history {
                links.unsynced.remove(&link);
            }
            (links.outbox(link), is_history)
        };
        match outbox {
            Some(outbox) if is_history => outbox.send_history(packets),
            Some(outbox) => outbox.send(packets),
            None => {}
        }
    }

    /// Sends the same encoded packets to learners that are up to date, or about to be.
    pub fn send_to_all(&self, learners: &[LinkId], packets: &Bytes) {
        let outboxes: Vec<_> = {
            let links = self.listening.links.lock();
            learners.iter().filter_map(|link| links.outbox(*link)).collect()
        };
        outboxes.iter().for_each(|outbox| outbox.send(packets.clone()));
    }

    /// Streams a snapshot to a learner, followed by the signature. Later packets wait for its end.
    pub fn send_snapshot(&self, link: LinkId, source: Box<dyn SnapshotSource>) {
        if let Some(outbox) = self.outbox(link) {
            outbox.send_snapshot(source);
        }
    }

    /// Reports with [`LearnerEvent::Streamed`] how everything that was sent so far leaves.
    pub fn watch_transfer(&self, link: LinkId) {
        let Some(outbox) = self.outbox(link) else { return };
        let listening = self.listening.clone();
        self.runtime.spawn(outbox.watch_transfer(move |Progress { bytes, ended }| {
            (listening.events)(LearnerEvent::Streamed { link, bytes, ended });
        }));
    }

    /// Closes a link. No event of it follows, except one that is being delivered right now.
    pub fn close(&self, link: LinkId, reason: &str) {
        let remote = self.connection(link).map(|connection| connection.remote);
        let outbox = self.listening.links.lock().remove(link);
        if let Some((outbox, remote)) = outbox.zip(remote) {
            info!("Closing learner connection {link}: {reason}");
            self.listening.config.access.errors.refused(QUORUM, remote, reason);
            outbox.close(None);
        }
    }

    /// Closes the port and all links; no events follow, except those being delivered right now.
    pub fn shutdown(&self) {
        self.task.abort();
        let mut links = self.listening.links.lock();
        links.closed = true;
        for (_, known) in links.known.drain() {
            known.outbox.close(None);
        }
        links.unknown.close();
    }

    fn outbox(&self, link: LinkId) -> Option<Arc<Outbox>> {
        self.listening.links.lock().outbox(link)
    }

    /// The connection of a learner, unless it has ended.
    pub fn connection(&self, link: LinkId) -> Option<LearnerConnection> {
        let links = self.listening.links.lock();
        let Known { outbox, remote, since_ms } = links.known.get(&link)?;
        let traffic = outbox.traffic();
        Some(LearnerConnection { remote: *remote, since_ms: *since_ms, traffic })
    }

    /// Resets the packet counters of all learners.
    pub fn reset_traffic(&self) {
        let links = self.listening.links.lock();
        links.known.values().for_each(|known| known.outbox.reset_traffic());
    }
}

impl Drop for LearnerListener {
    fn drop(&mut self) {
        self.shutdown();
    }
}

async fn listen(listening: Arc<Listening>) {
    let config = &listening.config;
    let retry = RetryPolicy {
        attempts: BIND_ATTEMPTS,
        pause: |attempt| Duration::from_millis(10 << attempt.min(8)).min(BIND_PAUSE),
        told: false,
    };
    let (name, retry) = match config.port {
        Port::Quorum => (Purpose::Quorum, retry),
        // Observers depend on this port, so it is retried for ever.
        Port::Observers => {
            let pause = |attempt: u32| BIND_PAUSE * attempt.clamp(1, 50);
            (Purpose::ObserverMaster, RetryPolicy { attempts: 0, pause, told: true })
        }
    };
    let mut opening =
        Opening::start(&config.addresses, config.listen_on_all, config.ip_stack, name, retry);
    let listeners = match opening.first().await {
        Ok(listeners) => listeners,
        Err(error) => {
            config.access.errors.listener_failed(Some(&error));
            return (listening.events)(LearnerEvent::ListenFailed(error));
        }
    };
    config.access.errors.listener_failed(None);
    (listening.events)(LearnerEvent::Listening);
    let accepting = listening.clone();
    // Aborting this task closes the listeners.
    opening.serve(listeners, move |listener| accept(listener, accepting.clone())).await;
}

async fn accept(listener: TcpListener, listening: Arc<Listening>) {
    let admit = |socket, from| {
        let link = listening.config.next_link.fetch_add(1, Ordering::Relaxed);
        let mut links = listening.links.lock();
        if !links.closed {
            let task = tokio::spawn(serve(listening.clone(), link, socket, from));
            links.unknown.enter(link, task.abort_handle());
        }
    };
    transport::accept(listener, "quorum", admit).await;
}

async fn serve(listening: Arc<Listening>, link: LinkId, socket: TcpStream, from: SocketAddr) {
    let limit = listening.config.first_packet_timeout;
    let members = listening.links.lock().members.clone();
    let first = match timeout(limit, introduction(&listening.config, &members, socket)).await {
        Ok(result) => result,
        Err(_) => Err(format!("it did not identify itself within {limit:?}")),
    };
    let first = first.inspect_err(|reason| {
        warn!("Closed the connection from {from} to the quorum port: {reason}");
        listening.config.access.errors.refused(QUORUM, from, reason);
    });
    let Some((mut reader, outbox, packets)) = listening.introduced(link, first.ok(), from) else {
        return;
    };
    (listening.events)(LearnerEvent::Connected { link });
    let reason = read(&listening, link, &mut reader, &outbox, packets).await;
    let reason = outbox.failure().unwrap_or(reason);
    outbox.close(Some(reason.clone()));
    // The end of a link is reported once, by the code that removes it: here, or in `close`.
    if listening.links.lock().remove(link).is_some() {
        warn!(link, "Lost the connection to the learner at {from}: {reason}");
        (listening.events)(LearnerEvent::Closed { link, reason });
    }
}

impl Links {
    fn remove(&mut self, link: LinkId) -> Option<Arc<Outbox>> {
        self.unsynced.remove(&link);
        self.known.remove(&link).map(|known| known.outbox)
    }

    fn outbox(&self, link: LinkId) -> Option<Arc<Outbox>> {
        self.known.get(&link).map(|known| known.outbox.clone())
    }
}

/// The id in a learner's first packet.
fn learner_id(first: &Packet) -> Option<ServerId> {
    let data = first.data.as_ref()?.first_chunk::<8>()?;
    Some(ServerId::from_be_bytes(*data))
}

/// If `packets` begin a synchronization, logs its kind in Apache ZooKeeper's words, which operators
/// search for, and returns true.
fn tell_of_sync(sid: ServerId, mut packets: &[u8], max_len: usize) -> bool {
    // Heartbeats may come first.
    while let Ok(Some((packet, len))) = Packet::decode(packets, max_len) {
        packets = &packets[len..];
        let zxid = packet.zxid.0;
        match packet.known_kind() {
            Some(PacketKind::Diff) => info!("Sending DIFF zxid={zxid:#x} for peer sid: {sid}"),
            Some(PacketKind::Trunc) => info!("Sending TRUNC zxid={zxid:#x} for peer sid: {sid}"),
            Some(PacketKind::Snap) => info!("Sending snapshot zxid={zxid:#x} to peer sid: {sid}"),
            _ => continue,
        }
        return true;
    }
    false
}

impl Listening {
    /// Registers a connection that has said who it is; `None`: it must be closed.
    fn introduced(
        &self,
        link: LinkId,
        learner: Option<Introduced>,
        from: SocketAddr,
    ) -> Option<(PacketReader, Arc<Outbox>, Vec<Packet>)> {
        let mut links = self.links.lock();
        links.unknown.leave(link);
        let Introduced { reader, write_half, packets } = learner?;
        if links.closed || links.known.len() >= MAX_LINKS {
            return None;
        }
        let outbox =
            Outbox::start(write_half, self.config.limits.queue, self.config.memory.clone());
        let since_ms = crate::base::clock::wall_ms();
        links.known.insert(link, Known { outbox: outbox.clone(), remote: from, since_ms });
        if let Some(sid) = packets.first().and_then(learner_id) {
            info!(link, "Server {sid} has connected as a learner from {from}");
            links.unsynced.insert(link, sid);
        }
        Some((reader, outbox, packets))
    }
}

/// A connection that has said who it is.
struct Introduced {
    reader: PacketReader,
    write_half: WriteHalf,
    /// The first packets.
    packets: Vec<Packet>,
}

/// Accepts and authenticates a connection. Its first packet must be FOLLOWERINFO or OBSERVERINFO.
async fn introduction(
    config: &ListenerConfig,
    members: &EnsembleConfig,
    socket: TcpStream,
) -> Result<Introduced, String> {
    sockets::tune(&socket, sockets::QUORUM_GIVE_UP);
    let enter = async {
        let from = socket.peer_addr()?;
        let mut stream = config.access.acceptor.enter(socket).await?;
        config.access.admit(&mut stream, from, members).await?;
        Ok::<_, io::Error>(stream)
    };
    let stream = enter.await.map_err(|error| error.to_string())?;
    let (read_half, write_half) = stream.into_split();
    let mut reader = PacketReader::new(read_half, MAX_UNKNOWN_LEN);
    loop {
        reader.fill().await?;
        let packets = reader.batch(None)?;
        match packets.first().map(|first| (first.kind, first.known_kind())) {
            None => {}
            Some((_, Some(PacketKind::FollowerInfo | PacketKind::ObserverInfo))) => {
                reader.max_len = config.limits.max_len;
                return Ok(Introduced { reader, write_half, packets });
            }
            Some((kind, _)) => {
                return Err(format!(
                    "its first packet has type {kind}, but must be FOLLOWERINFO or OBSERVERINFO"
                ));
            }
        }
    }
}

/// Reads until the link ends; returns why.
async fn read(
    listening: &Listening,
    link: LinkId,
    reader: &mut PacketReader,
    outbox: &Arc<Outbox>,
    mut packets: Vec<Packet>,
) -> String {
    let mut is_watched = false;
    loop {
        if outbox.is_closed() {
            return "this server closed the connection".to_owned();
        }
        if !packets.is_empty() {
            is_watched =
                is_watched || listening.config.heartbeats.watch_if_supported(outbox, &packets);
            outbox.received(packets.len());
            (listening.events)(LearnerEvent::Packets { link, packets });
        } else if reader.is_receiving(PacketKind::Request) {
            // As in Apache ZooKeeper, each part of a request restarts `syncLimit`. An empty session
            // report has that effect, and counts as a heartbeat too.
            let packets =
                vec![Packet::bare(PacketKind::Ping, oxkeeper_proto::extensions::UNSOLICITED)];
            (listening.events)(LearnerEvent::Packets { link, packets });
        } else if is_watched {
            // Part of a packet has arrived. On a slow link, the whole may outlast the leader
            // timeout.
            let packets = vec![Packet::bare(PacketKind::Heartbeat, oxkeeper_proto::Zxid::ZERO)];
            (listening.events)(LearnerEvent::Packets { link, packets });
        }
        packets = match reader.fill().await.and_then(|()| reader.batch(None)) {
            Ok(packets) => packets,
            Err(reason) => return reason,
        };
    }
}
