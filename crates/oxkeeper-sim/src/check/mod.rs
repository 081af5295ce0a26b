//! What must hold for all servers, at every step and at the end.
//!
//! [`clients`] is about what clients see: the committed [`history`], the [`model`] of the tree that it makes,
//! and the replies, [`watches`] and sessions ([`lives`]) that follow from it.

pub mod armed;
pub mod attempt;
pub mod clients;
mod delivery;
pub mod diagnostics;
pub mod ending;
mod exact;
mod follow;
mod grey;
mod health;
pub mod history;
pub mod image;
mod kept;
mod last;
mod leaders;
pub mod leases;
pub mod lives;
pub mod members;
pub mod model;
mod offers;
pub mod output;
pub mod quota;
pub mod reads;
pub mod recipes;
mod size;
pub mod tree;
pub mod uploaded;
pub mod watches;
pub mod writes;

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::quorum::{Packet, PacketKind, ServerState};
use oxkeeper_proto::{Encode, Epoch, ServerId, Zxid};
use oxkeeper_state::{State, Tree};
use oxkeeper_zab::DiskRequest;

use crate::check::clients::ClientChecks;
use crate::check::delivery::{Deliveries, Entry};
use crate::check::members::{Members, brief};
use crate::features::Feature;
use crate::net::ConnId;
use crate::plan::Plan;
use crate::server::Seen;
use crate::violation::{Rule, Violation};
use crate::world::World;

/// What was observed so far.
#[derive(Debug, Default)]
pub struct Checks {
    /// What clients may see.
    pub clients: ClientChecks,
    /// Who belongs to the ensemble.
    pub members: Members,
    /// What servers log and deliver.
    pub deliveries: Deliveries,
    /// The items of the applications' queue.
    pub queue: recipes::QueueLedger,
    /// The number of committed transactions when the applications' znodes were last checked.
    recipes_checked_at: usize,
    /// The observations for the rules about leases.
    leases: leases::LeaseChecks,
    /// The observations of the packets and proposals of each leader.
    pub leader_roles: leaders::Leaders,
    /// The observations for the rules about slow members and clients.
    grey: grey::GreyChecks,
    /// Tree digest by zxid.
    digests: BTreeMap<i64, Digest>,
    /// Where the history of an epoch begins: last zxid of its leader.
    bases: BTreeMap<Epoch, Zxid>,
    /// Who served as leader of an epoch.
    leaders: BTreeMap<Epoch, (usize, u64)>,
    /// What was sent on each link to a learner.
    links: BTreeMap<ConnId, SentLast>,
    /// For each link to a learner, whether its leader has ClickHouse Keeper's extensions on.
    leaders_with_writes: BTreeMap<ConnId, bool>,
    /// Bytes of the longest request that a client has sent.
    pub longest_request: usize,
    /// Largest zxid applied by a serving leader.
    pub committed: Zxid,
}

/// What a link to a learner has carried last.
#[derive(Clone, Copy, Debug, Default)]
struct SentLast {
    proposal: Zxid,
    commit: Zxid,
}

/// The first that was seen of a zxid.
#[derive(Clone, Copy, Debug)]
struct Digest {
    value: u64,
    server: usize,
}

impl Checks {
    /// Digest of the tree after this zxid.
    pub fn digest_at(&self, zxid: Zxid) -> Option<u64> {
        self.digests.get(&zxid.0).map(|digest| digest.value)
    }

    /// Forgets that anything after `last` was committed, because a recovered ensemble goes on
    /// without it in `epoch`.
    pub fn roll_back(&mut self, last: Zxid, epoch: Epoch) -> Result<(), Violation> {
        self.committed = self.committed.min(last);
        self.deliveries.roll_back(last, epoch);
        self.clients.roll_back(last, &self.members)
    }

    /// Nothing was observed yet.
    pub fn new(plan: &Plan) -> Checks {
        let members = Members::new(plan.ensemble.clone());
        let mut checks = Checks { members, ..Checks::default() };
        checks.clients.rules = plan.work.rules;
        checks.clients.new_sessions = plan.features.new_sessions;
        checks.clients.history.begins_with(plan.shape.last_zxid.unwrap_or_default());
        checks
    }
}

