//! Writes given znodes with one request each, so that a refused znode does not stop the others.

use std::collections::{HashMap, HashSet};

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Error};
use oxkeeper_proto::jute::put_vec;
use oxkeeper_proto::lockdown::{has_marker, is_declared_top, is_open};

use crate::acl::is_alike;
use crate::link::{Failed, Link, is_lost};
use crate::lockdown::{Above, Choice, Inherited, to_send};
use crate::path::parent;
use crate::walk::{self, Walk};
use crate::write::{Change, Writer};
use crate::{counter, delete};

/// Bytes of a request's xid, its opcode, and the length of its path.
const REQUEST_START: usize = 12;
/// A request of at most this many bytes is taken to fit, because no usable limit is lower.
const SMALL_REQUEST: usize = 1024;
/// The number of znodes that are written between two progress messages.
const PROGRESS_STEP: usize = 1000;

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
    link: &Link<'_>,
    placed: Vec<Placed>,
    options: Options,
) -> Result<Found, Failed> {
    let mut found = Found::default();
    let Some((top, _)) = placed.first() else { return Ok(found) };
    let target = Inherited::at(link, top).await?;
    let (top, outside) = (top.clone(), Above { source: Inherited::default(), target });
    // The file does not say what was above its first znode, so it does not show what the children
    // of these znodes have inherited.
    let mut unknown = HashSet::new();
    let mut parents = HashMap::<String, Above>::new();
    let paths = placed.iter().map(|(path, _)| path.clone()).collect();
    let reading = walk::Options { verb: "Checking", ..walk::Options::CONTENT.only_tops() };
    let mut walk = Walk::of_all(link, paths, reading);
    for (path, mut znode) in placed {
        let live = walk.next_any().await?.expect("a walk returns each of its tops");
        let is_missing = live.is_gone();
        let live_acl = live.acl.as_deref().filter(|_| live.error.is_none());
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
        let choice = above.choose(&znode.acl, live_acl);
        let wanted = match (&choice, live_acl) {
            (Choice::Inherited(acl), _) => acl,
            (Choice::Live, Some(acl)) => acl,
            _ => znode.acl.as_slice(),
        };
        // One that cannot be read is not known to be the same.
        let is_same = live_acl.is_some_and(|live_acl| {
            has_same_data(&znode, &live.data, options.has_root)
                && (matches!(choice, Choice::Live) || sorted(wanted) == sorted(live_acl))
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
    }
    Ok(found)
}

fn sorted(acl: &[Acl]) -> Vec<Acl> {
    crate::acl::sorted(acl.to_vec())
}

fn has_same_data(znode: &Znode, data: &Option<Vec<u8>>, has_root: bool) -> bool {
    // The root has empty data, and a znode that was created without data has null. Nobody chose
    // that difference, so it is no conflict between the root and the top of a subtree.
    let is_blank = |data: &Option<Vec<u8>>| data.as_ref().is_none_or(Vec::is_empty);
    let is_top = matches!(znode.path.as_str(), "" | "/");
    *data == znode.data || (has_root && is_top && is_blank(data) && is_blank(&znode.data))
}

/// Returns the path of the znode with the longest request, and the bytes of that request, if it is
/// above the servers' `jute.maxbuffer`. The arguments are those of [`write()`].
///
/// No request tells that limit, and a server closes the connection at a longer one. This therefore
/// sends a read of the same length, which changes nothing.
pub async fn find_too_large<'a>(
    link: &Link<'_>,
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
    let error = match lost_read(link, &padded).await {
        None => return Ok(None),
        // The length is the cause only if a short request is answered.
        Some(Error::ConnectionLoss(_)) => lost_read(link, "/").await,
        other => other,
    };
    match error {
        Some(error) => Err((path.clone(), error)),
        None => Ok(Some((path, REQUEST_START + link.chroot.len() + len))),
    }
}

/// Asks whether `path` exists, and returns the error if the reply stays lost.
async fn lost_read(link: &Link<'_>, path: &str) -> Option<Error> {
    let answer = link.retry(path, || link.client.exists(path, false)).await;
    answer.err().map(|(_, error)| error).filter(is_lost)
}

/// The result of [`write()`].
pub struct Written {
    /// The number of znodes that were created.
    pub created: usize,
    /// The number of znodes that were overwritten.
    pub overwritten: usize,
    /// The znodes that were refused.
    pub failed: Vec<Failed>,
    /// The znodes whose sequence counters stay too low.
    pub uncounted: Vec<Failed>,
}

/// Creates the znodes `missing`, replaces the data and ACLs of `others`, whose type cannot change,
/// and raises the sequence `counters`.
pub async fn write(
    link: &Link<'_>,
    missing: Vec<Placed>,
    others: Vec<Placed>,
    counters: Vec<(String, u32)>,
) -> Result<Written, Failed> {
    let report = |verb: &str, index: usize, all: usize| {
        if index.is_multiple_of(PROGRESS_STEP) {
            (link.progress)(&format!("{verb} znode {} of {all}", index + 1));
        }
    };
    let (mut writer, all) = (Writer::new(link), missing.len());
    for (index, (path, znode)) in missing.into_iter().enumerate() {
        report("Creating", index, all);
        let mode = znode.mode();
        writer.push(path, Change::Create { data: znode.data, acl: znode.acl, mode }).await?;
    }
    writer.flush().await?;
    let (created, mut failed) = (writer.applied, std::mem::take(&mut writer.refused));
    let (all, version) = (others.len(), ANY_VERSION);
    for (index, (path, Znode { data, acl, .. })) in others.into_iter().enumerate() {
        report("Overwriting", index, all);
        writer.push(path.clone(), Change::SetData { data, version }).await?;
        if !acl.is_empty() {
            writer.push(path, Change::SetAcl { acl, version }).await?;
        }
    }
    writer.flush().await?;
    let overwritten = all - writer.refused.len();
    failed.append(&mut writer.refused);
    // Without its counter, a queue would hand out the numbers of the imported items again.
    counter::raise(&mut writer, counters).await?;
    Ok(Written { created, overwritten, failed, uncounted: delete::without_missing(writer.refused) })
}
