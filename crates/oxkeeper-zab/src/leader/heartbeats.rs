//! The leader sends frequent heartbeats, so that a majority can replace it soon after it fails.
//!
//! Source: `docs/spec/failover.md` 2.

use std::collections::BTreeSet;

use oxkeeper_proto::extensions::NOT_HEARD;
use oxkeeper_proto::failover::{HEARTBEATS_PER_TIMEOUT, Heartbeat};
use oxkeeper_proto::quorum::Packet;
use oxkeeper_proto::{ServerId, Zxid};

use super::Leader;
use crate::core::Core;
use crate::links::{Link, Stage};
use crate::{Failover, LinkId, Output};

/// How long the leader timeout stays raised after a needless election.
const RAISED_FOR_MS: u64 = 600_000;

/// The leader's part of the heartbeats.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Heartbeats {
    /// When the next heartbeats are sent. `None` until an Oxkeeper learner has connected.
    pub next_ms: Option<u64>,
    /// Members that answered no heartbeat when they last joined, or that run Oxkeeper 0.2.0. After
    /// a quick failover they could stay with the old leader, or lead and expire sessions too early.
    members_without: BTreeSet<ServerId>,
    /// The latest [`Leader::quorum_followed_ms`], which is kept when links close.
    followed_ms: Option<u64>,
    /// The [`Link::read_ms`] of the link that was last closed by its learner.
    pub closed_read_ms: Option<u64>,
    /// A timeout that replaces `oxkeeper.leaderTimeout`, and until when it does, in ms.
    raised: Option<(u32, u64)>,
}

fn interval_ms(core: &Core) -> u64 {
    u64::from(core.config.failover.leader_timeout_ms).div_ceil(HEARTBEATS_PER_TIMEOUT)
}

/// Whether the learner answers heartbeats, or is an Oxkeeper server that is not synchronized yet.
fn gets_heartbeats(link: &Link) -> bool {
    link.capabilities.heartbeats || link.capabilities.ensemble_ids && link.stage != Stage::UpToDate
}

impl Leader {
    fn heartbeat(&self, core: &Core) -> Heartbeat {
        let all_have = !self.heartbeats.members_without.iter().any(|id| core.members.contains(*id));
        let timeout_ms = match self.heartbeats.raised {
            _ if !all_have => 0,
            Some((timeout_ms, until_ms)) if core.now_ms < until_ms => timeout_ms,
            _ => core.config.failover.leader_timeout_ms,
        };
        // With slow fsyncs, this server could not rejoin after a short pause before it had lost its
        // clients.
        let timeout_ms =
            if timeout_ms == 0 { 0 } else { timeout_ms.max(core.slow_fsyncs_wait_ms()) };
        Heartbeat { timeout_ms, logs_moves: core.leader.move_records }
    }

    /// See [`crate::Zab::raise_leader_timeout`].
    pub fn raise_timeout(&mut self, core: &Core, timeout_ms: u32) {
        let present_ms = self.heartbeat(core).timeout_ms;
        if 0 < present_ms && present_ms < timeout_ms {
            tracing::info!(
                "An earlier leader was only slow. For {} minutes, this leader is replaced after \
                 a silence of {timeout_ms} ms instead of {present_ms} ms (oxkeeper.leaderTimeout)",
                RAISED_FOR_MS / 60_000
            );
            self.heartbeats.raised = Some((timeout_ms, core.now_ms + RAISED_FOR_MS));
            self.heartbeats.next_ms = Some(core.now_ms);
        }
    }

    /// Remembers when a quorum last followed. Call it before links are removed.
    pub(super) fn note_quorum_contact(&mut self, core: &Core) {
        if self.heartbeats.next_ms.is_some() {
            let followed_ms = self.quorum_followed_ms(core, None).map(|ms| ms.min(core.now_ms));
            self.heartbeats.followed_ms = self.heartbeats.followed_ms.max(followed_ms);
        }
    }

    /// Whether all members take part in replacing a silent leader, and protect their sessions.
    pub fn has_quick_failover(&self, core: &Core) -> bool {
        self.heartbeat(core).timeout_ms > 0
    }

