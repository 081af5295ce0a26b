//! A learner's connection to its leader.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use oxkeeper_api::report::Transfer;
use oxkeeper_proto::Zxid;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::snapshot::SnapshotSink;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::LinkLimits;
use super::new_tree::{AfterStep, NewTree};
use super::packets::PacketReader;
use super::received::Received;
use crate::auth::peer_access::PeerAccess;
use crate::base::memory::MemoryMeter;
use crate::net::link_errors::LinkErrors;
use crate::net::stream::Stream;
use crate::quorum::election_log;
use crate::quorum::heartbeats::Heartbeats;
use crate::quorum::outbox::Outbox;
use crate::quorum::sockets;
use oxkeeper_names as names;

/// The pause between two attempts is a quarter of the time spent so far, within these bounds. A new
/// leader opens its port within moments, and every client waits meanwhile.
const MIN_PAUSE: Duration = Duration::from_millis(1);
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Where the leader is, and how long to try.
#[derive(Clone, Debug)]
pub struct LeaderLinkConfig {
    /// The quorum addresses of the leader. Each attempt resolves them again, and tries them in
    /// parallel.
    pub addresses: Vec<HostPort>,
    /// TLS and SASL for the connection.
    pub access: PeerAccess,
    /// The address of the leader's election connection. It is the fallback for a name that DNS does
    /// not know, or for which DNS still has an answer from before the leader started. Like a name,
    /// it does not authenticate the peer.
    pub met_at: Option<IpAddr>,
    /// Limit of connecting as a whole (`initLimit` or `connectToLearnerMasterLimit` ticks).
    pub connect_timeout: Duration,
    /// For how long a refused connection is tried again.
    pub refused_for: Duration,
    /// Bounds of the connection.
    pub limits: LinkLimits,
    /// Decides how long the queue of a connection may become.
    pub memory: Arc<MemoryMeter>,
    /// Watches the connection if the leader sends heartbeats.
    pub heartbeats: Heartbeats,
}

/// An event of the connection to the leader.
#[derive(Debug)]
pub enum LeaderEvent<S> {
    /// Connected.
    Connected {
        /// The address that answered.
        #[cfg_attr(not(test), expect(dead_code, reason = "logged where it is known"))]
        address: SocketAddr,
    },
    /// Packets, in order. SNAP is the last of its batch; its stream follows.
    Packets(Vec<Packet>),
    /// The stream after a SNAP packet, or a large transaction, is arriving.
    SnapshotProgress,
    /// The stream was read completely, its signature is right.
    SnapshotReceived(S),
    /// The connection could not be made, or ended. The last event; none follows
    /// [`LeaderLink::close`].
    Closed {
        /// The reason, for the log.
        #[cfg_attr(not(test), expect(dead_code, reason = "logged where it is known"))]
        reason: String,
    },
}

/// The connection to the leader, or the attempt at it. Closed by [`LeaderLink::close`] or when
/// dropped.
pub struct LeaderLink {
    slot: Arc<Mutex<Slot>>,
    task: AbortHandle,
    /// Frees the tree of an unfinished snapshot stream.
    discard_tree: Box<dyn Fn() + Send + Sync>,
    errors: Arc<LinkErrors>,
    addresses: Vec<HostPort>,
    begun: Instant,
}

/// The sending side and the progress of the current attempt.
#[derive(Default)]
struct Slot {
    outbox: Option<Arc<Outbox>>,
    /// The first packets that were sent: FOLLOWERINFO or OBSERVERINFO. A learner sends nothing more
    /// before the leader has answered.
    introduction: Option<Bytes>,
    closed_by_owner: bool,
    /// Whether the attempt has failed by itself, and its error is noted.
    has_failed: bool,
    received: Received,
}

impl Slot {
    /// Switches to a new connection, and repeats the introduction. Returns whether it is the first.
    fn replace(&mut self, outbox: Arc<Outbox>) -> bool {
        if let Some(introduction) = &self.introduction {
            outbox.send(introduction.clone());
        }
        self.outbox.replace(outbox).is_none()
    }
}

