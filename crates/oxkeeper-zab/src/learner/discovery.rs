//! The learner reports its epoch, and accepts the epoch of the leader.
//!
//! Source: `docs/spec/quorum-protocol.md` 9.2.

use oxkeeper_proto::quorum::{LearnerInfo, PROTOCOL_VERSION, Packet, PacketKind, ack_epoch_data};
use oxkeeper_proto::{Encode, Epoch, Zxid};

use super::{Learner, Step, unexpected};
use crate::capabilities::holds_clients_marker;
use crate::core::Core;
use crate::links::MAX_EPOCH;
use crate::{DiskRequest, Misbehaved, Output};

impl Learner {
    /// Sends FOLLOWERINFO or OBSERVERINFO on the new connection.
    pub fn on_connected(&mut self, core: &Core, out: &mut Vec<Output>) {
        if self.step != Step::Connecting {
            return;
        }
        self.heard(core);
        let info = LearnerInfo {
            server: core.config.me,
            protocol: PROTOCOL_VERSION,
            config_version: core.members.committed().version,
        };
        let kind = if self.observer { PacketKind::ObserverInfo } else { PacketKind::FollowerInfo };
        let mut data = info.to_bytes();
        if let Some(identity) = core.identities.claim() {
            identity.encode(&mut data);
        }
        let mut packet = Packet::with(kind, Zxid::new(core.accepted, 0), data);
        packet.auth = core.expiry_delay_marker().map(|marker| vec![marker].into());
        out.push(Output::to_leader(packet));
        self.step = Step::LeaderInfo;
    }

    pub(super) fn on_leader_info(
        &mut self,
        core: &mut Core,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        if packet.known_kind() != Some(PacketKind::LeaderInfo) {
            return Err(unexpected("waiting for LEADERINFO", packet));
        }
        let epoch = packet.zxid.epoch();
        if MAX_EPOCH < epoch {
            return Err(unexpected("waiting for LEADERINFO", packet));
        }
        self.check_leader_identity(core)?;
        self.check_origin(core, epoch, out)?;
        if epoch < core.accepted {
            // An observer master may not have heard of the new leader yet.
            if self.master.is_none() {
                self.log_newer_history(core, epoch);
            }
            return Err(Misbehaved::OldEpoch { accepted: core.accepted, got: epoch });
        }
        self.epoch = epoch;
        if epoch == core.accepted || core.damaged.is_some() {
            // No new promise is saved, so this ACKEPOCH must not count for the quorum.
            self.ack_epoch(core, epoch, None, out)?;
        } else {
            // The servers whose ACKEPOCH counts must together hold all acknowledged proposals. If
            // this log has lost some, send no currentEpoch, so that this ACKEPOCH does not count.
            let current = core.lost_tail.is_none().then_some(core.claimed_history().0);
            self.step = Step::SavingAccepted { epoch, current };
            core.disk(DiskRequest::SaveAcceptedEpoch(epoch), out);
        }
        Ok(())
    }

    /// Logs an error if this server's history, not only its acceptedEpoch, is newer than `epoch`.
    fn log_newer_history(&self, core: &mut Core, epoch: Epoch) {
        let (leader, me) = (self.leader, core.config.me);
        if epoch < core.claimed_history().0 && core.refuse_newer(leader, epoch) {
            tracing::error!(
                "Refusing to follow leader {leader}: its epoch {epoch:#x} is older than the \
                 history of this server {me} (epoch {:#x}, last zxid {}, accepted epoch {:#x}). \
                 Have other members lost their data? Or was this server restored alone? Keep this \
                 server's data directory, which may hold the only copy of committed writes. See \
                 \"Members belong to different ensembles\" in the manual",
                core.current,
                core.marks.applied(),
                core.accepted
            );
        }
    }

    fn ack_epoch(
        &mut self,
        core: &Core,
        epoch: Epoch,
        current: Option<Epoch>,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        self.check_leader(core, current)?;
        let data = ack_epoch_data(current);
        let last = match core.wants_snapshot() {
            // A leader without any transaction answers zxid 0 with a DIFF. Zxid -1 gets a snapshot,
            // but is reported only in an ACKEPOCH that would not count for the quorum anyway.
            true if current.is_none() && self.vote.zxid == Zxid::ZERO => Zxid(-1),
            true => Zxid::ZERO,
            false => core.claimed_history().1,
        };
        let mut packet = Packet::with(PacketKind::AckEpoch, last, data);
        if core.clients.may_stay_in(epoch) && core.now_ms < core.hold_ends_ms {
            packet.auth = Some(vec![holds_clients_marker()].into());
        }
        out.push(Output::to_leader(packet));
        self.step = Step::FirstPacket { epoch };
        Ok(())
    }

    /// Refuses a leader whose history is older than this server's. The leader cannot notice that
    /// itself if this server reports zxid 0 to get a snapshot. The check is skipped if `counts` is
    /// `None` (this ACKEPOCH does not count), or if the leader's vote already names its new epoch.
    fn check_leader(&self, core: &Core, counts: Option<Epoch>) -> Result<(), Misbehaved> {
        let (theirs, ours) = (self.vote.zxid, core.marks.applied());
        let behind = self.vote.peer_epoch == i64::from(core.current) && theirs < ours;
        let behind = behind && !core.identities.is_abandoned();
        if core.needs_snapshot && counts.is_some() && behind {
            return Err(Misbehaved::BehindLearner { epoch: core.current, theirs, ours });
        }
        Ok(())
    }

    /// Sends ACKEPOCH, now that acceptedEpoch is durable.
    pub(super) fn on_accepted_saved(
        &mut self,
        core: &Core,
        saved: Epoch,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        match self.step {
            Step::SavingAccepted { epoch, current } if epoch == saved => {
                self.ack_epoch(core, epoch, current, out)
            }
            _ => Ok(()),
        }
    }
}
