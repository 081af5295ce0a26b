//! Finds out whether a snapshot is the state at one zxid, without building its tree.
//!
//! Apache ZooKeeper goes on applying transactions while it writes a snapshot, so the file can hold
//! some effects of a transaction and lack others.

use std::io::Read;

use hashbrown::HashSet;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::OPEN_ACL;
use oxkeeper_state::charset::Offsets;
use oxkeeper_state::digest::node_digest;
use oxkeeper_state::state::CONFIG_NODE;
use oxkeeper_storage::StorageError;
use oxkeeper_storage::snapshot_reader::read_stream;

use crate::MAX_RECORD_BYTES;

/// The figures of a snapshot that is exact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Exact {
    /// The snapshot is the state after this zxid.
    pub zxid: Zxid,
    /// The digest of its znodes, in the server's character set if that is known.
    pub digest: u64,
    /// Whether the server has written a digest that confirms it.
    pub digest_compared: bool,
    /// The number of znodes as `srvr` reports it, which counts the root twice.
    pub znodes: u64,
}

/// Reads the uncompressed snapshot `source`, and checks its seals. `label` names it in errors.
///
/// `unchanged_at` is the server's last zxid, if that was the same before and after the snapshot was
/// taken. A snapshot without a digest section can be shown to be exact only in that way. The inner
/// error says why the snapshot may be fuzzy.
pub fn check(
    source: &mut dyn Read,
    label: &str,
    unchanged_at: Option<Zxid>,
) -> Result<Result<Exact, &'static str>, StorageError> {
    let mut sum = Sum::default();
    let info = read_stream(source, label, &mut sum, MAX_RECORD_BYTES)?;
    // Apache ZooKeeper writes zeros until it has applied a transaction since its start.
    let section = info.digest.filter(|digest| Zxid::ZERO < digest.zxid);
    let zxid = match (section, info.last_zxid, unchanged_at) {
        (Some(digest), ..) if sum.offsets.charset_of(sum.digest, digest.tree as u64).is_none() => {
            return Ok(Err("its znodes do not have the digest that the server recorded"));
        }
        // An election moves the last zxid to counter 0 of the new epoch, and changes nothing else.
        (Some(digest), Some(last), _) if digest.zxid < last && last.counter() == 0 => last,
        (Some(digest), last, _) if last.is_none_or(|last| last == digest.zxid) => digest.zxid,
        (_, last, Some(zxid)) if last.is_none_or(|last| last == zxid) => zxid,
        (Some(_), ..) => return Ok(Err("its digest belongs to another zxid than its end")),
        (None, ..) => return Ok(Err("it has no digest, and the server applied writes meanwhile")),
    };
    Ok(match sum {
        _ if zxid < sum.newest => Err("a znode was changed after the snapshot's zxid"),
        _ if sum.lacks_acl => Err("a znode has an ACL that the snapshot lacks"),
        Sum { digest, nodes, .. } => {
            let digest = section.map_or(digest, |section| section.tree as u64);
            Ok(Exact { zxid, digest, digest_compared: section.is_some(), znodes: nodes + 1 })
        }
    })
}

#[derive(Default)]
struct Sum {
    digest: u64,
    offsets: Offsets,
    nodes: u64,
    /// The highest zxid in any stat.
    newest: Zxid,
    acls: HashSet<i64>,
    lacks_acl: bool,
}

impl SnapshotSink for Sum {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, id: i64, _: Vec<Acl>) {
        self.acls.insert(id);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        self.nodes += 1;
        let digest = node_digest(&node.path, node.data, &node.stat);
        self.digest = self.digest.wrapping_add(digest);
        self.offsets.add(&node.path, node.data.map_or(0, <[u8]>::len), digest);
        self.lacks_acl |= node.acl != OPEN_ACL && !self.acls.contains(&node.acl);
        // The mzxid of the configuration znode is a version, which no transaction needs to have.
        if node.path != CONFIG_NODE {
            let stat = node.stat;
            self.newest = self.newest.max(Zxid(stat.czxid.max(stat.mzxid).max(stat.pzxid)));
        }
        Ok(())
    }
}
