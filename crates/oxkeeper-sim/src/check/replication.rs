//! The rules of Zab: the order of packets and epochs, durability, and equal trees.

use std::collections::BTreeMap;

use oxkeeper_proto::quorum::{Packet, PacketKind, ServerState};
use oxkeeper_proto::{Epoch, ServerId, Zxid};
use oxkeeper_zab::Zab;

use crate::check::follow;
use crate::check::ledger::{Digest, Ledger};
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::net::ConnId;
use crate::run::Summary;
use crate::steps::Step;
use crate::violation::{Rule, Violation};

/// The observations for these rules.
#[derive(Debug, Default)]
pub struct Replication {
    /// The last zxid of each epoch's leader, after which the history of that epoch begins.
    bases: BTreeMap<Epoch, Zxid>,
    /// What was sent on each link to a learner.
    links: BTreeMap<ConnId, SentLast>,
}

/// What a link to a learner has carried last.
#[derive(Clone, Copy, Debug, Default)]
struct SentLast {
    proposal: Zxid,
    commit: Zxid,
}

impl Replication {
    /// A leader sends a proposal to a learner: each link gets them in zxid order.
    pub fn check_proposal(
        &mut self,
        server: usize,
        link: ConnId,
        zxid: Zxid,
    ) -> Result<(), Violation> {
        let last = self.links.entry(link).or_default();
        if zxid <= last.proposal {
            let before = last.proposal;
            return Err(Rule::LocalPrimaryOrder
                .broken(format!("s{} proposes {zxid} behind {before} on a link", server + 1)));
        }
        last.proposal = zxid;
        Ok(())
    }

    /// COMMITs go out in zxid order, and only of what the link has carried.
    pub fn check_commit(
        &mut self,
        ledger: &mut Ledger,
        server: usize,
        link: ConnId,
        zxid: Zxid,
    ) -> Result<(), Violation> {
        let last = self.links.entry(link).or_default();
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
        ledger.deliveries.commits(server, zxid)
    }

    /// A server writes currentEpoch.
    pub fn check_current_epoch(
        &mut self,
        cluster: &Cluster,
        server: usize,
        epoch: Epoch,
    ) -> Result<(), Violation> {
        let durable = cluster.servers[server].durable;
        let Some(process) = &cluster.servers[server].process else { return Ok(()) };
        let leading = process.replica().zab().map(|zab| zab.state()) == Some(ServerState::Leading);
        let appended = process.queue.appended();
        if durable < appended {
            return Err(Rule::Epochs.broken(format!(
                "s{} saves currentEpoch {epoch} while {appended} is only durable to {durable}",
                server + 1
            )));
        }
        if cluster.servers[server].foreign {
            return Ok(());
        }
        if leading {
            self.note_base(cluster, server, epoch);
            return Ok(());
        }
        match self.bases.get(&epoch) {
            Some(base) if durable < *base => Err(Rule::Epochs.broken(format!(
                "s{} saves currentEpoch {epoch} before its history: durable {durable}, the epoch \
                 begins after {base}",
                server + 1
            ))),
            _ => Ok(()),
        }
    }

    /// Notes that the history of `epoch` begins where that of its leader `server` ends.
    pub fn note_base(&mut self, cluster: &Cluster, server: usize, epoch: Epoch) {
        let durable = cluster.servers[server].durable;
        // Counter 0 is no transaction: the history is the one that epoch began with.
        let begin = if durable.counter() == 0 { self.bases.get(&durable.epoch()) } else { None };
        self.bases.insert(epoch, begin.copied().unwrap_or(durable));
    }
}

/// A server acknowledges to its leader.
pub fn check_ack(cluster: &Cluster, server: usize, packet: &Packet) -> Result<(), Violation> {
    if packet.known_kind() != Some(PacketKind::Ack) || packet.zxid.counter() == 0 {
        return Ok(());
    }
    let durable = cluster.servers[server].durable;
    if durable < packet.zxid {
        return Err(Rule::AckedIsDurable.broken(format!(
            "s{} acknowledges {}, but its disk has only {durable} for sure",
            server + 1,
            packet.zxid
        )));
    }
    Ok(())
}

/// Checks that a server has found no wrong digest in a transaction.
pub fn check_own_digest(cluster: &Cluster, server: usize) -> Result<(), Violation> {
    let process = cluster.servers[server].process.as_ref();
    match process.and_then(|it| it.shared.state.read().last_digest_mismatch()) {
        None => Ok(()),
        Some(mismatch) => {
            Err(Rule::Digest.broken(format!("s{}: digest mismatch {mismatch:?}", server + 1)))
        }
    }
}

