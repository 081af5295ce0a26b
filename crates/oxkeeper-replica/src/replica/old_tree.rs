//! Frees a large tree before the tree that replaces it is built, because two might not fit.
//!
//! The history on disk is unchanged meanwhile. If no new tree arrives, Zab reloads the old one
//! before the next election.

use oxkeeper_proto::Zxid;
use oxkeeper_state::State;

use super::{Now, Replica, Sequencer};

/// A tree is kept if it fits this many times into the memory. The size of the next tree is not
/// known in advance, and it may take most of the memory. Keeping one saves a reload after a failure.
const SMALL_TREE_FACTOR: usize = 16;

/// The facts about a dropped tree that are still needed.
#[derive(Clone, Copy, Debug)]
pub(super) struct DroppedTree {
    had_digest_mismatch: bool,
}

impl Replica {
    /// Whether this server has freed its tree, and waits for the next one.
    pub fn has_dropped_tree(&self) -> bool {
        self.dropped_tree.is_some()
    }

    /// Whether the tree, or the one that was dropped, has differed from a digest.
    pub(super) fn had_digest_mismatch(&self) -> bool {
        self.dropped_tree.is_some_and(|tree| tree.had_digest_mismatch)
            || self.shared.state.read().first_digest_mismatch().is_some()
    }

    /// Call this after a SNAP packet. The tree stays if it must be compared with the leader's.
    pub(super) fn make_room_for_snapshot(&mut self, now: Now) {
        if self.zab().is_some_and(|zab| zab.receives_snapshot() && !zab.doubts_leader()) {
            self.drop_large_tree(now);
        }
    }

    /// Replaces a large tree by an empty one with a negative zxid, which no snapshot accepts.
    pub(super) fn drop_large_tree(&mut self, now: Now) {
        let Sequencer::Ensemble(zab) = &mut self.sequencer else { return };
        let bytes = self.shared.state.read().live_bytes() as usize;
        if bytes <= self.shared.guard.memory_limit() / SMALL_TREE_FACTOR {
            return;
        }
        zab.note_dropped_tree();
        let dropped = DroppedTree { had_digest_mismatch: self.had_digest_mismatch() };
        let mut placeholder = State::new(0);
        placeholder.set_last_zxid(Zxid(-1));
        self.replace_state(now, placeholder);
        self.dropped_tree = Some(dropped);
    }
}
