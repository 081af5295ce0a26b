//! The sockets between a leader and its learners: at most one link to a leader and one listener at
//! a time.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use oxkeeper_node::{PortEvent, RoleId, TreeStream};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort};
use oxkeeper_state::StateLoader;
use oxkeeper_zab::LinkId;
use tokio::runtime::Handle;

use crate::auth::peer_access::PeerAccess;
use crate::base::memory::MemoryMeter;
use crate::config::ObserverConfig;
use crate::net::listen::IpStack;
use crate::quorum::election_links::Contact;
use crate::quorum::election_log::ElectionLog;
use crate::quorum::heartbeats::Heartbeats;
use crate::quorum::quorum_links::{
    APACHE_REFUSED_FOR, AfterStep, LeaderEvent, LeaderLink, LeaderLinkConfig, LearnerEvent,
    LearnerListener, LinkLimits, ListenerConfig, REFUSED_FOR,
};

/// How the peers of an ensemble are reached.
#[derive(Clone, Debug)]
pub struct PeerConfig {
    /// This server.
    pub me: ServerId,
    /// Members and their addresses, as they are in force.
    pub ensemble: Arc<EnsembleConfig>,
    /// Listen on all addresses (`quorumListenOnAllIPs`).
    pub listen_on_all: bool,
    /// The IP versions to listen on.
    pub ip_stack: IpStack,
    /// TLS and SASL for the connections from learners and to the leader.
    pub access: PeerAccess,
    /// The observer master port, and the limit of its queues.
    pub observers: ObserverConfig,
    /// The size limits of a packet, and of the queue for one peer.
    pub limits: LinkLimits,
    /// Decides how long the queue of a connection may become.
    pub memory: Arc<MemoryMeter>,
    /// `initLimit` as a duration.
    pub init_limit: Duration,
    /// `connectToLearnerMasterLimit` as a duration.
    pub connect_limit: Duration,
    /// The thread that sends heartbeats for a busy replica task.
    pub heartbeats: Heartbeats,
    /// The hash seed of a state that is built from a snapshot stream.
    pub state_seed: u64,
    /// Options of a state built from a stream.
    pub state_options: oxkeeper_state::Options,
}

/// The port on which a server accepts learners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// The quorum port, of a leader.
    Quorum,
    /// The observer master port of a follower. It has the same number on all members, and the same
    /// host as their quorum port.
    Observers,
}

/// Receives what happens on the connections of a role. It must not block.
pub type PortEvents = Arc<dyn Fn(RoleId, PortEvent) + Send + Sync>;

/// Connections to the leader or from learners.
pub struct Peers {
    config: PeerConfig,
    runtime: Handle,
    election_log: Arc<ElectionLog>,
    events: PortEvents,
    after_step: AfterStep,
    next_link: Arc<AtomicU64>,
    leader: Option<LeaderLink>,
    listener: Option<LearnerListener>,
}

impl Peers {
    /// Starts without a connection or an open port.
    pub fn new(
        config: PeerConfig,
        runtime: Handle,
        election_log: Arc<ElectionLog>,
        events: PortEvents,
        after_step: AfterStep,
    ) -> Peers {
        let next_link = Arc::new(AtomicU64::new(1));
        Peers {
            config,
            runtime,
            election_log,
            events,
            after_step,
            next_link,
            leader: None,
            listener: None,
        }
    }

    /// Applies a committed membership. New members may connect at once, and their addresses are
    /// dialed from the next role on.
    pub fn change_members(&mut self, ensemble: Arc<EnsembleConfig>) {
        if let Some(listener) = &self.listener {
            listener.change_members(ensemble.clone());
        }
        self.config.ensemble = ensemble;
    }

    /// The connection to the leader, if there is one.
    pub fn leader(&self) -> Option<&LeaderLink> {
        self.leader.as_ref()
    }

    /// The open port, if this server leads or serves observers.
    pub fn listener(&self) -> Option<&LearnerListener> {
        self.listener.as_ref()
    }

    /// Closes everything.
    pub fn close(&mut self) {
        self.leader = None;
        self.listener = None;
    }

