//! A hash map that grows in small parts.
//!
//! A hash table rehashes all of its entries when it doubles, and the ACL table grows under the
//! state's write lock. Here each of many shards doubles on its own.

use std::borrow::Borrow;
use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use hashbrown::HashTable;

/// Number of shards. With a million entries, one of them has about 4,000.
const SHARDS: usize = 256;

#[derive(Debug)]
pub(super) struct ShardedMap<K, V> {
    shards: Box<[HashTable<(K, V)>; SHARDS]>,
    hasher: FixedState,
}

/// The shard of a hash, from bits that the tables themselves do not use.
fn shard(hash: u64) -> usize {
    (hash >> 32) as usize % SHARDS
}

impl<K: Hash + Eq, V> ShardedMap<K, V> {
    pub(super) fn new(seed: u64) -> Self {
        let shards = Box::new([const { HashTable::new() }; SHARDS]);
        ShardedMap { shards, hasher: FixedState::with_seed(seed) }
    }

    pub(super) fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let hash = self.hasher.hash_one(key);
        let entry = self.shards[shard(hash)].find(hash, |(other, _)| other.borrow() == key);
        entry.map(|(_, value)| value)
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let hash = self.hasher.hash_one(key);
        let entry = self.shards[shard(hash)].find_mut(hash, |(other, _)| other == key);
        entry.map(|(_, value)| value)
    }

    /// Adds an entry, or replaces the one with this key.
    pub(super) fn insert(&mut self, key: K, value: V) {
        let hash = self.hasher.hash_one(&key);
        let rehash = |(other, _): &(K, V)| self.hasher.hash_one(other);
        let entry = self.shards[shard(hash)].entry(hash, |(other, _)| *other == key, rehash);
        entry.insert((key, value));
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let hash = self.hasher.hash_one(key);
        let entry = self.shards[shard(hash)].find_entry(hash, |(other, _)| other == key).ok()?;
        let ((_, value), _) = entry.remove();
        Some(value)
    }

    /// All entries, unordered.
    pub(super) fn iter(&self) -> impl Iterator<Item = &(K, V)> {
        self.shards.iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_shard_has_much_more_than_its_share_of_ascending_ids() {
        let mut map = ShardedMap::new(1);
        (0..100_000_i64).for_each(|id| map.insert(id, id));
        assert!(map.shards.iter().all(|shard| shard.len() < 2 * 100_000 / SHARDS));
        map.insert(7, 8);
        assert_eq!((map.remove(&7), map.get(&7), map.get(&9)), (Some(8), None, Some(&9)));
        assert_eq!(map.iter().count(), 99_999);
    }
}
