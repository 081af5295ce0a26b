//! Writes given znodes with one request each, so that a refused znode does not stop the others.

use std::collections::{HashMap, HashSet};

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Error, ErrorCode};
use oxkeeper_proto::jute::put_vec;
use oxkeeper_proto::lockdown::{has_marker, is_declared_top, is_open};

use super::{Bulk, Failed, note};
use crate::acl::is_alike;
use crate::lockdown::{Above, Choice, Inherited, to_send};
use crate::path::parent;
use crate::request::{self, Content, is_lost};

/// Bytes of a request's xid, its opcode, and the length of its path.
const REQUEST_START: usize = 12;
/// A request of at most this many bytes is taken to fit, because no usable limit is lower.
const SMALL_REQUEST: usize = 1024;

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

/// The result of [`compare`]. Its znodes have the ACL that is to be sent.
#[derive(Default)]
pub struct Found {
    /// The znodes that do not exist.
    pub missing: Vec<Placed>,
    /// The number of znodes that match already.
    pub same: usize,
    /// The znodes that have other data or another ACL, or cannot be read. An ACL that stays is
    /// empty.
    pub other: Vec<Placed>,
    /// The number of znodes for which a lock-down has replaced the ACL of the file.
    pub locked: usize,
    /// The first of those.
    pub first_locked: Option<String>,
    /// The first znode that would inherit another ACL than its marked one in the file, which does
    /// not show its origin. It may be a lock-down of its own, or an outdated copy.
    pub doubtful: Option<String>,
}

/// The facts about an import that [`compare`] needs.
#[derive(Clone, Copy, Default)]
pub struct Options {
    /// The subtree comes from `/` or goes to `/`.
    pub has_root: bool,
    /// The znodes that differ will be overwritten.
    pub overwrites: bool,
}

/// Compares the znodes on the servers with those of the file, which come parents first.
pub async fn compare(
    bulk: &Bulk<'_>,
    placed: Vec<Placed>,
    options: Options,
) -> Result<Found, Failed> {
    let mut found = Found::default();
    let Some((top, _)) = placed.first() else { return Ok(found) };
    let target = bulk.inherited_at(top).await?;
    let (top, outside) = (top.clone(), Above { source: Inherited::default(), target });
    // The file does not say what was above its first znode, so it does not show what the children
    // of these znodes have inherited.
    let mut unknown = HashSet::new();
    let mut parents = HashMap::<String, Above>::new();
    let ask = |(path, _): &Placed| request::read(bulk.client, path, false);
    let take = |(path, mut znode): Placed, answer: Result<Content, Error>| {
        let is_missing = matches!(answer, Err(Error::Refused(ErrorCode::NoNode)));
        let live = match answer {
            Err(error) if is_lost(&error) => return Err((path, error)),
            answer => answer.ok(),
        };
        let above = if path == top { Some(&outside) } else { parents.get(parent(&path)) };
        let mut above = above.cloned().unwrap_or_default();
        let mut is_doubtful = false;
        if (path == top || unknown.contains(parent(&path))) && !is_open(&znode.acl) {
            if !has_marker(&znode.acl) {
                unknown.insert(path.clone());
            } else if !is_declared_top(&znode.acl) {
                // The ACL may be a copy.
                above.source = above.source.below(&znode.acl);
                is_doubtful = !above.target.is(&znode.acl);
            }
        }
        let live_acl = live.as_ref().map(|live| live.acl.as_slice());
        let choice = above.choose(&znode.acl, live_acl);
        let wanted = match (&choice, live_acl) {
            (Choice::Inherited(acl), _) => acl,
            (Choice::Live, Some(acl)) => acl,
            _ => znode.acl.as_slice(),
        };
        // One that cannot be read is not known to be the same.
        let is_same = live.as_ref().is_some_and(|live| {
            has_same_data(&znode, live, options.has_root)
                && (matches!(choice, Choice::Live) || sorted(wanted) == sorted(&live.acl))
        });
        let is_written = is_missing || (options.overwrites && !is_same);
        let below = above.below(&znode.acl, live_acl.filter(|_| !is_written).unwrap_or(wanted));
        if !below.is_open() {
            parents.insert(path.clone(), below);
        }
        if (is_written || is_same) && !is_alike(wanted, &znode.acl) {
            found.locked += 1;
            found.first_locked.get_or_insert_with(|| path.clone());
        }
        match choice {
            Choice::Inherited(_) if is_doubtful && is_written => {
                found.doubtful.get_or_insert_with(|| path.clone());
            }
            Choice::Source => {}
            Choice::Live => znode.acl.clear(),
            Choice::Inherited(acl) => znode.acl = to_send(&acl).to_vec(),
        }
        match (is_missing, is_same) {
            (true, _) => found.missing.push((path, znode)),
            (false, true) => found.same += 1,
            (false, false) => found.other.push((path, znode)),
        }
        Ok(())
    };
    bulk.each(Some("Checking"), placed, ask, take).await?;
    Ok(found)
}

