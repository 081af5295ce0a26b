//! From UPTODATE on, the learner logs proposals, applies commits and forwards requests.
//!
//! Source: `docs/spec/quorum-protocol.md` 11.4, 11.5.

use oxkeeper_proto::failover::CONFIRMATION;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use super::{Learner, ObserverMaster, Step};
use crate::core::Core;
use crate::links::SyncFor;
use crate::{Effect, Misbehaved, Output, Proposal, is_receipt};

impl Learner {
    /// Handles UPTODATE: begins to serve, and logs and commits what was queued until now.
    pub(super) fn on_up_to_date(
        &mut self,
        core: &mut Core,
        epoch: Epoch,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        assert_eq!(core.current, epoch, "currentEpoch is durable before the epoch is served");
        assert!(!core.has_unsaved_tree, "the history is durable before it is served");
        if let Some(config) = self.announced.take()
            && !self.awaits_commit(Zxid(config.version))
        {
            core.activate_members(config, None, out);
        }
        out.push(Output::to_leader(core.leader.ack_up_to_date(epoch)));
        self.step = Step::Broadcast;
        // A fuzzy snapshot was made before UPTODATE, so it holds nothing beyond the proposals
        // received so far. Their commits may come after UPTODATE.
        let snapshot_end = core.fuzzy.then_some(self.last_seen);
        // The counter is 0 if the leader has not proposed anything.
        let old_link_end = core.leader.old_link_ends_at.filter(|zxid| zxid.counter() != 0);
        self.exact_at = snapshot_end.max(old_link_end);
        if self.exact_at.is_some() {
            core.note_voters(out);
        } else {
            core.serve(epoch, false, out);
        }
        for proposal in std::mem::take(&mut self.unlogged) {
            self.log(core, proposal, out);
        }
        for zxid in std::mem::take(&mut self.commits) {
            self.commit(core, zxid, None, out)?;
        }
        match self.exact_at {
            Some(_) => self.serve_if_exact(core, out),
            None => self.serve_observers(core, out),
        }
        Ok(())
    }

    /// Begins to serve once all commits up to `exact_at` are applied.
    pub(super) fn serve_if_exact(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if self.exact_at.take_if(|zxid| *zxid <= core.marks.applied()).is_some() {
            core.serve(self.epoch, false, out);
            self.serve_observers(core, out);
        }
    }

    fn serve_observers(&mut self, core: &Core, out: &mut Vec<Output>) {
        if core.config.observers.masters && !self.observer {
            let identity = self.leader_identity.clone().unwrap_or_default();
            self.observers = Some(Box::new(ObserverMaster::new(core, self.epoch, identity, out)));
        }
    }

    /// Whether `zxid` is proposed but not committed. Apache ZooKeeper's NEWLEADER may carry an
    /// uncommitted reconfig, and activating that early would bypass the old members' quorum.
    fn awaits_commit(&self, zxid: Zxid) -> bool {
        self.unlogged.iter().skip(self.commits.len()).any(|proposal| proposal.zxid == zxid)
    }

    /// Sends a request to the leader, or drops it if this learner does not serve yet.
    pub fn forward(&mut self, core: &Core, packet: Packet, out: &mut Vec<Output>) {
        if self.serving() {
            self.uplink.send(core, packet, out);
        }
    }

    /// Forwards the sync of a local client.
    pub fn local_sync(&mut self, core: &Core, packet: Packet, out: &mut Vec<Output>) {
        if let Some(observers) = &mut self.observers {
            observers.local_sync();
        }
        self.forward(core, packet, out);
    }

    fn log(&mut self, core: &mut Core, proposal: Proposal, out: &mut Vec<Output>) {
        if !self.observer {
            self.unacked.push_back(proposal.zxid);
        }
        self.pending.push_back(proposal.clone());
        core.append(proposal, out);
    }

    /// Commits the oldest pending proposal. For a reconfig, `new_leader` is its designated leader.
    fn commit(
        &mut self,
        core: &mut Core,
        zxid: Zxid,
        new_leader: Option<ServerId>,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let Some(proposal) = self.pending.pop_front_if(zxid) else {
            let oldest = self.pending.front().map(|proposal| proposal.zxid);
            return Err(Misbehaved::CommitOutOfOrder { oldest, got: zxid });
        };
        match &mut self.observers {
            None => core.apply(proposal, out),
            Some(observers) => {
                core.log.set_extended(core.now_ms < observers.holds_end_ms);
                core.apply(proposal.clone(), out);
                observers.committed(core, proposal, new_leader, out);
            }
        }
        Ok(())
    }

    pub(super) fn on_broadcast(
        &mut self,
        core: &mut Core,
        packet: Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        use PacketKind::*;
        let Some(kind) = packet.known_kind() else { return Ok(()) };
        match kind {
            Proposal if !self.observer => {
                let proposal = self.proposal(core, packet.zxid, packet.data, out)?;
                self.log(core, proposal, out);
            }
            Commit if !self.observer => {
                while core.leader.cumulative_acks
                    && let Some(earlier) = self.pending.front().map(|proposal| proposal.zxid)
                    && earlier < packet.zxid
                {
                    self.commit(core, earlier, None, out)?;
                }
                self.commit(core, packet.zxid, None, out)?;
            }
            CommitAndActivate if !self.observer => {
                let leader = Self::activate(core, &packet, self.pending.front(), out)?;
                self.commit(core, packet.zxid, leader, out)?;
            }
            Inform | InformAndActivate if self.observer => {
                let proposal = self.read_inform(core, &packet, out)?;
                self.log(core, proposal, out);
                self.commit(core, packet.zxid, None, out)?;
            }
            Ping if packet.data.as_deref() == Some(CONFIRMATION) => {
                out.push(Output::to_leader(Packet::bare(Ping, packet.zxid)));
            }
            Ping => out.push(Output::Replica(Effect::Pinged(packet.zxid))),
            Revalidate if is_receipt(&packet) => self.uplink.on_receipt(core, out),
            Revalidate => {
                out.push(Output::Replica(Effect::Revalidated(packet.data.unwrap_or_default())));
            }
            Sync => match &mut self.observers {
                None => SyncFor::Local.done(out),
                Some(observers) => observers.synced(out),
            },
            Turned => {
                out.push(Output::Replica(Effect::SessionsMoved(packet.data.unwrap_or_default())));
            }
            Handover => {
                out.push(Output::to_leader(Packet::bare(Handover, packet.zxid)));
            }
            // These are meant for the other kind of learner, for a leader, or for another phase.
            Proposal | Commit | CommitAndActivate | Inform | InformAndActivate | Request | Ack
            | NewLeader | FollowerInfo | UpToDate | Diff | Trunc | Snap | ObserverInfo
            | LeaderInfo | AckEpoch | Identity | Heartbeat => {}
        }
        Ok(())
    }
}
