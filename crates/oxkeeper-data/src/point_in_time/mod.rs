//! Builds the exact tree at a zxid or a time, from a snapshot and the transactions after it.
//!
//! Every command that needs such a tree calls [`read`], whether the history is in a data directory
//! or in a backup.

use std::path::Path;

pub use oxkeeper_backup::Until;
use oxkeeper_backup::replay::{ReplayOptions, tree_at};
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::{Catalog, Store, catalog};
use oxkeeper_proto::Zxid;
use oxkeeper_state::State;

use crate::progress::{NoProgress, Progress};

/// Where a history is stored.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// A backup.
    Backup {
        /// Its store.
        store: &'a dyn Store,
        /// Its manifests.
        catalog: &'a Catalog,
        /// The timeline; `None` selects the only one that fits, as [`Catalog::select`] does.
        timeline: Option<u32>,
    },
}

/// How a tree is built.
#[derive(Clone, Copy)]
pub struct ReadOptions<'a> {
    /// Accepts a tree from a backup although its digest or znode count is not the server's. For
    /// local files a mismatch is always only a warning, as it is when a server loads them.
    pub ignore_mismatches: bool,
    /// Follows how many bytes have been read.
    pub progress: &'a dyn Progress,
}

impl Default for ReadOptions<'_> {
    fn default() -> Self {
        ReadOptions { ignore_mismatches: false, progress: &NoProgress }
    }
}

/// The tree at one point, and how it was built.
#[derive(Debug)]
#[non_exhaustive]
pub struct TreeAt {
    /// The znodes, ACLs and sessions. Its last zxid is that of the last transaction.
    pub state: State,
    /// The time of that transaction in ms since 1970, if a log has it.
    pub time_ms: Option<i64>,
    /// The zxid of the snapshot that the replay began with.
    pub snapshot: Zxid,
    /// The number of transactions that were applied after the snapshot.
    pub transactions: u64,
    /// The number of the server's digests that were compared with the tree.
    pub digests_compared: u64,
    /// Whether the server's znode count was compared with the tree.
    pub count_compared: bool,
    /// Whether a damaged snapshot was replaced by an older one. A warning names it.
    pub skipped_damage: bool,
    /// What the user should know, such as a damaged snapshot or an ignored mismatch.
    pub warnings: Vec<String>,
}

/// Why no tree was built.
#[derive(Debug)]
#[non_exhaustive]
pub enum ReadError {
    /// A backup does not hold the point, or could not be read.
    Backup(Refusal),
}

/// Builds the tree of `source` at `until`, in as much memory as a server needs for it.
///
/// Nothing after the point is applied, so later damage does not matter.
pub fn read(
    source: Source<'_>,
    until: Until,
    options: ReadOptions<'_>,
) -> Result<TreeAt, ReadError> {
    match source {
        Source::Backup { store, catalog, timeline } => {
            read_backup(store, catalog, timeline, until, options).map_err(ReadError::Backup)
        }
    }
}

fn read_backup(
    store: &dyn Store,
    catalog: &Catalog,
    timeline: Option<u32>,
    until: Until,
    ReadOptions { ignore_mismatches, progress }: ReadOptions<'_>,
) -> Result<TreeAt, Refusal> {
    let point = catalog.select(store, timeline, until)?;
    let name = catalog::folder(point.manifest.timeline);
    let progress = crate::progress::counter(progress, Path::new(&name), point.stored_bytes());
    let tree = tree_at(store, point, ReplayOptions { ignore_mismatches, progress: &progress })?;
    let is_object = |error| matches!(error, &oxkeeper_backup::Error::Object { .. });
    let describe = |error| match is_object(error) {
        true => format!("{error}. An older snapshot was used instead"),
        false => format!("{error}"),
    };
    Ok(TreeAt {
        skipped_damage: tree.warnings.iter().any(is_object),
        warnings: tree.warnings.iter().map(describe).collect(),
        state: tree.state,
        time_ms: tree.time_ms,
        snapshot: tree.snapshot,
        transactions: tree.transactions,
        digests_compared: tree.digests_compared,
        count_compared: tree.count_compared,
    })
}
