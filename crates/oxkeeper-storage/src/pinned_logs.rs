//! The file `backup-hold`, which tells every purge which logs a backup has not uploaded yet.
//!
//! ```text
//! oxkeeper backup-hold 1
//! from <zxid, hex>
//! limit <bytes>
//! crc32 <8 hex digits>
//! ```
//!
//! Source: `docs/spec/storage-formats.md` 10.11.

use oxkeeper_proto::Zxid;

use crate::disk::{Dir, Disk, DiskError, ignore_missing};
use crate::text_file::{self, Content};

/// Name of the file that stores [`PinnedLogs`], in the log directory.
pub const BACKUP_HOLD: &str = "backup-hold";
const TITLE: &str = "oxkeeper backup-hold 1";

/// The logs that a purge keeps for a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PinnedLogs {
    /// This transaction and all later ones are kept.
    pub from: Zxid,
    /// Maximum bytes of logs kept only for the backup. Above this size, a purge ignores `from`.
    pub limit: u64,
}

impl PinnedLogs {
    /// Reads the file. Returns `None` if it is missing or damaged.
    pub fn read<D: Disk>(disk: &D) -> Result<Option<PinnedLogs>, DiskError> {
        let Content::Lines(lines) = text_file::read(disk, Dir::Logs, BACKUP_HOLD, TITLE)? else {
            return Ok(None);
        };
        let [from, limit] = &lines[..] else { return Ok(None) };
        let from = from.strip_prefix("from ").and_then(|hex| i64::from_str_radix(hex, 16).ok());
        let limit = limit.strip_prefix("limit ").and_then(|bytes| bytes.parse().ok());
        Ok(from.zip(limit).map(|(from, limit)| PinnedLogs { from: Zxid(from), limit }))
    }

    /// Writes `backup-hold` without a directory sync. A crash may restore the previous version,
    /// which only keeps more logs.
    pub fn write<D: Disk>(&self, disk: &D) -> Result<(), DiskError> {
        let lines = [format!("from {:x}", self.from), format!("limit {}", self.limit)];
        text_file::write(disk, Dir::Logs, BACKUP_HOLD, TITLE, &lines)
    }

    /// Removes the file if it exists.
    pub fn remove<D: Disk>(disk: &D) -> Result<(), DiskError> {
        ignore_missing(disk.remove(Dir::Logs, BACKUP_HOLD))
    }
}
