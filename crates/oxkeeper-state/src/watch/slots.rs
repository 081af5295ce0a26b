//! A hash set of slot numbers that grows and shrinks in small steps.
//!
//! An ordinary hash table rehashes all entries at once, which stalls the server when a million
//! watches are set or removed. This set is split into segments by linear hashing (Litwin, 1980):
//! one insert or removal splits, merges or rehashes at most one segment.

use hashbrown::HashTable;

use super::entries::is_sparse;

/// Average number of entries per segment at which a segment is split. The fullest segments have
/// twice as many, which still fit into a table of 2,048 buckets.
const SPLIT_AT: usize = 800;

/// The set. The caller supplies the hashes, because they may be those of what the slots hold.
#[derive(Debug, Default)]
pub(super) struct SlotSet {
    /// Segment 0. It is not in `others`, so that a small set needs only one allocation.
    first: HashTable<u32>,
    others: Vec<HashTable<u32>>,
    len: usize,
    /// Bytes that all segments have allocated.
    bytes: usize,
}

/// The bits of a hash that select the segment. A segment itself uses the lowest and highest bits.
fn selector(hash: u64) -> usize {
    (hash >> 32) as usize
}

impl SlotSet {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn allocation_size(&self) -> usize {
        self.bytes
    }

    /// Iterates over the slots, those of the last segment first. Removing slots in this order
    /// empties the segments that are merged next.
    pub(super) fn iter(&self) -> impl Iterator<Item = u32> {
        self.others.iter().rev().chain([&self.first]).flatten().copied()
    }

    /// Iterates over the slots with their positions, beginning at the position `from`.
    ///
    /// A position is the selector with its bits reversed, followed by the slot. Each segment holds
    /// one range of positions, so the order does not change when segments are split or merged.
    pub(super) fn iter_from(
        &self,
        from: u64,
        hash_of: impl Fn(u32) -> u64,
    ) -> impl Iterator<Item = (u64, u32)> {
        let mut next = Some(from);
        let segments = std::iter::from_fn(move || {
            let from = next?;
            let index = self.segment_of(from.reverse_bits() << 32);
            let half = self.segments().next_power_of_two() / 2;
            let is_split = half <= index || index + half < self.segments();
            let bits = self.segments().next_power_of_two().ilog2() - u32::from(!is_split);
            next = (from | u64::MAX >> bits).checked_add(1);
            let segment = if index == 0 { &self.first } else { &self.others[index - 1] };
            let position = |slot| (selector(hash_of(slot)) as u64).reverse_bits() | u64::from(slot);
            let mut positions: Vec<u64> =
                segment.iter().copied().map(position).filter(|it| from <= *it).collect();
            positions.sort_unstable();
            Some(positions)
        });
        segments.flatten().map(|position| (position, position as u32))
    }

    /// Returns the slot with this hash for which `is` holds.
    pub(super) fn find(&self, hash: u64, is: impl Fn(u32) -> bool) -> Option<u32> {
        let segment = match self.segment_of(hash) {
            0 => &self.first,
            index => &self.others[index - 1],
        };
        segment.find(hash, |slot| is(*slot)).copied()
    }

    /// Adds a slot that is not in the set. `hash_of` returns the hash of any slot in the set.
    pub(super) fn insert(&mut self, hash: u64, slot: u32, hash_of: impl Fn(u32) -> u64) {
        self.edit(self.segment_of(hash), |segment| {
            segment.insert_unique(hash, slot, |slot| hash_of(*slot));
        });
        self.len += 1;
        if self.len > self.segments() * SPLIT_AT {
            self.split(hash_of);
        }
    }

    /// Removes a slot that is in the set. `hash_of` returns the hash of any slot in the set.
    pub(super) fn remove(&mut self, hash: u64, slot: u32, hash_of: impl Fn(u32) -> u64) {
        self.edit(self.segment_of(hash), |segment| {
            let entry = segment.find_entry(hash, |other| *other == slot);
            entry.expect("the slot is in the set").remove();
        });
        self.len -= 1;
        if self.others.is_empty() {
            if is_sparse(self.len, self.first.capacity()) {
                self.edit(0, |segment| segment.shrink_to_fit(|slot| hash_of(*slot)));
            }
        } else if self.len < self.segments() * SPLIT_AT / 4 {
            self.merge(hash_of);
        }
    }

    fn segments(&self) -> usize {
        1 + self.others.len()
    }

    fn segment_of(&self, hash: u64) -> usize {
        let mask = self.segments().next_power_of_two() - 1;
        let index = selector(hash) & mask;
        if index < self.segments() { index } else { index & (mask >> 1) }
    }

    /// Changes a segment, and keeps `bytes` up to date.
    fn edit<T>(&mut self, index: usize, change: impl FnOnce(&mut HashTable<u32>) -> T) -> T {
        let segment = if index == 0 { &mut self.first } else { &mut self.others[index - 1] };
        self.bytes -= segment.allocation_size();
        let result = change(segment);
        self.bytes += segment.allocation_size();
        result
    }

    /// Adds a segment, which takes over half of the hashes of an existing one.
    fn split(&mut self, hash_of: impl Fn(u32) -> u64) {
        let new = self.segments();
        let old = new - (1 << new.ilog2());
        // Both get their final size now. Otherwise all segments would grow at about the same time.
        let table = || HashTable::with_capacity(2 * SPLIT_AT);
        self.others.push(HashTable::new());
        self.edit(new, |segment| *segment = table());
        let slots = self.edit(old, |segment| std::mem::replace(segment, table()));
        self.reinsert(slots, hash_of);
    }

    /// Undoes the last split.
    fn merge(&mut self, hash_of: impl Fn(u32) -> u64) {
        let slots = self.others.pop().expect("there are several segments");
        self.bytes -= slots.allocation_size();
        self.reinsert(slots, hash_of);
    }

    fn reinsert(&mut self, slots: HashTable<u32>, hash_of: impl Fn(u32) -> u64) {
        for slot in slots {
            let hash = hash_of(slot);
            self.edit(self.segment_of(hash), |segment| {
                segment.insert_unique(hash, slot, |slot| hash_of(*slot));
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::hash::BuildHasher;

    use foldhash::quality::FixedState;

    use super::*;

    #[test]
    fn no_insert_or_removal_rehashes_more_than_about_one_segment() {
        const SLOTS: u32 = 200_000;
        let hash = |slot: u32| FixedState::with_seed(1).hash_one(slot);
        let rehashed = Cell::new(0);
        let hash_of = |slot| {
            rehashed.set(rehashed.get() + 1);
            hash(slot)
        };
        let contains = |set: &SlotSet, slot| set.find(hash(slot), |it| it == slot).is_some();
        let mut set = SlotSet::default();
        for slot in 0..SLOTS {
            set.insert(hash(slot), slot, hash_of);
            assert!(rehashed.take() < 4 * SPLIT_AT);
        }
        assert!((0..SLOTS).all(|slot| contains(&set, slot)) && !contains(&set, SLOTS));
        assert_eq!(set.iter().count(), SLOTS as usize);
        // Half are removed in no particular order of segments, and the rest segment by segment.
        let even: Vec<u32> = (0..SLOTS).step_by(2).collect();
        let odd: Vec<u32> = set.iter().filter(|slot| slot % 2 == 1).collect();
        for slot in even.into_iter().chain(odd) {
            set.remove(hash(slot), slot, hash_of);
            assert!(rehashed.take() < 4 * SPLIT_AT && !contains(&set, slot));
        }
        assert!(set.is_empty() && set.allocation_size() < 200);
    }
}
