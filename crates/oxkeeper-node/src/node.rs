//! The replica and who gets its outputs, in which order.
//!
//! [`Node::handle`] everything that has arrived, then [`Node::finish`] once. One such step makes at most
//! one write to each peer, one batch for the disk, and one wake-up of each client concerned.

use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::quorum::Notification;
use oxkeeper_replica::{Client, Input, KeeperSettings, Now, Output, Replica};
use oxkeeper_zab::{
    CloseReason, DiskRequest, ElectionRequest, LinkId, LogRead, Membership, PortRequest,
};

use crate::port::{Port, PortEvent, RoleId};
use crate::stream::TreeStream;

/// Few proposals under way, few replies: handled at once, without waiting for more.
pub const FEW: usize = 8;

/// So many replies are written at once; with more, others share the work.
const AT_ONCE: usize = 256;

/// What reaches a node.
#[derive(Debug)]
pub enum Event {
    /// For the replica: from the disk, the election port, or clients.
    Input(Input),
    /// From the quorum port.
    Port {
        /// In which it happened; see [`Driver::dial`] and [`Driver::listen`].
        role: RoleId,
        /// What happened.
        event: PortEvent,
    },
}

// Every write is moved many times as these types. Above 128 bytes, each move is a call of memcpy,
// which has cost several percent of the write throughput.
const _: () = assert!(size_of::<Event>() <= 128 && size_of::<Input>() <= 112);
const _: () = assert!(size_of::<Output>() <= 112 && size_of::<oxkeeper_zab::Output>() <= 112);

/// What a node asks of its surroundings. Nothing here may block.
pub trait Driver {
    /// This output is about to be performed: for those who watch.
    fn performing(&mut self, _output: &Output) {}

    /// Send a notification on the election port.
    fn notify(&mut self, to: ServerId, notification: Notification);
    /// Connect to every member that has no election connection.
    fn connect_election(&mut self);

    /// The members are these from now on, or are about to be.
    fn members(&mut self, members: &Membership);

    /// Connect to this leader's quorum port; replaces what was dialled or listened to before.
    fn dial(&mut self, role: RoleId, leader: ServerId);
    /// The same for this member's observer master port.
    fn dial_master(&mut self, role: RoleId, master: ServerId);
    /// Close the connection to the leader, or give up connecting.
    fn hang_up(&mut self);
    /// Send encoded packets to the leader.
    fn send_to_leader(&mut self, packets: Vec<u8>);

    /// Open the quorum port for learners; replaces what was dialled or listened to before.
    fn listen(&mut self, role: RoleId);
    /// Open the observer master port, beside the connection to the leader.
    fn listen_for_observers(&mut self, role: RoleId);
    /// Close the port for learners and all links to them.
    fn stop_listening(&mut self);
    /// Send encoded packets to a learner.
    fn send_to_learner(&mut self, link: LinkId, packets: Vec<u8>);
    /// Send the same encoded packets to several learners.
    fn send_to_learners(&mut self, links: &[LinkId], packets: Bytes) {
        links.iter().for_each(|link| self.send_to_learner(*link, packets.to_vec()));
    }
    /// Send a tree, with the signature behind it, to a learner; what is sent later waits.
    fn stream(&mut self, link: LinkId, tree: TreeStream);
    /// Close a learner's link.
    fn close_learner(&mut self, link: LinkId, reason: &CloseReason);

    /// Queue work for the disk, in order, leaving `requests` empty.
    fn disk(&mut self, requests: &mut Vec<DiskRequest>);
    /// Read old proposals ([`OldProposals`](crate::OldProposals)); the answer is a `LogRead`.
    fn read_log(&mut self, read: LogRead);

    /// Put a client's reply into its socket, now.
    fn reply(&mut self, client: &Arc<Client>);
    /// The same, when others have had their turn.
    fn reply_later(&mut self, client: Arc<Client>);
}

/// One server.
#[derive(Debug)]
pub struct Node {
    replica: Replica,
    port: Port,
    /// Of the replica, not performed yet.
    outputs: Vec<Output>,
    requests: Vec<DiskRequest>,
    clients: Vec<Arc<Client>>,
    notified: Vec<Arc<Client>>,
    calm: bool,
}

impl Node {
    /// A server whose start has left these outputs; the first [`Node::finish`] performs them.
    pub fn new(replica: Replica, outputs: Vec<Output>) -> Node {
        Node {
            replica,
            port: Port::default(),
            outputs,
            requests: Vec::new(),
            clients: Vec::new(),
            notified: Vec::new(),
            calm: false,
        }
    }

    /// See [`Replica::set_keeper_settings`].
    pub fn set_keeper_settings(&mut self, settings: KeeperSettings) {
        self.replica.set_keeper_settings(settings);
    }

    /// The server as a value.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Few proposals are under way: batches would be small anyway.
    pub fn is_calm(&self) -> bool {
        self.calm
    }

    /// When [`Node::finish`] must be called at the latest, in monotonic ms.
    pub fn next_timeout(&self) -> Option<u64> {
        self.replica.next_timeout()
    }

    /// Takes one event.
    pub fn handle(&mut self, now: Now, event: Event) {
        let Node { replica, port, outputs, .. } = self;
        // Whether the role goes on.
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

    /// Handles what is due, applies what was committed, and performs everything that follows.
    pub fn finish(&mut self, now: Now, driver: &mut impl Driver) {
        if self.next_timeout().is_some_and(|at| at <= now.mono_ms) {
            self.replica.on_timeout(now, &mut self.outputs);
        }
        self.replica.finish(now, &mut self.outputs);
        self.calm = self.replica.outstanding_proposals() <= FEW;
        self.perform(driver);
    }

    fn perform(&mut self, driver: &mut impl Driver) {
        let mut outputs = std::mem::take(&mut self.outputs);
        for output in outputs.drain(..) {
            driver.performing(&output);
            match output {
                Output::Disk(request) => self.requests.push(request),
                Output::Port(request) => self.at_port(request, driver),
                Output::Wake(client) => self.clients.push(client),
                Output::Notify(client) => self.notified.push(client),
                Output::Election(request) => at_election(request, driver),
                Output::ReadLog(read) => driver.read_log(read),
                Output::Members(members) => driver.members(&members),
            }
        }
        self.outputs = outputs;
        // Somebody waits for a reply; nobody for the COMMITs, as a rule.
        if self.calm && self.clients.len() <= FEW {
            self.clients.drain(..).for_each(|client| driver.reply(&client));
        }
        // Proposals leave before the own disk begins, so that all disks work at the same time.
        self.port.flush(driver);
        if !self.requests.is_empty() {
            driver.disk(&mut self.requests);
        }
        match self.clients.len() {
            ..=AT_ONCE => self.clients.drain(..).for_each(|client| driver.reply(&client)),
            _ => self.clients.drain(..).for_each(|client| driver.reply_later(client)),
        }
        self.notified.drain(..).for_each(|client| driver.reply_later(client));
        // Nobody waits for an observer.
        self.port.flush_informs(driver);
    }

    fn at_port(&mut self, request: PortRequest, driver: &mut impl Driver) {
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

/// A role has ended. The next one may have begun in the same step, so what else the ended one's link or
/// listener tells in that step must not reach it.
fn ends_role(output: &Output) -> bool {
    matches!(output, Output::Port(PortRequest::CloseLeader | PortRequest::StopListening))
}

fn at_election(request: ElectionRequest, driver: &mut impl Driver) {
    match request {
        ElectionRequest::Notify { to, notification } => driver.notify(to, notification),
        ElectionRequest::Connect => driver.connect_election(),
    }
}
