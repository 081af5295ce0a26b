//! The leader brings learners up to date, and waits for a quorum of them.
//!
//! Source: `docs/spec/quorum-protocol.md` 10.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::quorum::{Packet, PacketKind};

use super::{Leader, Wait};
use crate::core::Core;
use crate::error::Misbehaved;
use crate::links::{Link, Stage};
use crate::{Effect, LinkId, Output, Proposal};

impl Leader {
    /// Caches more than `commitLogCount` proposals while the log is read for a learner, or while
    /// members may still be joining after the election. Under load these servers would otherwise
    /// need a SNAP, which disconnects their clients. Call this before any commit.
    pub(super) fn keep_history_for_learners(&mut self, core: &mut Core) {
        let has_joined = |server: &_| {
            let is_its = |link: &Link| link.server == Some(*server) && link.forwards();
            *server == core.config.me || self.links.values().any(is_its)
        };
        let mut members = core.members.committed().servers.keys();
        self.holds_end_ms.take_if(|end_ms| *end_ms <= core.now_ms || members.all(has_joined));
        let reads_log = self.links.values().any(|link| link.stage == Stage::ReadingLog);
        core.log.set_extended(reads_log || self.holds_end_ms.is_some());
    }

    /// Continues a synchronization with the proposals that were read from the log on disk.
    pub(super) fn on_log_read(
        &mut self,
        core: &mut Core,
        id: LinkId,
        proposals: Option<Vec<Proposal>>,
        out: &mut Vec<Output>,
    ) {
        if self.links.get(&id).is_some_and(|link| link.stage == Stage::ReadingLog) {
            self.synchronize(core, id, Some(&proposals.unwrap_or_default()), out);
        }
    }

    /// Sends a learner the history and registers it for the broadcast, with no commit in between. A
    /// quorum must have acknowledged the epoch, which makes this server's history authoritative.
    pub(super) fn synchronize(
        &mut self,
        core: &mut Core,
        id: LinkId,
        logged: Option<&[Proposal]>,
        out: &mut Vec<Output>,
    ) {
        assert!(
            Wait::NewLeaderAcks <= self.wait,
            "the history is settled by a quorum of ACKEPOCHs"
        );
        self.links.disregard_unrelated_history(core, id, Some(&self.identity));
        self.match_idle_epochs(core, id);
        if !self.links.send_history(core, id, logged, out) {
            return;
        }
        let Some(link) = self.links.get(&id) else { return };
        if let Some(server) = link.server {
            // Forget the learner's earlier ACKs: it may truncate those proposals, or its disk may
            // have lost them. The proposals are resent, and must be acknowledged again.
            self.acked.remove(&server);
        }
        let forwards = !link.observer;
        // An outstanding reconfig must be sent after NEWLEADER, which would otherwise cancel it.
        let changing = self.serving() && core.members.proposed().is_some();
        if forwards && !changing {
            self.send_outstanding(core, id, out);
        }
        // While serving, NEWLEADER carries the committed configuration, and a pending reconfig goes
        // out as a proposal. Before that, NEWLEADER carries any reconfig that an earlier leader
        // left uncommitted, so that a quorum of ACKs activates it.
        let members = &core.members;
        let config =
            if self.serving() { members.committed() } else { members.last_seen() }.to_string();
        let packet = Packet::with(PacketKind::NewLeader, Zxid::new(self.epoch, 0), config);
        out.push(Output::to_learner(id, packet));
        if forwards && changing {
            self.send_outstanding(core, id, out);
        }
    }

    /// Spares a learner that holds clients a SNAP if only epochs without transactions separate it
    /// from this leader. A leader's last zxid is then the start of its epoch, which is in no log.
    fn match_idle_epochs(&mut self, core: &Core, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let (theirs, ours) = (link.last_zxid, self.summary);
        let has_led_idly = theirs.counter() == 0 && i64::from(theirs.epoch()) <= ours.epoch;
        let is_same = theirs == ours.last || has_led_idly && ours.last < theirs;
        let is_idle = self.committed <= Zxid::new(self.epoch, 0);
        if link.capabilities.holds_clients && Zxid::ZERO < theirs && is_same && is_idle {
            link.last_zxid = core.marks.applied();
        }
    }

