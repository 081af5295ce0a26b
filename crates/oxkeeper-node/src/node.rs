//! Runs the replica, and passes its outputs to the driver in the right order.
//!
//! Call [`Node::handle`] for each event that has arrived, and then [`Node::finish`] once. Such a
//! step makes at most one write to each peer, one batch for the disk, and one wake-up per client.

use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::quorum::Notification;
use oxkeeper_replica::ended::Disconnect;
use oxkeeper_replica::{Client, Input, Now, Output, Replica};
use oxkeeper_zab::{
    CloseReason, DiskRequest, ElectionRequest, LinkId, LogRead, Membership, PortRequest,
};

use crate::port::{Port, PortEvent, RoleId};
use crate::stream::TreeStream;

/// Up to this many proposals or replies are a light load, which is handled without batching.
pub const LIGHT_LOAD: usize = 8;

/// Maximum number of clients whose replies one [`Node::finish`] writes directly. With more clients,
/// each connection's task writes its own replies.
const MAX_DIRECT_REPLIES: usize = 256;

/// The capacity for outputs that is kept between steps. A DIFF can briefly need much more.
const MAX_IDLE_OUTPUTS: usize = 1 << 15;

/// An event that the driver passes to a node.
#[derive(Debug)]
pub enum Event {
    /// An input for the replica from the disk, the election port or a client.
    Input(Input),
    /// An event on the quorum port.
    Port {
        /// The role that the event belongs to; see [`Driver::dial`] and [`Driver::listen`].
        role: RoleId,
        /// The event itself.
        event: PortEvent,
    },
}

// Each client write is moved many times inside these types. Above 128 bytes a move becomes a call
// of memcpy, which has cost several percent of the write throughput.
const _: () = assert!(size_of::<Event>() <= 128 && size_of::<Input>() <= 112);
const _: () = assert!(size_of::<Output>() <= 112 && size_of::<oxkeeper_zab::Output>() <= 112);

/// The I/O that the server or the simulator performs for a node. No method may block.
pub trait Driver {
    /// Is called before each output is performed, so that the driver can observe it.
    fn performing(&mut self, _output: &Output) {}

    /// Sends a notification on the election port.
    fn notify(&mut self, to: ServerId, notification: Notification);
    /// Connects to every member that has no election connection.
    fn connect_election(&mut self);

    /// Reports a new membership, which is either in effect or about to take effect.
    fn members(&mut self, members: &Membership);

    /// Connects to the leader's quorum port. This replaces any earlier leader link or listener.
    fn dial(&mut self, role: RoleId, leader: ServerId);
    /// Like [`Self::dial`], but connects to the observer master port of the follower `master`.
    fn dial_master(&mut self, role: RoleId, master: ServerId);
    /// Closes the connection to the leader, or stops trying to connect.
    fn hang_up(&mut self);
    /// Sends encoded packets to the leader.
    fn send_to_leader(&mut self, packets: Vec<u8>);

    /// Opens the quorum port for learners. This replaces any earlier leader link or listener.
    fn listen(&mut self, role: RoleId);
    /// Opens the observer master port, and keeps the connection to the leader.
    fn listen_for_observers(&mut self, role: RoleId);
    /// Closes the port for learners and all links to them.
    fn stop_listening(&mut self);
    /// Sends encoded packets to a learner.
    fn send_to_learner(&mut self, link: LinkId, packets: Vec<u8>);
    /// Sends the same encoded packets to several learners.
    fn send_to_learners(&mut self, links: &[LinkId], packets: Bytes) {
        links.iter().for_each(|link| self.send_to_learner(*link, packets.to_vec()));
    }
    /// Sends a snapshot stream and then its signature to a learner. Later packets wait for both.
    fn stream(&mut self, link: LinkId, tree: TreeStream);
    /// Reports with [`PortEvent::SnapshotStreamed`] how the bytes leave that were sent to a learner
    /// so far. Without the reports, a synchronization must end within `initLimit`.
    fn watch_transfer(&mut self, _link: LinkId) {}
    /// Closes a learner's link.
    fn close_learner(&mut self, link: LinkId, reason: &CloseReason);

    /// Queues `requests` for the disk in order, and leaves the vector empty.
    fn disk(&mut self, requests: &mut Vec<DiskRequest>);
    /// Reads [`OldProposals`](crate::OldProposals), and later answers with Zab's input `LogRead`.
    fn read_log(&mut self, read: LogRead);

    /// Writes a client's output to its socket now.
    fn reply(&mut self, client: &Arc<Client>);
    /// Schedules a client's output to be written outside [`Node::finish`].
    fn reply_later(&mut self, client: Arc<Client>);
}

/// One server's replica, and the buffers that batch its outputs.
#[derive(Debug)]
pub struct Node {
    replica: Replica,
    port: Port,
    /// The replica's outputs that have not been performed yet.
    outputs: Vec<Output>,
    requests: Vec<DiskRequest>,
    clients: Vec<Arc<Client>>,
    notified: Vec<Arc<Client>>,
    lightly_loaded: bool,
}

impl Node {
    /// Wraps a new replica. `outputs` come from the replica's constructor, and are performed by the
    /// first [`Node::finish`].
    pub fn new(replica: Replica, outputs: Vec<Output>) -> Node {
        Node {
            replica,
            port: Port::default(),
            outputs,
            requests: Vec::new(),
            clients: Vec::new(),
            notified: Vec::new(),
            lightly_loaded: false,
        }
    }

