//! Compares two snapshots.
//!
//! The order of znodes in a snapshot is free, so one of the two is kept in memory: as hashes, whatever
//! its znodes hold. Paths that are in it alone are found by reading it once more.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::path::Path;

use hashbrown::DefaultHashBuilder;
use oxkeeper_proto::snapshot::{NodeRecord, OPEN_ACL_ID, SnapshotSink};
use oxkeeper_proto::{Acl, Encode};
use serde::Serialize;

use super::{Damage, read, shown};
use crate::Error;
use crate::progress::Progress;

/// Hashes of a znode's data, its ACL and its stat.
type Print = [u32; 3];
const PARTS: [&str; 3] = ["data", "acl", "stat"];

/// Hashes by path. One hasher for both snapshots.
#[derive(Default)]
struct Hashes(DefaultHashBuilder);

impl Hashes {
    fn path(&self, path: &str) -> u64 {
        self.0.hash_one(path)
    }

    fn short(&self, bytes: &[u8]) -> u32 {
        (self.0.hash_one(bytes) >> 32) as u32
    }
}

/// Turns the znodes of one snapshot into hashes: ids of ACLs differ between servers.
struct Printer<'a> {
    hashes: &'a Hashes,
    with_stat: bool,
    acls: HashMap<i64, u32>,
}

impl<'a> Printer<'a> {
    fn new(hashes: &'a Hashes, with_stat: bool) -> Self {
        let mut printer = Printer { hashes, with_stat, acls: HashMap::new() };
        printer.acl(OPEN_ACL_ID, &Acl::open_unsafe());
        printer
    }

    fn acl(&mut self, id: i64, acl: &[Acl]) {
        let bytes: Vec<u8> = acl.iter().flat_map(Encode::to_bytes).collect();
        self.acls.insert(id, self.hashes.short(&bytes));
    }

    fn print(&self, node: &NodeRecord<'_>) -> Print {
        // How much a quota counts is each server's own matter.
        let own =
            node.path.starts_with("/zookeeper/quota/") && node.path.ends_with("/zookeeper_stats");
        let data = if own { None } else { node.data };
        let stat =
            if self.with_stat && !own { self.hashes.short(&node.stat.to_bytes()) } else { 0 };
        let acl = self.acls.get(&node.acl).copied().unwrap_or_default();
        [data.map_or(0, |data| self.hashes.short(data)), acl, stat]
    }
}

struct Left<'a> {
    printer: Printer<'a>,
    znodes: hashbrown::HashMap<u64, Print>,
}

impl SnapshotSink for Left<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.printer.acl(id, &acl);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let print = self.printer.print(&node);
        self.znodes.insert(self.printer.hashes.path(&node.path), print);
        Ok(())
    }
}

/// Reads the right one; takes out of `left` what it has too.
struct Right<'a> {
    printer: Printer<'a>,
    left: hashbrown::HashMap<u64, Print>,
    report: Report<'a>,
}

impl SnapshotSink for Right<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.printer.acl(id, &acl);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let print = self.printer.print(&node);
        match self.left.remove(&self.printer.hashes.path(&node.path)) {
            None => self.report.add(Change::OnlyRight, &node.path, &[]),
            Some(other) if other == print => self.report.compared.equal += 1,
            Some(other) => {
                let parts = PARTS.iter().zip(other.iter().zip(&print));
                let parts: Vec<&str> =
                    parts.filter(|(_, (a, b))| a != b).map(|(part, _)| *part).collect();
                self.report.add(Change::Differs, &node.path, &parts);
            }
        }
        Ok(())
    }
}

/// Reads the left one again, for the paths that are left over.
struct Rest<'a> {
    hashes: &'a Hashes,
    left: &'a hashbrown::HashMap<u64, Print>,
    report: Report<'a>,
}

impl SnapshotSink for Rest<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        if self.left.contains_key(&self.hashes.path(&node.path)) {
            self.report.add(Change::OnlyLeft, &node.path, &[]);
        }
        Ok(())
    }
}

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

/// Passes each znode that differs to `each`. Without `with_stat`, only data and ACLs count.
pub fn compare(
    [left_path, right_path]: [&Path; 2],
    with_stat: bool,
    progress: &dyn Progress,
    each: &mut dyn FnMut(&Difference<'_>),
) -> Result<Compared, Error> {
    let hashes = Hashes::default();
    let printer = || Printer::new(&hashes, with_stat);
    let mut left = Left { printer: printer(), znodes: hashbrown::HashMap::new() };
    let left_damage = read(left_path, progress, &mut left)?.err();
    let report = Report { compared: Compared::default(), each };
    let mut right = Right { printer: printer(), left: left.znodes, report };
    let right_damage = read(right_path, progress, &mut right)?.err();
    let Right { left, mut report, .. } = right;
    if !left.is_empty() {
        let mut rest = Rest { hashes: &hashes, left: &left, report };
        // The first pass has found the damage already.
        let _ = read(left_path, progress, &mut rest)?;
        report = rest.report;
    }
    Ok(Compared { damage: [left_damage, right_damage], ..report.compared })
}
