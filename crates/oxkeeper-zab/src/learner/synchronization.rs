//! The learner copies the leader's history, from DIFF, TRUNC or SNAP to the ACK of NEWLEADER.
//!
//! Source: `docs/spec/quorum-protocol.md` 10.7, 10.8.

use bytes::{Buf, Bytes};
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::extensions::UNSOLICITED;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use super::{Learner, Step, SyncKind, unexpected};
use crate::core::Core;
use crate::error::Misbehaved;
use crate::queue::QueueSize;
use crate::{DiskRequest, HistoryRelation, Output, Proposal};

impl Learner {
    pub(super) fn on_first(
        &mut self,
        core: &mut Core,
        epoch: Epoch,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        self.next_report_ms = core.now_ms + core.config.tick_ms / 2;
        match packet.known_kind() {
            // A leader without any transaction takes the request for a snapshot for an empty
            // history. The next attempt asks in a way that it understands.
            Some(PacketKind::Diff) if core.needs_snapshot && packet.zxid == Zxid::ZERO => {
                let (epoch, ours) = (core.current, core.marks.applied());
                return Err(Misbehaved::BehindLearner { epoch, theirs: Zxid::ZERO, ours });
            }
            Some(PacketKind::Diff | PacketKind::Trunc) if core.wants_snapshot() => {
                return Err(unexpected("waiting for SNAP", packet));
            }
            Some(PacketKind::Diff) => {
                self.sync = Some(SyncKind::Diff);
                self.last_seen = core.marks.applied();
                self.step = Step::Synchronizing { epoch, memory: false };
            }
            Some(PacketKind::Snap) => {
                self.within_epoch(packet.zxid)?;
                self.sync = Some(SyncKind::Snap);
                self.step = Step::Receiving { epoch, zxid: packet.zxid };
            }
            Some(PacketKind::Trunc) => {
                self.within_epoch(packet.zxid)?;
                self.sync = Some(SyncKind::Trunc);
                self.step = Step::Truncating { epoch, zxid: packet.zxid };
                core.replacing(self.lineage(core), out);
                core.disk(DiskRequest::Truncate(packet.zxid), out);
            }
            // A leader may begin to ping before the synchronization.
            Some(PacketKind::Ping) => {}
            _ => return Err(unexpected("waiting for DIFF, TRUNC or SNAP", packet)),
        }
        Ok(())
    }

    /// Tells the leader that more of the history has arrived. A proxy between the two can hold
    /// megabytes that the leader counts as sent. Apache ZooKeeper would close the link for this
    /// ping.
    pub fn report_progress(&mut self, core: &Core, out: &mut Vec<Output>) {
        let is_arriving = matches!(self.step, Step::Receiving { .. } | Step::Synchronizing { .. });
        if is_arriving && self.leader_identity.is_some() && self.next_report_ms <= core.now_ms {
            self.next_report_ms = core.now_ms + core.config.tick_ms / 2;
            out.push(Output::to_leader(Packet::bare(PacketKind::Ping, UNSOLICITED)));
        }
    }

    /// Whether the stream after a SNAP packet is arriving.
    pub fn receives_snapshot(&self) -> bool {
        matches!(self.step, Step::Receiving { .. })
    }

    /// Installs the snapshot once its stream is complete.
    pub fn on_snapshot_received(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        self.heard(core);
        if let Step::Receiving { epoch, zxid } = self.step {
            if !core.is_in_memory() || self.lineage(core) == HistoryRelation::Foreign {
                core.replacing(self.lineage(core), out);
            }
            core.install_snapshot(zxid, out);
            core.fuzzy = true;
            self.last_seen = zxid;
            self.step = Step::Synchronizing { epoch, memory: true };
        }
    }

    /// Whether the history still goes beyond the zxid of the leader's TRUNC, or ends before it
    /// because the log is damaged.
    pub(super) fn has_failed_to_truncate(&self, core: &Core) -> bool {
        let Step::Truncating { zxid, .. } = self.step else { return false };
        let last = core.marks.applied();
        zxid < last || (last < zxid && core.lost_tail.is_some())
    }