impl World<'_> {
    /// A role asks its disk for something.
    pub fn check_request(&mut self, server: usize, request: &DiskRequest) -> Result<(), Violation> {
        self.check_source(server, request)?;
        match request {
            DiskRequest::Append(proposal) if self.servers[server].foreign => {
                self.checks.deliveries.appended_elsewhere(server, proposal);
            }
            DiskRequest::Append(proposal) => {
                let (entry, len) = (Entry::of(proposal), proposal.payload.len());
                let limit = self.plan.features.max_txn_bytes;
                if limit < len {
                    return Err(Rule::Bounds.broken(format!(
                        "s{} logs {len} bytes as {}, and the limit is {limit}",
                        server + 1,
                        entry.zxid
                    )));
                }
                self.trace.mix(&[server as u64, entry.zxid.0 as u64, entry.hash]);
                self.checks.deliveries.appended(server, proposal)?;
                self.follow_proposal(server, proposal)?;
            }
            DiskRequest::SaveSnapshot => {
                // A leader restores only after it has committed its whole log. Without learners it
                // sends no COMMIT, and may do both in one step.
                self.checks.deliveries.commits(server, self.servers[server].durable)?;
                self.checks.deliveries.adopts(server);
                if let Some(process) = &mut self.servers[server].process {
                    process.installs = true;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// A server acknowledges to its leader.
    pub fn check_ack(&mut self, server: usize, packet: &Packet) -> Result<(), Violation> {
        if packet.known_kind() != Some(PacketKind::Ack) || packet.zxid.counter() == 0 {
            return Ok(());
        }
        let durable = self.servers[server].durable;
        if durable < packet.zxid {
            return Err(Rule::AckedIsDurable.broken(format!(
                "s{} acknowledges {}, but its disk has only {durable} for sure",
                server + 1,
                packet.zxid
            )));
        }
        Ok(())
    }

    /// A server without others begins with this history: what it has shown is still there. What it never
    /// showed may be gone, and its zxids may be given out again.
    pub fn check_standalone_start(&mut self, last: Zxid) -> Result<(), Violation> {
        let shown = self.checks.committed;
        if last < shown {
            return Err(Rule::Durability
                .broken(format!("the server has shown {shown}, and starts with {last}")));
        }
        self.checks.deliveries.forget_behind(last);
        self.follow_start_alone(last)
    }

    /// A leader sends a proposal to a learner: each link gets them in zxid order.
    pub fn check_proposal(
        &mut self,
        server: usize,
        link: ConnId,
        zxid: Zxid,
    ) -> Result<(), Violation> {
        let last = self.checks.links.entry(link).or_default();
        if zxid <= last.proposal {
            let before = last.proposal;
            return Err(Rule::LocalPrimaryOrder
                .broken(format!("s{} proposes {zxid} behind {before} on a link", server + 1)));
        }
        last.proposal = zxid;
        Ok(())
    }

    /// A leader sends something to a learner.
    pub fn check_to_learner(
        &mut self,
        server: usize,
        link: ConnId,
        packet: &Packet,
    ) -> Result<(), Violation> {
        let process = self.servers[server].process.as_ref();
        let master = process.is_some_and(|process| process.port.is_master());
        let serves = process.is_some_and(|process| process.seen.serving);
        if packet.known_kind() == Some(PacketKind::Ping) {
            self.checks.leader_roles.pings(server, link, self.clocks(server).mono_ms);
        } else if packet.known_kind() == Some(PacketKind::UpToDate) {
            if !master && let Some(conn) = self.conns.get(&link) {
                let (learner, now_ms) =
                    (conn.nodes[0] as ServerId + 1, self.clocks(server).mono_ms);
                self.checks.leader_roles.up_to_date(server, link, learner, now_ms);
            }
            self.follow_up_to_date(server, link, master);
        } else if packet.known_kind() == Some(PacketKind::NewLeader) {
            self.follow_new_leader(server, link);
            self.stall_join(link);
        }
        if self.servers[server].foreign {
            return Ok(());
        }
        if packet.known_kind() == Some(PacketKind::NewLeader) && !master && !serves {
            // The learners may save the epoch before their leader does.
            self.note_base(server, packet.zxid.epoch());
        }
        let deliveries = &mut self.checks.deliveries;
        match packet.known_kind() {
            Some(PacketKind::NewLeader) if master => {}
            Some(PacketKind::UpToDate) if master => {
                self.summary.count_event("observer served by a master");
            }
            Some(PacketKind::NewLeader) => deliveries.announces(server, packet.zxid.epoch()),
            Some(PacketKind::UpToDate) => {
                if let Some(epoch) = deliveries.announced(server) {
                    self.leader_established(server, epoch)?;
                }
                return self.checks.deliveries.lets_serve(server);
            }
            Some(PacketKind::Commit | PacketKind::CommitAndActivate) => {
                return self.check_commit(server, link, packet.zxid);
            }
            _ => {}
        }
        Ok(())
    }

    /// COMMITs go out in zxid order, and only of what the link has carried.
    fn check_commit(&mut self, server: usize, link: ConnId, zxid: Zxid) -> Result<(), Violation> {
        let last = self.checks.links.entry(link).or_default();
        if zxid <= last.commit || last.proposal < zxid {
            return Err(Rule::TotalOrder.broken(format!(
                "s{} sends COMMIT {zxid} on a link that had COMMIT {} and PROPOSAL {}",
                server + 1,
                last.commit,
                last.proposal
            )));
        }
        last.commit = zxid;
        // It may leave its role in the same step, and then what it applies is no delivery any more.
        self.checks.deliveries.commits(server, zxid)
    }

    /// A server writes currentEpoch.
    pub fn check_current_epoch(&mut self, server: usize, epoch: Epoch) -> Result<(), Violation> {
        let durable = self.servers[server].durable;
        let Some(process) = &self.servers[server].process else { return Ok(()) };
        let leading = process.replica().zab().map(|zab| zab.state()) == Some(ServerState::Leading);
        let appended = process.queue.appended();
        if durable < appended {
            return Err(Rule::Epochs.broken(format!(
                "s{} saves currentEpoch {epoch} while {appended} is only durable to {durable}",
                server + 1
            )));
        }
        if self.servers[server].foreign {
            return Ok(());
        }
        if leading {
            self.note_base(server, epoch);
            return Ok(());
        }
        match self.checks.bases.get(&epoch) {
            Some(base) if durable < *base => Err(Rule::Epochs.broken(format!(
                "s{} saves currentEpoch {epoch} before its history: durable {durable}, the epoch \
                 begins after {base}",
                server + 1
            ))),
            _ => Ok(()),
        }
    }

    /// Notes that the history of `epoch` begins where that of its leader `server` ends.
    fn note_base(&mut self, server: usize, epoch: Epoch) {
        let durable = self.servers[server].durable;
        // Counter 0 is no transaction: the history is the one that epoch began with.
        let begin =
            if durable.counter() == 0 { self.checks.bases.get(&durable.epoch()) } else { None };
        self.checks.bases.insert(epoch, begin.copied().unwrap_or(durable));
    }

    /// After each run of a replica task.
    pub fn check_server(&mut self, server: usize) -> Result<(), Violation> {
        let fuzzy_until = self.servers[server].fuzzy_until;
        let me = (server, self.servers[server].incarnation);
        let Some(process) = &mut self.servers[server].process else { return Ok(()) };
        let shared = process.shared.clone();
        let state = shared.state.read();
        // The state itself trusts its digest only once a record has confirmed it.
        let (zxid, digest, exact) = (state.last_zxid(), tree::digest(&state), state.is_verified());
        if let Some(mismatch) = state.last_digest_mismatch() {
            return Err(
                Rule::Digest.broken(format!("s{}: digest mismatch {mismatch:?}", server + 1))
            );
        }
        let Some(zab) = process.replica().zab() else {
            let serving = process.replica().is_serving();
            let seen = Seen { state: ServerState::Leading, serving };
            let before = std::mem::replace(&mut process.seen, seen);
            if before != seen {
                process.changed_at = self.now;
            }
            self.trace.mix(&[self.now, server as u64, zxid.0 as u64, digest]);
            drop(state);
            let durable = self.servers[server].durable;
            if !serving {
                // It is saving a restored tree, and has shown at most what was durable before.
                self.checks.clients.lives.leads_no_more(server);
                return self.follow_alone(server, durable.min(Zxid(zxid.0 - 1)));
            }
            self.checks.committed = self.checks.committed.max(zxid);
            if durable < zxid {
                return Err(Rule::AckedIsDurable
                    .broken(format!("the server shows {zxid}, and {durable} is on its disk")));
            }
            return self.follow_alone(server, zxid);
        };
        let damaged = self.faults.damaged.contains(&me);
        if let Some(lost) = zab.last_loss().filter(|lost| lost.breaks_protocol() && !damaged) {
            return Err(
                Rule::Accusation.broken(format!("s{} has left its role: {lost}", server + 1))
            );
        }
        // Only the runs with shortages measure the memory, and spare memory doubles a queue.
        let factor = if self.plan.features.has(Feature::Guard) { 2 } else { 1 };
        health::check_queues(
            server,
            zab,
            self.plan.shape.limits.queued_bytes.saturating_mul(factor),
        )?;
        let serving = process.replica().is_serving();
        let seen = Seen { state: zab.state(), serving };
        let (epoch, applied) = (zab.epoch(), zab.applied());
        let loss = zab.last_loss().map(health::name_of);
        let holds_clients = process.replica().holds_clients();
        let is_me = |id: ServerId| id == server as ServerId + 1;
        let commits_alone =
            zab.members().proposed().is_none() && zab.members().committed().is_quorum(is_me);
        let before = std::mem::replace(&mut process.seen, seen);
        let held_clients = std::mem::replace(&mut process.holds_clients, holds_clients);
        if before != seen || held_clients {
            process.changed_at = self.now;
        }
        if held_clients && serving && process.clients.values().any(|it| !it.client.is_closing()) {
            self.summary.count_event("clients held through an election");
        }
        let begins_election =
            before.state != ServerState::Looking && seen.state == ServerState::Looking;
        if begins_election && let Some(lost) = loss {
            self.summary.count_loss(lost);
            self.trace.line(self.now, || format!("s{} has left its role: {lost}", server + 1));
            if lost == health::LEADER_GIVEN_UP {
                process.lease.left_silent_leader(self.plan.sync_limit_us());
            }
            // A leader waits only for voters, so a burst may overrun the queues of other learners.
            if before.serving && self.checks.members.newest().is_voter(server as ServerId + 1) {
                self.check_overload(server, lost)?;
            }
            if [health::ZXIDS_USED_UP, health::TOO_MUCH_QUEUED].contains(&lost) {
                // Where an epoch has few of them, or a queue has room for few, nobody can expect much of a calm.
                self.faults.disturbed = self.now;
            }
            if lost == health::ZXIDS_USED_UP {
                // The next leader gives every session its full time again.
                let quiet = self.now + self.plan.quiet_within_us();
                self.plan.give_up = self.plan.give_up.max(quiet);
            }
        }
        // A reconfig can replace the leader without an election.
        let has_lost_role = begins_election || before.serving && !serving;
        if has_lost_role && loss.is_some_and(|lost| !health::AFTER_A_PAUSE.contains(&lost)) {
            self.excuse_outage();
        }
        self.trace.mix(&[self.now, server as u64, zxid.0 as u64, digest]);
        // The new members of a server that is still standalone have no part in its history.
        if self.servers[server].foreign || self.awaits_member_list() {
            self.checks.deliveries.idle(server);
            self.checks.clients.epochs.remove(&server);
            self.checks.clients.lives.leads_no_more(server);
            return Ok(());
        }
        if serving && (exact || fuzzy_until <= zxid) {
            let known =
                *self.checks.digests.entry(zxid.0).or_insert(Digest { value: digest, server });
            if known.value != digest {
                return Err(Rule::Digest.broken(format!(
                    "at {zxid} s{} has digest {digest:x}, s{} has {:x}",
                    server + 1,
                    known.server + 1,
                    known.value
                )));
            }
        }
        drop(state);
        let in_memory = seen.state == ServerState::Observing
            && self.plan.features.has(Feature::InMemoryObservers);
        if in_memory && serving && before != seen {
            self.summary.count_event("in-memory observer serves");
        }
        let deliveries = &mut self.checks.deliveries;
        if before.leads() && !seen.leads() && commits_alone {
            // A leader that is a quorum by itself commits whatever becomes durable. If it steps
            // down in the same step, no COMMIT shows that, but its clients have seen the result.
            deliveries.commits(server, self.servers[server].durable)?;
        }
        if commits_alone
            && before.state == ServerState::Leading
            && !seen.leads()
            && deliveries.has_led_unseen(server, epoch)
        {
            // Such a leader can also use up all zxids of its epoch in the step in which it begins.
            deliveries.leads(server, epoch, Zxid::new(epoch, 0))?;
        }
        match (before == seen, seen.leads()) {
            // The log of an in-memory observer says nothing about what it delivers.
            _ if !serving || in_memory => deliveries.idle(server),
            (true, leads) => deliveries.delivers(server, applied, leads)?,
            (false, false) => deliveries.follows(server, applied)?,
            (false, true) => {
                self.leader_established(server, epoch)?;
                self.checks.deliveries.leads(server, epoch, applied)?;
                self.check_new_leader(server, epoch)?;
            }
        }
        self.check_members(server)?;
        self.follow(server, before, seen, epoch)?;
        if seen.leads() { self.check_committed(server, zxid) } else { Ok(()) }
    }

    fn check_new_leader(&mut self, server: usize, epoch: Epoch) -> Result<(), Violation> {
        self.note(|| format!("s{} leads epoch {epoch}", server + 1));
        self.summary.leaders += 1;
        let me = (server, self.servers[server].incarnation);
        if let Some(other) = self.checks.leaders.insert(epoch, me) {
            return Err(Rule::Leadership
                .broken(format!("epoch {epoch} has two leaders: {other:?} and {me:?}")));
        }
        Ok(())
    }

    fn check_committed(&mut self, server: usize, zxid: Zxid) -> Result<(), Violation> {
        if zxid <= self.checks.committed || zxid.counter() == 0 {
            return Ok(());
        }
        self.checks.committed = zxid;
        if self.awaits_recovery() {
            // It has counted acknowledgements of disks that are lost now.
            return Ok(());
        }
        let durable = |id: ServerId| self.servers[(id - 1) as usize].reported_durable() >= zxid;
        let members = self.checks.members.until(zxid.0);
        if !members.is_quorum(durable) {
            let who: Vec<_> = members.servers.keys().filter(|id| durable(**id)).collect();
            return Err(Rule::AckedIsDurable.broken(format!(
                "s{} has committed {zxid}, but only {who:?} have it for sure: no quorum",
                server + 1
            )));
        }
        Ok(())
    }

    /// Whether requests of a closed connection may still be on their way to the leader. A server
    /// that still counts their bytes at the last moment of the run has leaked them.
    pub fn awaits_abandoned_requests(&self) -> bool {
        let mut processes = self.servers.iter().filter_map(|server| server.process.as_ref());
        processes.any(|process| process.shared.admitted_bytes() != 0)
            && self.now + 1_000_000 < self.plan.give_up
    }

    /// Is everything over and agreed?
    pub fn is_quiet(&self) -> bool {
        let mut zxids = BTreeSet::new();
        for (index, server) in self.servers.iter().enumerate() {
            if self.is_turned_away(index) {
                continue;
            }
            let Some(process) = &server.process else { return false };
            let state = process.shared.state.read();
            if !process.replica().is_serving()
                || server.foreign
                || !process.queue.is_idle()
                || state.sessions().len() > 0
                || process.replica().outstanding_proposals() > 0
            {
                return false;
            }
            zxids.insert(state.last_zxid());
        }
        zxids.len() == 1
            && !self.is_reaping()
            && self.unfinished_backup().is_none()
            && self.applications().all(|(_, app)| app.is_done)
    }

    /// For the message of a run that does not end.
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
        text.extend(self.unfinished_backup());
        text
    }

    /// What must hold when all is quiet.
    pub fn check_end(&mut self) -> Result<(), Violation> {
        for server in 0..self.servers.len() {
            if self.is_turned_away(server) {
                self.summary.count_event("removed server turned away");
                self.servers[server].process = None;
            }
        }
        self.check_trees()?;
        self.check_kept()?;
        self.check_backup()?;
        let mut first: Option<(u64, Vec<Vec<u8>>)> = None;
        for (index, server) in self.servers.iter().enumerate() {
            let Some(process) = &server.process else { continue };
            let state = process.shared.state.read();
            let id = index + 1;
            if state.ephemerals_count() > 0 {
                return Err(
                    Rule::Ephemerals.broken(format!("s{id}: ephemerals outlived their sessions"))
                );
            }
            let admitted = process.shared.admitted_bytes();
            if admitted != 0 && process.has_no_clients() {
                return Err(Rule::Bounds
                    .broken(format!("s{id} counts {admitted} bytes of requests without clients")));
            }
            let tree = dump(&state);
            let digest = state.digest();
            match &first {
                None => first = Some((digest, tree)),
                Some(first) if first.0 != digest => {
                    return Err(Rule::Digest
                        .broken(format!("s{id} ends with digest {digest:x}, s1 {:x}", first.0)));
                }
                Some(first) if first.1 != tree => {
                    return Err(
                        Rule::Digest.broken(format!("s{id} ends with another tree than s1"))
                    );
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

/// All of a tree: per node its path, data and stat.
fn dump(state: &State) -> Vec<Vec<u8>> {
    let mut nodes = Vec::with_capacity(state.tree.len());
    let mut open = vec![Tree::ROOT];
    while let Some(node) = open.pop() {
        let path = state.tree.path(node);
        // Each server writes the configuration itself.
        if path.starts_with("/zookeeper") {
            continue;
        }
        open.extend(state.tree.children(node).map(|(child, _)| child));
        let data = state.tree.data(node);
        let mut text = path.into_bytes();
        text.extend([0, u8::from(data.is_some())]);
        text.extend(data.unwrap_or_default());
        state.tree.persisted(node).encode(&mut text);
        nodes.push(text);
    }
    nodes.sort_unstable();
    nodes
}
