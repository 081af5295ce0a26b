//! Checks that the objects of a chain exist, and downloads a few of them in turn.
//!
//! A manifest says only what was uploaded. A lifecycle rule or a person can delete objects later.
//! An audit is cheap enough to repeat every few intervals; [`crate::verify`] checks all contents.

use std::collections::{BTreeMap, BTreeSet};

use crate::manifest::{Range, Segment};
use crate::object::Object;
use crate::read::children;
use crate::verify::Chain;
use crate::{Error, Manifest, Store};

/// Maximum number of indexes that one step downloads, so that a step hardly delays an upload.
const INDEXES_PER_STEP: usize = 4;
/// While indexes are still unread, the other objects are checked once in this many steps.
const STEPS_PER_CHECK: u64 = 3;
/// The number of names that a bucket lists in one request.
const NAMES_PER_REQUEST: usize = 1_000;

/// Maximum number of objects that one audit downloads as samples.
const SAMPLES: usize = 8;
/// The average size of the samples of one audit is limited to this many bytes.
const SAMPLE_BYTES: u64 = 256 << 10;

/// Returns the first missing object of the chain that begins with snapshot number `snapshot`.
///
/// # Errors
///
/// Fails if the store does not answer.
pub async fn missing(
    store: &dyn Store,
    manifest: &Manifest,
    range: &Range,
    snapshot: usize,
) -> Result<Option<Error>, Error> {
    let end = range.chain_end(snapshot);
    let chain = Chain { range, snapshot: &range.snapshots[snapshot], end };
    let mut audit = Audit::default();
    loop {
        // No upload waits here, so the objects are checked only once.
        audit.steps = 0;
        match audit.step(store, manifest, chain).await {
            Ok(false) => {}
            Ok(true) => return Ok(None),
            Err(error) if error.is_damage() => return Ok(Some(error)),
            Err(error) => return Err(error),
        }
    }
}

/// The audit of one chain. It can be repeated while the chain grows.
#[derive(Debug, Default)]
pub(crate) struct Audit {
    /// The entries of the chain's log indexes, which never change, by the name of the index.
    indexes: BTreeMap<String, Vec<Segment>>,
    steps: u64,
    /// The number of indexes that were downloaded.
    pub downloads: u64,
    /// The number of list requests that a bucket has needed for the last check.
    pub listings: u64,
    /// Whether samples are downloaded. They reveal objects that were truncated or archived, also
    /// in an encrypted backup that the server cannot verify.
    pub takes_samples: bool,
    /// The name of the last intact sample.
    sampled: String,
    /// The bytes of earlier samples that later audits must make up for.
    sampled_bytes: u64,
}

impl Audit {
    /// Continues the audit. Returns true when all objects have been found, and false if another
    /// step is needed. [`Error::is_damage`] tells whether an error is a finding.
    pub async fn step(
        &mut self,
        store: &dyn Store,
        manifest: &Manifest,
        chain: Chain<'_>,
    ) -> Result<bool, Error> {
        let (mut names, mut unread) = self.known_logs(manifest, chain);
        for _ in 0..INDEXES_PER_STEP {
            let Some(index) = unread.first() else { break };
            self.downloads += 1;
            let entries = children(store, manifest, index).await?;
            self.indexes.insert(index.object.path(manifest), entries);
            (names, unread) = self.known_logs(manifest, chain);
        }
        // On a slow store the indexes can take long, so the known objects are checked meanwhile.
        self.steps += 1;
        if !unread.is_empty() && !self.steps.is_multiple_of(STEPS_PER_CHECK) {
            return Ok(false);
        }
        self.indexes.retain(|name, _| names.contains_key(name));
        let parts: Vec<Object> = chain.snapshot.index.read_index(store, manifest).await?;
        names.extend(parts.into_iter().map(|part| (part.path(manifest), part)));
        if self.takes_samples {
            self.sample(store, manifest, &names).await?;
        }
        let folder_of = |name: &String| Some(name.rsplit_once('/')?.0.to_owned());
        let folders: BTreeSet<String> = names.keys().filter_map(folder_of).collect();
        self.listings = 0;
        for folder in folders {
            let listed = store.list(&folder).await?.objects;
            self.listings += (1 + listed.len() / NAMES_PER_REQUEST) as u64;
            for name in listed {
                names.remove(&format!("{folder}/{name}"));
            }
        }
        // A listing on NFS can be stale, so only a failed read proves that an object is missing.
        for name in names.into_keys() {
            store.get(&name).await?;
        }
        Ok(unread.is_empty())
    }

    /// Downloads the next few of `objects` in parallel, and compares their checksums.
    async fn sample(
        &mut self,
        store: &dyn Store,
        manifest: &Manifest,
        objects: &BTreeMap<String, Object>,
    ) -> Result<(), Error> {
        self.sampled_bytes = self.sampled_bytes.saturating_sub(SAMPLE_BYTES);
        let (done, next): (Vec<_>, Vec<_>) = objects.iter().partition(|it| *it.0 <= self.sampled);
        let (mut downloads, mut bytes) = (Vec::new(), self.sampled_bytes);
        for (name, object) in next.into_iter().chain(done).take(SAMPLES) {
            if bytes < SAMPLE_BYTES {
                bytes = bytes.saturating_add(object.bytes);
                downloads.push((name, object, store.get(name)));
            }
        }
        // After a failure, the next audit begins with the same object.
        for (name, object, download) in downloads {
            object.check(manifest, &download.await?)?;
            self.sampled.clone_from(name);
            self.sampled_bytes += object.bytes;
        }
        Ok(())
    }

    /// Returns the chain's known logs and indexes by name, and the indexes still to be read.
    fn known_logs(
        &self,
        manifest: &Manifest,
        chain: Chain<'_>,
    ) -> (BTreeMap<String, Object>, Vec<Segment>) {
        let (mut names, mut unread) = (BTreeMap::new(), Vec::new());
        let mut open: Vec<&Segment> = chain.range.logs.iter().collect();
        while let Some(segment) = open.pop() {
            let name = segment.object.path(manifest);
            let is_needed = chain.snapshot.zxid < segment.last && segment.after < chain.end;
            if is_needed
                && names.insert(name.clone(), segment.object.clone()).is_none()
                && segment.level > 0
            {
                match self.indexes.get(&name) {
                    Some(entries) => open.extend(entries),
                    None => unread.push(segment.clone()),
                }
            }
        }
        (names, unread)
    }
}
