//! All thresholds that follow from the size of a disk. `docs/sizing.md` and
//! `docs/spec/resources.md` list the results.

use oxkeeper_replica::guard::Level;
use oxkeeper_storage::Space;

/// The largest [`unit`], in bytes. A huge disk that is almost full may still have plenty of room.
const MAX_UNIT: u64 = 64 << 20;
/// The most space that is reserved for writes in flight, in bytes.
const MAX_IN_FLIGHT: u64 = 96 << 20;
/// A disk with this many free bytes is never low, and needs no ballast.
const PLENTY: u64 = 1 << 30;

/// The smallest reserve of a disk, in bytes. The other small amounts are fractions of it.
pub(super) fn unit(space: Space) -> u64 {
    (space.total / 16).min(MAX_UNIT)
}

/// The size of the ballast file that a disk should get now, if any.
pub(super) fn ballast(space: Space) -> Option<u64> {
    (2 * unit(space)..=PLENTY).contains(&space.free).then_some(unit(space) / 8)
}

/// Whether a purge should follow each snapshot. This keeps the disk well above [`Level::Low`].
pub(super) fn is_half_full(space: Space) -> bool {
    space.free < space.total / 2
}

/// The disk of the log, and the demands on it. All sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// The space after the queued records.
    pub space: Space,
    /// The largest amount that has recently waited for the log at once.
    pub burst: u64,
    /// The space that must stay free for the snapshot that lets a purge continue.
    pub for_snapshot: u64,
}

impl Budget {
    /// The space for sessions, deletes, and the writes that are in flight when refusals begin.
    pub fn reserve(&self) -> u64 {
        let in_flight = (2 * self.burst).min(self.space.total / 3).min(MAX_IN_FLIGHT);
        unit(self.space).max(unit(self.space) / 2 + in_flight)
    }

    /// The free space that ordinary writes need, if the level so far is `level`.
    pub fn floor(&self, level: Level) -> u64 {
        let hysteresis = if Level::Short <= level { unit(self.space) / 4 } else { 0 };
        self.reserve() + self.for_snapshot + hysteresis
    }

    /// The space that the log can take before it reaches the floor.
    pub fn room(&self) -> u64 {
        self.space.free.saturating_sub(self.floor(Level::Normal))
    }

    /// The level that follows `before`.
    pub fn level(&self, before: Level) -> Level {
        let Space { free, total } = self.space;
        let is_below =
            |level, limit| free < if level <= before { limit + limit / 4 } else { limit };
        if is_below(Level::Full, unit(self.space) / 4) {
            Level::Full
        } else if free < self.floor(before) {
            Level::Short
        } else if is_below(Level::Low, (total / 5).min(PLENTY)) {
            Level::Low
        } else {
            Level::Normal
        }
    }

    /// The size of the log after which a snapshot of `snapshot` bytes is due. `retain` is the number
    /// of snapshots that purges keep, or `None` if purging is off.
    pub fn snapshot_interval(&self, snapshot: u64, retain: Option<usize>) -> u64 {
        let total = self.space.total;
        // These snapshots only help a purge by hand, so they must take next to no space.
        let Some(retain) = retain else { return (total / 10).max(32 * snapshot) };
        // A purge finds up to `retain + 2` intervals. They may take half of the disk.
        let share = total / 2 / (retain as u64).saturating_add(2);
        let shortest = (unit(self.space) / 4).max((snapshot / 2).min(total / 4));
        share.min(self.room() / 2).max(shortest)
    }
}
