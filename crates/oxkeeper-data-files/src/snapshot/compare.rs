//! Compares two snapshots with [`crate::compare`].
//!
//! The znodes of a snapshot may be in any order, so the left one is kept in memory as fingerprints.
//! The paths that only it has are found by reading it a second time.

use std::collections::HashMap;

use oxkeeper_proto::snapshot::{NodeRecord, OPEN_ACL_ID, SnapshotSink};
use oxkeeper_proto::{Acl, Encode};
use serde::Serialize;

use super::{Damage, Input, shown};
use crate::Error;
use crate::compare::{
    AclHash, Change, Comparison, Fingerprint, Fingerprinter, Part, is_quota_usage,
};
use crate::progress::Progress;

/// A znode that differs between two snapshots.
#[derive(Debug, Serialize)]
pub struct Difference<'a> {
    /// The path of the znode.
    pub path: &'a str,
    /// How it differs.
    pub change: Change,
    /// Which of `data`, `acl` and `stat` differ, if both snapshots have the znode.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub parts: &'a [&'a str],
}

/// The totals of a comparison.
#[derive(Debug, Default)]
pub struct Compared {
    /// The number of znodes that are equal in both snapshots.
    pub equal: u64,
    /// The number of znodes that both have, with different contents.
    pub differing: u64,
    /// The number of znodes that only the left snapshot has.
    pub only_left: u64,
    /// The number of znodes that only the right snapshot has.
    pub only_right: u64,
    /// The damage in the left and in the right snapshot.
    pub damage: [Option<Damage>; 2],
}

/// Counts differences and passes them on.
struct Report<'a> {
    compared: Compared,
    each: &'a mut dyn FnMut(&Difference<'_>),
}

impl Report<'_> {
    fn add(&mut self, change: Change, path: &str, parts: &[&str]) {
        match change {
            Change::OnlyLeft => self.compared.only_left += 1,
            Change::OnlyRight => self.compared.only_right += 1,
            Change::Differs => self.compared.differing += 1,
        }
        (self.each)(&Difference { path: shown(path), change, parts });
    }
}

/// Passes the path and the fingerprint of each znode of one snapshot to `each`.
struct Sink<'a> {
    fingerprinter: &'a Fingerprinter,
    with_stat: bool,
    /// The ACLs by their ids, which differ between servers.
    acls: HashMap<i64, AclHash>,
    each: &'a mut dyn FnMut(&str, Fingerprint),
}

impl SnapshotSink for Sink<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.acls.insert(id, self.fingerprinter.acl(&acl));
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let counts = !is_quota_usage(&node.path);
        let stat = if self.with_stat && counts { node.stat.to_bytes() } else { Vec::new() };
        let acl = self.acls.get(&node.acl).copied().unwrap_or_default();
        (self.each)(&node.path, self.fingerprinter.znode(node.data.filter(|_| counts), acl, &stat));
        Ok(())
    }
}

/// Passes each znode that differs to `each`. Without `with_stat`, only data and ACLs count.
pub fn compare(
    [left, right]: [&Input<'_>; 2],
    with_stat: bool,
    progress: &dyn Progress,
    each: &mut dyn FnMut(&Difference<'_>),
) -> Result<Compared, Error> {
    let fingerprinter = &Fingerprinter::default();
    let scan = |input: &Input<'_>, each: &mut dyn FnMut(&str, Fingerprint)| {
        let acls = HashMap::from([(OPEN_ACL_ID, fingerprinter.acl(&Acl::open_unsafe()))]);
        input.read(progress, &mut Sink { fingerprinter, with_stat, acls, each }).map(Result::err)
    };
    let mut comparison = Comparison::default();
    let mut report = Report { compared: Compared::default(), each };
    let left_damage = scan(left, &mut |path, fingerprint| comparison.add_left(path, fingerprint))?;
    let right_damage = scan(right, &mut |path, fingerprint| match comparison.match_right(path) {
        None => report.add(Change::OnlyRight, path, &[]),
        Some(other) if other == fingerprint => report.compared.equal += 1,
        Some(other) => {
            let parts: Vec<_> = other.differing_parts(fingerprint).map(name).collect();
            report.add(Change::Differs, path, &parts);
        }
    })?;
    if comparison.has_unmatched() {
        scan(left, &mut |path, _| {
            if comparison.is_unmatched(path) {
                report.add(Change::OnlyLeft, path, &[]);
            }
        })?;
    }
    Ok(Compared { damage: [left_damage, right_damage], ..report.compared })
}

fn name(part: Part) -> &'static str {
    match part {
        Part::Data => "data",
        Part::Acl => "acl",
        Part::Stat => "stat",
    }
}
