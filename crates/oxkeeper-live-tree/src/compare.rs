//! Compares trees that are read from running servers or from data directories, with
//! [`oxkeeper_data_files::compare`].
//!
//! Servers are read at different moments, so a znode that clients are writing seems to differ. Each
//! such znode is read again after a `sync`, until it is equal or has stopped changing.

mod read;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::{Acl, Error, ErrorCode, Stat};
use oxkeeper_data_files::compare::{
    Fingerprint as Hashes, Fingerprinter, Part, differences, is_quota_usage,
};
use oxkeeper_proto::Encode;
use oxkeeper_state::{NodeId, State};

use crate::acl::normalized;
use crate::keeper::{Quirks, is_ephemeral};
use crate::link::{Remote, cause};
use crate::path::is_system;
use crate::walk::{Options, Znode};
use oxkeeper_common::join_all;

/// What seems to differ is read again so often, and after such a pause.
const LOOKS: usize = 15;
const PAUSE: Duration = Duration::from_millis(200);

/// What is compared of a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Data, ACL, and whether it is ephemeral: two ensembles can be equal in that.
    Content,
    /// The same without ephemeral znodes, and without the servers' own below `/zookeeper`: what can be copied.
    /// In addition, the versions must be equal except for the root's, and no side's next sequence
    /// number may be below that of the first.
    Copied,
    /// Data, versions, zxids, times and owners: servers of one ensemble have them in common. Of the ACL only its version,
    /// which saves a request.
    Exact,
}

/// A znode in a few bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fingerprint {
    /// The hashes of its data, ACL and stat.
    hashes: Hashes,
    /// The last changes of its data and of its children.
    moved: (i64, i64),
    /// Its data may not be read.
    hidden: bool,
    /// Both are 0 unless the depth is [`Depth::Copied`].
    counters: Counters,
    /// Whether a copy may have any version.
    any_version: bool,
}

/// The numbers of a znode that an import raises by repeated writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The version of its data.
    pub version: i32,
    /// The number that its next sequential child gets.
    pub next_sequence: u32,
}

impl Fingerprint {
    /// Whether `other` agrees with this znode of the first side.
    fn is_matched_by(&self, other: &Fingerprint) -> bool {
        // Of a copy's stat, only the counters are compared, and some differences are allowed.
        let (first, copy) = (self.counters, other.counters);
        let is_allowed = first != copy
            && first.next_sequence <= copy.next_sequence
            && (self.any_version || first.version == copy.version)
            && self.hidden == other.hidden;
        self.hashes.differing_parts(other.hashes).all(|part| part == Part::Stat && is_allowed)
    }
}

/// Znodes by path.
type Fingerprints = Vec<(Box<str>, Fingerprint)>;

/// A tree that can be read.
#[derive(Clone)]
pub enum Side {
    /// Of the server that this session is with.
    Live(Remote),
    /// Of a data directory.
    Offline(Arc<State>),
}

/// Makes fingerprints, which can be compared with all others that it makes.
#[derive(Clone)]
pub struct Hasher {
    fingerprinter: Fingerprinter,
    depth: Depth,
    /// With [`Depth::Copied`], a higher version is not compared.
    max_version: i32,
    /// The quirks of the side that is read.
    quirks: Quirks,
}

/// A znode that differs.
#[derive(Debug, PartialEq, Eq)]
pub struct Difference {
    /// Its path.
    pub path: String,
    /// On which sides it is there.
    pub there: Vec<bool>,
}

/// What a comparison has found.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Compared {
    /// Znodes of the first side.
    pub znodes: usize,
    /// By path.
    pub differences: Vec<Difference>,
    /// Znodes that change faster than they can be read on all sides.
    pub busy: Vec<String>,
    /// Znodes whose data may not be read: only that they are there was compared.
    pub hidden: usize,
    /// The first of those in the order of the paths.
    pub first_hidden: Option<String>,
}

/// Compares trees with the first one.
pub async fn compare(sides: &[Side], hasher: &Hasher) -> Result<Compared, Error> {
    let sides = &with_hashers(sides, hasher).await?;
    let trees = read_all(sides).await?;
    let hidden = trees[0].iter().filter(|(_, fingerprint)| fingerprint.hidden);
    let first_hidden = hidden.clone().map(|(path, _)| path).min().map(ToString::to_string);
    let (znodes, hidden) = (trees[0].len(), hidden.count());
    let mut open: Vec<Open> = unequal(&trees).into_iter().map(Open::new).collect();
    drop(trees);
    for _ in 0..LOOKS {
        // What still moves was read at different times; what stays as it is differs.
        if open.iter().all(|open| open.stays) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        let paths = open.iter().map(|open| open.path.clone()).collect();
        let rows = look_at(sides, paths).await?;
        open = open.into_iter().zip(rows).filter_map(|(open, row)| open.seen(row)).collect();
    }
    open.sort_by(|one, other| one.path.cmp(&other.path));
    let (stay, busy): (Vec<_>, Vec<_>) = open.into_iter().partition(|open| open.stays);
    let difference = |open: Open| Difference {
        there: open.row.iter().map(Option::is_some).collect(),
        path: open.path,
    };
    Ok(Compared {
        znodes,
        differences: stay.into_iter().map(difference).collect(),
        busy: busy.into_iter().map(|open| open.path).collect(),
        hidden,
        first_hidden,
    })
}

