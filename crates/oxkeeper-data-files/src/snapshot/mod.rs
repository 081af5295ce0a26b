//! Snapshots (`snapshot.*`, also compressed), one file at a time.
//!
//! [`read`] streams a snapshot into a sink, and everything else here is built on it. Only
//! [`tree::Tree`] keeps the znodes in memory. A function that finds [`Damage`] returns it together
//! with the result for the part before it. The functions that take an [`Input`] also work on a
//! subtree, and on the result of [`crate::point_in_time::read`].

mod big;
mod compare;
mod export;
mod input;
mod ncdu;
mod summary;
pub mod tree;
mod verify;

use std::path::Path;

use oxkeeper_proto::snapshot::SnapshotSink;
use oxkeeper_storage::container::Decompressor;
use oxkeeper_storage::error::SnapshotProblem;
use oxkeeper_storage::snapshot_reader::read_stream;
use oxkeeper_storage::{Compression, SnapshotInfo, StorageError};

pub use self::big::{Entry, Usage, Weight, usage};
pub use self::compare::{Compared, Difference, compare};
pub use self::export::{EXPORT_VERSION, ExportedZnode, ZnodeKind, export};
pub use self::input::Input;
pub use self::ncdu::{export_ncdu, ncdu};
pub use self::summary::{Summary, summarize};
pub use self::verify::{Report, verify};
use crate::progress::{Progress, TrackedFile};
use crate::{Error, MAX_RECORD_BYTES};

/// Reads a snapshot into `sink`. `Ok(Err(…))` describes its damage; `sink` has then received
/// everything before the damage.
pub fn read(
    path: &Path,
    progress: &dyn Progress,
    sink: &mut impl SnapshotSink,
) -> Result<Result<SnapshotInfo, Damage>, Error> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let source = Decompressor::new(Compression::of_name(&name), TrackedFile::open(path, progress)?);
    match read_stream(source, &path.display().to_string(), sink, MAX_RECORD_BYTES) {
        Ok(info) => Ok(Ok(info)),
        Err(StorageError::Disk(error)) => Err(error.into()),
        Err(StorageError::Snapshot { offset, problem, .. }) => Ok(Err(Damage { offset, problem })),
        Err(error) => Err(error.into()),
    }
}

/// The position and the kind of the damage in a snapshot.
#[derive(Debug)]
pub struct Damage {
    /// Where, in the uncompressed stream.
    offset: u64,
    problem: SnapshotProblem,
}

impl Damage {
    fn of_znode(problem: String) -> Damage {
        Damage { offset: 0, problem: SnapshotProblem::Node(problem) }
    }

    /// Whether all znodes were read before it was found.
    pub fn is_after_the_znodes(&self) -> bool {
        matches!(self.problem, SnapshotProblem::Checksum { .. } | SnapshotProblem::Sections { .. })
    }
}

impl std::fmt::Display for Damage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Damage { offset, problem } = self;
        match problem {
            SnapshotProblem::Cut if *offset == 0 => {
                write!(f, "the file is empty, or ends within its 16-byte header")
            }
            SnapshotProblem::Header { magic: 0x5a4b_4c47, .. } => {
                write!(f, "this is a transaction log, not a snapshot. Read it with `oxkeeper log`")
            }
            SnapshotProblem::Header { magic, .. } if magic >> 16 == 0x1f8b => {
                write!(
                    f,
                    "the file is compressed with gzip. Rename it so that its name ends in .gz"
                )
            }
            problem => write!(f, "damaged at byte {offset}: {problem}"),
        }
    }
}

/// The path of a znode's parent; `None` for the root, whose path is empty here.
fn parent(path: &str) -> Option<&str> {
    path.rfind('/').map(|slash| &path[..slash])
}

/// A path as people write it: the root is `/`.
fn shown(path: &str) -> &str {
    if path.is_empty() { "/" } else { path }
}
