//! The in-memory layout of a znode, apart from its name and data.

use std::num::NonZero;

use hashbrown::HashTable;
use oxkeeper_proto::snapshot::StatPersisted;

use super::blobs::Blob;
use crate::AclId;
use crate::slab::Slab;

/// No node.
pub(super) const NONE: u32 = u32::MAX;
/// The number of low bits of the czxid that an unchanged node stores itself. They span a million
/// transactions.
const CZXID_BITS: u32 = 20;
/// The number of low bits of the ctime that an unchanged node stores itself. They span 4.7 hours.
const CTIME_BITS: u32 = 24;
const ORIGIN_SHIFT: u32 = CZXID_BITS + CTIME_BITS;
/// Replaces the index of an `Origin` in the stamp of a node that has a [`Record`]. It is also the
/// maximum number of `Origin` values.
pub(super) const CHANGED: u32 = (u64::MAX >> ORIGIN_SHIFT) as u32;

/// A znode, 24 bytes. Name and data are in its blob.
///
/// Siblings are a list: `next` of the last is `NONE`, `prev` of the first is the last.
#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    /// `Blob::NONE` marks a free slot.
    pub blob: Blob,
    /// The root is its own parent.
    pub parent: u32,
    pub next: u32,
    pub prev: u32,
    pub stamp: Stamp,
}

const _: () = assert!(size_of::<Node>() == 24);

/// Stat and ACL of a node, in one of two forms:
///
/// ```text
/// index of an Origin: 20 bits | low bits of the czxid: 20 | of the ctime: 24
/// CHANGED                     | 12 unused | index of a Record: 32
/// ```
#[derive(Clone, Copy, Debug)]
#[repr(Rust, packed(4))]
pub(super) struct Stamp(u64);

impl Stamp {
    pub(super) fn of_record(index: u32) -> Stamp {
        Stamp(u64::from(CHANGED) << ORIGIN_SHIFT | u64::from(index))
    }

    /// Returns the index of the node's [`Record`]. If there is none, [`Origins`] decodes the stamp.
    pub(super) fn record(self) -> Option<u32> {
        (self.origin() == CHANGED).then_some(self.0 as u32)
    }

    fn origin(self) -> u32 {
        (self.0 >> ORIGIN_SHIFT) as u32
    }
}

fn low(value: u64, bits: u32) -> u64 {
    value & ((1 << bits) - 1)
}

/// A stat base: the ACL and the high bits of czxid and ctime, which many unchanged nodes share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Origin {
    acl: AclId,
    czxid_high: i64,
    ctime_high: i64,
}

/// Everything about a znode that has changed since its creation, or is not a plain one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Record {
    pub stat: StatPersisted,
    pub acl: AclId,
    /// `NONE` if there is none.
    pub first_child: u32,
    pub children: u32,
    /// The cached digests, once they have been computed.
    pub digests: Option<Digests>,
}

impl Record {
    pub(super) fn childless(acl: AclId, stat: StatPersisted) -> Record {
        Record { stat, acl, first_child: NONE, children: 0, digests: None }
    }
}

/// The cached digests of a node's current path, data and stat.
#[derive(Clone, Copy, Debug)]
pub(super) struct Digests {
    /// [`crate::digest::prefix`] of path and data.
    pub prefix: u32,
    /// The digest including the stat. A digest of 0 is not cached, which saves eight bytes in every
    /// record.
    pub whole: NonZero<u32>,
}

/// The stat of a node that was created and never changed.
pub(super) fn fresh_stat(czxid: i64, ctime: i64) -> StatPersisted {
    StatPersisted {
        czxid,
        mzxid: czxid,
        pzxid: czxid,
        ctime,
        mtime: ctime,
        ..StatPersisted::default()
    }
}

