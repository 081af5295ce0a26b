//! Reads the files of ClickHouse Keeper, to convert its data for Oxkeeper and Apache ZooKeeper.
//!
//! | item | job |
//! |---|---|
//! | [`find_snapshot`] | chooses the snapshot file, and refuses an unfinished one |
//! | [`convert`] | turns a snapshot into the state of a new ensemble |
//! | [`find_changelogs`], [`LaterWrites`] | find the writes that a snapshot lacks |
//!
//! Source: `docs/spec/keeper-snapshot.md`.

mod changelog;
mod compression;
mod convert;
mod files;
mod snapshot;
use oxkeeper_host::units::size;

#[cfg(test)]
mod tests;
mod tree;

use std::io::{self, ErrorKind};

pub use changelog::LaterWrites;
pub use compression::Compression;
pub use convert::{Converted, Summary, convert};
pub use files::{SnapshotFile, find_changelogs, find_snapshot};
pub use snapshot::FORMAT_VERSIONS;

/// Why a snapshot cannot be converted. The message is meant to follow the name of the file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConvertError {
    /// The operating system could not read the file or list the directory.
    #[error("{0}")]
    Io(#[source] io::Error),
    /// The directory has no finished snapshot.
    #[error(
        "the directory has no finished snapshot of ClickHouse Keeper (snapshot_INDEX.bin.zstd or .bin)"
    )]
    NoSnapshot,
    /// The marker file with this name says that Keeper has not finished writing the snapshot.
    #[error("the snapshot is unfinished, as the marker file {0} shows")]
    Unfinished(String),
    /// The file is a snapshot of Apache ZooKeeper or Oxkeeper.
    #[error("the file is a snapshot of ZooKeeper, and not one of ClickHouse Keeper")]
    ZooKeeperSnapshot,
    /// The first byte is this number, which is not in [`FORMAT_VERSIONS`].
    #[error(
        "its format version is {0}, and only versions {first} to {last} are known",
        first = FORMAT_VERSIONS.start(),
        last = FORMAT_VERSIONS.end()
    )]
    UnknownVersion(u8),
    /// The file ends too early.
    #[error("the file is truncated")]
    Truncated,
    /// The file contradicts the format in this way.
    #[error("the file is damaged: {0}")]
    Damaged(String),
    /// ZooKeeper's data model cannot hold this value.
    #[error("{0}")]
    DoesNotFit(String),
    /// The conversion would exceed its memory limit of this many bytes.
    #[error("the conversion needs more than {} of memory", size(*.0))]
    TooLarge(u64),
}

impl From<io::Error> for ConvertError {
    fn from(error: io::Error) -> ConvertError {
        match error.kind() {
            ErrorKind::UnexpectedEof => ConvertError::Truncated,
            ErrorKind::InvalidData => ConvertError::Damaged(error.to_string()),
            _ => ConvertError::Io(error),
        }
    }
}

/// Quotes a path from a file for a message. A long one is shortened.
fn quoted(path: &str) -> String {
    const MAX_SHOWN_BYTES: usize = 1000;
    let shown = &path[..path.floor_char_boundary(MAX_SHOWN_BYTES)];
    format!("{shown:?}{}", if shown.len() < path.len() { "..." } else { "" })
}