/// Reads the versions and sequence counters of each side. `hasher` must have [`Depth::Copied`].
pub async fn counters(
    sides: &[Side],
    hasher: &Hasher,
) -> Result<Vec<Vec<(Box<str>, Counters)>>, Error> {
    let trees = read_all(&with_hashers(sides, hasher).await?).await?;
    let counters =
        |tree: Fingerprints| tree.into_iter().map(|(path, it)| (path, it.counters)).collect();
    Ok(trees.into_iter().map(counters).collect())
}

/// Gives each side a hasher that knows its quirks.
async fn with_hashers(sides: &[Side], hasher: &Hasher) -> Result<Vec<(Side, Hasher)>, Error> {
    let mut all = Vec::new();
    for side in sides {
        let quirks = match side {
            Side::Live(remote) => Quirks::of(&remote.link()).await.map_err(cause)?,
            Side::Offline(state) => Quirks::of_state(state),
        };
        let is_copy = hasher.depth == Depth::Copied && !all.is_empty();
        let counts_all = is_copy || hasher.depth == Depth::Exact;
        let quirks = if counts_all { quirks.of_stored_znodes() } else { quirks };
        all.push((side.clone(), Hasher { quirks, ..hasher.clone() }));
    }
    // Keeper lacks ZooKeeper's own znodes, just as ZooKeeper lacks Keeper's.
    if all.iter().any(|(_, hasher)| hasher.quirks.has_built_in) {
        all.iter_mut().for_each(|(_, hasher)| hasher.quirks.skipped.push("/zookeeper"));
    }
    Ok(all)
}

async fn read_all(sides: &[(Side, Hasher)]) -> Result<Vec<Fingerprints>, Error> {
    let read = |(side, hasher): (Side, Hasher)| async move { side.read(&hasher).await };
    join_all(sides.iter().cloned().map(read)).await.into_iter().collect()
}

/// A znode that seemed to differ.
struct Open {
    path: String,
    /// As it was seen last.
    row: Row,
    /// It was seen so twice.
    stays: bool,
}

impl Open {
    fn new(path: String) -> Open {
        Open { path, row: Row::new(), stays: false }
    }

    /// None: it is equal now.
    fn seen(self, row: Row) -> Option<Open> {
        let is_equal = row.iter().all(|other| match (&row[0], other) {
            (Some(first), Some(other)) => first.is_matched_by(other),
            (first, other) => first.is_none() && other.is_none(),
        });
        let stays = row == self.row;
        (!is_equal).then_some(Open { path: self.path, row, stays })
    }
}

/// One znode on all sides.
type Row = Vec<Option<Fingerprint>>;

/// Returns the paths at which any tree has other hashes than the first.
fn unequal(trees: &[Fingerprints]) -> Vec<String> {
    fn hashes(tree: &Fingerprints) -> Vec<(&str, Hashes)> {
        tree.iter().map(|(path, fingerprint)| (&**path, fingerprint.hashes)).collect()
    }
    let Some((first, others)) = trees.split_first() else { return Vec::new() };
    let first = hashes(first);
    let found = others.iter().flat_map(|other| differences(&first, &hashes(other)));
    let paths: BTreeSet<_> = found.map(|(path, _)| path).collect();
    paths.into_iter().map(str::to_owned).collect()
}

/// Reads some znodes on all sides.
async fn look_at(sides: &[(Side, Hasher)], paths: Vec<String>) -> Result<Vec<Row>, Error> {
    let paths: Arc<[String]> = paths.into();
    let look = |(side, hasher): &(Side, Hasher)| {
        let (side, hasher, paths) = (side.clone(), hasher.clone(), paths.clone());
        async move { side.look(&hasher, &paths).await }
    };
    let columns =
        join_all(sides.iter().map(look)).await.into_iter().collect::<Result<Vec<_>, _>>()?;
    let row = |at: usize| columns.iter().map(|column| column[at]).collect();
    Ok((0..paths.len()).map(row).collect())
}

impl Hasher {
    /// Returns a hasher with a random hash key.
    pub fn new(depth: Depth) -> Hasher {
        let (fingerprinter, quirks) = (Fingerprinter::default(), Quirks::default());
        Hasher { fingerprinter, depth, max_version: i32::MAX, quirks }
    }

    /// Returns a hasher that does not compare a version above `max_version`.
    pub(super) fn with_max_version(self, max_version: i32) -> Hasher {
        Hasher { max_version, ..self }
    }

