//! Compares two trees, wherever their znodes come from: snapshots, data directories or servers.
//!
//! A [`Fingerprinter`] reduces each znode to 16 bytes, so that the memory needed does not depend on
//! the size of the data. A [`Comparison`] keeps the fingerprints of the left tree while the znodes
//! of the right one are passed by in any order. [`differences`] does both for trees in memory.
//!
//! Null and empty data differ. The order of the entries in an ACL does not matter. The caller
//! chooses which znodes and which parts of their stat count.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashMap};
use oxkeeper_proto::{Acl, Encode};
use serde::Serialize;

/// How a znode differs between two trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Only the left tree has it.
    OnlyLeft,
    /// Only the right tree has it.
    OnlyRight,
    /// Both have it, with different contents.
    Differs,
}

/// A part of a znode that can differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Its data.
    Data,
    /// Its ACL.
    Acl,
    /// The parts of its stat that the caller has chosen.
    Stat,
}

/// The hash of an ACL. Many znodes share one ACL, so it is computed separately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AclHash(u32);

/// The hashes of one znode. Only those from one [`Fingerprinter`] or its clones can be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    data: u64,
    acl: AclHash,
    stat: u32,
}

impl Fingerprint {
    /// Returns the parts in which the two znodes differ.
    pub fn differing_parts(self, other: Fingerprint) -> impl Iterator<Item = Part> {
        let parts = [
            (Part::Data, self.data != other.data),
            (Part::Acl, self.acl != other.acl),
            (Part::Stat, self.stat != other.stat),
        ];
        parts.into_iter().filter_map(|(part, differs)| differs.then_some(part))
    }
}

/// Makes fingerprints with a random key.
#[derive(Clone, Debug, Default)]
pub struct Fingerprinter(DefaultHashBuilder);

impl Fingerprinter {
    /// Hashes an ACL, regardless of the order of its entries.
    pub fn acl(&self, acl: &[Acl]) -> AclHash {
        let mut entries: Vec<_> = acl.iter().map(Encode::to_bytes).collect();
        entries.sort_unstable();
        AclHash((self.0.hash_one(entries) >> 32) as u32)
    }

    /// Hashes a znode. `stat` is any encoding of the parts of its stat that count.
    pub fn znode(&self, data: Option<&[u8]>, acl: AclHash, stat: &[u8]) -> Fingerprint {
        Fingerprint { data: self.0.hash_one(data), acl, stat: (self.0.hash_one(stat) >> 32) as u32 }
    }
}

/// The znodes of the left tree that the right one has not matched yet, by the hash of their path.
#[derive(Debug, Default)]
pub struct Comparison {
    paths: DefaultHashBuilder,
    unmatched: HashMap<u64, Fingerprint>,
}

impl Comparison {
    /// Adds a znode of the left tree.
    pub fn add_left(&mut self, path: &str, fingerprint: Fingerprint) {
        self.unmatched.insert(self.paths.hash_one(path), fingerprint);
    }

    /// Matches a znode of the right tree. Returns the left tree's fingerprint at the same path.
    pub fn match_right(&mut self, path: &str) -> Option<Fingerprint> {
        self.unmatched.remove(&self.paths.hash_one(path))
    }

    /// Whether any znode of the left tree is unmatched. The paths are not kept, so the caller finds
    /// them by passing the left tree to [`Comparison::is_unmatched`].
    pub fn has_unmatched(&self) -> bool {
        !self.unmatched.is_empty()
    }

    /// Whether only the left tree has this znode, once all of the right tree has been matched.
    pub fn is_unmatched(&self, path: &str) -> bool {
        self.unmatched.contains_key(&self.paths.hash_one(path))
    }
}

/// Returns the paths at which two trees differ, sorted.
pub fn differences<'a>(
    left: &[(&'a str, Fingerprint)],
    right: &[(&'a str, Fingerprint)],
) -> Vec<(&'a str, Change)> {
    let mut comparison = Comparison::default();
    left.iter().for_each(|(path, fingerprint)| comparison.add_left(path, *fingerprint));
    let mut found = Vec::new();
    for (path, fingerprint) in right {
        match comparison.match_right(path) {
            None => found.push((*path, Change::OnlyRight)),
            Some(other) if other != *fingerprint => found.push((*path, Change::Differs)),
            Some(_) => {}
        }
    }
    let unmatched = left.iter().filter(|(path, _)| comparison.is_unmatched(path));
    found.extend(unmatched.map(|(path, _)| (*path, Change::OnlyLeft)));
    found.sort_unstable_by_key(|(path, _)| *path);
    found
}

/// Whether this znode holds the usage of a quota. Each server counts that for itself, so the
/// members of one ensemble may disagree about it.
pub fn is_quota_usage(path: &str) -> bool {
    path.starts_with("/zookeeper/quota/") && path.ends_with("/zookeeper_stats")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_difference_is_found_in_the_order_of_the_paths() {
        let fingerprinter = Fingerprinter::default();
        let znode = |data| fingerprinter.znode(data, AclHash::default(), &[]);
        let (null, empty) = (znode(None), znode(Some(b"")));
        let left = [("/same", null), ("/c", null), ("/a", null)];
        let right = [("/c", empty), ("/b", null), ("/same", null)];
        let expected =
            [("/a", Change::OnlyLeft), ("/b", Change::OnlyRight), ("/c", Change::Differs)];
        assert_eq!(differences(&left, &right), expected);
        assert_eq!(differences(&left, &left), []);
    }

    #[test]
    fn the_order_of_an_acl_does_not_count_but_its_entries_do() {
        let fingerprinter = Fingerprinter::default();
        let znode = |acl: &[Acl], stat| fingerprinter.znode(None, fingerprinter.acl(acl), &[stat]);
        let (read, all) = (Acl::new(1, "world", "anyone"), Acl::new(31, "ip", "10.0.0.1"));
        let both = znode(&[read.clone(), all.clone()], 0);
        assert_eq!(both, znode(&[all, read.clone()], 0));
        let parts: Vec<_> = both.differing_parts(znode(&[read], 1)).collect();
        assert_eq!(parts, [Part::Acl, Part::Stat]);
    }
}
