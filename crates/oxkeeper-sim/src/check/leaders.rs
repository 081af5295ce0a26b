//! Derives from a leader's packets when it may delay the expiry of a session.
//!
//! A leader knows these reasons too, but a checker that asked it would excuse its mistakes.

use std::collections::{BTreeMap, VecDeque};

use oxkeeper_proto::extensions::UNSOLICITED;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{ServerId, Zxid};

use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::net::ConnId;

/// A proposal counts towards a burst for this many ms, or for a tick if that is shorter.
const BURST_MS: u64 = 500;

/// The observations of each leader's current role. Times are in ms on that leader's clock.
#[derive(Debug, Default)]
pub struct Leaders(BTreeMap<usize, Leader>);

#[derive(Debug, Default)]
struct Leader {
    links: BTreeMap<ConnId, Pings>,
    /// When a quorum is last known to have followed. `None` if it must be computed again.
    followed_ms: Option<u64>,
    /// The proposals that are uncommitted or belong to a burst, oldest first.
    proposals: VecDeque<Proposed>,
    proposed_bytes: usize,
    /// The last proposal that ends a session, or is a step of that.
    last_close: Zxid,
}

#[derive(Debug)]
struct Proposed {
    zxid: Zxid,
    at_ms: u64,
    bytes: usize,
}

/// The pings on one link since UPTODATE, which counts as the first.
#[derive(Debug)]
struct Pings {
    server: ServerId,
    unanswered_ms: VecDeque<u64>,
    /// When the last answered one was sent.
    answered_ms: Option<u64>,
}

impl Leaders {
    /// Forgets a role that has ended.
    pub fn end_role(&mut self, server: usize) {
        self.0.remove(&server);
    }

    /// A leader sends UPTODATE to the server `learner`.
    pub fn up_to_date(&mut self, server: usize, link: ConnId, learner: ServerId, now_ms: u64) {
        let pings = Pings { server: learner, unanswered_ms: [now_ms].into(), answered_ms: None };
        self.0.entry(server).or_default().links.insert(link, pings);
    }

    /// Whether a leader has sent UPTODATE on this link.
    pub fn is_up_to_date(&self, server: usize, link: ConnId) -> bool {
        self.0.get(&server).is_some_and(|leader| leader.links.contains_key(&link))
    }

    /// When a leader made its oldest proposal after `applied`.
    pub fn oldest_proposal_ms(&self, server: usize, applied: Zxid) -> Option<u64> {
        self.0.get(&server)?.proposals.iter().find(|it| applied < it.zxid).map(|it| it.at_ms)
    }

    /// A server sends a PING to a learner.
    pub fn pings(&mut self, server: usize, link: ConnId, now_ms: u64) {
        if let Some(pings) = self.0.get_mut(&server).and_then(|it| it.links.get_mut(&link)) {
            pings.unanswered_ms.push_back(now_ms);
        }
    }

    /// A leader takes a packet from a learner.
    pub fn receives(&mut self, server: usize, link: ConnId, packet: &Packet) {
        let Some(leader) = self.0.get_mut(&server) else { return };
        let Some(pings) = leader.links.get_mut(&link) else { return };
        let is_answer = match (packet.known_kind(), pings.answered_ms) {
            (Some(PacketKind::Ack), None) => packet.zxid.counter() == 0,
            (Some(PacketKind::Ping), Some(_)) => packet.zxid != UNSOLICITED,
            _ => false,
        };
        if is_answer {
            pings.answered_ms = pings.unanswered_ms.pop_front().or(pings.answered_ms);
            leader.followed_ms = None;
        }
    }

    /// A leader proposes a transaction.
    pub fn proposes(&mut self, server: usize, zxid: Zxid, now_ms: u64, bytes: usize, closes: bool) {
        let leader = self.0.entry(server).or_default();
        leader.proposals.push_back(Proposed { zxid, at_ms: now_ms, bytes });
        leader.proposed_bytes += bytes;
        if closes {
            leader.last_close = zxid;
        }
    }
}

/// When the leader sent the newest ping that a quorum has answered, or `u64::MAX` if it is a
/// quorum by itself.
pub(super) fn quorum_followed_ms(cluster: &Cluster, ledger: &mut Ledger, server: usize) -> u64 {
    let leader = ledger.leader_roles.0.entry(server).or_default();
    if let Some(ms) = leader.followed_ms.filter(|ms| *ms != u64::MAX) {
        return ms;
    }
    let answers = leader.links.values().filter_map(|it| Some((it.server, it.answered_ms?)));
    let answers: Vec<_> = answers.chain([(server as ServerId + 1, u64::MAX)]).collect();
    let had_quorum = |at_ms: &u64| {
        ledger.can_agree(cluster, |id| answers.iter().any(|it| it.0 == id && *at_ms <= it.1))
    };
    let followed_ms = answers.iter().map(|it| it.1).filter(had_quorum).max().unwrap_or(0);
    ledger.leader_roles.0.entry(server).or_default().followed_ms = Some(followed_ms);
    followed_ms
}

/// Whether the leader has a reason to hold proposals back: its recent ones fill a quarter of a
/// queue, or a session is being closed. It has committed everything up to `applied`.
pub(super) fn may_hold_back(
    cluster: &Cluster,
    ledger: &mut Ledger,
    server: usize,
    now_ms: u64,
    applied: Zxid,
) -> bool {
    let leader = ledger.leader_roles.0.entry(server).or_default();
    let period_ms = BURST_MS.min(cluster.plan.tick_ms);
    let is_past = |it: &mut Proposed| it.zxid <= applied && it.at_ms + period_ms < now_ms;
    while let Some(past) = leader.proposals.pop_front_if(is_past) {
        leader.proposed_bytes -= past.bytes;
    }
    // With little memory, a single proposal can fill a queue.
    let has_little_memory =
        [Feature::Guard, Feature::SmallDisks].iter().any(|it| cluster.plan.features.has(*it));
    let limit = if has_little_memory { 0 } else { cluster.plan.shape.limits.queued_bytes / 4 };
    limit < leader.proposed_bytes
        || applied < leader.last_close
        || ledger.clients.lives.closes_in_steps(server)
}
