//! The replica task: passes all queued events to the node, and carries out the node's outputs.
//!
//! It runs on the same runtime as the connections, so a request reaches it without a change of
//! threads. Under load it first yields to all connections that have input, so batches form without
//! a timer. While it sleeps, the log thread may run small steps inline ([`StandIn`]).

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use oxkeeper_node::node::LIGHT_LOAD;
use oxkeeper_node::{Node, PortEvent, RoleId, TreeStream};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_proto::quorum::Notification;
use oxkeeper_replica::ended::Disconnect;
use oxkeeper_replica::{Client, Input, Replica, Service};
use oxkeeper_zab::{CloseReason, DiskRequest, LinkId, LogRead, Membership};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, block_in_place, yield_now};
use tokio::time::sleep;

use crate::base::clock::Clock;
use crate::base::lifecycle::Lifecycle;
use crate::base::mailbox::{Mailbox, StandIn};
use crate::base::memory::MemoryMeter;
use crate::driver::disk::DiskThread;
use crate::driver::writers::Writers;
use crate::quorum::election_links::ElectionLinks;
use crate::quorum::peers::{Peers, Port};

/// A function that inspects the replica on the replica task. It must return quickly.
pub type Query = Box<dyn FnOnce(&Replica, &IoHandles) + Send>;

/// A message to the replica task.
pub enum Event {
    /// An event that is passed on to the node.
    Node(oxkeeper_node::Event),
    /// A client connection has ended, for this reason.
    Disconnected(Arc<Client>, Disconnect),
    /// A look at the replica and its learners, for operators.
    Query(Query),
    /// Asks the task to drop this sender once it has handled all earlier events, and has returned
    /// the memory of a tree that they have freed.
    AfterStep(oneshot::Sender<()>),
    /// Ends the replica task.
    Stop,
}

impl Event {
    /// Wraps an input from the disk, the election port or a client.
    pub fn input(input: Input) -> Event {
        Event::Node(oxkeeper_node::Event::Input(input))
    }

    /// Wraps an event of the quorum port.
    pub fn port(role: RoleId, event: PortEvent) -> Event {
        Event::Node(oxkeeper_node::Event::Port { role, event })
    }

    /// Whether this event usually takes only a few microseconds, so that it may run inline.
    fn is_little(&self) -> bool {
        use oxkeeper_node::Event as N;
        match self {
            Event::Node(N::Port { event, .. }) => {
                event.packets().is_some_and(|count| count <= LIGHT_LOAD)
            }
            Event::Node(N::Input(_)) | Event::Query(_) => !self.is_long(),
            Event::Disconnected(..) => true,
            Event::AfterStep(_) | Event::Stop => false,
        }
    }

    /// Whether this event installs or examines a whole tree. Other tasks must not wait for that.
    fn is_long(&self) -> bool {
        use oxkeeper_node::Event as N;
        match self {
            Event::Node(N::Input(input)) => matches!(
                input,
                Input::Reloaded(..) | Input::SnapshotReceived(_) | Input::Restore(_)
            ),
            Event::Node(N::Port { event, .. }) => matches!(event, PortEvent::SnapshotReceived(_)),
            Event::Disconnected(..) | Event::Query(_) | Event::AfterStep(_) | Event::Stop => false,
        }
    }
}

/// Everything the task works with.
pub struct Driver {
    /// The server's state machine, which does no I/O.
    node: Node,
    /// Time.
    clock: Clock,
    /// The handles through which the node's outputs are carried out.
    io: IoHandles,
    /// A copy of [`Node::is_lightly_loaded`], for threads that may run a step inline.
    lightly_loaded: Arc<AtomicBool>,
    /// The deadline for stopping, once a stop has been requested.
    ends_by: Option<Instant>,
    /// Whether the server was in read-only mode after the last step.
    read_only: bool,
    /// The duration of the last step, in microseconds.
    last_step_us: u64,
}

/// The I/O handles for the disk, the peers and the clients.
pub struct IoHandles {
    /// The disk's queue.
    pub disk: DiskThread,
    /// Election port; ensemble only.
    pub election: Option<ElectionLinks>,
    /// Quorum port; ensemble only.
    pub peers: Option<Peers>,
    /// The tasks that write the output when many clients are due at once.
    pub writers: Arc<Writers>,
    /// Moves the client port to the address that the membership gives this server.
    pub move_client_port: Box<dyn Fn(HostPort) + Send>,
    /// Measures the memory while a queue is long.
    pub memory: Arc<MemoryMeter>,
    /// This server, if it is a member.
    pub me: Option<ServerId>,
}

