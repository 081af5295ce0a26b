//! An operator gives the ensemble another tree, such as that of a backup.
//!
//! The leader takes no more requests and commits what is under way. The tree then has the next zxid of its epoch,
//! which nobody else can use, and goes to its disk. With that the role ends: whoever has the newest history is
//! elected, and the others cannot reach it but by a snapshot. If the leader fails before a quorum has the tree, either
//! all of them go on with it or all of them without.
//!
//! Applications use zxids as fencing tokens, so later zxids must be above all that the tree contains.
//! The leader raises its acceptedEpoch to the tree's highest epoch before it writes the tree. The tree
//! can reach other members only in a later epoch of this leader, which is therefore higher.
//! Source: `docs/spec/operations.md` 3.5.

use oxkeeper_proto::Epoch;

use super::Leader;
use crate::core::{Core, DiskAnswer};
use crate::error::{CloseReason, Lost};
use crate::identity::Lineage;
use crate::links::{MAX_EPOCH, Stage, SyncFor};
use crate::{DiskRequest, Effect, Output};

/// The disk may take this many times initLimit to write the tree. That is generous, because a restore
/// that runs out of time is dropped, but a disk that hangs must not keep the ensemble from serving.
const SAVING_INIT_LIMITS: u64 = 5;

/// How far it has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Restore {
    /// What is proposed must be committed first, until then. `above` is the tree's highest epoch.
    Draining { until_ms: u64, above: Epoch },
    /// The disk is writing the tree, and has until then.
    Saving { until_ms: u64 },
}

impl Leader {
    /// Takes over the tree that the driver holds ready.
    pub fn restore(&mut self, core: &mut Core, above: Epoch, out: &mut Vec<Output>) {
        if self.next_zxid(core).is_none() || self.is_transferring() || MAX_EPOCH <= above {
            return;
        }
        let until_ms = core.now_ms + core.ticks_ms(core.config.sync_limit);
        self.restore = Some(Restore::Draining { until_ms, above });
        out.push(Output::Replica(Effect::Drain));
        self.advance_restore(core, out);
    }

    /// Is it taking over a tree?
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
        // Who is not up to date would get the new tree, and serve it before a quorum has it.
        let late = self.links.iter().filter(|(_, link)| link.stage != Stage::UpToDate);
        for link in late.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.close(link, CloseReason::Restoring, out);
        }
        // Of learners, whose clients are about to lose them.
        self.syncs.clear();
        out.push(Output::Replica(Effect::StopServing));
        if core.accepted < above {
            core.disk(DiskRequest::SaveAcceptedEpoch(above), out);
        }
        core.replacing(Lineage::Overruled, out);
        core.install_snapshot(zxid, out);
        core.disk(DiskRequest::SaveSnapshot, out);
        let until_ms = core.now_ms + core.ticks_ms(SAVING_INIT_LIMITS * core.config.init_limit);
        self.restore = Some(Restore::Saving { until_ms });
    }

    pub(super) fn saves_restored_tree(&self) -> bool {
        matches!(self.restore, Some(Restore::Saving { .. }))
    }

    /// Clients wait, and must not do so for ever.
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

    /// The disk has the tree: the others are to have it.
    pub(super) fn check_restored(&self, answer: &DiskAnswer) -> Result<(), Lost> {
        let saved = matches!(answer, DiskAnswer::Snapshot);
        if saved && self.saves_restored_tree() { Err(Lost::Restored) } else { Ok(()) }
    }
}
