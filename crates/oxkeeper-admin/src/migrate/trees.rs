//! Compares trees that are read from running servers or from data directories, with
//! [`oxkeeper_data::compare`].
//!
//! Servers are read at different moments, so a znode that clients are writing seems to differ. Each
//! such znode is read again after a `sync`, until it is equal or has stopped changing.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::{Acl, Client, Error, ErrorCode, Reply, Stat};
use oxkeeper_data::compare::{Fingerprint, Fingerprinter, Part, differences, is_quota_usage};
use oxkeeper_proto::Encode;
use oxkeeper_state::{NodeId, State, Tree};

use crate::tasks::join_all;

/// Requests on their way at once, to each server.
const WINDOW: usize = 1024;
/// What seems to differ is read again so often, and after such a pause.
const LOOKS: usize = 15;
const PAUSE: Duration = Duration::from_millis(200);

/// What is compared of a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Data, ACL, and whether it is ephemeral: two ensembles can be equal in that.
    Content,
    /// The same without ephemeral znodes, and without the servers' own below `/zookeeper`: what can be copied.
    /// In addition, no side's next sequence number may be below that of the first.
    Copied,
    /// Data, versions, zxids, times and owners: servers of one ensemble have them in common. Of the ACL only its version,
    /// which saves a request.
    Exact,
}

/// A znode in a few bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Print {
    /// Of all that is compared.
    fingerprint: Fingerprint,
    /// The last changes of its data and of its children.
    moved: (i64, i64),
    /// Its data may not be read.
    hidden: bool,
    /// The number that its next sequential child gets; 0 unless the depth is [`Depth::Copied`].
    next_sequence: u32,
}

impl Print {
    /// Whether `other` agrees with this znode of the first side.
    fn is_matched_by(&self, other: &Print) -> bool {
        // A copy may be ahead in its sequence numbers, which are all that counts of its stat.
        let is_ahead = self.next_sequence < other.next_sequence && self.hidden == other.hidden;
        self.fingerprint
            .differing_parts(other.fingerprint)
            .all(|part| part == Part::Stat && is_ahead)
    }
}

/// The number that the next sequential child of a znode gets: how many children it has ever had.
pub fn next_sequence(stat: &Stat) -> u32 {
    // Each create and each delete raises the cversion that clients see, which may have wrapped.
    stat.cversion.wrapping_add(stat.num_children).cast_unsigned() / 2
}

/// Znodes by path.
type Prints = Vec<(Box<str>, Print)>;

/// A tree that can be read.
#[derive(Clone)]
pub enum Side {
    /// Of the server that this session is with.
    Live(Client),
    /// Of a data directory.
    Still(Arc<State>),
}

/// Makes prints, which can be compared with all others that it makes.
#[derive(Clone)]
pub struct Printer {
    fingerprinter: Fingerprinter,
    depth: Depth,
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
}