    fn send_outstanding(&self, core: &Core, id: LinkId, out: &mut Vec<Output>) {
        let sent = |proposal: &&Proposal| !Self::waits_for_change(core, proposal.zxid);
        for proposal in self.outstanding.iter().take_while(sent) {
            out.push(Output::proposal(id, proposal.clone()));
        }
    }

    pub(super) fn on_new_leader_ack(
        &mut self,
        core: &mut Core,
        id: LinkId,
        zxid: Zxid,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let server = link.server.unwrap_or_default();
        if zxid != Zxid::new(self.epoch, 0) {
            // Older Apache ZooKeeper followers acknowledge proposals before NEWLEADER. Count this
            // ACK, and keep waiting for the ACK of NEWLEADER.
            if !link.observer {
                self.record_ack(core, server, zxid)?;
                self.commit_acknowledged(core, zxid, out);
            }
            return Ok(());
        }
        link.acknowledged();
        // An observer counts too, if an earlier leader's unfinished reconfig makes it a voter.
        if core.members.is_voter(server) {
            self.new_leader_acks.insert(server);
        }
        if self.serving() {
            self.advance_identity(core, out);
            self.up_to_date(core, id, out);
        } else {
            self.check_new_leader_acks(core, out);
        }
        Ok(())
    }

    pub(super) fn check_new_leader_acks(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        // A follower that has disconnected since its ACK may have elected another leader already.
        let acked = |id| self.new_leader_acks.contains(&id) && self.is_alive(core, id);
        let quorum = core.members.is_quorum(acked);
        if self.wait != Wait::NewLeaderAcks || !quorum || core.current < self.epoch {
            return;
        }
        self.enter(Wait::Broadcast);
        assert_eq!(core.current, self.epoch, "currentEpoch is durable before the epoch is served");
        self.committed = Zxid::new(self.epoch, 0);
        core.marks.begin_epoch(self.committed);
        let holds_end_ms = core.expiry_start_ms.max(core.now_ms + core.config.failover.hold_ms);
        self.holds_end_ms = core.leader.move_records.then_some(holds_end_ms);
        // Announce the ensemble id before UPTODATE and before any proposal, so that each server
        // stores the id before it logs a transaction of this epoch.
        self.advance_identity(core, out);
        self.complete_change(core, out);
        core.serve(self.epoch, true, out);
        for id in self.links.at(Stage::Acknowledged) {
            self.up_to_date(core, id, out);
        }
    }

    /// Sends UPTODATE. A quorum, with or without this learner, has made the history durable.
    pub(super) fn up_to_date(&mut self, core: &Core, id: LinkId, out: &mut Vec<Output>) {
        assert!(self.serving(), "nobody serves an epoch before its leader");
        self.offer_heartbeats(core, id, out);
        let old_link_ends_at = self.continue_old_link(core, id, out);
        self.links.up_to_date(core, id, old_link_ends_at, out);
    }

    /// If a member returns with its clients, gives their sessions to its new link. Returns the last
    /// zxid that can belong to a request from the old link, which is closed by now.
    fn continue_old_link(
        &mut self,
        core: &Core,
        new: LinkId,
        out: &mut Vec<Output>,
    ) -> Option<Zxid> {
        let link = self.links.get(&new)?;
        let server = link.server?;
        // A connected server that is no member may become one without a new link.
        self.last_links
            .retain(|id, last| core.members.contains(*id) || self.links.get(last).is_some());
        let continues = link.capabilities.holds_clients && core.members.contains(server);
        let old = self.last_links.insert(server, new).filter(|_| continues)?;
        out.push(Output::Replica(Effect::Rejoined { old, new }));
        Some(self.proposed)
    }
}
