//! The state that events change and that checks read: servers, disks, clients and the network.

use std::collections::BTreeMap;

use crate::check::members::brief;
use crate::clients::SimClient;
use crate::disaster::Disaster;
use crate::disk::Aims;
use crate::election_port::ElectionPort;
use crate::faults::FaultState;
use crate::net::{Conn, ConnId, Network};
use crate::plan::Plan;
use crate::scaling::Scaling;
use crate::server::Server;

/// The simulated machines and the faults that are in force. Its methods only read.
#[derive(Debug)]
pub struct Cluster {
    /// The virtual time in µs.
    pub now: u64,
    /// The settings of the run.
    pub plan: Plan,
    /// The servers. A server's id is its index plus 1.
    pub servers: Vec<Server>,
    /// The clients. A client's node number is the number of servers plus its index.
    pub clients: Vec<SimClient>,
    /// Partitions and delays.
    pub net: Network,
    /// The open connections.
    pub conns: BTreeMap<ConnId, Conn>,
    /// The election connections.
    pub elections: ElectionPort,
    /// The faults that are in force or wait for their moment.
    pub faults: FaultState,
    /// The loss of a majority of disks, once it has happened.
    pub disaster: Option<Disaster>,
    /// The growth of the installation.
    pub scaling: Scaling,
}

impl Cluster {
    /// Creates the machines of a plan. No process runs yet.
    pub fn new(plan: Plan, aims: &Aims) -> Cluster {
        let count = plan.servers();
        let server = |index| Server::new(index, plan.shape.drifts[index], &plan.disk, aims.clone());
        let first_bystander = plan.clients + plan.applications.len();
        let clients = (0..plan.clients)
            .map(|index| SimClient::new(index, count + index, &plan))
            .chain(plan.applications.iter().zip(plan.clients..).map(|(application, index)| {
                SimClient::for_application(index, count + index, &plan, *application)
            }))
            .chain(plan.bystanders.iter().zip(first_bystander..).map(|(bystander, index)| {
                SimClient::for_bystander(index, count + index, &plan, *bystander)
            }));
        Cluster {
            now: 0,
            servers: (0..count).map(server).collect(),
            clients: clients.collect(),
            plan,
            net: Network::default(),
            conns: BTreeMap::new(),
            elections: ElectionPort::default(),
            faults: FaultState::default(),
            disaster: None,
            scaling: Scaling::default(),
        }
    }

    /// Describes every server, for the message of a broken rule.
    pub fn describe(&self) -> String {
        let mut text = String::new();
        for (index, server) in self.servers.iter().enumerate() {
            let line = match &server.process {
                None => format!("s{} down; ", index + 1),
                Some(process) => {
                    let state = process.shared.state.read();
                    let sessions: Vec<_> =
                        state.sessions().map(|(id, _)| format!("{id:x}")).collect();
                    let members = process.replica().zab().map(|zab| brief(zab.members()));
                    format!(
                        "s{} {:?}{} serving {} at {} with sessions [{}], disk idle {}, outstanding {}; ",
                        index + 1,
                        process.seen.state,
                        members.unwrap_or_default(),
                        process.replica().is_serving(),
                        state.last_zxid(),
                        sessions.join(", "),
                        process.queue.is_idle(),
                        process.replica().outstanding_proposals()
                    )
                }
            };
            text.push_str(&line);
        }
        text
    }

    /// Whether all servers run, serve in one epoch, and reach each other without delay.
    pub fn are_servers_in_contact(&self) -> bool {
        let mut epochs = self.servers.iter().map(|server| {
            let runs = server.paused_until.max(server.frozen_until) <= self.now;
            let process = server.process.as_ref().filter(|it| runs && it.seen.serving)?;
            Some(process.replica().zab().map(|zab| zab.epoch()))
        });
        epochs.next().flatten().is_some_and(|first| epochs.all(|epoch| epoch == Some(first)))
            && self.faults.silent.is_empty()
            && self.net.delayed_until <= self.now
            && (0..self.servers.len()).all(|a| (0..a).all(|b| self.net.lines.is_sound(a, b)))
    }

    /// Whether the first fault has struck, and the last has not ended.
    pub fn is_during_faults(&self) -> bool {
        0 < self.faults.strikes && self.now < self.plan.faults_end
    }

    /// Whether nothing is wrong with a server's machine and disk.
    pub fn is_fit(&self, server: usize) -> bool {
        self.has_sound_machine(server) && !self.has_slow_fsyncs(server)
    }

    /// Whether a fault slows down the fsyncs of a server.
    pub fn has_slow_fsyncs(&self, server: usize) -> bool {
        let Server { slow_fsync_us, slow_operation_until, .. } = &self.servers[server];
        0 < *slow_fsync_us || self.now < *slow_operation_until
    }

    /// Whether nothing is wrong with a server's machine and disk, other than slow fsyncs.
    pub fn has_sound_machine(&self, server: usize) -> bool {
        let Server { disk_slow, hangs_until, trust, paused_until, frozen_until, .. } =
            &self.servers[server];
        *disk_slow == 1
            && *hangs_until <= self.now
            && trust.corruption.is_none()
            && (*paused_until).max(*frozen_until) <= self.now
    }
}