impl LeaderLink {
    /// Starts connecting. `new_sink` makes the receiver of a snapshot when a SNAP packet has come,
    /// and `after_step` has confirmed that it was handled. `events` is called from runtime threads
    /// and must not block.
    pub fn connect<S: SnapshotSink + Send + 'static>(
        runtime: &Handle,
        config: LeaderLinkConfig,
        new_sink: impl Fn() -> S + Send + Sync + 'static,
        after_step: AfterStep,
        events: impl Fn(LeaderEvent<S>) + Send + Sync + 'static,
    ) -> LeaderLink {
        let tree = Arc::new(NewTree::new(new_sink, after_step));
        let own_tree = tree.clone();
        let slot = Arc::<Mutex<Slot>>::default();
        let own = slot.clone();
        let errors = config.access.errors.clone();
        let addresses = config.addresses.clone();
        let task = runtime.spawn(async move {
            let reason = run(&config, &slot, &tree, &events).await;
            // `close` aborts this task, but the connection may have ended at the same moment.
            if !slot.lock().closed_by_owner {
                // Log alerts match this line of Apache ZooKeeper, and "Disconnected from leader".
                warn!("Exception when following the leader: {reason}");
                slot.lock().has_failed = true;
                config.access.errors.leader_failed(&config.addresses, &reason);
                events(LeaderEvent::Closed { reason });
            }
        });
        LeaderLink {
            slot: own,
            task: task.abort_handle(),
            discard_tree: Box::new(move || own_tree.discard()),
            errors,
            addresses,
            begun: Instant::now(),
        }
    }

    /// Sends encoded packets. Without connection they are dropped.
    pub fn send(&self, packets: impl Into<Bytes>) {
        let Slot { outbox, introduction, .. } = &mut *self.slot.lock();
        if let Some(outbox) = outbox {
            let packets = packets.into();
            introduction.get_or_insert_with(|| packets.clone());
            outbox.send(packets);
        }
    }

    /// How far the synchronization has come, if one is in progress.
    pub fn transfer(&self) -> Option<Transfer> {
        self.slot.lock().received.transfer()
    }

    /// Closes the connection, or gives up connecting. No event follows, except one that is being
    /// delivered right now. The tree of an unfinished snapshot stream is freed before it returns.
    pub fn close(&self) {
        self.task.abort();
        let mut slot = self.slot.lock();
        if !slot.closed_by_owner && !slot.has_failed {
            // Zab gives up sooner than a connection whose packets a firewall drops.
            match self.begun.elapsed().as_secs() {
                waited @ 1.. if slot.outbox.is_none() => {
                    let error = format!(
                        "no connection to its quorum port was established in \
                                         {waited} s"
                    );
                    self.errors.leader_failed(&self.addresses, &error);
                }
                _ => self.errors.leader_left(),
            }
        }
        slot.closed_by_owner = true;
        if let Some(outbox) = &slot.outbox {
            outbox.close(None);
        }
        drop(slot);
        (self.discard_tree)();
    }
}

impl Drop for LeaderLink {
    fn drop(&mut self) {
        self.close();
    }
}

/// Makes one attempt to connect and authenticate. It dials the leader by name, and also at `met_at`
/// if that fails or is slow.
async fn attempt(config: &LeaderLinkConfig, limit: Duration) -> io::Result<Stream> {
    let begun = Instant::now();
    let (address, socket) = names::connect_known(&config.addresses, config.met_at, limit).await?;
    sockets::tune(&socket, sockets::QUORUM_GIVE_UP);
    let host = &config.addresses[address].host;
    let left = limit.saturating_sub(begun.elapsed());
    let mut stream = config.access.secure(socket, host, left).await?;
    config.access.logins.prove(&mut stream, host, left).await?;
    Ok(stream)
}

/// Connects, and reads until the connection ends. Returns the reason.
///
/// A leader may be about to open its port, so a refused connection is tried again for
/// `refused_for`. So is one that ends before the first packet, which is how a proxy refuses.
async fn run<S: SnapshotSink + Send + 'static>(
    config: &LeaderLinkConfig,
    slot: &Mutex<Slot>,
    tree: &NewTree<S>,
    events: &(impl Fn(LeaderEvent<S>) + Send + Sync),
) -> String {
    let start = Instant::now();
    loop {
        let left = config.connect_timeout.saturating_sub(start.elapsed());
        let reason = match attempt(config, left).await {
            Err(error) => format!("cannot connect to the leader: {error}"),
            Ok(stream) => match serve(stream, config, slot, tree, events).await {
                Ended::Refused(reason) => reason,
                Ended::Lost(reason) => return reason,
            },
        };
        let pause = (start.elapsed() / 4).clamp(MIN_PAUSE, MAX_PAUSE);
        if start.elapsed() + pause > config.refused_for.min(config.connect_timeout) {
            return reason;
        }
        sleep(pause).await;
    }
}

/// How a connection has ended, with the reason.
enum Ended {
    /// Before anything was received.
    Refused(String),
    /// Later.
    Lost(String),
}

