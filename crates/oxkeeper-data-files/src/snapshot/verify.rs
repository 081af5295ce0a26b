//! Checks that a snapshot is intact, in bounded memory.

use std::fs;
use std::hash::BuildHasher;
use std::path::Path;

use hashbrown::DefaultHashBuilder;
use oxkeeper_host::units::{count, size};
use oxkeeper_proto::Acl;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_storage::Compression;
use serde::Serialize;

use super::{parent, read};
use crate::Error;
use crate::progress::Progress;

/// How much smaller compression makes a snapshot, at most as a rule.
const PACKED: u64 = 10;

/// The result of verifying one snapshot.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The path of the snapshot.
    pub file: String,
    /// Whether no damage was found.
    pub whole: bool,
    /// The number of znodes before the end or the damage.
    pub znodes: u64,
    /// The uncompressed size up to the end or the damage.
    pub bytes: u64,
    /// A description of the damage.
    pub problem: Option<String>,
}

/// Verifies the format and the checksums of a snapshot, and that each znode follows its parent.
pub fn verify(path: &Path, progress: &dyn Progress) -> Result<Report, Error> {
    let len = fs::metadata(path).map_or(0, |found| found.len());
    let packed = Compression::of_name(&path.to_string_lossy()) != Compression::None;
    let mut check = Check::new(if packed { len * PACKED } else { len });
    let (bytes, problem) = match read(path, progress, &mut check)? {
        Ok(info) => (info.len, None),
        Err(damage) => (damage.offset, Some(damage.to_string())),
    };
    let file = path.display().to_string();
    Ok(Report { file, whole: problem.is_none(), znodes: check.znodes, bytes, problem })
}

impl Report {
    /// Formats the report for people, without a final line end.
    pub fn text(&self) -> String {
        let found = format!("{}, {}", count(self.znodes, "znode"), size(self.bytes));
        match &self.problem {
            None => format!("{}: intact, {found}", self.file),
            Some(problem) => {
                format!("{}: DAMAGED, {found} before the damage\n  {problem}", self.file)
            }
        }
    }
}

/// Every znode must stand behind its parent.
struct Check {
    znodes: u64,
    /// Parent of the last znode: siblings mostly follow each other.
    parent: String,
    seen: Seen,
}

impl Check {
    fn new(bytes: u64) -> Check {
        Check { znodes: 0, parent: String::new(), seen: Seen::new(bytes) }
    }
}

impl SnapshotSink for Check {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        if let Some(parent) = parent(&node.path)
            && (self.znodes == 0 || parent != self.parent)
        {
            if !self.seen.may_contain(parent) {
                return Err(format!("the parent of {:?} is missing, or comes after it", node.path));
            }
            parent.clone_into(&mut self.parent);
        }
        self.seen.insert(&node.path);
        self.znodes += 1;
        Ok(())
    }
}

/// The paths seen so far, as a Bloom filter whose bits for a path all lie in one word. Where there are as
/// many words as paths, one that was not seen is taken for seen by a chance of about 1 in 5000.
struct Seen {
    words: Vec<u64>,
    /// Word and bits of paths to come. Set many at a time, since each is a wait for memory, and the
    /// processor then waits for many at once.
    pending: Vec<(usize, u64)>,
    hasher: DefaultHashBuilder,
}

impl Seen {
    const PENDING: usize = 256;

    /// For a snapshot of so many bytes. At most 64 MiB, so that the chance grows beyond 8 million znodes:
    /// to about 1 in 50 at 50 million.
    fn new(bytes: u64) -> Seen {
        /// Fewer bytes than this a znode hardly has.
        const ZNODE: u64 = 128;
        let words = (bytes / ZNODE).clamp(1 << 10, 1 << 23).next_power_of_two();
        Seen {
            words: vec![0; words as usize],
            pending: Vec::with_capacity(Seen::PENDING),
            hasher: DefaultHashBuilder::default(),
        }
    }

    /// The word of a path, and four bits in it.
    #[inline]
    fn place(&self, path: &str) -> (usize, u64) {
        let hash = self.hasher.hash_one(path);
        let bit = |at: u32| 1_u64 << (hash >> (6 * at) & 63);
        let word = (hash >> 32) as usize & (self.words.len() - 1);
        (word, bit(0) | bit(1) | bit(2) | bit(3))
    }

    fn insert(&mut self, path: &str) {
        self.pending.push(self.place(path));
        if self.pending.len() == Seen::PENDING {
            self.settle();
        }
    }

    fn settle(&mut self) {
        for (word, bits) in self.pending.drain(..) {
            self.words[word] |= bits;
        }
    }

    fn may_contain(&mut self, path: &str) -> bool {
        self.settle();
        let (word, bits) = self.place(path);
        self.words[word] & bits == bits
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::snapshot::StatPersisted;

    use super::*;

    #[test]
    fn a_znode_without_a_parent_is_refused() {
        let mut check = Check::new(0);
        let mut give = |path: &str| {
            let path = path.to_owned().into();
            check.node(NodeRecord { path, data: None, acl: -1, stat: StatPersisted::default() })
        };
        for path in ["", "/a", "/b", "/a/c", "/b/d", "/a/c/e"] {
            give(path).unwrap();
        }
        let error = give("/x/y").unwrap_err();
        assert_eq!(error, "the parent of \"/x/y\" is missing, or comes after it");
        assert!(
            Check::new(0)
                .node(NodeRecord {
                    path: "/a".into(),
                    data: None,
                    acl: -1,
                    stat: StatPersisted::default()
                })
                .is_err()
        );
    }

    #[test]
    fn hardly_any_unseen_path_is_taken_for_seen() {
        let mut seen = Seen::new(200_000 * 128);
        (0..200_000).for_each(|n| seen.insert(&format!("/a/{n}")));
        assert!((0..200_000).all(|n| seen.may_contain(&format!("/a/{n}"))));
        let wrong = (0..200_000).filter(|n| seen.may_contain(&format!("/b/{n}"))).count();
        assert!(wrong < 100, "{wrong}");
    }
}
