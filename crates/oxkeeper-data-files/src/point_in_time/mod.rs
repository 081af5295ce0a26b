//! Builds the exact tree at a zxid or a time, from a snapshot and the transactions after it.
//!
//! Every command that needs such a tree calls [`read`], whether the history is in a data directory
//! or in a backup.

mod files;
mod local;
mod replay;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

pub use oxkeeper_backup::Until;
use oxkeeper_backup::replay::{ReplayOptions, tree_at};
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::{Catalog, Store, catalog};
use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_state::State;

pub use self::files::{Files, LogAfter};
use crate::Error;
use crate::progress::{NoProgress, Progress};

/// Where a history is stored.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// A data directory, or a snapshot with the logs next to it. A server may be running on them.
    Files(&'a Files),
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
    /// The path of that snapshot, if it is a local file.
    pub snapshot_file: Option<PathBuf>,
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
pub enum ReadError {
    /// A backup does not hold the point, or could not be read.
    Backup(Refusal),
    /// The files do not hold the point.
    Outside {
        /// The nearest earlier point that they hold.
        before: Option<Position>,
        /// The nearest later one.
        after: Option<Position>,
    },
    /// A file that the point needs is damaged or missing.
    Damaged {
        /// What is wrong, and in which file.
        problem: String,
        /// The last point before the damage.
        before: Option<Position>,
        /// The nearest later point that does not need the file.
        after: Option<Position>,
    },
    /// A file could not be opened or read.
    Unreadable(Error),
}

impl From<Error> for ReadError {
    fn from(error: Error) -> ReadError {
        ReadError::Unreadable(error)
    }
}

/// A point in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The last transaction.
    pub zxid: Zxid,
    /// Its time in ms since 1970, if that is known.
    pub time_ms: Option<i64>,
}

impl Position {
    fn of(header: TxnHeader) -> Position {
        Position { zxid: Zxid(header.zxid), time_ms: Some(header.time_ms) }
    }

    fn untimed(zxid: Zxid) -> Position {
        Position { zxid, time_ms: None }
    }

    /// Raises the time to that of `earlier`. After a clock was set back, a transaction's own time
    /// means a point before it.
    fn not_before(self, earlier: Option<Position>) -> Position {
        Position { time_ms: self.time_ms.max(earlier.and_then(|it| it.time_ms)), ..self }
    }
}

/// Builds the tree of `source` at `until`, in as much memory as a server needs for it.
///
/// The replay begins with the newest intact snapshot that holds nothing later than the point, and
/// stops at the point, so later damage does not matter. The only tree that is not exact is that of
/// a fuzzy snapshot whose logs end too early, at [`Until::End`]; it comes with a warning.
pub fn read(
    source: Source<'_>,
    until: Until,
    options: ReadOptions<'_>,
) -> Result<TreeAt, ReadError> {
    match source {
        Source::Files(files) => local::read(files, until, options.progress),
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
    let is_object = |error| !matches!(error, &oxkeeper_backup::Error::Mismatch { .. });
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
        snapshot_file: None,
        transactions: tree.transactions,
        digests_compared: tree.digests_compared,
        count_compared: tree.count_compared,
    })
}