/// Checks that a standalone server shows only durable writes, and returns the last of them.
pub fn check_standalone(
    cluster: &Cluster,
    ledger: &mut Ledger,
    server: usize,
    step: Step,
) -> Result<Zxid, Violation> {
    let durable = cluster.servers[server].durable;
    let zxid = step.zxid;
    if !step.seen.serving {
        // It is saving a restored tree, and has shown at most what was durable before.
        ledger.clients.lives.leads_no_more(server);
        return Ok(durable.min(Zxid(zxid.0 - 1)));
    }
    ledger.committed = ledger.committed.max(zxid);
    if durable < zxid {
        return Err(Rule::AckedIsDurable
            .broken(format!("the server shows {zxid}, and {durable} is on its disk")));
    }
    Ok(zxid)
}

/// Checks that a member that serves has the same tree as all others at that zxid.
pub fn check_digest(
    cluster: &Cluster,
    ledger: &mut Ledger,
    server: usize,
    step: Step,
) -> Result<(), Violation> {
    let Step { zxid, digest, .. } = step;
    let me = &cluster.servers[server];
    // The state itself trusts its digest only once a record has confirmed it.
    let is_verified = me.process.as_ref().is_some_and(|it| it.shared.state.read().is_verified());
    if !step.seen.serving || !is_verified && zxid < me.fuzzy_until {
        return Ok(());
    }
    let known = *ledger.digests.entry(zxid.0).or_insert(Digest { value: digest, server });
    if known.value != digest {
        return Err(Rule::Digest.broken(format!(
            "at {zxid} s{} has digest {digest:x}, s{} has {:x}",
            server + 1,
            known.server + 1,
            known.value
        )));
    }
    Ok(())
}

/// Checks what a member has applied in a step.
pub fn check_deliveries(
    cluster: &Cluster,
    ledger: &mut Ledger,
    summary: &mut Summary,
    server: usize,
    zab: &Zab,
    step: Step,
) -> Result<(), Violation> {
    let Step { before, seen, .. } = step;
    let epoch = zab.epoch();
    let is_me = |id: ServerId| id == server as ServerId + 1;
    let commits_alone =
        zab.members().proposed().is_none() && zab.members().committed().is_quorum(is_me);
    let in_memory = seen.state == ServerState::Observing
        && cluster.plan.features.has(Feature::InMemoryObservers);
    if in_memory && seen.serving && before != seen {
        summary.count_event("in-memory observer serves");
    }
    let deliveries = &mut ledger.deliveries;
    if before.leads() && !seen.leads() && commits_alone {
        // A leader that is a quorum by itself commits whatever becomes durable. If it steps
        // down in the same step, no COMMIT shows that, but its clients have seen the result.
        deliveries.commits(server, cluster.servers[server].durable)?;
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
        _ if !seen.serving || in_memory => deliveries.idle(server),
        (true, leads) => deliveries.delivers(server, zab.applied(), leads)?,
        (false, false) => deliveries.follows(server, zab.applied())?,
        (false, true) => {
            deliveries.leads(server, epoch, zab.applied())?;
            check_new_leader(cluster, ledger, summary, server, epoch)?;
        }
    }
    Ok(())
}

fn check_new_leader(
    cluster: &Cluster,
    ledger: &mut Ledger,
    summary: &mut Summary,
    server: usize,
    epoch: Epoch,
) -> Result<(), Violation> {
    summary.leaders += 1;
    let me = (server, cluster.servers[server].incarnation);
    if let Some(other) = ledger.leaders.insert(epoch, me) {
        return Err(
            Rule::Leadership.broken(format!("epoch {epoch} has two leaders: {other:?} and {me:?}"))
        );
    }
    Ok(())
}

pub fn check_committed(
    cluster: &Cluster,
    ledger: &mut Ledger,
    server: usize,
    zxid: Zxid,
) -> Result<(), Violation> {
    if zxid <= ledger.committed || zxid.counter() == 0 {
        return Ok(());
    }
    ledger.committed = zxid;
    if cluster.awaits_recovery() {
        // It has counted acknowledgements of disks that are lost now.
        return Ok(());
    }
    let durable = |id: ServerId| cluster.servers[(id - 1) as usize].reported_durable() >= zxid;
    let members = ledger.members.until(zxid.0);
    if !members.is_quorum(durable) {
        let who: Vec<_> = members.servers.keys().filter(|id| durable(**id)).collect();
        return Err(Rule::AckedIsDurable.broken(format!(
            "s{} has committed {zxid}, but only {who:?} have it for sure: no quorum",
            server + 1
        )));
    }
    Ok(())
}

/// Checks that a standalone server starts with every write that it has shown. Other writes may be
/// gone, and their zxids may be used again.
pub fn check_standalone_start(
    cluster: &Cluster,
    ledger: &mut Ledger,
    last: Zxid,
) -> Result<(), Violation> {
    let shown = ledger.committed;
    if last < shown {
        return Err(Rule::Durability
            .broken(format!("the server has shown {shown}, and starts with {last}")));
    }
    ledger.deliveries.forget_behind(last);
    follow::follow_start_alone(cluster, ledger, last)
}