/// After a step of more microseconds than this, the connections run before the next step.
const LONG_STEP_US: u64 = 500;

/// Maximum time that a stopping leader spends on transferring leadership.
const HANDOVER_LIMIT: Duration = Duration::from_secs(1);

/// The driver, behind the lock that lets the replica task and the log thread take turns. It is
/// `None` once the server has ended.
type SharedDriver = Arc<Mutex<Option<Driver>>>;

/// The running replica task. Dropping it closes the peers and ends the log thread, and no further
/// event is handled.
pub struct ReplicaTask {
    task: JoinHandle<()>,
    driver: SharedDriver,
    mailbox: Arc<Mailbox<Event>>,
    lifecycle: Arc<Lifecycle>,
}

impl ReplicaTask {
    /// Runs `driver` on the current runtime. A panic in it makes the server fail.
    pub fn spawn(
        driver: Driver,
        mailbox: Arc<Mailbox<Event>>,
        lifecycle: Arc<Lifecycle>,
    ) -> ReplicaTask {
        let lightly_loaded = driver.lightly_loaded.clone();
        let driver = Arc::new(Mutex::new(Some(driver)));
        let runner =
            InlineRunner { driver: driver.clone(), lightly_loaded, lifecycle: lifecycle.clone() };
        mailbox.represent(Box::new(runner));
        let task = tokio::spawn({
            let (driver, mailbox, lifecycle) = (driver.clone(), mailbox.clone(), lifecycle.clone());
            async move { lifecycle.fail_on_panic_async(run(&driver, &mailbox, &lifecycle)).await }
        });
        ReplicaTask { task, driver, mailbox, lifecycle }
    }

    /// Lets a leader transfer its leadership, closes the peers and finishes the queued log writes.
    /// Returns early if the server fails meanwhile.
    pub async fn stop(&mut self) {
        self.mailbox.push(Event::Stop);
        tokio::select! {
            _ = &mut self.task => {}
            () = self.lifecycle.failed.wait_async() => {}
        }
    }
}

impl Drop for ReplicaTask {
    fn drop(&mut self) {
        self.task.abort();
        // The mailbox and the driver refer to each other, so neither would be freed otherwise.
        let driver = self.driver.lock().take();
        drop(driver);
    }
}

/// Handles events until [`Event::Stop`] is carried out or the server fails.
async fn run(driver: &SharedDriver, mailbox: &Mailbox<Event>, lifecycle: &Lifecycle) {
    let mut events = Vec::new();
    let mut alarm = pin!(sleep(Duration::ZERO));
    // The first step has no events. It does what the start has left to do.
    loop {
        let (deadline, is_busy) = {
            let mut slot = driver.lock();
            let (Some(current), None) = (slot.as_mut(), lifecycle.failure()) else { return };
            let goes_on = match events.iter().any(Event::is_long) {
                true => block_in_place(|| current.step_with_new_tree(&mut events)),
                false => current.step(&mut events),
            };
            if !goes_on {
                // The mailbox stays awake from here on, so the log thread runs nothing inline.
                let ended = slot.take().expect("just used");
                return block_in_place(|| ended.stop());
            }
            let has_backlog = current.node.replica().outstanding_proposals() > 1;
            (current.deadline(), has_backlog || current.last_step_us > LONG_STEP_US)
        };
        mailbox.wait(deadline, alarm.as_mut()).await;
        if is_busy {
            // Lets every connection that has input be read first. That makes the batch larger, and
            // no read waits for two long steps in a row.
            yield_now().await;
        }
        mailbox.collect(&mut events);
    }
}

/// Does the replica task's work on the log thread while the task sleeps.
struct InlineRunner {
    driver: SharedDriver,
    /// [`Driver::lightly_loaded`].
    lightly_loaded: Arc<AtomicBool>,
    lifecycle: Arc<Lifecycle>,
}