/// The stat bases with their reference counts. There is one for each combination of ACL, million
/// transactions and 4.7 hours that still has unchanged nodes.
#[derive(Debug)]
pub(super) struct Origins {
    entries: Slab<(Origin, u32)>,
    index: HashTable<u32>,
    /// The index of the stat base that was used last, which the next node usually needs too.
    last: u32,
}

impl Origins {
    pub(super) fn new() -> Self {
        Origins { entries: Slab::new(), index: HashTable::new(), last: NONE }
    }

    /// Bytes taken.
    pub(super) fn memory(&self) -> usize {
        self.entries.memory() + self.index.allocation_size()
    }

    /// The bytes of the origins in use, with their entries in the index.
    pub(super) fn live_bytes(&self) -> usize {
        self.index.len() * (size_of::<(Origin, u32)>() + 8)
    }

    /// See [`Slab::shrink`].
    pub(super) fn shrink(&mut self) {
        self.entries.shrink();
    }

    fn get(&self, index: u32) -> &Origin {
        &self.entries.get(index).0
    }

    /// Returns the ACL id of a node that has no record.
    pub(super) fn acl(&self, stamp: Stamp) -> AclId {
        self.get(stamp.origin()).acl
    }

    /// Returns the stat of a node that has no record.
    pub(super) fn stat(&self, stamp: Stamp) -> StatPersisted {
        let origin = self.get(stamp.origin());
        fresh_stat(
            origin.czxid_high << CZXID_BITS | low(stamp.0 >> CTIME_BITS, CZXID_BITS) as i64,
            origin.ctime_high << CTIME_BITS | low(stamp.0, CTIME_BITS) as i64,
        )
    }

    /// Returns the stamp for a new node, and increments the reference count of its stat base.
    /// Returns `None` if the node needs a record, because it has changed or the table is full.
    pub(super) fn retain(&mut self, acl: AclId, stat: &StatPersisted) -> Option<Stamp> {
        let StatPersisted { czxid, ctime, .. } = *stat;
        if *stat != fresh_stat(czxid, ctime) {
            return None;
        }
        let origin =
            Origin { acl, czxid_high: czxid >> CZXID_BITS, ctime_high: ctime >> CTIME_BITS };
        if self.last == NONE || *self.get(self.last) != origin {
            let found = self.index.find(origin.hash(), |at| *self.get(*at) == origin).copied();
            self.last = found.or_else(|| self.add(origin))?;
        }
        self.entries.get_mut(self.last).1 += 1;
        let own = low(czxid as u64, CZXID_BITS) << CTIME_BITS | low(ctime as u64, CTIME_BITS);
        Some(Stamp(u64::from(self.last) << ORIGIN_SHIFT | own))
    }

    fn add(&mut self, origin: Origin) -> Option<u32> {
        // Freed slots are reused first, so limiting the count also keeps indices below `CHANGED`.
        (self.index.len() < CHANGED as usize).then(|| {
            let at = self.entries.insert((origin, 0));
            self.index.insert_unique(origin.hash(), at, |at| self.entries.get(*at).0.hash());
            at
        })
    }

    /// Decrements the reference count of the stamp's stat base, and frees an unused one.
    pub(super) fn release(&mut self, stamp: Stamp) {
        let at = stamp.origin();
        let (origin, nodes) = self.entries.get_mut(at);
        *nodes -= 1;
        if *nodes > 0 {
            return;
        }
        let hash = origin.hash();
        let entry = self.index.find_entry(hash, |other| *other == at);
        entry.expect("every origin is in the index").remove();
        self.entries.release(at);
        if self.last == at {
            self.last = NONE;
        }
    }
}

impl Origin {
    /// This hash needs no seed: servers assign ACL ids, zxids and times, so an attacker cannot
    /// choose collisions.
    fn hash(&self) -> u64 {
        let mut hash = 0u64;
        for word in [self.acl as u64, self.czxid_high as u64, self.ctime_high as u64] {
            hash = (hash.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
        hash ^ hash >> 29
    }
}