/// Whether `path` is `/zookeeper` or lies below it, where the servers keep their own znodes.
pub fn is_system(path: &str) -> bool {
    path.strip_prefix("/zookeeper").is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Compares trees with the first one.
pub async fn compare(sides: &[Side], printer: &Printer) -> Result<Compared, Error> {
    let read = |side: &Side| {
        let (side, printer) = (side.clone(), printer.clone());
        async move { side.read(&printer).await }
    };
    let trees =
        join_all(sides.iter().map(read)).await.into_iter().collect::<Result<Vec<_>, _>>()?;
    let (znodes, hidden) =
        (trees[0].len(), trees[0].iter().filter(|(_, print)| print.hidden).count());
    let mut open: Vec<Open> = unequal(&trees).into_iter().map(Open::new).collect();
    drop(trees);
    for _ in 0..LOOKS {
        // What still moves was read at different times; what stays as it is differs.
        if open.iter().all(|open| open.stays) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        let paths = open.iter().map(|open| open.path.clone()).collect();
        let rows = look_at(sides, printer, paths).await?;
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
    })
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
type Row = Vec<Option<Print>>;

/// Returns the paths at which any tree has another fingerprint than the first.
fn unequal(trees: &[Prints]) -> Vec<String> {
    fn fingerprints(tree: &Prints) -> Vec<(&str, Fingerprint)> {
        tree.iter().map(|(path, print)| (&**path, print.fingerprint)).collect()
    }
    let Some((first, others)) = trees.split_first() else { return Vec::new() };
    let first = fingerprints(first);
    let found = others.iter().flat_map(|other| differences(&first, &fingerprints(other)));
    let paths: BTreeSet<_> = found.map(|(path, _)| path).collect();
    paths.into_iter().map(str::to_owned).collect()
}

/// Reads some znodes on all sides.
async fn look_at(sides: &[Side], printer: &Printer, paths: Vec<String>) -> Result<Vec<Row>, Error> {
    let paths: Arc<[String]> = paths.into();
    let look = |side: &Side| {
        let (side, printer, paths) = (side.clone(), printer.clone(), paths.clone());
        async move { side.look(&printer, &paths).await }
    };
    let columns =
        join_all(sides.iter().map(look)).await.into_iter().collect::<Result<Vec<_>, _>>()?;
    let row = |at: usize| columns.iter().map(|column| column[at]).collect();
    Ok((0..paths.len()).map(row).collect())
}

/// A znode that was asked for.
struct Asked {
    data: Reply<(Option<Vec<u8>>, Stat)>,
    acl: Option<Reply<(Vec<Acl>, Stat)>>,
}

impl Printer {
    /// Returns a printer with a random hash key.
    pub fn new(depth: Depth) -> Printer {
        Printer { fingerprinter: Fingerprinter::default(), depth }
    }

    /// `data` is `None` if it may not be read.
    fn print(&self, data: Option<Option<&[u8]>>, stat: &Stat, acl: &[Acl]) -> Print {
        let next_sequence = if self.depth == Depth::Copied { next_sequence(stat) } else { 0 };
        let mut stat_part = match self.depth {
            Depth::Exact => stat.to_bytes(),
            // Session ids have no meaning in another ensemble.
            Depth::Content => vec![u8::from(stat.ephemeral_owner != 0)],
            Depth::Copied => next_sequence.to_be_bytes().to_vec(),
        };
        let hidden = data.is_none();
        stat_part.push(u8::from(hidden));
        let acl = self.fingerprinter.acl(acl);
        let fingerprint = self.fingerprinter.znode(data.flatten(), acl, &stat_part);
        Print { fingerprint, moved: (stat.mzxid, stat.pzxid), hidden, next_sequence }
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
        self.depth != Depth::Copied || stat.ephemeral_owner == 0
    }

    fn ask(&self, client: &Client, path: &str) -> Asked {
        let acl = self.wants_acl().then(|| client.get_acl(path));
        Asked { data: client.get_data(path, false), acl }
    }

    /// The znode and how many children it has; none if it is not there.
    async fn take(
        &self,
        client: &Client,
        path: &str,
        asked: Asked,
    ) -> Result<Option<(Print, i32)>, Error> {
        let acl = match asked.acl {
            Some(acl) => match acl.await {
                Err(Error::Refused(ErrorCode::NoNode)) => return Ok(None),
                Err(Error::Refused(ErrorCode::NoAuth)) => Vec::new(),
                acl => acl?.0,
            },
            None => Vec::new(),
        };
        let (data, stat) = match asked.data.await {
            Ok((data, stat)) => (Some(data), stat),
            Err(Error::Refused(ErrorCode::NoNode)) => return Ok(None),
            // That it is there everybody may know.
            Err(Error::Refused(ErrorCode::NoAuth)) => match client.exists(path, false).await? {
                Some(stat) => (None, stat),
                None => return Ok(None),
            },
            Err(error) => return Err(error),
        };
        if !self.wants_it(&stat) {
            return Ok(None);
        }
        let data = data.as_ref().map(Option::as_deref);
        Ok(Some((self.print(data, &stat, &acl), stat.num_children)))
    }

    fn still(&self, state: &State, node: NodeId) -> Option<Print> {
        let stat = state.tree.stat(node);
        let acl = match self.wants_acl() {
            true => state.acls.get(state.tree.acl(node)).unwrap_or_default(),
            false => &[],
        };
        self.wants_it(&stat).then(|| self.print(Some(state.tree.data(node)), &stat, acl))
    }
}

impl Side {
    async fn read(&self, printer: &Printer) -> Result<Prints, Error> {
        match self {
            Side::Live(client) => read_live(client, printer).await,
            Side::Still(state) => Ok(read_still(state, printer)),
        }
    }

    /// None: it is not there.
    async fn look(&self, printer: &Printer, paths: &[String]) -> Result<Vec<Option<Print>>, Error> {
        let client = match self {
            Side::Live(client) => client,
            Side::Still(state) => {
                let look = |path: &String| printer.still(state, state.tree.lookup(path)?);
                return Ok(paths.iter().map(look).collect());
            }
        };
        client.sync("/").await?;
        let mut prints = Vec::with_capacity(paths.len());
        for some in paths.chunks(WINDOW) {
            // All are sent before the first is waited for.
            let asked: Vec<_> = some.iter().map(|path| printer.ask(client, path)).collect();
            for (path, asked) in some.iter().zip(asked) {
                let found = printer.take(client, path, asked).await?;
                prints.push(found.map(|(print, _)| print));
            }
        }
        Ok(prints)
    }
}

enum Pending {
    Znode(String, Asked),
    Children(String, Reply<Vec<String>>),
}

async fn read_live(client: &Client, printer: &Printer) -> Result<Prints, Error> {
    client.sync("/").await?;
    let mut prints = Prints::new();
    let (mut todo, mut pending) = (vec!["/".to_owned()], VecDeque::new());
    loop {
        while pending.len() < WINDOW
            && let Some(path) = todo.pop()
        {
            let asked = printer.ask(client, &path);
            pending.push_back(Pending::Znode(path, asked));
        }
        match pending.pop_front() {
            None => return Ok(prints),
            Some(Pending::Znode(path, asked)) => {
                let Some((print, children)) = printer.take(client, &path, asked).await? else {
                    continue;
                };
                if printer.wants(&path) {
                    prints.push((path.as_str().into(), print));
                }
                if children > 0 {
                    let names = client.get_children(&path, false);
                    pending.push_back(Pending::Children(path, names));
                }
            }
            Some(Pending::Children(path, names)) => {
                let names = match names.await {
                    // Nothing below it can be compared.
                    Err(Error::Refused(ErrorCode::NoNode | ErrorCode::NoAuth)) => continue,
                    names => names?,
                };
                let above = path.trim_end_matches('/');
                todo.extend(names.iter().map(|name| format!("{above}/{name}")));
            }
        }
    }
}

fn read_still(state: &State, printer: &Printer) -> Prints {
    let mut prints = Prints::with_capacity(state.tree.len());
    let mut todo = vec![(Tree::ROOT, "/".to_owned())];
    while let Some((node, path)) = todo.pop() {
        let above = path.trim_end_matches('/');
        let children = state.tree.children(node);
        todo.extend(children.map(|(child, name)| (child, format!("{above}/{name}"))));
        if printer.wants(&path)
            && let Some(print) = printer.still(state, node)
        {
            prints.push((path.into(), print));
        }
    }
    prints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_differs_if_its_next_sequence_number_is_lower() {
        let printer = Printer::new(Depth::Copied);
        let tree = |cversion| {
            let print = printer.print(Some(None), &Stat { cversion, ..Stat::default() }, &[]);
            Prints::from([("/queue".into(), print)])
        };
        for (copy, differs) in [(6, true), (206, false), (300, false)] {
            let trees = [tree(206), tree(copy)];
            assert_eq!(unequal(&trees).len(), usize::from(copy != 206));
            let row = trees.iter().map(|tree| Some(tree[0].1)).collect();
            assert_eq!(Open::new("/queue".to_owned()).seen(row).is_some(), differs);
        }
    }
}
