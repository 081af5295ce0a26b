//! Finds the znodes and subtrees that take the most space in a snapshot.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

use oxkeeper_host::units::{count, grouped, size};
use oxkeeper_proto::Acl;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use serde::Serialize;

use super::{Damage, Input, parent, shown};
use crate::Error;
use crate::progress::Progress;

/// The size of a znode or of a group of znodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Weight {
    /// Their size in bytes.
    pub bytes: u64,
    /// Their number.
    pub znodes: u64,
}

impl Weight {
    fn add(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        self.znodes += 1;
    }
}

/// Counts by path. A znode's neighbours mostly have the same one, which is then not looked up.
#[derive(Default)]
struct Counts {
    all: HashMap<Box<str>, Weight>,
    path: String,
    weight: Weight,
}

impl Counts {
    fn add(&mut self, path: &str, bytes: usize) {
        if path != self.path {
            self.settle();
            path.clone_into(&mut self.path);
        }
        self.weight.add(bytes);
    }

    fn settle(&mut self) {
        if self.weight.znodes > 0 {
            let weight = std::mem::take(&mut self.weight);
            let sum = match self.all.get_mut(&*self.path) {
                Some(sum) => sum,
                None => self.all.entry(self.path.as_str().into()).or_default(),
            };
            sum.bytes += weight.bytes;
            sum.znodes += weight.znodes;
        }
    }

    /// The first `lines` by `key`, greatest first; of equal ones by path.
    fn top<K: Ord>(mut self, lines: usize, key: impl Fn(&Weight) -> K) -> Vec<Entry> {
        self.settle();
        let mut all: Vec<_> = self.all.into_iter().collect();
        all.sort_unstable_by(|(path, weight), (other, than)| {
            key(than).cmp(&key(weight)).then_with(|| path.cmp(other))
        });
        all.truncate(lines);
        all.into_iter()
            .map(|(path, weight)| Entry { path: shown(&path).to_owned(), weight })
            .collect()
    }
}

/// One line in a list of a [`Usage`].
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// The path of the znode, parent or subtree.
    pub path: String,
    /// The size at that path.
    #[serde(flatten)]
    pub weight: Weight,
}

struct Big {
    lines: usize,
    depth: usize,
    /// The length of the path of the subtree's top, whose parent is not counted.
    top_len: usize,
    /// Smallest on top.
    largest: BinaryHeap<Reverse<(usize, Reverse<String>)>>,
    /// Children of each parent; the bytes are those of a reply that lists them.
    parents: Counts,
    subtrees: Counts,
}

impl SnapshotSink for Big {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let (path, data) = (&*node.path, node.data.map_or(0, <[u8]>::len));
        let full = self.largest.len() >= self.lines;
        if !full || self.largest.peek().is_some_and(|Reverse((least, _))| *least < data) {
            self.largest.push(Reverse((data, Reverse(path.to_owned()))));
            if full {
                self.largest.pop();
            }
        }
        if let Some(parent) = parent(path).filter(|_| self.top_len < path.len()) {
            let name = path.len() - parent.len() - 1;
            self.parents.add(parent, size_of::<i32>() + name);
        }
        self.subtrees.add(beginning(path, self.depth), data);
        Ok(())
    }
}

/// At most `depth` names of a path.
fn beginning(path: &str, depth: usize) -> &str {
    let end = path.match_indices('/').nth(depth).map_or(path.len(), |(at, _)| at);
    &path[..end]
}

/// The largest consumers of space in a snapshot. Each list begins with the largest.
#[derive(Debug, Serialize)]
pub struct Usage {
    /// The path of the snapshot.
    pub file: String,
    /// False if the snapshot is damaged, and only the part before the damage was counted.
    pub complete: bool,
    /// The znodes with the most data.
    pub largest_znodes: Vec<Entry>,
    /// The parents with the most children. `bytes` is the size of a reply that lists them.
    pub most_children: Vec<Entry>,
    /// The subtrees with the most data.
    pub most_data: Vec<Entry>,
}

/// Makes lists of at most `lines` entries. Subtrees are the first `depth` names of each path.
/// They count from the top of the input's subtree.
pub fn usage(
    input: &Input<'_>,
    lines: usize,
    depth: u16,
    progress: &dyn Progress,
) -> Result<(Usage, Option<Damage>), Error> {
    let mut big = Big {
        lines,
        depth: usize::from(depth) + input.top().matches('/').count(),
        top_len: input.top().len(),
        largest: BinaryHeap::new(),
        parents: Counts::default(),
        subtrees: Counts::default(),
    };
    let damage = input.read(progress, &mut big)?.err();
    let largest =
        big.largest.into_sorted_vec().into_iter().map(|Reverse((data, Reverse(path)))| Entry {
            path: shown(&path).to_owned(),
            weight: Weight { bytes: data as u64, znodes: 1 },
        });
    let report = Usage {
        file: input.name(),
        complete: damage.is_none(),
        largest_znodes: largest.collect(),
        most_children: big.parents.top(lines, |weight| (weight.znodes, weight.bytes)),
        most_data: big.subtrees.top(lines, |weight| (weight.bytes, weight.znodes)),
    };
    Ok((report, damage))
}

impl Usage {
    /// Formats the lists for people. `depth` is the value that was given to [`usage`].
    pub fn text(&self, depth: u16) -> String {
        let partial = if self.complete { "" } else { " (PARTIAL)" };
        let mut text = format!("{}{partial}\n\nLargest znodes\n", self.file);
        for Entry { path, weight } in &self.largest_znodes {
            text += &format!("  {:>9}  {path}\n", size(weight.bytes));
        }
        text += "\nZnodes with the most children, and the size of their getChildren reply \
                 (jute.maxbuffer limits it)\n";
        for Entry { path, weight } in &self.most_children {
            let children = grouped(weight.znodes);
            text += &format!("  {children:>11}  {:>9}  {path}\n", size(weight.bytes));
        }
        text += &format!("\nSubtrees with the most data, at depth {depth}\n");
        for Entry { path, weight } in &self.most_data {
            let znodes = count(weight.znodes, "znode");
            text += &format!("  {:>9}  {path} ({znodes})\n", size(weight.bytes));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_cut_behind_so_many_names() {
        for (path, depth, expected) in
            [("/a/b/c", 2, "/a/b"), ("/a/b", 2, "/a/b"), ("/a", 2, "/a"), ("", 1, "")]
        {
            assert_eq!(beginning(path, depth), expected);
        }
    }
}
