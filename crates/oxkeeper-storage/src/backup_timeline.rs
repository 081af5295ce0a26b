//! The file `backup-timeline`, which names the timeline that holds this server's backup.
//!
//! Without this file, a starting server could not tell a new backup from an emptied store or a
//! missing mount. Source: `docs/spec/storage-formats.md` 10.12.

use crate::disk::{Dir, Disk, DiskError};
use crate::text_file::{self, Content};

/// Name of the file that stores a [`BackupTimeline`], in the log directory.
pub const BACKUP_TIMELINE: &str = "backup-timeline";
const TITLE: &str = "oxkeeper backup-timeline 1";

/// The location of a server's backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupTimeline {
    /// The random id of the timeline.
    pub id: String,
    /// The URL of the store that holds the backup.
    pub url: String,
    /// The mount point of the file system that holds the store, if the store is a folder.
    pub mount: Option<String>,
}

impl BackupTimeline {
    /// Reads the file. Returns `None` if it is missing or damaged.
    pub fn read<D: Disk>(disk: &D) -> Result<Option<BackupTimeline>, DiskError> {
        let Content::Lines(lines) = text_file::read(disk, Dir::Logs, BACKUP_TIMELINE, TITLE)?
        else {
            return Ok(None);
        };
        let value = |key| lines.iter().find_map(|line| line.strip_prefix(key)).map(str::to_owned);
        let mount = value("mount ");
        Ok(value("timeline ").zip(value("url ")).map(|(id, url)| BackupTimeline { id, url, mount }))
    }

    /// Writes the file durably.
    pub fn write<D: Disk>(&self, disk: &D) -> Result<(), DiskError> {
        let mut lines = vec![format!("timeline {}", self.id), format!("url {}", self.url)];
        lines.extend(self.mount.iter().map(|mount| format!("mount {mount}")));
        text_file::write(disk, Dir::Logs, BACKUP_TIMELINE, TITLE, &lines)?;
        disk.sync_dir(Dir::Logs)
    }
}