    /// When a quorum last followed, if it may have left because it took this leader for silent.
    pub fn last_followed_ms(&self, core: &Core) -> Option<u64> {
        let followed_ms = self.heartbeats.followed_ms.filter(|_| self.has_quick_failover(core))?;
        // Grants on the election port prove that a learner follows, but do not end its silence.
        let heard_ms = followed_ms.min(self.heartbeats.closed_read_ms.unwrap_or(u64::MAX));
        // The clocks of the followers may run faster than this one.
        let timeout_ms = u64::from(core.config.failover.leader_timeout_ms) * 4 / 5;
        (heard_ms + timeout_ms <= core.now_ms).then_some(followed_ms)
    }

    /// Begins to send heartbeats to a learner that has introduced itself, so that it notices if
    /// this leader goes silent during the synchronization.
    pub(super) fn begin_heartbeats(&mut self, core: &Core, id: LinkId, out: &mut Vec<Output>) {
        if interval_ms(core) > 0 && self.links.get(&id).is_some_and(gets_heartbeats) {
            self.heartbeats.next_ms.get_or_insert(core.now_ms + interval_ms(core));
            self.offer_heartbeats(core, id, out);
        }
    }

    /// Sends a learner a heartbeat. Call it directly before UPTODATE, so that the answer arrives
    /// before the ACK of UPTODATE.
    pub(super) fn offer_heartbeats(&mut self, core: &Core, id: LinkId, out: &mut Vec<Output>) {
        // Only Oxkeeper reports an identity. Apache ZooKeeper would log a warning for the packet.
        let is_oxkeeper = self.links.get(&id).is_some_and(|link| link.capabilities.ensemble_ids);
        if is_oxkeeper && core.config.failover != Failover::default() {
            out.push(Output::to_learner(id, self.heartbeat(core).packet()));
        }
    }

    /// Records whether a learner supports quick failover. Call it on the learner's ACK of UPTODATE.
    pub(super) fn note_heartbeat_support(
        &mut self,
        core: &Core,
        id: LinkId,
        out: &mut Vec<Output>,
    ) {
        let Some(link) = self.links.get(&id).filter(|_| interval_ms(core) > 0) else { return };
        let Some(server) = link.server else { return };
        // Keep only members and connected servers, since a reconfig may make the latter members.
        let is_connected = |id| self.links.values().any(|link| link.server == Some(id));
        self.heartbeats
            .members_without
            .retain(|id| core.members.contains(*id) || is_connected(*id));
        let changed = match link.capabilities.protects_sessions {
            true => self.heartbeats.members_without.remove(&server),
            false => self.heartbeats.members_without.insert(server),
        };
        if changed {
            self.send_heartbeats(self.heartbeat(core), out);
        }
    }

    /// A learner's HEARTBEAT has arrived.
    pub(super) fn on_heartbeat(&mut self, core: &Core, id: LinkId, packet: &Packet) {
        let Some(link) = self.links.get_mut(&id).filter(|_| interval_ms(core) > 0) else { return };
        link.missed_heartbeats = 0;
        link.capabilities.read_heartbeat(packet);
        self.heartbeats.next_ms.get_or_insert(core.now_ms + interval_ms(core));
    }

    fn send_heartbeats(&self, heartbeat: Heartbeat, out: &mut Vec<Output>) {
        for (id, link) in self.links.iter().filter(|(_, link)| gets_heartbeats(link)) {
            // Tell the learner if its answers do not arrive. Otherwise it would never suspect a
            // leader that can send but not receive.
            let is_unheard =
                link.capabilities.heartbeats && HEARTBEATS_PER_TIMEOUT <= link.missed_heartbeats;
            let zxid = if is_unheard { NOT_HEARD } else { Zxid::ZERO };
            out.push(Output::to_learner(*id, Packet { zxid, ..heartbeat.packet() }));
        }
    }

    /// Sends the heartbeats that are due.
    pub(super) fn check_heartbeats(&mut self, core: &Core, out: &mut Vec<Output>) {
        if self.heartbeats.next_ms.is_some_and(|due_ms| due_ms <= core.now_ms) {
            self.heartbeats.next_ms = Some(core.now_ms + interval_ms(core));
            self.links.values_mut().for_each(|link| link.missed_heartbeats += 1);
            self.send_heartbeats(self.heartbeat(core), out);
        }
    }

    /// Tells the remaining learners not to keep clients connected, because the quorum is lost.
    pub fn forbid_hold(&self, core: &Core, out: &mut Vec<Output>) {
        let learners = self.links.iter().filter(|(_, link)| link.capabilities.ensemble_ids);
        for (id, _) in learners.filter(|_| core.leader.move_records) {
            self.links.send(*id, Heartbeat::default().packet(), out);
        }
    }
}
