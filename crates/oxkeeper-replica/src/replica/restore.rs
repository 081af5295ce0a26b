//! An operator gives the server another tree, such as that of a backup.
//!
//! Clients are closed; those whose sessions the tree has may go on with them. The members of the ensemble stay who they
//! are. Source: `docs/spec/operations.md` 3.5.

use oxkeeper_proto::Zxid;
use oxkeeper_state::State;
use oxkeeper_zab::{DiskRequest, HistoryRelation};

use super::{Mode, Now, Output, Replica};
use crate::solo::Solo;

/// How the last restore went.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Restored {
    /// There was none.
    #[default]
    Never,
    /// The tree is to be taken over.
    Waiting,
    /// It is in memory; the disk is writing it.
    Saving,
    /// It is the history now.
    Done,
    /// The leader has lost its role before, or is about to: nothing was changed.
    GivenUp,
}

impl Replica {
    /// Replaces the tree, if this server is standalone or leads. Every later zxid is in an epoch above
    /// all zxids of the new tree, because applications use zxids as fencing tokens.
    ///
    /// While one restore is in progress, another is dropped, and [`Replica::restored`] goes on to
    /// report the first.
    pub(super) fn restore(&mut self, now: Now, mut state: Box<State>, out: &mut Vec<Output>) {
        if matches!(self.restored, Restored::Waiting | Restored::Saving) {
            tracing::info!("Ignoring a restore, because another one is in progress");
            return;
        }
        let highest = state.highest_zxid().max(Zxid::ZERO).epoch();
        if !self.is_serving() || !self.leading() || i32::MAX as u32 - 1 <= highest {
            self.restored = Restored::GivenUp;
            return;
        }
        self.restored = Restored::Waiting;
        let Mode::Solo(solo) = &self.mode else {
            self.received = Some(state);
            self.zab_input(now, oxkeeper_zab::Input::Restore { above: highest }, out);
            return self.check_restore();
        };
        let zxid = solo.next_zxid().max(Zxid::new(highest + 1, 0));
        self.stop_serving(now);
        state.set_last_zxid(zxid);
        self.replace_state(*state);
        self.mode = Mode::Solo(Solo::new(zxid));
        self.restored = Restored::Saving;
        out.push(Output::Disk(DiskRequest::Replacing(HistoryRelation::Foreign)));
        out.push(Output::Disk(DiskRequest::SaveSnapshot));
    }

    /// A tree is taken over, perhaps for that: then the members stay as they are, whatever it says.
    pub(super) fn note_adoption(&mut self, now: Now, state: &mut State) {
        if self.restored != Restored::Waiting {
            return;
        }
        self.restored = Restored::Saving;
        if let Some(members) = self.zab().map(oxkeeper_zab::Zab::members) {
            let version = members.committed().version;
            state.set_config_node(members.text(), version, now.wall_ms, &mut ());
        }
    }

    /// The disk has a whole tree.
    pub(super) fn note_saved(&mut self, now: Now) {
        if self.restored == Restored::Saving {
            self.restored = Restored::Done;
            if let Mode::Solo(_) = self.mode {
                self.start_serving(now, None, true);
            }
        }
    }

    /// Is the role over that was to take it over?
    pub(super) fn check_restore(&mut self) {
        let restores = self.zab().is_some_and(oxkeeper_zab::Zab::is_restoring);
        if self.restored == Restored::Waiting && !restores {
            self.restored = Restored::GivenUp;
            self.received = None;
        }
    }

    /// How the last restore went.
    pub fn restored(&self) -> Restored {
        self.restored
    }
}