/// Reads until the connection ends.
async fn serve<S: SnapshotSink + Send + 'static>(
    stream: Stream,
    config: &LeaderLinkConfig,
    slot: &Mutex<Slot>,
    tree: &NewTree<S>,
    events: &(impl Fn(LeaderEvent<S>) + Send + Sync),
) -> Ended {
    let address = match stream.peer_addr() {
        Ok(address) => address,
        Err(error) => return Ended::Refused(error.to_string()),
    };
    let (read_half, write_half) = stream.into_split();
    let outbox = Outbox::start(write_half, config.limits.queue, config.memory.clone());
    let _end = CloseOnDrop(outbox.clone());
    let is_first = slot.lock().replace(outbox.clone());
    let since = Instant::now();
    if is_first {
        info!("Connected to the leader at {address}");
        election_log::stage("following", "discovery");
        events(LeaderEvent::Connected { address });
    }
    let mut reader = PacketReader::new(read_half, config.limits.max_len);
    if let Err(reason) = reader.fill().await {
        return Ended::Refused(format!("the leader at {address} did not answer: {reason}"));
    }
    let mut synced = false;
    let reason =
        read(&mut reader, &outbox, &config.heartbeats, slot, &mut synced, tree, events).await;
    warn!(
        "Disconnected from leader (with address: {address}). Was connected for {}ms. Sync state: \
         {synced}",
        since.elapsed().as_millis()
    );
    Ended::Lost(outbox.failure().unwrap_or(reason))
}

/// Closes the connection when the reading task ends or is aborted.
struct CloseOnDrop(Arc<Outbox>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close(Some("this server stopped reading from the leader".to_owned()));
    }
}

/// Logs the steps of the synchronization in Apache ZooKeeper's words, which operators search for.
/// Returns true once this server is up to date.
fn tell_of_sync(packets: &[Packet]) -> bool {
    for packet in packets {
        let zxid = packet.zxid.0;
        match packet.known_kind() {
            Some(PacketKind::Diff) => info!("Getting a diff from the leader {zxid:#x}"),
            Some(PacketKind::Snap) => info!("Getting a snapshot from leader {zxid:#x}"),
            Some(PacketKind::Trunc) => {
                warn!("Truncating log to get in sync with the leader {zxid:#x}");
            }
            Some(PacketKind::NewLeader) => {
                info!("Learner received NEWLEADER message {zxid:#x}");
                election_log::stage("following", "synchronization");
            }
            Some(PacketKind::UpToDate) => {
                info!("Learner received UPTODATE message");
                election_log::stage("following", "broadcast");
                return true;
            }
            _ => {}
        }
    }
    false
}

async fn read<S: SnapshotSink + Send + 'static>(
    reader: &mut PacketReader,
    outbox: &Arc<Outbox>,
    heartbeats: &Heartbeats,
    slot: &Mutex<Slot>,
    synced: &mut bool,
    tree: &NewTree<S>,
    events: &(impl Fn(LeaderEvent<S>) + Send + Sync),
) -> String {
    let mut is_watched = false;
    loop {
        let packets = match reader.batch(Some(PacketKind::Snap)) {
            Ok(packets) => packets,
            Err(reason) => return reason,
        };
        if outbox.is_closed() {
            return "this server closed the connection".to_owned();
        }
        if !*synced {
            *synced = tell_of_sync(&packets);
            let received = &mut slot.lock().received;
            received.note_packets(&packets, reader.total);
            if reader.is_receiving_transaction() {
                received.note_data(reader.total, None);
            }
        }
        let snapshot = packets.last().is_some_and(|last| last.kind == PacketKind::Snap as i32);
        is_watched = is_watched || heartbeats.watch_if_supported(outbox, &packets);
        if !packets.is_empty() {
            events(LeaderEvent::Packets(packets));
        } else if reader.is_receiving_transaction() {
            // As in Apache ZooKeeper, each part of a transaction restarts `syncLimit`.
            events(LeaderEvent::SnapshotProgress);
        } else if is_watched {
            // Part of a packet has arrived. On a slow link, the whole may outlast the leader
            // timeout.
            events(LeaderEvent::Packets(vec![Packet::bare(PacketKind::Heartbeat, Zxid::ZERO)]));
        }
        let next = if snapshot {
            tree.begin(|| events(LeaderEvent::SnapshotProgress)).await;
            let progress = |bytes| {
                slot.lock().received.note_data(bytes, None);
                events(LeaderEvent::SnapshotProgress);
            };
            match reader.snapshot(tree, progress).await {
                Ok(sink) => {
                    slot.lock().received.note_data(reader.total, None);
                    events(LeaderEvent::SnapshotReceived(sink));
                    Ok(())
                }
                Err(reason) => Err(reason),
            }
        } else {
            reader.fill().await
        };
        if let Err(reason) = next {
            return reason;
        }
    }
}
