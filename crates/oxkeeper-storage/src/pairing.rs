//! Pairs `dataDir` with a separate `dataLogDir`, so that the loss of the logs is noticed.
//!
//! The file `acknowledged` reveals a lost end of the log, but it is lost with its directory. So the
//! snapshot directory records that logs exist, from the first one on.
//!
//! ```text
//! pair-data, with the snapshots         pair-logs, with the logs
//!   oxkeeper pair 1                       oxkeeper pair 1
//!   generation <n>                        generation <n>
//!   snapshot <name>    (once or twice)    crc32 <8 hex digits>
//!   crc32 <8 hex digits>
//! ```
//!
//! `pair-data` counts only while it names the newest snapshot. After another release or a restore
//! has written a snapshot, nothing shows that the logs are still needed.
//! Source: `docs/spec/storage-formats.md` 10.13.

use oxkeeper_proto::Zxid;

use crate::acknowledged::{self, Found};
use crate::disk::{Dir, Disk, DiskError, is_disk_full, remove_durably};
use crate::error::StorageError;
use crate::log_reader::{LogReader, log_files};
use crate::names::snapshot_zxid;
use crate::text_file::{self, Content};

/// Name of the marker in the snapshot directory.
pub const DATA_MARKER: &str = "pair-data";
/// Name of the marker in the log directory.
pub const LOG_MARKER: &str = "pair-logs";
const TITLE: &str = "oxkeeper pair 1";
/// Stands for the newest snapshot of a directory that has none.
const NO_SNAPSHOT: &str = "none";

/// The reason why the log directory lacks the history that the snapshot directory expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingLogs {
    /// The directory is empty.
    Empty,
    /// The server has written its logs elsewhere since it last used this directory.
    Outdated,
}

impl MissingLogs {
    /// Describes the directory, as a clause.
    pub fn describe(self) -> &'static str {
        match self {
            MissingLogs::Empty => "this server had transaction logs, but the directory has none",
            MissingLogs::Outdated => {
                "this server has written newer transaction logs to another directory"
            }
        }
    }
}

struct Marker {
    /// Increases whenever the snapshot directory is paired with a log directory.
    generation: u64,
    snapshots: Vec<String>,
}

impl Marker {
    /// Returns `None` if the marker is missing, damaged or of another version.
    fn read<D: Disk>(disk: &D, dir: Dir, name: &str) -> Result<Option<Marker>, DiskError> {
        let Content::Lines(lines) = text_file::read(disk, dir, name, TITLE)? else {
            return Ok(None);
        };
        let values = |key| lines.iter().filter_map(move |line| line.strip_prefix(key));
        let generation = values("generation ").next().and_then(|it| it.parse().ok());
        let snapshots = values("snapshot ").map(str::to_owned).collect();
        Ok(generation.map(|generation| Marker { generation, snapshots }))
    }

    fn write<D: Disk>(&self, disk: &D, dir: Dir, name: &str) -> Result<(), DiskError> {
        let mut lines = vec![format!("generation {}", self.generation)];
        lines.extend(self.snapshots.iter().map(|name| format!("snapshot {name}")));
        text_file::write(disk, dir, name, TITLE, &lines)
    }

    /// Reads [`DATA_MARKER`], unless it has lapsed. The result names only the newest snapshot.
    fn of_data<D: Disk>(disk: &D) -> Result<Option<Marker>, DiskError> {
        let Some(marker) = Marker::read(disk, Dir::Snapshots, DATA_MARKER)? else {
            return Ok(None);
        };
        let newest = newest_snapshot(disk)?;
        Ok(marker.snapshots.contains(&newest).then(|| Marker { snapshots: vec![newest], ..marker }))
    }
}

fn newest_snapshot<D: Disk>(disk: &D) -> Result<String, DiskError> {
    let all = disk.list(Dir::Snapshots)?.into_iter();
    let newest = all.filter_map(|name| Some((snapshot_zxid(&name)?, name))).max();
    Ok(newest.map_or_else(|| NO_SNAPSHOT.to_owned(), |(_, name)| name))
}

/// Finds out whether logs are missing together with their directory. Changes no file.
///
/// Logs that an operator has moved are not missing, whether or not the other files moved too.
pub fn missing_logs<D: Disk>(
    disk: &D,
    record_limit: usize,
) -> Result<Option<MissingLogs>, StorageError> {
    let Some(data) = Marker::of_data(disk)? else { return Ok(None) };
    let newest_log = log_files(disk)?.pop().map(|(first, _)| first);
    let watermark = acknowledged::read(disk)?;
    let Some(logs) = Marker::read(disk, Dir::Logs, LOG_MARKER)? else {
        // A watermark shows by itself whether transactions are missing.
        let is_empty = newest_log.is_none() && watermark == Found::Missing;
        return Ok(is_empty.then_some(MissingLogs::Empty));
    };
    let Found::Intact(watermark) = watermark else {
        return Ok(newest_log.is_none().then_some(MissingLogs::Empty));
    };
    if data.generation <= logs.generation {
        return Ok(None);
    }
    // Transactions that this directory's watermark does not know were moved back here.
    let after = Zxid(watermark.zxid.0.saturating_add(1));
    let was_moved = LogReader::new(disk.clone(), after, record_limit)?.next_record()?.is_some();
    Ok((!was_moved).then_some(MissingLogs::Outdated))
}

/// Whether a log may be written without calling [`pair`] first.
pub(crate) fn is_paired<D: Disk>(disk: &D) -> Result<bool, DiskError> {
    let data = Marker::of_data(disk)?.map(|it| it.generation);
    if disk.one_directory() {
        return Ok(data.is_none());
    }
    let logs = Marker::read(disk, Dir::Logs, LOG_MARKER)?.map(|it| it.generation);
    Ok(data.is_some() && data == logs)
}

/// Durably makes the present log directory the partner of the snapshot directory. Returns false if
/// a disk is full, which must not keep the server from starting or from logging a cleanup.
pub(crate) fn pair<D: Disk>(disk: &D) -> Result<bool, DiskError> {
    if disk.one_directory() {
        return remove_durably(disk, Dir::Snapshots, DATA_MARKER).map(|()| true);
    }
    let files = [(Dir::Logs, LOG_MARKER), (Dir::Snapshots, DATA_MARKER)];
    let mut generation = 1;
    for (dir, name) in files {
        let last = Marker::read(disk, dir, name)?.map_or(0, |it| it.generation);
        generation = generation.max(last.saturating_add(1));
    }
    // The log directory comes first, so that a crash cannot make it look outdated.
    for ((dir, name), snapshots) in files.into_iter().zip([vec![], vec![newest_snapshot(disk)?]]) {
        match (Marker { generation, snapshots }).write(disk, dir, name) {
            Err(error) if is_disk_full(&error) => return Ok(false),
            written => written.and_then(|()| disk.sync_dir(dir))?,
        }
    }
    Ok(true)
}

/// Keeps the snapshot `name` from lapsing the marker. Call it before that snapshot gets its name.
/// On a full disk, the marker lapses until the next start.
pub(crate) fn expect_snapshot<D: Disk>(disk: &D, name: &str) -> Result<(), DiskError> {
    let Some(mut marker) = Marker::of_data(disk)? else { return Ok(()) };
    marker.snapshots.push(name.to_owned());
    match marker.write(disk, Dir::Snapshots, DATA_MARKER) {
        Err(error) if is_disk_full(&error) => Ok(()),
        written => written.and_then(|()| disk.sync_dir(Dir::Snapshots)),
    }
}