    /// Handles the buffered packets, now that the log is truncated. The rest is like a DIFF.
    pub(super) fn on_truncated(
        &mut self,
        core: &mut Core,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        if let Step::Truncating { epoch, zxid } = self.step {
            if core.marks.applied() != zxid {
                // This log lacks the TRUNC's zxid. Reconnect, and report the new last zxid.
                return Err(Misbehaved::Gap { previous: core.marks.applied(), got: zxid });
            }
            self.last_seen = core.marks.applied();
            self.step = Step::Synchronizing { epoch, memory: false };
            self.buffered_size = QueueSize::default();
            for packet in std::mem::take(&mut self.buffered) {
                self.on_packet(core, packet, out)?;
            }
        }
        Ok(())
    }

    /// Decodes a proposal and checks that it continues the history. After a reconfig proposal,
    /// decisions also need a quorum of the new members.
    pub(super) fn proposal(
        &mut self,
        core: &mut Core,
        zxid: Zxid,
        data: Option<Bytes>,
        out: &mut Vec<Output>,
    ) -> Result<Proposal, Misbehaved> {
        let proposal = Proposal::from_wire(zxid, data.unwrap_or_default())?;
        self.within_epoch(zxid)?;
        let (previous, got) = (self.last_seen, zxid);
        if !got.may_follow(previous) {
            return Err(Misbehaved::Gap { previous, got });
        }
        self.last_seen = zxid;
        core.propose_members(&proposal, out);
        Ok(proposal)
    }

    /// For COMMITANDACTIVATE and INFORMANDACTIVATE, activates the configuration in `proposal` and
    /// returns its leader. Call it before applying the proposal. The role is adapted afterwards.
    pub(super) fn activate(
        core: &mut Core,
        packet: &Packet,
        proposal: Option<&Proposal>,
        out: &mut Vec<Output>,
    ) -> Result<Option<ServerId>, Misbehaved> {
        let activates = [PacketKind::CommitAndActivate, PacketKind::InformAndActivate];
        let Some(config) = packet
            .known_kind()
            .filter(|kind| activates.contains(kind))
            .and(proposal.filter(|proposal| proposal.zxid == packet.zxid))
            .and_then(Proposal::members)
        else {
            return Ok(None);
        };
        let data = packet.data.as_deref().unwrap_or_default();
        let leader = data.first_chunk().ok_or_else(|| unexpected("applying a reconfig", packet))?;
        let leader = Some(ServerId::from_be_bytes(*leader));
        core.activate_members(config, leader, out);
        Ok(leader)
    }

    /// Fails if the zxid is negative, or beyond the epoch that the leader has announced.
    pub(super) fn within_epoch(&self, got: Zxid) -> Result<(), Misbehaved> {
        if got.0 < 0 || self.epoch < got.epoch() {
            return Err(Misbehaved::BeyondEpoch { epoch: self.epoch, got });
        }
        Ok(())
    }