    /// The server's state machine.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Whether so few proposals are outstanding that waiting for a larger batch would gain nothing.
    pub fn is_lightly_loaded(&self) -> bool {
        self.lightly_loaded
    }

    /// When [`Node::finish`] must be called at the latest, in monotonic ms.
    pub fn next_timeout(&self) -> Option<u64> {
        self.replica.next_timeout()
    }

    /// Passes one event to the replica. Its outputs are performed by [`Node::finish`].
    pub fn handle(&mut self, now: Now, event: Event) {
        let Node { replica, port, outputs, .. } = self;
        // Handles one input, and returns whether the current role continues.
        let mut take = |input| {
            let before = outputs.len();
            replica.handle(now, input, outputs);
            !outputs[before..].iter().any(ends_role)
        };
        match event {
            Event::Input(input) => {
                if !take(input) {
                    port.end_role();
                }
            }
            Event::Port { role, event } => port.inputs(role, event, take),
        }
    }

    /// See [`Replica::note_disconnect`].
    pub fn note_disconnect(&mut self, now: Now, client: &Client, disconnect: Disconnect) {
        self.replica.note_disconnect(now, client, disconnect);
    }

    /// Fires due timers, applies committed transactions, and performs all outputs of the step.
    pub fn finish(&mut self, now: Now, driver: &mut impl Driver) {
        if self.next_timeout().is_some_and(|at| at <= now.mono_ms) {
            self.replica.on_timeout(now, &mut self.outputs);
        }
        self.replica.finish(now, &mut self.outputs);
        self.lightly_loaded = self.replica.outstanding_proposals() <= LIGHT_LOAD;
        self.perform(driver);
    }

    fn perform(&mut self, driver: &mut impl Driver) {
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain(..) {
            driver.performing(&output);
            match output {
                Output::Disk(request) => self.requests.push(request),
                Output::Port(request) => self.perform_port(request, driver),
                Output::Wake(client) => self.clients.push(client),
                Output::Notify(client) => self.notified.push(client),
                Output::Election(request) => perform_election(request, driver),
                Output::ReadLog(read) => driver.read_log(read),
                Output::Members(members) => driver.members(&members),
                Output::Refused(_) => {}
            }
        }
        outputs.shrink_to(MAX_IDLE_OUTPUTS);
        self.outputs = outputs;
        // Under light load replies go first: clients wait for them, but rarely for the COMMITs.
        if self.lightly_loaded && self.clients.len() <= LIGHT_LOAD {
            self.clients.drain(..).for_each(|client| driver.reply(&client));
        }
        // Proposals are sent before the local append, so that all disks work in parallel.
        self.port.flush(driver);
        if !self.requests.is_empty() {
            driver.disk(&mut self.requests);
        }
        match self.clients.len() {
            ..=MAX_DIRECT_REPLIES => {
                self.clients.drain(..).for_each(|client| driver.reply(&client))
            }
            _ => self.clients.drain(..).for_each(|client| driver.reply_later(client)),
        }
        self.notified.drain(..).for_each(|client| driver.reply_later(client));
        // INFORM packets go last, because no commit waits for an observer.
        self.port.flush_informs(driver);
    }

    fn perform_port(&mut self, request: PortRequest, driver: &mut impl Driver) {
        let Node { replica, port, .. } = self;
        match request {
            PortRequest::ConnectLeader(server) => driver.dial(port.next_role(), server),
            PortRequest::ConnectMaster(server) => driver.dial_master(port.next_role(), server),
            PortRequest::CloseLeader => {
                port.flush_all(driver);
                driver.hang_up();
            }
            PortRequest::ToLeader(packet) => port.send_to_leader(&packet),
            PortRequest::Listen => driver.listen(port.next_role()),
            PortRequest::ListenForObservers => driver.listen_for_observers(port.role()),
            PortRequest::StopListening => {
                port.flush_all(driver);
                driver.stop_listening();
            }
            PortRequest::ToLearner(link, packet) => port.send_to_learner(link, &packet, driver),
            PortRequest::ProposalToLearner { link, proposal } => {
                port.propose(link, &proposal, driver);
            }
            PortRequest::Inform { links, proposal } => port.inform(links, &proposal, driver),
            PortRequest::SnapshotToLearner(link) => {
                port.flush_all(driver);
                driver.stream(
                    link,
                    TreeStream::new(replica.shared().clone(), replica.stream_state()),
                );
            }
            PortRequest::CloseLearner { link, reason } => {
                port.flush_all(driver);
                driver.close_learner(link, &reason);
            }
        }
    }
}

/// Whether `output` ends a role. The next role may begin in the same step, and must not receive the
/// remaining events of the old role's link or listener.
fn ends_role(output: &Output) -> bool {
    matches!(output, Output::Port(PortRequest::CloseLeader | PortRequest::StopListening))
}

fn perform_election(request: ElectionRequest, driver: &mut impl Driver) {
    match request {
        ElectionRequest::Notify { to, notification } => driver.notify(to, notification),
        ElectionRequest::Connect => driver.connect_election(),
    }
}
