//! Writes given znodes with one request each, so that a refused znode does not stop the others.
//!
//! Nothing is written before the whole [`Input`] has been read and compared with the servers. The
//! znodes wait in spools between these passes, so the memory does not grow with their data.

mod spool;

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::io;

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Error};
use oxkeeper_proto::jute::{put_bool, put_buffer, put_long, put_string, put_vec};
use oxkeeper_proto::lockdown::{has_marker, is_declared_top, is_open};
use oxkeeper_proto::{DecodeError, Reader};

pub use self::spool::Spool;
use crate::acl::is_alike;
use crate::keeper::is_ephemeral;
use crate::link::{Failed, Link, is_lost};
use crate::lockdown::{Above, Choice, Inherited, to_send};
use crate::path::{graft, parent};
use crate::walk::{self, Walk};
use crate::write::{Change, Writer};
use crate::{counter, delete};

/// Bytes of a request's xid, its opcode, and the length of its path.
const REQUEST_START: usize = 12;
/// A request of at most this many bytes is taken to fit, because no usable limit is lower.
const SMALL_REQUEST: usize = 1024;
/// The number of znodes that are written between two progress messages.
const PROGRESS_STEP: usize = 1000;
/// A batch of znodes, which are compared together, ends at this many znodes or bytes of data.
const BATCH_ZNODES: usize = 8192;
const BATCH_BYTES: usize = 4 << 20;

/// The reason why an import ends early.
#[derive(Debug)]
pub enum Stopped {
    /// A request has failed.
    Request(Failed),
    /// A temporary file cannot be written or read.
    Spool(io::Error),
}

impl From<Failed> for Stopped {
    fn from(failed: Failed) -> Stopped {
        Stopped::Request(failed)
    }
}

impl From<io::Error> for Stopped {
    fn from(error: io::Error) -> Stopped {
        Stopped::Spool(error)
    }
}

/// A znode as it is kept in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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
    /// Its record in a binary export.
    pub fn encode(&self) -> Vec<u8> {
        let mut record = Vec::new();
        put_string(&mut record, &self.path);
        put_buffer(&mut record, self.data.as_deref());
        put_vec(&mut record, &self.acl);
        put_bool(&mut record, self.container);
        put_long(&mut record, self.ttl);
        record.extend(self.counter.to_be_bytes());
        record
    }

    /// The reverse of [`Znode::encode`]. The records of the first version have no counter.
    pub fn decode(record: &[u8], has_counter: bool) -> Result<Znode, DecodeError> {
        let mut reader = Reader::new(record);
        Ok(Znode {
            path: reader.string()?.into_owned(),
            data: reader.buffer()?.map(<[u8]>::to_vec),
            acl: reader.vec()?,
            container: reader.bool()?,
            ttl: reader.long()?,
            counter: if has_counter { reader.int()?.cast_unsigned() } else { 0 },
        })
    }

    fn data_len(&self) -> usize {
        self.data.as_ref().map_or(0, Vec::len)
    }

    /// The bytes of the longest request that creates or overwrites it, without [`REQUEST_START`].
    fn request_len(&self, is_missing: bool) -> usize {
        let (data, mut acl) = (4 + self.data_len(), Vec::new());
        put_vec(&mut acl, &self.acl);
        let ttl = if matches!(self.mode(), CreateMode::Ttl(_)) { 8 } else { 0 };
        // Each of these requests also has four bytes of flags or a version.
        self.path.len() + 4 + if is_missing { data + acl.len() + ttl } else { data.max(acl.len()) }
    }

    /// How it is made.
    fn mode(&self) -> CreateMode {
        match (self.container, self.ttl) {
            (true, _) => CreateMode::Container,
            (false, 0) => CreateMode::Persistent,
            (false, ttl) => CreateMode::Ttl(ttl),
        }
    }
}

/// The znodes to import, parents first.
#[derive(Default)]
pub struct Input {
    znodes: Spool,
    /// For the hash of each parent's path, the index of its last child. Up to that child, the
    /// comparison must remember what the parent passes on.
    last_children: HashMap<u64, usize>,
}

impl Input {
    /// Adds a znode. It fails if the temporary file cannot be written.
    pub fn push(&mut self, znode: &Znode) -> io::Result<()> {
        let hash = self.last_children.hasher().hash_one(parent(&znode.path));
        self.last_children.insert(hash, self.znodes.count());
        self.znodes.push(znode)
    }
}