    /// Decodes INFORM or INFORMANDACTIVATE, and activates the configuration of the latter.
    pub(super) fn read_inform(
        &mut self,
        core: &mut Core,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<Proposal, Misbehaved> {
        let mut data = packet.data.clone().unwrap_or_default();
        // The id of the designated leader precedes the transaction.
        if packet.known_kind() == Some(PacketKind::InformAndActivate) {
            data.try_get_i64().map_err(|_| unexpected("reading INFORMANDACTIVATE", packet))?;
        }
        let proposal = self.proposal(core, packet.zxid, Some(data), out)?;
        Self::activate(core, packet, Some(&proposal), out)?;
        Ok(proposal)
    }

    /// Handles a packet between SNAP and NEWLEADER. Commits bypass the log, because a
    /// snapshot is saved at NEWLEADER.
    pub(super) fn on_memory_mode(
        &mut self,
        core: &mut Core,
        epoch: Epoch,
        packet: Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        match packet.known_kind() {
            // The snapshot is fuzzy, so it may contain proposals that were queued meanwhile.
            Some(PacketKind::Proposal | PacketKind::Inform | PacketKind::InformAndActivate)
                if packet.zxid <= core.marks.applied() && self.unlogged.is_empty() => {}
            Some(PacketKind::Proposal) => {
                let proposal = self.proposal(core, packet.zxid, packet.data, out)?;
                self.unlogged.push_back(proposal);
            }
            Some(PacketKind::Commit | PacketKind::CommitAndActivate) => {
                Self::activate(core, &packet, self.unlogged.front(), out)?;
                if let Some(proposal) = self.unlogged.pop_front_if(packet.zxid) {
                    core.apply_unlogged(proposal, out);
                } else if core.marks.applied() < packet.zxid {
                    let oldest = self.unlogged.front().map(|proposal| proposal.zxid);
                    return Err(Misbehaved::CommitOutOfOrder { oldest, got: packet.zxid });
                }
            }
            Some(PacketKind::Inform | PacketKind::InformAndActivate) => {
                if let Some(oldest) = self.unlogged.front() {
                    let oldest = Some(oldest.zxid);
                    return Err(Misbehaved::CommitOutOfOrder { oldest, got: packet.zxid });
                }
                let proposal = self.read_inform(core, &packet, out)?;
                core.apply_unlogged(proposal, out);
            }
            Some(PacketKind::NewLeader) => {
                self.on_announced(core, &packet, out)?;
                if core.is_in_memory() {
                    self.save_current(core, epoch, out);
                } else if core.damaged.is_some() {
                    self.step = Step::SavingHistory { epoch, snapshot: true };
                    self.adopt_identity(core, out);
                    core.disk(DiskRequest::ReplaceDamaged(epoch), out);
                } else {
                    self.step = Step::SavingHistory { epoch, snapshot: true };
                    core.prepare_current(epoch, out);
                    core.disk(DiskRequest::SaveSnapshot, out);
                }
            }
            Some(PacketKind::Ping) | None => {}
            _ => return Err(unexpected("synchronizing", &packet)),
        }
        Ok(())
    }

    /// Queues the proposals and commits that follow DIFF, TRUNC or NEWLEADER, to be logged later.
    /// `new_leader` holds the leader's epoch until NEWLEADER arrives, and is `None` afterwards.
    pub(super) fn on_log_mode(
        &mut self,
        core: &mut Core,
        new_leader: Option<Epoch>,
        packet: Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        match (packet.known_kind(), new_leader) {
            (Some(PacketKind::Proposal), _) => {
                let proposal = self.proposal(core, packet.zxid, packet.data, out)?;
                self.unlogged.push_back(proposal);
            }
            (Some(PacketKind::Commit | PacketKind::CommitAndActivate), _) => {
                let next = self.unlogged.get(self.commits.len());
                Self::activate(core, &packet, next, out)?;
                let next = next.map(|proposal| proposal.zxid);
                if next == Some(packet.zxid) {
                    self.commits.push_back(packet.zxid);
                } else if core.marks.applied() < packet.zxid {
                    return Err(Misbehaved::CommitOutOfOrder { oldest: next, got: packet.zxid });
                }
            }
            (Some(PacketKind::Inform | PacketKind::InformAndActivate), _) => {
                if self.commits.len() != self.unlogged.len() {
                    let oldest = self.unlogged.get(self.commits.len()).map(|first| first.zxid);
                    return Err(Misbehaved::CommitOutOfOrder { oldest, got: packet.zxid });
                }
                let proposal = self.read_inform(core, &packet, out)?;
                self.commits.push_back(proposal.zxid);
                self.unlogged.push_back(proposal);
            }
            (Some(PacketKind::NewLeader), Some(epoch)) => {
                self.on_announced(core, &packet, out)?;
                self.step = Step::SavingHistory { epoch, snapshot: false };
                self.log_committed(core, out);
                self.on_flushed(core, out);
            }
            (Some(PacketKind::Ping) | None, _) => {}
            _ => return Err(unexpected("synchronizing", &packet)),
        }
        Ok(())
    }

    /// Records the configuration in NEWLEADER, which the leader uses or is about to activate.
    fn on_announced(
        &mut self,
        core: &mut Core,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let data = packet.data.as_deref().unwrap_or_default();
        if data.len() <= 1 || !core.members.is_dynamic() {
            return Ok(());
        }
        let text = std::str::from_utf8(data).ok();
        let config = text.and_then(|text| EnsembleConfig::parse(text).ok());
        let config = config.ok_or(Misbehaved::UnreadableMembers(packet.zxid))?;
        core.announce_members(config.clone(), out);
        self.announced = Some(config);
        Ok(())
    }

    /// Logs and applies the committed proposals. An epoch is written to `currentEpoch.tmp` only
    /// after all proposals of earlier epochs, as Apache ZooKeeper trusts that file after a crash.
    fn log_committed(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        let mut announced = core.current;
        while self.commits.pop_front().is_some() {
            let Some(proposal) = self.unlogged.pop_front() else { break };
            if announced < proposal.zxid.epoch() {
                announced = proposal.zxid.epoch();
                core.prepare_current(announced, out);
            }
            core.append(proposal.clone(), out);
            core.apply(proposal, out);
        }
    }

    /// After a flush, continues the synchronization or acknowledges the durable proposals.
    pub(super) fn on_flushed(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        match self.step {
            Step::SavingHistory { epoch, snapshot: false } if core.marks.all_flushed() => {
                self.save_current(core, epoch, out);
            }
            Step::Broadcast => {
                let flushed = core.marks.flushed();
                while let Some(zxid) = self.unacked.pop_front_if(|zxid| *zxid <= flushed) {
                    let next = self.unacked.front();
                    // A cumulative ACK of the next proposal covers this one too.
                    let covered =
                        core.leader.cumulative_acks && next.is_some_and(|next| *next <= flushed);
                    if !covered {
                        out.push(Output::to_leader(Packet::bare(PacketKind::Ack, zxid)));
                    }
                }
            }
            _ => {}
        }
    }

    /// Continues once the snapshot of the synchronized tree is durable.
    pub(super) fn on_snapshot_saved(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if let Step::SavingHistory { epoch, snapshot: true } = self.step {
            self.save_current(core, epoch, out);
        }
    }

    /// Saves currentEpoch. The history of that epoch must be durable already.
    pub(super) fn save_current(&mut self, core: &mut Core, epoch: Epoch, out: &mut Vec<Output>) {
        assert!(core.current <= epoch, "no leader of an older epoch is followed");
        if core.is_in_memory() {
            let is_foreign = self.lineage(core) == HistoryRelation::Foreign;
            if core.members.is_voter(core.config.me) || is_foreign {
                // This observer must write a snapshot after all. Either a pending reconfig makes it
                // a voter, or its files must be set aside before the leader's identity is saved.
                self.step = Step::SavingHistory { epoch, snapshot: true };
                return core.keep_on_disk(epoch, out);
            }
            core.complete_in_memory(epoch);
        }
        self.adopt_identity(core, out);
        self.step = Step::SavingCurrent { epoch };
        // Saving the epoch also tells the disk that no transaction is missing any more.
        if core.current == epoch && (core.lost_tail.is_none() || core.is_in_memory()) {
            return self.on_current_saved(core, epoch, out);
        }
        core.disk(DiskRequest::SaveCurrentEpoch(epoch), out);
    }

    /// Acknowledges NEWLEADER, now that the history and currentEpoch are durable.
    pub(super) fn on_current_saved(
        &mut self,
        core: &mut Core,
        saved: Epoch,
        out: &mut Vec<Output>,
    ) {
        if let Step::SavingCurrent { epoch } = self.step
            && epoch == saved
        {
            core.lost_tail = None;
            self.limit_ms = core.ticks_ms(core.config.sync_limit);
            out.push(Output::to_leader(Packet::bare(PacketKind::Ack, Zxid::new(epoch, 0))));
            self.step = Step::Acknowledged { epoch };
        }
    }
}
