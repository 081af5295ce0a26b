//! Decides whether a write passes while the memory or a disk is short.
//!
//! Source: `docs/spec/guard.md` 3.

use oxkeeper_proto::SessionId;
use oxkeeper_state::State;
use oxkeeper_state::memory::{NEW_SUBTREES, Thresholds};
use oxkeeper_state::prepare::Growth;

use super::Level;

/// A request of a lock recipe has at most this many bytes, and adds at most as many.
const MAX_LOCK_BYTES: i64 = 2 << 10;
/// A session may take locks while it has fewer ephemerals than this, however much it has grown.
const FEW_EPHEMERALS: usize = 32;
/// A session may take locks and create their parents until it has grown by this many bytes.
const LITTLE_GROWTH: i64 = 32 << 10;

/// The reason why a write is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    Disk,
    /// The top-level znode with this name has had its share of the memory.
    Subtree(String),
    /// The session has had its share of the memory.
    Writer,
    /// Nearly the whole budget is used.
    Memory,
}

/// The levels and thresholds by which writes are judged.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    pub memory: Level,
    pub disk: Level,
    /// The thresholds for the live bytes of the state.
    pub thresholds: Thresholds,
    /// The live bytes when the level became full. The reserve for locks begins there, so that they
    /// also work on a server that has started with too little memory.
    pub full_since: Option<i64>,
}

impl Default for Rules {
    fn default() -> Rules {
        let (memory, disk) = Default::default();
        Rules { memory, disk, thresholds: Thresholds::NONE, full_since: None }
    }
}

impl Rules {
    /// Whether any write can be refused.
    #[inline]
    pub fn apply(&self) -> bool {
        Level::Short <= self.memory.max(self.disk)
    }

    /// Returns why a request of `len` bytes with the effect `growth` must be refused, if it must.
    pub fn refusal(
        &self,
        state: &State,
        session: SessionId,
        len: usize,
        growth: &Growth,
    ) -> Option<Cause> {
        if !growth.stores {
            // Checks are logged too, and the holders of locks send them for as long as they run.
            return (growth.only_checks && self.disk == Level::Full).then_some(Cause::Disk);
        }
        let of_subtree = |name| state.ledger().map_or(0, |ledger| ledger.of_subtree(name));
        let of_writer = state.ledger().map_or(0, |ledger| ledger.of_writer(session));
        let has_few =
            !growth.adds_persistent && state.ephemerals_count_of(session) < FEW_EPHEMERALS;
        let is_little = growth.bytes().max(len as i64) <= MAX_LOCK_BYTES;
        let is_lock = is_little && !growth.stores_data && (has_few || of_writer < LITTLE_GROWTH);
        if self.disk == Level::Full || self.disk == Level::Short && !is_lock {
            return Some(Cause::Disk);
        }
        if self.memory < Level::Short {
            return None;
        }

        let (Thresholds { full, margin }, used) = (self.thresholds, state.live_bytes());
        let share = self.thresholds.share(used);
        let has_room = margin / 3 < full - used;
        let reserve_used = self.full_since.map_or(0, |since| used - since);
        let has_reserve = reserve_used < margin / 4;
        if growth.bytes() <= 0 {
            let passes = !growth.expands_stat
                || has_room
                || has_reserve && of_writer < share.max(LITTLE_GROWTH);
            return (!passes).then_some(Cause::Memory);
        }
        let mut growing = growth.subtrees.iter().filter(|(_, bytes)| **bytes > 0);
        // A leak can look like locks. Its subtree loses them before the others lose their room.
        let small = if reserve_used < margin / 8 { margin / 16 } else { margin / 1024 };
        let is_small = growing.clone().all(|(name, _)| of_subtree(name) < small);
        // A leak directly below the root must not keep other applications from starting.
        let starts_subtree = is_little
            && of_writer < share / 4
            && growing.clone().all(|(name, _)| name == NEW_SUBTREES);
        if (is_lock || starts_subtree) && has_room || is_lock && is_small && has_reserve {
            return None;
        }
        match growing.find(|(name, bytes)| share < of_subtree(name) + **bytes) {
            _ if self.memory == Level::Full => Some(Cause::Memory),
            Some((name, _)) => Some(Cause::Subtree(name.clone())),
            None => (share < of_writer + growth.bytes()).then_some(Cause::Writer),
        }
    }
}