/// The result of [`compare`]. Its znodes have their path on the servers, and the ACL to be sent.
#[derive(Default)]
pub struct Found {
    /// The znodes that do not exist.
    missing: Spool,
    /// The path of the first of those.
    pub first_missing: Option<String>,
    /// The number of znodes that match already.
    pub same: usize,
    /// The znodes that have other data or another ACL, or cannot be read. An ACL that stays is
    /// empty. Without [`Options::overwrites`], they have only their paths.
    pub other: Spool,
    /// The paths and the counters of the znodes that have a sequence counter.
    counters: Spool,
    /// The path of the znode with the longest request, and [`Znode::request_len`].
    longest: (String, usize),
    /// The number of znodes that are left out, because they would be below `/zookeeper`.
    pub reserved: usize,
    /// The number of znodes for which a lock-down has replaced the ACL of the file.
    pub locked: usize,
    /// The first of those.
    pub first_locked: Option<String>,
    /// The first znode that would inherit another ACL than its marked one in the file, which does
    /// not show its origin. It may be a lock-down of its own, or an outdated copy.
    pub doubtful: Option<String>,
    /// The first znode that is ephemeral on the servers, and would take its content away with it.
    pub ephemeral: Option<String>,
}

/// The facts about an import that [`compare`] needs.
#[derive(Clone, Copy, Default)]
pub struct Options {
    /// The subtree comes from `/` or goes to `/`.
    pub has_root: bool,
    /// The znodes that differ will be overwritten.
    pub overwrites: bool,
}

/// Compares the subtree `target` on the servers with `input`.
pub async fn compare(
    link: &Link<'_>,
    input: Input,
    target: &str,
    options: Options,
) -> Result<Found, Stopped> {
    let (Input { znodes, last_children }, mut batch, mut bytes) = (input, Vec::new(), 0);
    let mut comparison = Comparison { options, last_children, ..Comparison::default() };
    let all = znodes.count();
    for (index, znode) in znodes.read()?.enumerate() {
        let znode = znode?;
        let path = graft(target, &znode.path);
        if link.is_system(&path) && !link.is_system(target) {
            comparison.found.reserved += 1;
        } else {
            bytes += znode.data_len();
            batch.push((index, path, znode));
        }
        if batch.len() == BATCH_ZNODES || bytes >= BATCH_BYTES || index + 1 == all {
            comparison.add_batch(link, std::mem::take(&mut batch), all).await?;
            bytes = 0;
        }
    }
    Ok(comparison.found)
}

/// The state of [`compare`].
#[derive(Default)]
struct Comparison {
    options: Options,
    last_children: HashMap<u64, usize>,
    /// The path of the first znode, and what it inherits.
    top: String,
    outside: Above,
    /// The file does not say what was above its first znode, so it does not show what the children
    /// of these znodes have inherited.
    unknown: HashSet<String>,
    /// What the children of a znode inherit, unless that is nothing.
    parents: HashMap<String, Above>,
    found: Found,
}

impl Comparison {
    /// Compares znodes, each with its index among `all` and its path on the servers.
    async fn add_batch(
        &mut self,
        link: &Link<'_>,
        batch: Vec<(usize, String, Znode)>,
        all: usize,
    ) -> Result<(), Stopped> {
        let Some((first_index, first, _)) = batch.first() else { return Ok(()) };
        if self.top.is_empty() {
            (self.top, self.outside.target) = (first.clone(), Inherited::at(link, first).await?);
        }
        (link.progress)(&format!("Checking znode {} of {all}", first_index + 1));
        let paths = batch.iter().map(|(_, path, _)| path.clone()).collect();
        let mut walk = Walk::of_all(link, paths, walk::Options::CONTENT.only_tops());
        for (index, path, znode) in batch {
            let live = walk.next_any().await?.expect("a walk returns each of its tops");
            let is_last_child = self.last_child(parent(&znode.path)) == Some(index);
            self.add(&path, znode, &live)?;
            if is_last_child && path != "/" {
                self.unknown.remove(parent(&path));
                self.parents.remove(parent(&path));
            }
        }
        Ok(())
    }

    /// The index of the last child of the znode that has `path` in the file.
    fn last_child(&self, path: &str) -> Option<usize> {
        let hash = self.last_children.hasher().hash_one(if path.is_empty() { "/" } else { path });
        self.last_children.get(&hash).copied()
    }