    /// Connects to a leader or a master of observers.
    pub fn dial(&mut self, role: RoleId, port: Port, server: ServerId, contact: Option<Contact>) {
        let Some(addresses) = self.addresses(server, port) else {
            tracing::error!(
                "Cannot follow server {server}, because it is not in this server's configuration. \
                 Check that the server.N lines are the same on all members"
            );
            return self.tell(role, PortEvent::LeaderClosed);
        };
        let refused_for = match (port, contact) {
            (Port::Quorum, Some(Contact { may_be_apache: true, .. })) => APACHE_REFUSED_FOR,
            _ => REFUSED_FOR,
        };
        let config = LeaderLinkConfig {
            addresses,
            access: self.config.access.clone(),
            met_at: contact.and_then(|contact| contact.address),
            refused_for,
            connect_timeout: self.config.connect_limit,
            limits: self.config.limits,
            memory: self.config.memory.clone(),
            heartbeats: self.config.heartbeats.clone(),
        };
        let (seed, options) = (self.config.state_seed, self.config.state_options);
        let sink = move || Box::new(StateLoader::new(seed, options));
        let report = self.events.clone();
        let events = move |event| report(role, leader_event(event));
        self.election_log.took("FOLLOWING");
        let after_step = self.after_step.clone();
        self.leader = Some(LeaderLink::connect(&self.runtime, config, sink, after_step, events));
    }

    /// Gives up the connection to the leader.
    pub fn hang_up(&mut self) {
        self.leader = None;
    }

    /// Opens the port.
    pub fn listen(&mut self, role: RoleId, port: Port) {
        let Some(addresses) = self.addresses(self.config.me, port) else { return };
        let queue = match port {
            Port::Quorum => self.config.limits.queue,
            // In Apache ZooKeeper this setting sizes a cache, so it must not lower the limit.
            Port::Observers => self.config.limits.queue.max(self.config.observers.queue_limit),
        };
        let config = ListenerConfig {
            port,
            access: self.config.access.clone(),
            members: self.config.ensemble.clone(),
            addresses,
            listen_on_all: self.config.listen_on_all,
            ip_stack: self.config.ip_stack,
            first_packet_timeout: self.config.init_limit,
            limits: LinkLimits { queue, ..self.config.limits },
            memory: self.config.memory.clone(),
            heartbeats: self.config.heartbeats.clone(),
            next_link: self.next_link.clone(),
        };
        let report = self.events.clone();
        let events = move |event| {
            if let Some(event) = learner_event(event) {
                report(role, event);
            }
        };
        if port == Port::Quorum {
            self.election_log.took("LEADING");
        }
        self.listener = Some(LearnerListener::start(&self.runtime, config, events));
    }

    /// Closes the port and its links.
    pub fn stop_listening(&mut self) {
        self.listener = None;
    }

    /// Streams a tree to a learner.
    pub fn stream(&self, link: LinkId, tree: TreeStream) {
        if let Some(listener) = &self.listener {
            listener.send_snapshot(link, Box::new(tree));
        }
    }

    /// Returns the addresses of `port` on `server`, or `None` if that server is not a member.
    fn addresses(&self, server: ServerId, port: Port) -> Option<Vec<HostPort>> {
        let spec = self.config.ensemble.servers.get(&server)?;
        let master_port = self.config.observers.master_port.filter(|_| port == Port::Observers);
        let at_port = |address: HostPort| HostPort {
            port: master_port.unwrap_or(address.port),
            host: address.host,
        };
        Some(spec.quorum_addresses().map(at_port).collect())
    }

    fn tell(&self, role: RoleId, event: PortEvent) {
        (self.events)(role, event);
    }
}

fn leader_event(event: LeaderEvent<Box<StateLoader>>) -> PortEvent {
    match event {
        LeaderEvent::Connected { .. } => PortEvent::LeaderConnected,
        LeaderEvent::Packets(packets) => PortEvent::FromLeader(packets),
        LeaderEvent::SnapshotProgress => PortEvent::SnapshotProgress,
        LeaderEvent::SnapshotReceived(loader) => PortEvent::SnapshotReceived(loader),
        LeaderEvent::Closed { .. } => PortEvent::LeaderClosed,
    }
}

fn learner_event(event: LearnerEvent) -> Option<PortEvent> {
    Some(match event {
        LearnerEvent::Listening => return None,
        LearnerEvent::ListenFailed(error) => {
            tracing::error!(
                %error,
                "Cannot open the quorum port, so no other server can follow this one"
            );
            PortEvent::ListenFailed
        }
        LearnerEvent::Connected { link } => PortEvent::LearnerConnected(link),
        LearnerEvent::Packets { link, packets } => PortEvent::FromLearner(link, packets),
        LearnerEvent::Streamed { link, bytes, ended } => {
            PortEvent::SnapshotStreamed { link, bytes, ended }
        }
        LearnerEvent::Closed { link, .. } => PortEvent::LearnerClosed(link),
    })
}
