//! The leader chooses an epoch that is newer than any that a quorum has accepted.
//!
//! Source: `docs/spec/quorum-protocol.md` 9.3, 9.4.

use oxkeeper_proto::identity::EnsembleId;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, Reader, ServerId, Zxid};

use super::{Leader, Wait};
use crate::core::Core;
use crate::error::{CloseReason, Fault, Lost, Misbehaved};
use crate::history::HistorySummary;
use crate::identity::RECOVERY_EPOCH_GAP;
use crate::links::{MAX_EPOCH, Stage, leader_info, learner_info};
use crate::{DiskRequest, LinkId, Output};

impl Leader {
    pub(super) fn on_info(
        &mut self,
        core: &mut Core,
        id: LinkId,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Fault> {
        let info = learner_info(core, packet)?;
        let (server, promised) = (info.server, packet.zxid.epoch());
        // Check this first, so that a server of another ensemble cannot displace a member's link.
        self.links.exchange_identities(core, id, packet, &self.identity, out)?;
        if !self.serving() {
            core.note_expiry_delay(packet);
        }
        for other in self.links.others_of(server, id) {
            self.close(other, CloseReason::ConnectedAgain(server), out);
        }
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.server = Some(server);
        link.observer = packet.known_kind() == Some(PacketKind::ObserverInfo);
        link.promised = promised;
        link.stage = Stage::WaitingForEpoch;
        self.has_recovering_learner |= link.identity.as_ref().is_some_and(|it| it.recovering);
        self.begin_heartbeats(core, id, out);
        if self.wait == Wait::Epoch {
            self.epoch = self.epoch.max(promised + 1);
            if core.members.is_voter(server) {
                self.reported.insert(server);
            }
            self.check_epoch(core, out);
            return Ok(());
        }
        if self.epoch < promised {
            self.on_newer_promise(core, server, promised)?;
        }
        self.send_leader_info(out);
        Ok(())
    }

    /// Handles a learner that has accepted a newer epoch than this leader's, and so cannot follow.
    ///
    /// The leader steps down, so that an election yields a newer epoch. There are two exceptions:
    /// - The learner's history is newer too, as after a quorum has lost its disks. The learner
    ///   would win the election, and this leader's commits would be lost.
    /// - The learner's history is unknown. Its next vote will report it, and it will reconnect.
    pub(super) fn on_newer_promise(
        &mut self,
        core: &mut Core,
        server: ServerId,
        promised: Epoch,
    ) -> Result<(), Lost> {
        let established = Wait::NewLeaderAcks <= self.wait;
        let ours = if established {
            HistorySummary { epoch: i64::from(self.epoch), last: self.proposed }
        } else {
            self.summary
        };
        match core.take_history(server) {
            Some(theirs) if theirs <= ours => {
                core.seen_epoch = core.seen_epoch.max(promised);
                Err(Lost::PromisedNewer { server, theirs: promised, ours: self.epoch })
            }
            // The learner may only have an uncommitted tail, which is no sign of data loss.
            Some(_) if !established => Ok(()),
            Some(theirs) => {
                if core.refuse_newer(server, self.epoch) {
                    tracing::error!(
                        "Refusing server {server}: its history ({theirs}) is newer than that of \
                         this leader ({ours}). Have other members lost their data? Or was that \
                         server restored alone? The ensemble continues without server {server}. \
                         Keep its data directory, which may hold the only copy of committed \
                         writes. See \"Members belong to different ensembles\" in the manual"
                    );
                }
                Ok(())
            }
            None => Ok(()),
        }
    }

    pub(super) fn check_epoch(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        // During a reconfig, a quorum of the new members must report too. They may already use the
        // new configuration, and must not elect another leader with an older epoch.
        if core.members.is_quorum(|id| self.reported.contains(&id)) {
            if self.leads_recovery(core) {
                let skipped = self.epoch.saturating_add(RECOVERY_EPOCH_GAP).min(MAX_EPOCH);
                self.epoch = self.epoch.max(skipped);
            }
            // The learners write the epoch in parallel with this server. Only durable promises
            // count, so an epoch that this server forgets in a crash still has at most one leader.
            self.enter_for_init_limit(core, Wait::EpochAcks);
            self.send_leader_info(out);
            self.save_epoch(core, DiskRequest::SaveAcceptedEpoch(self.epoch), out);
        }
    }

    /// Whether no quorum has connected yet.
    pub fn awaits_learners(&self) -> bool {
        self.wait == Wait::Epoch
    }

    /// Whether the epoch is chosen, but no quorum has acknowledged it yet.
    pub fn awaits_epoch_acks(&self) -> bool {
        self.wait == Wait::EpochAcks
    }

    /// Counts this server's own promise, now that acceptedEpoch is durable.
    pub(super) fn on_accepted_saved(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if self.wait == Wait::EpochAcks {
            self.epoch_acks.insert(core.config.me);
            self.check_epoch_acks(core, out);
        }
    }

    pub(super) fn send_leader_info(&mut self, out: &mut Vec<Output>) {
        if self.wait < Wait::EpochAcks {
            return;
        }
        let packet = leader_info(self.epoch);
        for (id, link) in self.links.iter_mut() {
            if link.stage == Stage::WaitingForEpoch {
                link.stage = Stage::LeaderInfoSent;
                out.push(Output::to_learner(*id, packet.clone()));
            }
        }
    }

    pub(super) fn on_ack_epoch(
        &mut self,
        core: &mut Core,
        id: LinkId,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let data = packet.data.as_deref().unwrap_or_default();
        let current = Reader::new(data)
            .int()
            .map_err(|error| Misbehaved::Malformed { packet: "ACKEPOCH", error })?;
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let server = link.server.unwrap_or_default();
        if self.epoch < link.promised {
            return Err(Misbehaved::BrokenPromise { promised: link.promised, got: self.epoch });
        }
        // A learner with another ensemble id and no transactions is empty, whatever its epoch.
        let other_id = link
            .identity
            .as_ref()
            .is_some_and(|theirs| ![EnsembleId::NONE, self.identity.id].contains(&theirs.id));
        let has_history = current != 0 && !(other_id && packet.zxid <= Zxid::ZERO);
        link.last_zxid = packet.zxid;
        link.capabilities.read_ack_epoch(packet);
        link.stage = Stage::WaitingForSync;
        // Once a quorum has acknowledged the epoch, any newer history is an uncommitted tail.
        let open = self.wait < Wait::NewLeaderAcks;
        if open && current != -1 {
            let theirs = HistorySummary { epoch: i64::from(current as u32), last: packet.zxid };
            if self.summary < theirs {
                self.waits.has_refused = true;
                return Err(Misbehaved::NewerThanLeader { server, theirs, ours: self.summary });
            }
            if core.current > 0 {
                core.note_has_history(server, has_history);
            }
            let lost_data = core.members.voted.has_lost_data(server);
            if packet.zxid != Zxid(-1) && core.members.is_voter(server) && !lost_data {
                self.epoch_acks.insert(server);
            }
        }
        match self.wait {
            Wait::EpochAcks => self.check_epoch_acks(core, out),
            Wait::NewLeaderAcks | Wait::Broadcast => self.synchronize(core, id, None, out),
            _ => {}
        }
        Ok(())
    }

    fn check_epoch_acks(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if core.accepted < self.epoch || !core.members.is_quorum(|id| self.epoch_acks.contains(&id))
        {
            return;
        }
        self.enter_epoch_with_identity(core, out);
        self.save_epoch(core, DiskRequest::SaveCurrentEpoch(self.epoch), out);
        // No learner may adopt an identity that this server could still forget. Nor may a joining
        // voter be the only one in this epoch: it is no candidate, and supports no older history.
        if core.identities.saving > 0 || core.members.proposed().is_some() {
            self.enter_for_init_limit(core, Wait::SavingCurrent);
        } else {
            self.begin_synchronization(core, out);
        }
    }

    /// Counts this server's own ACK of NEWLEADER, now that currentEpoch is durable.
    pub(super) fn on_current_saved(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if self.wait == Wait::SavingCurrent {
            self.begin_synchronization(core, out);
        }
        if self.wait == Wait::NewLeaderAcks {
            self.new_leader_acks.insert(core.config.me);
            self.check_new_leader_acks(core, out);
        }
    }

    /// Synchronizes the learners that have acknowledged the epoch.
    fn begin_synchronization(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        self.enter_for_init_limit(core, Wait::NewLeaderAcks);
        self.proposed = Zxid::new(self.epoch, 0);
        self.establish_members(core, out);
        for id in self.links.at(Stage::WaitingForSync) {
            self.synchronize(core, id, None, out);
        }
    }
}