impl StandIn<Event> for InlineRunner {
    /// Allows inline work only under light load. With more proposals in flight, larger batches save
    /// more than the switch of threads costs.
    fn may(&self, items: &[Event]) -> bool {
        let lightly_loaded = self.lightly_loaded.load(Ordering::Relaxed);
        lightly_loaded && items.len() <= LIGHT_LOAD && items.iter().all(Event::is_little)
    }

    fn run(&self, items: &mut Vec<Event>) -> Option<Instant> {
        let mut slot = self.driver.lock();
        let (Some(driver), None) = (slot.as_mut(), self.lifecycle.failure()) else {
            items.clear();
            return None;
        };
        let step = || {
            assert!(driver.step(items), "a stop is never little work");
            driver.deadline()
        };
        self.lifecycle.fail_on_panic(step).flatten()
    }
}

impl Driver {
    /// Creates the driver of a node that has just started.
    pub fn new(node: Node, clock: Clock, io: IoHandles) -> Driver {
        Driver {
            node,
            clock,
            io,
            lightly_loaded: Arc::default(),
            ends_by: None,
            read_only: false,
            last_step_us: 0,
        }
    }

    /// When the node wants to be called next.
    fn deadline(&self) -> Option<Instant> {
        let node = self.node.next_timeout().map(|at| self.clock.instant(at));
        node.into_iter().chain(self.ends_by).min()
    }

    /// Handles `events`, and carries out the node's outputs. Returns false if the task must end.
    fn step(&mut self, events: &mut Vec<Event>) -> bool {
        let had_tree = !self.node.replica().has_dropped_tree();
        let now = self.clock.now();
        let mut waiting = Vec::new();
        for event in events.drain(..) {
            if matches!(event, Event::Node(oxkeeper_node::Event::Port { .. })) {
                self.measure_if_queue_is_long(now);
            }
            match event {
                Event::Node(event) => self.node.handle(now, event),
                Event::Disconnected(client, disconnect) => {
                    self.node.note_disconnect(now, &client, disconnect);
                    self.node.handle(now, oxkeeper_node::Event::Input(Input::Disconnected(client)));
                }
                Event::Query(query) => query(self.node.replica(), &self.io),
                Event::AfterStep(sender) => waiting.push(sender),
                Event::Stop => {
                    self.ends_by = Some(Instant::now() + HANDOVER_LIMIT);
                    let handover = oxkeeper_node::Event::Input(Input::Handover(None));
                    self.node.handle(now, handover);
                }
            }
        }
        if had_tree && self.node.replica().has_dropped_tree() {
            // Another thread builds the next tree, and cannot reuse this memory.
            oxkeeper_host::heap::give_back_free_memory();
        }
        drop(waiting);
        self.node.finish(now, &mut self.io);
        let took_us = self.clock.mono_us() - now.mono_us;
        self.node.replica().shared().metrics.state_lock_hold.record(now.mono_us + took_us, took_us);
        self.last_step_us = took_us;
        self.log_read_only_mode();
        // A task that is about to end must run its remaining steps itself, not inline.
        let lightly_loaded = self.node.is_lightly_loaded() && self.ends_by.is_none();
        self.lightly_loaded.store(lightly_loaded, Ordering::Relaxed);
        let in_time = |by: Instant| Instant::now() < by;
        self.ends_by.is_none_or(|by| in_time(by) && self.node.replica().is_transferring())
    }

    /// Passes a fresh sample on if it changes the limit of a long queue of proposals. Only packets
    /// from peers can make a queue that long, and one step may handle very many of them.
    fn measure_if_queue_is_long(&mut self, now: oxkeeper_replica::Now) {
        let replica = self.node.replica();
        if replica.zab().is_some_and(|zab| zab.queue_limit() / 8 < zab.queued_bytes())
            && let Some(sample) = self.io.memory.sample()
            && sample.pressure() != replica.memory_pressure()
        {
            self.node.handle(now, oxkeeper_node::Event::Input(Input::Memory(sample)));
        }
    }

    /// Runs a step that may replace the tree. The old tree's memory would stay in the heap of the
    /// thread that built it, where the next snapshot cannot reuse it.
    fn step_with_new_tree(&mut self, events: &mut Vec<Event>) -> bool {
        let goes_on = self.step(events);
        oxkeeper_host::heap::give_back_free_memory();
        goes_on
    }