    fn add(&mut self, path: &str, mut znode: Znode, live: &walk::Znode) -> io::Result<()> {
        let is_parent = self.last_child(&znode.path).is_some();
        let Comparison { options, top, outside, unknown, parents, found, .. } = self;
        let is_missing = live.is_gone();
        let live_acl = live.acl.as_deref().filter(|_| live.error.is_none());
        let above = if path == top { Some(&*outside) } else { parents.get(parent(path)) };
        let mut above = above.cloned().unwrap_or_default();
        let mut is_doubtful = false;
        if (path == top || unknown.contains(parent(path))) && !is_open(&znode.acl) {
            if !has_marker(&znode.acl) {
                unknown.extend(is_parent.then(|| path.to_owned()));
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
        let is_temporary = live.stat.as_ref().is_some_and(is_ephemeral);
        if is_temporary {
            found.ephemeral.get_or_insert_with(|| path.to_owned());
        }
        // One that cannot be read is not known to be the same.
        let is_same = !is_temporary
            && live_acl.is_some_and(|live_acl| {
                has_same_data(&znode, &live.data, options.has_root)
                    && (matches!(choice, Choice::Live) || sorted(wanted) == sorted(live_acl))
            });
        let is_written = is_missing || (options.overwrites && !is_same);
        let below = above.below(&znode.acl, live_acl.filter(|_| !is_written).unwrap_or(wanted));
        if is_parent && !below.is_open() {
            parents.insert(path.to_owned(), below);
        }
        if (is_written || is_same) && !is_alike(wanted, &znode.acl) {
            found.locked += 1;
            found.first_locked.get_or_insert_with(|| path.to_owned());
        }
        match choice {
            Choice::Inherited(_) if is_doubtful && is_written => {
                found.doubtful.get_or_insert_with(|| path.to_owned());
            }
            Choice::Source => {}
            Choice::Live => znode.acl.clear(),
            Choice::Inherited(acl) => znode.acl = to_send(&acl).to_vec(),
        }
        znode.path = path.to_owned();
        let bare = Znode { path: path.to_owned(), counter: znode.counter, ..Znode::default() };
        if znode.counter > 0 {
            found.counters.push(&bare)?;
        }
        if is_written && found.longest.1 <= znode.request_len(is_missing) {
            found.longest = (path.to_owned(), znode.request_len(is_missing));
        }
        match (is_missing, is_same) {
            (true, _) => {
                found.first_missing.get_or_insert(bare.path);
                found.missing.push(&znode)?;
            }
            (false, true) => found.same += 1,
            (false, false) => found.other.push(if is_written { &znode } else { &bare })?,
        }
        Ok(())
    }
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
/// above the servers' `jute.maxbuffer`.
///
/// No request tells that limit, and a server closes the connection at a longer one. This therefore
/// sends a read of the same length, which changes nothing.
pub async fn find_too_large<'a>(
    link: &Link<'_>,
    found: &'a Found,
) -> Result<Option<(&'a str, usize)>, Failed> {
    let (path, len) = (&found.longest.0, found.longest.1);
    if len <= SMALL_REQUEST {
        return Ok(None);
    }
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

/// Creates the missing znodes, replaces the data and ACLs of the others, whose type cannot change,
/// and raises the sequence counters.
pub async fn write(link: &Link<'_>, found: Found) -> Result<Written, Stopped> {
    let Found { missing, other, counters, .. } = found;
    let report = |verb: &str, index: usize, all: usize| {
        if index.is_multiple_of(PROGRESS_STEP) {
            (link.progress)(&format!("{verb} znode {} of {all}", index + 1));
        }
    };
    let (mut writer, all) = (Writer::new(link), missing.count());
    for (index, znode) in missing.read()?.enumerate() {
        let znode = znode?;
        report("Creating", index, all);
        let mode = znode.mode();
        writer.push(znode.path, Change::Create { data: znode.data, acl: znode.acl, mode }).await?;
    }
    writer.flush().await?;
    let (created, mut failed) = (writer.applied, std::mem::take(&mut writer.refused));
    let (all, version) = (other.count(), ANY_VERSION);
    for (index, znode) in other.read()?.enumerate() {
        let Znode { path, data, acl, .. } = znode?;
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
    let mut counters =
        counters.read()?.map(|znode| znode.map(|it| (it.path, it.counter))).peekable();
    while counters.peek().is_some() {
        let batch = counters.by_ref().take(BATCH_ZNODES).collect::<io::Result<_>>()?;
        counter::raise(&mut writer, batch).await?;
    }
    Ok(Written { created, overwritten, failed, uncounted: delete::without_missing(writer.refused) })
}
