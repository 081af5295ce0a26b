//! Writes given znodes with one request each, so that a refused znode does not stop the others.

use std::collections::HashSet;

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Error, ErrorCode};

use super::{Bulk, Failed, known, note};
use crate::acl::{exactly, has_marker, is_open, sorted};
use crate::path::parent;
use crate::request::{self, Content, is_lost};

/// A znode as it is kept in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Znode {
    /// Below the subtree; of its top, empty.
    pub path: String,
    /// None is not the same as empty.
    pub data: Option<Vec<u8>>,
    /// Who may do what.
    pub acl: Vec<Acl>,
    /// Does it go with its last child?
    pub container: bool,
    /// Does it go when it was without children and change for so many ms? 0: no.
    pub ttl: i64,
    /// The number that its next sequential child gets.
    pub counter: u32,
}

impl Znode {
    /// How it is made.
    fn mode(&self) -> CreateMode {
        match (self.container, self.ttl) {
            (true, _) => CreateMode::Container,
            (false, 0) => CreateMode::Persistent,
            (false, ttl) => CreateMode::Ttl(ttl),
        }
    }
}

/// A znode and its path on the servers.
pub type Placed = (String, Znode);

/// The result of [`compare`].
#[derive(Default)]
pub struct Found {
    /// The znodes that do not exist.
    pub missing: Vec<Placed>,
    /// The number of znodes that match already.
    pub same: usize,
    /// The znodes that have other data or another ACL, or cannot be read.
    pub other: Vec<Placed>,
}

/// Compares the znodes on the servers with those of the file. `has_root` says that the subtree
/// comes from `/` or goes to `/`.
pub async fn compare(
    bulk: &Bulk<'_>,
    placed: Vec<Placed>,
    has_root: bool,
) -> Result<Found, Failed> {
    let mut found = Found::default();
    let ask = |(path, _): &Placed| request::read(bulk.client, path, false);
    let take = |(path, znode): Placed, answer| {
        match answer {
            Ok(live) if is_same(&znode, &live, has_root) => found.same += 1,
            Err(Error::Refused(ErrorCode::NoNode)) => found.missing.push((path, znode)),
            Err(error) if is_lost(&error) => return Err((path, error)),
            // One that cannot be read is not known to be the same.
            _ => found.other.push((path, znode)),
        }
        Ok(())
    };
    bulk.each(Some("Checking"), placed, ask, take).await?;
    Ok(found)
}

fn is_same(znode: &Znode, Content { data, acl, .. }: &Content, has_root: bool) -> bool {
    // The root has empty data, and a znode that was created without data has null. Nobody chose
    // that difference, so it is no conflict between the root and the top of a subtree.
    let is_blank = |data: &Option<Vec<u8>>| data.as_ref().is_none_or(Vec::is_empty);
    let is_top = matches!(znode.path.as_str(), "" | "/");
    let both_blank = has_root && is_top && is_blank(data) && is_blank(&znode.data);
    (*data == znode.data || both_blank) && sorted(acl.clone()) == sorted(znode.acl.clone())
}

/// The parents of an import's open znodes whose ACL could be inherited.
#[derive(Default)]
pub struct Markers {
    /// The parents that have the inheritance marker, or get it from the file.
    marked: HashSet<String>,
    /// The parents whose ACL cannot be read.
    unreadable: HashSet<String>,
}

impl Markers {
    /// Looks at the parents of the open znodes among those that will be `written`.
    pub async fn read(bulk: &Bulk<'_>, written: &[&Placed]) -> Result<Markers, Failed> {
        let open = written.iter().filter(|(_, znode)| is_open(&znode.acl));
        let mut parents: HashSet<_> = open.map(|(path, _)| parent(path)).collect();
        let mut marked = HashSet::new();
        for (path, znode) in written {
            if has_marker(&znode.acl) && parents.remove(path.as_str()) {
                marked.insert(path.clone());
            }
        }
        let mut refused = Vec::new();
        let take = |path: &str, answer: Result<(Vec<Acl>, _), Error>| {
            if known(path, answer, &mut refused)?.is_some_and(|(acl, _)| has_marker(&acl)) {
                marked.insert(path.to_owned());
            }
            Ok::<_, Failed>(())
        };
        bulk.each(None, Vec::from_iter(parents), |path| bulk.client.get_acl(path), take).await?;
        Ok(Markers { marked, unreadable: refused.into_iter().map(|(path, _)| path).collect() })
    }

    /// Returns the paths of the znodes that stay open although their parent has the marker.
    pub fn open_below(&self, written: &[&Placed]) -> Vec<String> {
        let is_meant =
            |(path, it): &&Placed| is_open(&it.acl) && self.marked.contains(parent(path));
        written.iter().copied().filter(is_meant).map(|(path, _)| path.clone()).collect()
    }

    fn may_inherit(&self, path: &str) -> bool {
        self.marked.contains(parent(path)) || self.unreadable.contains(parent(path))
    }
}

/// Creates znodes in their order, and calls `step` after each. Returns those that were refused.
pub async fn create(
    bulk: &Bulk<'_>,
    missing: Vec<Placed>,
    markers: &Markers,
    step: impl Fn(),
) -> Result<Vec<Failed>, Failed> {
    let (mut failed, mut met) = (Vec::new(), Vec::new());
    let ask = |(path, znode): &Placed| {
        let acl = exactly(&znode.acl, markers.may_inherit(path));
        bulk.client.create(path, znode.data.as_deref(), &acl, znode.mode())
    };
    let take = |(path, znode): Placed, answer| {
        step();
        match answer {
            Ok(_) => {}
            // By somebody else, or by us, if the answer was lost with a connection.
            Err(Error::Refused(ErrorCode::NodeExists)) => met.push((path, znode)),
            Err(error) => return note(path, error, &mut failed),
        }
        Ok(())
    };
    bulk.each(Some("Creating"), missing, ask, take).await?;
    let others = compare(bulk, met, false).await?.other.into_iter();
    failed.extend(others.map(|(path, _)| (path, Error::Refused(ErrorCode::NodeExists))));
    Ok(failed)
}

/// Like [`create`], but replaces the data and ACLs of existing znodes. Their type cannot change.
pub async fn overwrite(
    bulk: &Bulk<'_>,
    others: Vec<Placed>,
    step: impl Fn(),
) -> Result<Vec<Failed>, Failed> {
    let mut failed = Vec::new();
    let ask = |(path, znode): &Placed| {
        let data = bulk.client.set_data(path, znode.data.as_deref(), ANY_VERSION);
        let acl = bulk.client.set_acl(path, &znode.acl, ANY_VERSION);
        async move {
            data.await?;
            acl.await.map(drop)
        }
    };
    let take = |(path, _): Placed, answer: Result<(), Error>| {
        step();
        answer.or_else(|error| note(path, error, &mut failed))
    };
    bulk.each(Some("Overwriting"), others, ask, take).await?;
    Ok(failed)
}
