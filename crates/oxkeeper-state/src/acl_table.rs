//! The ACL table: each distinct list once, under a number that nodes carry.
//!
//! Source: `docs/spec/storage-formats.md` 6.2. An id is never given to another list, so a snapshot
//! that is being written may name ids of lists that are gone or new.

mod sharded;

use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_proto::Acl;
use oxkeeper_proto::lockdown::has_marker;
use oxkeeper_proto::snapshot::OPEN_ACL_ID;

use self::sharded::ShardedMap;
use crate::cow_map::CowMap;
use crate::memory::acl_bytes;

/// Id of an ACL: -1 is `world:anyone` with all permissions, others are ids of an [`AclTable`].
pub type AclId = i64;

/// The id that needs no entry. Only the built-in nodes have it.
pub const OPEN_ACL: AclId = OPEN_ACL_ID;

/// Lists by id, with the number of nodes that have them.
#[derive(Debug)]
pub struct AclTable {
    lists: ShardedMap<AclId, Entry>,
    ids: ShardedMap<Arc<[Acl]>, AclId>,
    /// The same lists as in `lists`, in the form that a snapshot can copy cheaply.
    sorted: CowMap<Arc<[Acl]>>,
    open: Arc<[Acl]>,
    encoded_bytes: usize,
    /// The id that was assigned last.
    last_id: AclId,
    /// The id that a node received last. It is cached because most nodes have the same ACL.
    recent: AclId,
    /// The list of `recent`, unless it was dropped, so that it is found without hashing.
    recent_list: Option<Arc<[Acl]>>,
    live_bytes: usize,
    /// The number of lists that have the inheritance marker.
    marked: usize,
}

#[derive(Debug)]
struct Entry {
    list: Arc<[Acl]>,
    nodes: u64,
}

/// The bytes of an entry in a snapshot.
fn encoded_len(list: &[Acl]) -> usize {
    12 + list.iter().map(|acl| 12 + acl.id.scheme.len() + acl.id.id.len()).sum::<usize>()
}

impl AclTable {
    /// An empty table. `seed` only decides where entries lie in memory.
    pub fn new(seed: u64) -> AclTable {
        AclTable {
            lists: ShardedMap::new(seed),
            ids: ShardedMap::new(seed),
            sorted: CowMap::default(),
            encoded_bytes: 0,
            open: Acl::open_unsafe().into(),
            last_id: 0,
            recent: 0,
            recent_list: None,
            live_bytes: 0,
            marked: 0,
        }
    }

    /// The bytes of all entries in a snapshot.
    pub fn encoded_bytes(&self) -> usize {
        self.encoded_bytes
    }

    /// The list with this id. `None`: the table of a fuzzy snapshot lacked it and the transaction
    /// that brings it has not been replayed; such a node must be treated as closed to all.
    pub fn get(&self, id: AclId) -> Option<&[Acl]> {
        self.shared(id).map(|list| &**list)
    }

    /// Like [`AclTable::get`], but returns the `Arc`, so that the caller can keep the list.
    pub fn shared(&self, id: AclId) -> Option<&Arc<[Acl]>> {
        if id == OPEN_ACL {
            return Some(&self.open);
        }
        let recent = self.recent_list.as_ref().filter(|_| id == self.recent);
        recent.or_else(|| self.lists.get(&id).map(|entry| &entry.list))
    }

    /// Returns the id of `list`, and increments its reference count. Adds an entry if there is
    /// none.
    pub fn intern(&mut self, list: &[Acl]) -> AclId {
        if let Some(entry) = self.lists.get_mut(&self.recent)
            && *entry.list == *list
        {
            entry.nodes += 1;
            return self.recent;
        }
        if let Some(&id) = self.ids.get(list) {
            self.recent_list = self.lists.get(&id).map(|entry| entry.list.clone());
            self.recent = id;
            self.retain(id);
            return id;
        }
        let id = self.fresh_id();
        self.restore(id, list.into());
        self.retain(id);
        id
    }

    /// Increments the reference count of `id`.
    pub fn retain(&mut self, id: AclId) {
        if let Some(entry) = self.lists.get_mut(&id) {
            entry.nodes += 1;
        }
    }

    /// Decrements the reference count of `id`, and removes the entry when no node uses it.
    pub fn release(&mut self, id: AclId) {
        let Some(entry) = self.lists.get_mut(&id) else { return };
        entry.nodes = entry.nodes.saturating_sub(1);
        if entry.nodes == 0 {
            self.drop_entry(id);
        }
    }

