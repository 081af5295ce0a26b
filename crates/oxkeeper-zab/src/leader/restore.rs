//! The leader replaces the ensemble's tree, for example by that of a backup.
//!
//! It stops taking requests, commits the outstanding proposals, and saves the new tree under the
//! next zxid of its epoch, which no other server can use. Then its role ends. The newest history
//! wins the election, and the other members can get it only by SNAP. If the leader fails before a
//! quorum has the tree, either all members continue with it or none does.
//!
//! Applications use zxids as fencing tokens, so later zxids must be above all those in the tree.
//! The leader raises its acceptedEpoch to the tree's highest epoch before it writes the tree. The
//! tree can reach other members only in a later epoch of this leader, which is therefore higher.
//! Source: `docs/spec/operations.md` 3.5.

use oxkeeper_proto::Epoch;

use super::Leader;
use crate::core::{Core, DiskAnswer};
use crate::error::{CloseReason, Lost};
use crate::identity::HistoryRelation;
use crate::links::{MAX_EPOCH, Stage, SyncFor};
use crate::{DiskRequest, Effect, Output};

/// Writing a restored tree may take this many times `initLimit`. The limit keeps a hanging disk
/// from stopping the ensemble for ever. It is high because exceeding it cancels the restore.
const SAVING_INIT_LIMITS: u64 = 5;

/// The stages of a restore, each with its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Restore {
    /// Waiting for the outstanding proposals to be committed. The next epoch must exceed `above`,
    /// the highest epoch of any zxid in the tree that is being restored.
    Draining { until_ms: u64, above: Epoch },
    /// The disk is writing the tree.
    Saving { until_ms: u64 },
}

impl Leader {
    /// Begins to replace the tree by the one that the driver has loaded. Does nothing if this
    /// leader cannot propose, is transferring leadership, or if the tree's epoch `above` is too
    /// high.
    pub fn restore(&mut self, core: &mut Core, above: Epoch, out: &mut Vec<Output>) {
        if self.next_zxid(core).is_none() || self.is_transferring() || MAX_EPOCH <= above {
            return;
        }
        let until_ms = core.now_ms + core.ticks_ms(core.config.sync_limit);
        self.restore = Some(Restore::Draining { until_ms, above });
        out.push(Output::Replica(Effect::Drain));
        self.advance_restore(core, out);
    }

    pub fn is_restoring(&self) -> bool {
        self.restore.is_some()
    }

    pub(super) fn advance_restore(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        let Some(Restore::Draining { above, .. }) = self.restore else { return };
        let asked = self.syncs.iter().any(|sync| matches!(sync.who, SyncFor::Local));
        if asked || !self.outstanding.is_empty() || !core.disk_idle() {
            return;
        }
        let zxid = self.proposed.next().expect("looked at when it began");
        // Disconnect joining learners, which would serve the restored tree before a quorum has it.
        let late = self.links.iter().filter(|(_, link)| link.stage != Stage::UpToDate);
        for link in late.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.close(link, CloseReason::Restoring, out);
        }
        // Only syncs of learners are left, and their clients are about to be disconnected.
        self.syncs.clear();
        out.push(Output::Replica(Effect::StopServing));
        if core.accepted < above {
            core.disk(DiskRequest::SaveAcceptedEpoch(above), out);
        }
        core.replacing(HistoryRelation::Foreign, out);
        core.install_snapshot(zxid, out);
        core.disk(DiskRequest::SaveSnapshot, out);
        let until_ms = core.now_ms + core.ticks_ms(SAVING_INIT_LIMITS * core.config.init_limit);
        self.restore = Some(Restore::Saving { until_ms });
    }

    pub(super) fn saves_restored_tree(&self) -> bool {
        matches!(self.restore, Some(Restore::Saving { .. }))
    }

    /// Ends the role if the restore takes too long, because clients are waiting.
    pub(super) fn check_restore_deadline(&self, core: &Core) -> Result<(), Lost> {
        match self.restore {
            Some(Restore::Draining { until_ms, .. }) if until_ms <= core.now_ms => {
                Err(Lost::NoQuorumInTime {
                    waiting: "committing the pending proposals before a restore",
                })
            }
            Some(Restore::Saving { until_ms }) if until_ms <= core.now_ms => {
                let ms = core.ticks_ms(SAVING_INIT_LIMITS * core.config.init_limit);
                Err(Lost::DiskHangs { oldest: core.marks.applied(), ms })
            }
            _ => Ok(()),
        }
    }

    /// Ends the role once the restored tree is durable, so that the others synchronize with it.
    pub(super) fn check_restored(&self, answer: &DiskAnswer) -> Result<(), Lost> {
        let saved = matches!(answer, DiskAnswer::Snapshot);
        if saved && self.saves_restored_tree() { Err(Lost::Restored) } else { Ok(()) }
    }
}
