//! The checks. Each is a value with its own state, or a function, and only reads the [`Cluster`].
//!
//! They share the [`Ledger`], which holds the history so far. [`clients`] is its part about what
//! clients see: the committed [`history`], the [`model`] of the tree that it makes, and the
//! replies, [`watches`] and sessions ([`lives`]) that follow from it.

pub mod answers;
pub mod armed;
pub mod attempt;
pub mod availability;
pub mod clients;
pub mod connections;
pub mod controls;
pub mod delivery;
pub mod diagnostics;
pub mod end;
pub mod ending;
pub mod exact;
pub mod excuses;
pub mod follow;
pub mod grey;
pub mod hangs;
pub mod history;
pub mod image;
pub mod kept;
pub mod leaders;
pub mod leases;
pub mod ledger;
pub mod lives;
mod lockdown;
pub mod majority;
pub mod members;
pub mod model;
pub mod offers;
pub mod output;
pub mod quota;
pub mod reads;
pub mod recipes;
pub mod recovery;
pub mod refusals;
pub mod replication;
pub mod restores;
pub mod roles;
mod size;
pub mod storage;
pub mod tree;
pub mod uploaded;
pub mod warnings;
pub mod watches;
pub mod writes;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_replica::Output;
use oxkeeper_zab::{DiskRequest, PortRequest, Zab};

use crate::check::answers::Answers;
use crate::check::availability::Availability;
use crate::check::controls::Rates;
use crate::check::grey::GreyChecks;
use crate::check::hangs::Hangs;
use crate::check::leases::Leases;
use crate::check::ledger::Ledger;
use crate::check::offers::Offers;
use crate::check::recipes::Recipes;
use crate::check::replication::Replication;
use crate::check::restores::Restores;
use crate::check::uploaded::BackupChecks;
use crate::cluster::Cluster;
use crate::net::ConnId;
use crate::plan::Plan;
use crate::run::Summary;
use crate::steps::Step;
use crate::violation::{Rule, Violation};

/// The checks that have a state. Its methods pass each event to those that it concerns.
#[derive(Debug, Default)]
pub struct Checks {
    /// The order of proposals, commits and epochs.
    pub replication: Replication,
    /// A leader is elected, and every server serves.
    pub availability: Availability,
    /// Every request is answered.
    pub answers: Answers,
    /// A client is disconnected before its session expires.
    pub leases: Leases,
    /// Slow members and clients are told from dead ones.
    pub grey: GreyChecks,
    /// A leader whose disk hangs gives up.
    pub hangs: Hangs,
    /// ClickHouse Keeper's writes are offered only where they work.
    pub offers: Offers,
    /// Locks and queues work.
    pub recipes: Recipes,
    /// Rate limits hold.
    pub rates: Rates,
    /// A restore installs its backup.
    pub restores: Restores,
    /// The continuous backup is restorable.
    pub backup: BackupChecks,
}

impl Checks {
    /// Creates the checks of a run that has not begun.
    pub fn new(plan: &Plan) -> Checks {
        Checks { leases: Leases::new(plan.servers()), ..Checks::default() }
    }

    /// A role asks its disk for something.
    pub fn check_request(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
        server: usize,
        request: &DiskRequest,
    ) -> Result<(), Violation> {
        recovery::check_source(cluster, server, request)?;
        match request {
            DiskRequest::Append(proposal) if cluster.servers[server].foreign => {
                ledger.deliveries.appended_elsewhere(server, proposal);
            }
            DiskRequest::Append(proposal) => {
                let len = proposal.payload.len();
                let limit = cluster.plan.features.max_txn_bytes;
                if limit < len {
                    return Err(Rule::Bounds.broken(format!(
                        "s{} logs {len} bytes as {}, and the limit is {limit}",
                        server + 1,
                        proposal.zxid
                    )));
                }
                ledger.deliveries.appended(server, proposal)?;
                self.follow_proposal(cluster, ledger, summary, server, proposal)?;
            }
            DiskRequest::SaveSnapshot | DiskRequest::ReplaceDamaged(_) => {
                // A leader restores only after it has committed its whole log. Without learners it
                // sends no COMMIT, and may do both in one step.
                ledger.deliveries.commits(server, cluster.servers[server].durable)?;
                ledger.deliveries.adopts(server);
                self.restores.installs(server);
            }
            _ => {}
        }
        Ok(())
    }