fn sorted(acl: &[Acl]) -> Vec<Acl> {
    crate::acl::sorted(acl.to_vec())
}

fn has_same_data(znode: &Znode, Content { data, .. }: &Content, has_root: bool) -> bool {
    // The root has empty data, and a znode that was created without data has null. Nobody chose
    // that difference, so it is no conflict between the root and the top of a subtree.
    let is_blank = |data: &Option<Vec<u8>>| data.as_ref().is_none_or(Vec::is_empty);
    let is_top = matches!(znode.path.as_str(), "" | "/");
    *data == znode.data || (has_root && is_top && is_blank(data) && is_blank(&znode.data))
}

/// Returns the path of the znode with the longest request, and the bytes of that request, if it is
/// above the servers' `jute.maxbuffer`. `missing` is for [`create`], and `others` for [`overwrite`].
///
/// No request tells that limit, and a server closes the connection at a longer one. This therefore
/// sends a read of the same length, which changes nothing.
pub async fn find_too_large<'a>(
    bulk: &Bulk<'_>,
    missing: &'a [Placed],
    others: &'a [Placed],
) -> Result<Option<(&'a str, usize)>, Failed> {
    let data = |znode: &Znode| 4 + znode.data.as_ref().map_or(0, Vec::len);
    let acl = |znode: &Znode| {
        let mut encoded = Vec::new();
        put_vec(&mut encoded, &znode.acl);
        encoded.len()
    };
    let ttl = |znode: &Znode| if matches!(znode.mode(), CreateMode::Ttl(_)) { 8 } else { 0 };
    let creates = missing.iter().map(|(path, it)| (path, data(it) + acl(it) + ttl(it)));
    let changes = others.iter().map(|(path, it)| (path, data(it).max(acl(it))));
    // Each of these requests also has four bytes of flags or a version.
    let lengths = creates.chain(changes).map(|(path, rest)| (path, path.len() + rest + 4));
    let longest = lengths.max_by_key(|(_, len)| *len).filter(|(_, len)| SMALL_REQUEST < *len);
    let Some((path, len)) = longest else { return Ok(None) };
    // The slash and the flag for a watch take one byte each.
    let padded = format!("/{}", "x".repeat(len - 2));
    let error = match lost_read(bulk, &padded).await {
        None => return Ok(None),
        // The length is the cause only if a short request is answered.
        Some(Error::ConnectionLoss(_)) => lost_read(bulk, "/").await,
        other => other,
    };
    match error {
        Some(error) => Err((path.clone(), error)),
        None => Ok(Some((path, REQUEST_START + bulk.chroot.len() + len))),
    }
}

/// Asks whether `path` exists, and returns the error if the reply stays lost.
async fn lost_read(bulk: &Bulk<'_>, path: &str) -> Option<Error> {
    let ask = || bulk.client.exists(path, false);
    bulk.retry(ask(), ask).await.err().filter(is_lost)
}

/// Creates znodes in their order, and calls `step` after each. Returns those that were refused.
pub async fn create(
    bulk: &Bulk<'_>,
    missing: Vec<Placed>,
    step: impl Fn(),
) -> Result<Vec<Failed>, Failed> {
    let (mut failed, mut met) = (Vec::new(), Vec::new());
    let ask = |(path, znode): &Placed| {
        bulk.client.create(path, znode.data.as_deref(), &znode.acl, znode.mode())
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
    let others = compare(bulk, met, Options::default()).await?.other.into_iter();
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
        let acl =
            (!znode.acl.is_empty()).then(|| bulk.client.set_acl(path, &znode.acl, ANY_VERSION));
        async move {
            data.await?;
            if let Some(acl) = acl {
                acl.await?;
            }
            Ok(())
        }
    };
    let take = |(path, _): Placed, answer: Result<(), Error>| {
        step();
        answer.or_else(|error| note(path, error, &mut failed))
    };
    bulk.each(Some("Overwriting"), others, ask, take).await?;
    Ok(failed)
}
