//! Adds up the znodes and the data below each child of a znode.

use std::cmp::Reverse;
use std::ops::ControlFlow;

use oxkeeper_client::{Client, Error};
use serde::Serialize;

use super::{Coverage, Limits, Znode, walk};

/// The size of a subtree and of its largest branches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Sizes {
    /// The top of the subtree.
    pub path: String,
    /// The number of znodes, including the top.
    pub znodes: u64,
    /// The bytes of their data.
    pub bytes: u64,
    /// The number of children of the top.
    pub children: u64,
    /// The largest children by znodes and the largest by bytes, ordered by bytes.
    pub largest: Vec<ChildSize>,
    /// If false, `znodes` and `bytes` are lower bounds, and `largest` may lack children.
    pub is_complete: bool,
    /// The name of the server that computed the sizes, or `None` after a walk.
    pub server: Option<String>,
    /// The zxid at which the sizes were exact, in hexadecimal, or `None` after a walk.
    pub zxid: Option<String>,
    /// The parts that the walk has seen and missed, or `None` if a server computed the sizes.
    pub coverage: Option<Coverage>,
    /// One sentence for each part that is missing.
    pub problems: Vec<String>,
}

/// The size of the subtree of one child.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ChildSize {
    /// The name of the child.
    pub name: String,
    /// The number of znodes, including the child.
    pub znodes: u64,
    /// The bytes of their data.
    pub bytes: u64,
    /// If false, `znodes` and `bytes` are lower bounds.
    pub is_complete: bool,
}

/// The sums of one subtree during a walk.
#[derive(Default)]
struct Tally {
    /// The number of descendants that their parents have reported.
    descendants: u64,
    gone: u64,
    read: u64,
    bytes: u64,
}

impl Tally {
    fn add(&mut self, znode: &Znode) {
        self.descendants += znode.children();
        self.gone += u64::from(znode.is_gone());
        self.read += u64::from(znode.error.is_none());
        self.bytes += znode.bytes();
    }

    fn size(&self, name: String) -> ChildSize {
        let znodes = 1 + self.descendants - self.gone;
        ChildSize { name, znodes, bytes: self.bytes, is_complete: self.read == znodes }
    }
}

/// Measures the subtree `top`, and returns its `limit` largest children by znodes and by bytes.
///
/// # Errors
///
/// Fails if not even the stat of `top` can be read.
pub async fn sizes(
    client: &Client,
    top: &str,
    limit: usize,
    limits: &Limits,
) -> Result<Sizes, Error> {
    let (mut all, mut children) = (Tally::default(), 0);
    // The child that is being walked, and the largest of those before it.
    let (mut current, mut branches) = (None::<(String, Tally)>, Vec::new());
    let mut add = |znode: &Znode| {
        all.add(znode);
        if znode.level == 0 {
            children = znode.children();
        } else if znode.level == 1 {
            let finished = current.replace((znode.name().to_owned(), Tally::default()));
            branches.extend(finished.map(|(name, tally)| tally.size(name)));
            if branches.len() > 4 * limit {
                branches = largest(std::mem::take(&mut branches), limit);
            }
        }
        if let Some((_, tally)) = &mut current {
            tally.add(znode);
        }
        ControlFlow::Continue(())
    };
    let coverage = walk(client, top, limits, false, &mut add).await?;
    branches.extend(current.map(|(name, tally)| tally.size(name)));
    let ChildSize { name: path, znodes, bytes, is_complete } = all.size(top.to_owned());
    Ok(Sizes {
        path,
        znodes,
        bytes,
        children,
        largest: largest(branches, limit),
        is_complete,
        server: None,
        zxid: None,
        problems: coverage.problems(limits),
        coverage: Some(coverage),
    })
}

/// Keeps the `limit` largest by znodes and the `limit` largest by bytes, ordered by bytes.
fn largest(mut children: Vec<ChildSize>, limit: usize) -> Vec<ChildSize> {
    children.retain(|child| child.znodes > 0);
    children.sort_by_key(|child| Reverse((child.znodes, child.bytes)));
    let mut ranked: Vec<_> = children.into_iter().enumerate().collect();
    ranked.sort_by_key(|(_, child)| Reverse((child.bytes, child.znodes)));
    let kept = ranked.into_iter().enumerate();
    let kept = kept.filter(|(by_bytes, (by_znodes, _))| *by_bytes < limit || *by_znodes < limit);
    kept.map(|(_, (_, child))| child).collect()
}