    /// Adds an entry of a snapshot, not used by any node yet.
    pub fn restore(&mut self, id: AclId, list: Arc<[Acl]>) {
        self.reserve(id);
        self.recent_list.take_if(|_| id == self.recent);
        self.encoded_bytes += encoded_len(&list);
        if self.ids.get(&list).is_none() {
            self.ids.insert(list.clone(), id);
        }
        self.live_bytes += acl_bytes(&list);
        self.marked += usize::from(has_marker(&list));
        self.sorted.insert(id, list.clone());
        self.lists.insert(id, Entry { list, nodes: 0 });
    }

    /// Makes sure that `id`, which a node of a snapshot has, is given to no other list.
    pub fn reserve(&mut self, id: AclId) {
        self.last_id = self.last_id.max(id);
    }

    /// Drops the entries that no node has.
    pub fn drop_unused(&mut self) {
        let unused: Vec<AclId> =
            self.lists.iter().filter(|(_, entry)| entry.nodes == 0).map(|(id, _)| *id).collect();
        for id in unused {
            self.drop_entry(id);
        }
    }

    /// The bytes that the entries take.
    pub fn live_bytes(&self) -> usize {
        self.live_bytes
    }

    /// The bytes that [`Self::intern`] would add.
    pub(crate) fn added_bytes(&self, list: &[Acl]) -> usize {
        if self.ids.get(list).is_some() { 0 } else { acl_bytes(list) }
    }

    /// The bytes that [`Self::release`] would free.
    pub(crate) fn freed_bytes(&self, id: AclId) -> usize {
        self.lists.get(&id).filter(|it| it.nodes == 1).map_or(0, |it| acl_bytes(&it.list))
    }

    /// Whether any list has the inheritance marker.
    pub(crate) fn has_marker(&self) -> bool {
        self.marked > 0
    }

    /// Number of entries.
    pub fn len(&self) -> usize {
        self.sorted.len()
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All entries, by id.
    pub fn entries(&self) -> BTreeMap<AclId, Arc<[Acl]>> {
        self.sorted.iter().map(|(id, list)| (*id, list.clone())).collect()
    }

    /// A copy-on-write copy of all entries, which later changes do not affect.
    pub(crate) fn freeze(&self) -> CowMap<Arc<[Acl]>> {
        self.sorted.clone()
    }

    fn drop_entry(&mut self, id: AclId) {
        let Some(entry) = self.lists.remove(&id) else { return };
        self.encoded_bytes -= encoded_len(&entry.list);
        self.recent_list.take_if(|_| id == self.recent);
        self.sorted.remove(&id);
        self.live_bytes -= acl_bytes(&entry.list);
        self.marked -= usize::from(has_marker(&entry.list));
        // A damaged snapshot may have the list under two ids.
        if self.ids.get(&entry.list) == Some(&id) {
            self.ids.remove(&entry.list);
        }
    }

    fn fresh_id(&mut self) -> AclId {
        loop {
            // A snapshot may have brought the highest number: then start over at 1.
            self.last_id = self.last_id.checked_add(1).unwrap_or(1).max(1);
            if self.lists.get(&self.last_id).is_none() {
                return self.last_id;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_lists_share_an_id_until_the_last_node_is_gone() {
        let mut table = AclTable::new(1);
        let open = Acl::open_unsafe();
        let read = vec![Acl::new(1, "world", "anyone")];
        let first = table.intern(&open);
        assert_eq!((first, table.intern(&open), table.intern(&read)), (1, 1, 2));
        table.release(1);
        assert_eq!(table.get(1), Some(&open[..]));
        table.release(1);
        assert_eq!(table.get(1), None);
        assert_eq!(table.intern(&open), 3, "ids are not used twice");
    }

    #[test]
    fn the_open_id_needs_no_entry_and_is_not_what_created_nodes_get() {
        let mut table = AclTable::new(1);
        assert_eq!(table.get(OPEN_ACL), Some(&Acl::open_unsafe()[..]));
        assert_eq!(table.intern(&Acl::open_unsafe()), 1);
        table.release(OPEN_ACL);
        assert!(table.get(OPEN_ACL).is_some());
    }

    #[test]
    fn absurd_ids_of_a_snapshot_do_no_harm() {
        let mut table = AclTable::new(1);
        for id in [i64::MAX, i64::MIN, 0, 1] {
            table.restore(id, vec![Acl::new(id as i32, "world", "anyone")].into());
            table.retain(id);
        }
        assert_eq!(table.intern(&Acl::open_unsafe()), 2);
    }
}
