//! A table of bounded size that keeps the heaviest keys, by the method of Misra and Gries.
//!
//! When the table is full, the median weight is subtracted from all entries, and those without
//! weight are dropped. So a key with more than `2 / capacity` of all weight is in the table,
//! however many other keys there are. A value is exact since its entry was made, and never includes
//! another key's counts.

use std::hash::Hash;

use foldhash::fast::FixedState;

use crate::Map;

/// The values of the heaviest keys.
#[derive(Clone, Debug)]
pub struct Heaviest<K, V> {
    entries: Map<K, Entry<V>>,
    capacity: usize,
    /// The number of entries that were ever made.
    made: u64,
}

#[derive(Clone, Debug)]
struct Entry<V> {
    serial: u64,
    weight: u64,
    value: V,
}

impl<K: Hash + Eq, V: Default> Heaviest<K, V> {
    pub(super) fn new(capacity: usize, seed: u64) -> Self {
        Heaviest { entries: Map::with_hasher(FixedState::with_seed(seed)), capacity, made: 0 }
    }

    /// The serial number, key and value of each entry. A key that was dropped and has come back
    /// has a new serial number, and counts from zero.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &K, &V)> {
        self.entries.iter().map(|(key, entry)| (entry.serial, key, &entry.value))
    }

    /// The number of entries that were dropped to make room.
    pub fn dropped(&self) -> u64 {
        self.made - self.entries.len() as u64
    }

    /// Adds `weight` to `key`, and returns its value.
    pub(super) fn add(&mut self, key: K, weight: u64) -> &mut V {
        if self.entries.len() == self.capacity && !self.entries.contains_key(&key) {
            self.drop_lighter_half();
        }
        let entry = self.entries.entry(key).or_insert_with(|| {
            self.made += 1;
            Entry { serial: self.made, weight: 0, value: V::default() }
        });
        entry.weight += weight;
        &mut entry.value
    }

    /// Lowers all weights by an eighth, so that keys that were once heavy make room for new ones.
    pub(super) fn age(&mut self) {
        self.entries.values_mut().for_each(|entry| entry.weight -= entry.weight.div_ceil(8));
    }

    fn drop_lighter_half(&mut self) {
        let mut weights: Vec<u64> = self.entries.values().map(|entry| entry.weight).collect();
        let median = *weights.select_nth_unstable(self.capacity / 2).1;
        self.entries.retain(|_, entry| {
            entry.weight = entry.weight.saturating_sub(median);
            entry.weight > 0
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_many_light_keys_nor_formerly_heavy_ones_push_out_a_heavy_key() {
        let mut table = Heaviest::<u64, u64>::new(64, 1);
        (1..=40).for_each(|old| *table.add(old, 1_000_000) += 1);
        (0..120).for_each(|_| table.age());
        for light in 100..10_100 {
            if light % 10 == 0 {
                *table.add(0, 1) += 1;
            }
            *table.add(light, 1) += 1;
            assert!(table.entries.len() <= 64);
        }
        assert_eq!(table.entries[&0].value, 1000);
        assert!(table.iter().all(|(_, key, count)| *key == 0 || *count == 1));
        assert!(table.dropped() > 9000);
    }
}