    /// `data` is `None` if it may not be read.
    fn hash(
        &self,
        path: &str,
        data: Option<Option<&[u8]>>,
        stat: &Stat,
        acl: &[Acl],
    ) -> Fingerprint {
        let counters = match self.depth {
            Depth::Copied => {
                Counters { version: stat.version, next_sequence: self.quirks.next_sequence(stat) }
            }
            _ => Counters::default(),
        };
        // The root of a copy cannot be created again, so its version cannot be lowered.
        let any_version = path == "/" || !(0..=self.max_version).contains(&stat.version);
        let mut stat_part = match self.depth {
            Depth::Exact => stat.to_bytes(),
            // Session ids have no meaning in another ensemble.
            Depth::Content => vec![u8::from(is_ephemeral(stat))],
            Depth::Copied => {
                [counters.version.to_be_bytes(), counters.next_sequence.to_be_bytes()].concat()
            }
        };
        let hidden = data.is_none();
        stat_part.push(u8::from(hidden));
        let acl = self.fingerprinter.acl(acl);
        let hashes = self.fingerprinter.znode(data.flatten(), acl, &stat_part);
        Fingerprint { hashes, moved: (stat.mzxid, stat.pzxid), hidden, counters, any_version }
    }

    fn wants_acl(&self) -> bool {
        self.depth != Depth::Exact
    }

    /// Each server has the time of the configuration's znode and what quotas count for itself.
    fn wants(&self, path: &str) -> bool {
        let is_own = is_quota_usage(path) || path == "/zookeeper/config";
        !is_own && (self.depth != Depth::Copied || !is_system(path))
    }

    fn wants_it(&self, stat: &Stat) -> bool {
        self.depth != Depth::Copied || !is_ephemeral(stat)
    }

    /// The options of a walk that reads what [`Hasher::live`] needs.
    fn options(&self) -> Options {
        let skipped = self.quirks.skipped.clone();
        Options { acl: self.wants_acl(), skipped, verb: "", ..Options::DATA }
    }

    /// Returns `None` if the znode is missing, or does not count.
    fn live(&self, znode: Znode) -> Result<Option<Fingerprint>, Error> {
        let data = match znode.error {
            _ if self.quirks.skips(&znode.path) => return Ok(None),
            None => Some(znode.data.as_deref()),
            Some(Error::Refused(ErrorCode::NoAuth)) => None,
            Some(Error::Refused(ErrorCode::NoNode)) => return Ok(None),
            Some(error) => return Err(error),
        };
        // Only some releases show the stat of a hidden znode, and one ensemble may mix them.
        let stat = znode.stat.filter(|_| data.is_some() || self.depth != Depth::Exact);
        let (stat, acl) = (stat.unwrap_or_default(), znode.acl.map(normalized).unwrap_or_default());
        Ok(self.wants_it(&stat).then(|| self.hash(&znode.path, data, &stat, &acl)))
    }

    fn offline(&self, state: &State, path: &str, node: NodeId) -> Option<Fingerprint> {
        let stat = state.tree.stat(node);
        let acl = state.acls.get(state.tree.acl(node)).filter(|_| self.wants_acl());
        let acl = acl.map(|acl| normalized(acl.to_vec())).unwrap_or_default();
        let is_wanted = self.wants_it(&stat) && !self.quirks.skips(path);
        is_wanted.then(|| self.hash(path, Some(state.tree.data(node)), &stat, &acl))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_differs_if_its_next_sequence_number_is_lower() {
        let hasher = Hasher::new(Depth::Copied);
        let tree = |cversion| {
            let fingerprint =
                hasher.hash("/queue", Some(None), &Stat { cversion, ..Stat::default() }, &[]);
            Fingerprints::from([("/queue".into(), fingerprint)])
        };
        for (copy, differs) in [(6, true), (206, false), (300, false)] {
            let trees = [tree(206), tree(copy)];
            assert_eq!(unequal(&trees).len(), usize::from(copy != 206));
            let row = trees.iter().map(|tree| Some(tree[0].1)).collect();
            assert_eq!(Open::new("/queue".to_owned()).seen(row).is_some(), differs);
        }
    }

    #[test]
    fn a_copy_differs_if_a_version_that_is_kept_is_another() {
        let hasher = Hasher::new(Depth::Copied).with_max_version(100);
        let fingerprint = |path, version, cversion| {
            hasher.hash(path, Some(None), &Stat { version, cversion, ..Stat::default() }, &[])
        };
        let matches = |path, first, copy| {
            fingerprint(path, first, 0).is_matched_by(&fingerprint(path, copy, 8))
        };
        assert!(matches("/a", 3, 3) && matches("/a", 101, 0) && matches("/", 0, 1));
        assert!(!matches("/a", 3, 0) && !matches("/a", 3, 4) && !matches("/a", 100, 0));
    }
}