    /// Logs the beginning and the end of read-only mode. Tools wait for "Read-only server
    /// started", which is Apache ZooKeeper's line.
    fn log_read_only_mode(&mut self) {
        let read_only = self.node.replica().service() == Service::ReadOnly;
        match (std::mem::replace(&mut self.read_only, read_only), read_only) {
            (false, true) => tracing::info!("Read-only server started"),
            (true, false) => tracing::info!(
                "Read-only server stopped: read-only clients are disconnected, and this member is \
                 rejoining the ensemble"
            ),
            _ => {}
        }
    }

    /// Lets queued log writes finish, and closes the peers' connections.
    fn stop(mut self) {
        self.node.finish(self.clock.now(), &mut self.io);
        let IoHandles { disk, election, peers, .. } = self.io;
        if let Some(mut peers) = peers {
            peers.close();
        }
        if let Some(election) = election {
            election.shutdown();
        }
        disk.finish();
    }
}

impl IoHandles {
    fn dial_at(&mut self, port: Port, role: RoleId, server: ServerId) {
        let contact = self.election.as_ref().and_then(|election| election.contact(server));
        if let Some(peers) = &mut self.peers {
            peers.dial(role, port, server, contact);
        }
    }
}

impl oxkeeper_node::Driver for IoHandles {
    fn notify(&mut self, to: ServerId, notification: Notification) {
        if let Some(election) = &self.election {
            election.send(to, notification);
        }
    }

    fn connect_election(&mut self) {
        if let Some(election) = &self.election {
            election.connect_all();
        }
    }

    fn members(&mut self, members: &Membership) {
        if let Some(election) = &self.election {
            election.change_members(members.clone());
        }
        if let Some(peers) = &mut self.peers {
            peers.change_members(members.committed().clone());
        }
        self.disk.members(members.clone());
        let own = self.me.and_then(|me| members.committed().servers.get(&me));
        if let Some(address) = own.and_then(|spec| spec.client.clone()) {
            (self.move_client_port)(address);
        }
    }

    fn dial(&mut self, role: RoleId, leader: ServerId) {
        self.dial_at(Port::Quorum, role, leader);
    }

    fn dial_master(&mut self, role: RoleId, master: ServerId) {
        self.dial_at(Port::Observers, role, master);
    }

    fn hang_up(&mut self) {
        if let Some(peers) = &mut self.peers {
            peers.hang_up();
        }
    }

    fn send_to_leader(&mut self, packets: Vec<u8>) {
        if let Some(leader) = self.peers.as_ref().and_then(Peers::leader) {
            leader.send(packets);
        }
    }

    fn listen(&mut self, role: RoleId) {
        if let Some(peers) = &mut self.peers {
            peers.listen(role, Port::Quorum);
        }
    }

    fn listen_for_observers(&mut self, role: RoleId) {
        if let Some(peers) = &mut self.peers {
            peers.listen(role, Port::Observers);
        }
    }

    fn stop_listening(&mut self) {
        if let Some(peers) = &mut self.peers {
            peers.stop_listening();
        }
    }

    fn send_to_learner(&mut self, link: LinkId, packets: Vec<u8>) {
        if let Some(listener) = self.peers.as_ref().and_then(Peers::listener) {
            listener.send(link, packets);
        }
    }

    fn watch_transfer(&mut self, link: LinkId) {
        if let Some(listener) = self.peers.as_ref().and_then(Peers::listener) {
            listener.watch_transfer(link);
        }
    }

    fn send_to_learners(&mut self, links: &[LinkId], packets: Bytes) {
        if let Some(listener) = self.peers.as_ref().and_then(Peers::listener) {
            listener.send_to_all(links, &packets);
        }
    }

    fn stream(&mut self, link: LinkId, tree: TreeStream) {
        if let Some(peers) = &self.peers {
            peers.stream(link, tree);
        }
    }

    fn close_learner(&mut self, link: LinkId, reason: &CloseReason) {
        if let Some(listener) = self.peers.as_ref().and_then(Peers::listener) {
            listener.close(link, &reason.to_string());
        }
    }

    fn disk(&mut self, requests: &mut Vec<DiskRequest>) {
        self.disk.request(requests);
    }

    fn read_log(&mut self, read: LogRead) {
        self.disk.read_log(read);
    }

    fn reply(&mut self, client: &Arc<Client>) {
        client.write();
    }

    fn reply_later(&mut self, client: Arc<Client>) {
        self.writers.push(client);
    }
}