    /// A leader sends something to a learner.
    pub fn check_to_learner(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
        server: usize,
        link: ConnId,
        packet: &Packet,
    ) -> Result<(), Violation> {
        let process = cluster.servers[server].process.as_ref();
        let master = process.is_some_and(|process| process.port.is_master());
        let serves = process.is_some_and(|process| process.seen.serving);
        if packet.known_kind() == Some(PacketKind::Ping) {
            ledger.leader_roles.pings(server, link, cluster.clocks(server).mono_ms);
        } else if packet.known_kind() == Some(PacketKind::UpToDate) {
            if !master && let Some(conn) = cluster.conns.get(&link) {
                let (learner, now_ms) =
                    (conn.nodes[0] as ServerId + 1, cluster.clocks(server).mono_ms);
                ledger.leader_roles.up_to_date(server, link, learner, now_ms);
            }
            self.offers.follow_up_to_date(cluster, server, link, master);
        } else if packet.known_kind() == Some(PacketKind::NewLeader) {
            self.leases.follow_new_leader(cluster, server, link);
        }
        if cluster.servers[server].foreign {
            return Ok(());
        }
        if packet.known_kind() == Some(PacketKind::NewLeader) && !master && !serves {
            // The learners may save the epoch before their leader does.
            self.replication.note_base(cluster, server, packet.zxid.epoch());
        }
        let deliveries = &mut ledger.deliveries;
        match packet.known_kind() {
            Some(PacketKind::NewLeader) if master => {}
            Some(PacketKind::UpToDate) if master => {
                summary.count_event("observer served by a master");
            }
            Some(PacketKind::NewLeader) => deliveries.announces(server, packet.zxid.epoch()),
            Some(PacketKind::UpToDate) => return deliveries.lets_serve(server),
            Some(PacketKind::Commit | PacketKind::CommitAndActivate) => {
                return self.replication.check_commit(ledger, server, link, packet.zxid);
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks an output other than a disk request, which a server is about to perform.
    pub fn check_output(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
        server: usize,
        output: &Output,
    ) -> Result<(), Violation> {
        let Output::Port(request) = output else { return Ok(()) };
        match request {
            PortRequest::StopListening => {
                ledger.leader_roles.end_role(server);
                Ok(())
            }
            PortRequest::ToLeader(packet) => {
                self.follow_packet(cluster, ledger, server, packet);
                self.offers.check_forwarded(cluster, summary, server, packet)?;
                replication::check_ack(cluster, server, packet)
            }
            PortRequest::ToLearner(link, packet) => {
                self.check_to_learner(cluster, ledger, summary, server, *link, packet)
            }
            PortRequest::ProposalToLearner { link, proposal, .. } => {
                self.replication.check_proposal(server, *link, proposal.zxid)
            }
            PortRequest::Inform { links, proposal } => links
                .iter()
                .try_for_each(|link| self.replication.check_proposal(server, *link, proposal.zxid)),
            PortRequest::CloseLearner { reason, .. } if reason.breaks_protocol() => {
                Err(Rule::Accusation.broken(format!("s{} closes a link: {reason}", server + 1)))
            }
            _ => Ok(()),
        }
    }

    /// Checks a server after each of its steps.
    pub fn check_step(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
        server: usize,
        step: Step,
    ) -> Result<(), Violation> {
        recovery::check_one_history(cluster, server)?;
        if self.restores.follow_restore(cluster, ledger, server)? {
            self.grey.follow_restore();
        }
        replication::check_own_digest(cluster, server)?;
        match cluster.servers[server].zab() {
            Some(zab) => self.check_member(cluster, ledger, summary, server, zab, step)?,
            None => {
                let applied = replication::check_standalone(cluster, ledger, server, step)?;
                follow::follow_alone(cluster, ledger, summary, server, applied)?;
            }
        }
        self.offers.check_offer(cluster, server)?;
        self.hangs.check_hang(cluster, server)
    }

    fn check_member(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
        server: usize,
        zab: &Zab,
        step: Step,
    ) -> Result<(), Violation> {
        roles::check_role(cluster, ledger, server, zab, step)?;
        if step.election_cause() == Some(roles::LEADER_GIVEN_UP) {
            self.leases.processes[server].left_silent_leader(cluster.plan.sync_limit_us());
        }
        if roles::is_outage(step) {
            self.grey.follow_outage();
        }
        // The new members of a server that is still standalone have no part in its history.
        if cluster.servers[server].foreign || cluster.awaits_member_list() {
            ledger.deliveries.idle(server);
            ledger.clients.epochs.remove(&server);
            ledger.clients.lives.leads_no_more(server);
            return Ok(());
        }
        replication::check_digest(cluster, ledger, server, step)?;
        replication::check_deliveries(cluster, ledger, summary, server, zab, step)?;
        members::check_members(cluster, ledger, server)?;
        self.follow(cluster, ledger, summary, server, step, zab.epoch())?;
        if step.seen.leads() {
            replication::check_committed(cluster, ledger, server, step.zxid)
        } else {
            Ok(())
        }
    }

    /// Samples the cluster, and checks the rules that limit a delay.
    pub fn sample(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        summary: &mut Summary,
    ) -> Result<(), Violation> {
        availability::follow_disturbance(cluster, ledger, summary);
        self.leases.follow_silence(cluster);
        self.grey.check_grey(cluster, ledger, &self.leases, summary)?;
        self.answers.check_answered(cluster, ledger)?;
        self.leases.follow_contact(cluster, ledger);
        self.leases.check_lease_disconnects(cluster, ledger, summary)?;
        self.recipes.check_recipe_znodes(cluster, ledger)?;
        self.availability.check_service(cluster, ledger, summary)
    }
}
