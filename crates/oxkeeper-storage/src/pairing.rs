//! Pairs `dataDir` with a separate `dataLogDir`, so that the loss of the logs is noticed.
//!
//! The file `acknowledged` reveals a lost end of the log, but it is lost with its directory. So the
//! snapshot directory records that logs exist, from the first one on.
//!
//! ```text
//! pair-data, with the snapshots         pair-logs, with the logs
//!   oxkeeper pair 1                       oxkeeper pair 1
//!   generation <n>                        generation <n>
//!   reaches <zxid>     (optional)         crc32 <8 hex digits>
//!   snapshot <name>    (once or twice)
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
    /// A directory of an older generation has this generation's logs if it has this transaction.
    /// `None` if those logs do not continue the older ones.
    reaches: Option<Zxid>,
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
        let reaches = values("reaches ").find_map(|it| i64::from_str_radix(it, 16).ok()).map(Zxid);
        Ok(generation.map(|generation| Marker { generation, reaches, snapshots }))
    }

    fn write<D: Disk>(&self, disk: &D, dir: Dir, name: &str) -> Result<(), DiskError> {
        let mut lines = vec![format!("generation {}", self.generation)];
        lines.extend(self.reaches.map(|zxid| format!("reaches {:x}", zxid.0)));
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
    let has_logs = !log_files(disk)?.is_empty();
    let Some(logs) = Marker::read(disk, Dir::Logs, LOG_MARKER)? else {
        // A watermark proves nothing here. An earlier start may have left it below the mount point.
        return Ok((!has_logs).then_some(MissingLogs::Empty));
    };
    if data.generation <= logs.generation {
        let is_empty = !has_logs && !matches!(acknowledged::read(disk)?, Found::Intact(_));
        return Ok(is_empty.then_some(MissingLogs::Empty));
    }
    let were_moved_back = match data.reaches {
        Some(zxid) => LogReader::new(disk.clone(), zxid, record_limit)?.next_record()?.is_some(),
        None => false,
    };
    Ok((!were_moved_back).then_some(MissingLogs::Outdated))
}

/// How the directories of an open log relate to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pairing {
    /// The markers match.
    Paired,
    /// The snapshot directory expects no logs yet.
    Unmarked,
    /// The logs were moved here. Until one is written, their previous directory is just as good.
    Moved,
    /// The logs are missing. Until the history is replaced, the right volume may still return.
    Lost,
}

impl Pairing {
    /// Reads the markers. Existing logs up to `last` are paired at once if no marker protects them.
    pub fn open<D: Disk>(disk: &D, last: Zxid, record_limit: usize) -> Result<Self, StorageError> {
        let Some(data) = Marker::of_data(disk)? else {
            let mut pairing = Pairing::Unmarked;
            if !log_files(disk)?.is_empty() {
                pairing.pair(disk, Some(last))?;
            }
            return Ok(pairing);
        };
        let logs = Marker::read(disk, Dir::Logs, LOG_MARKER)?;
        Ok(if missing_logs(disk, record_limit)?.is_some() {
            Pairing::Lost
        } else if !disk.one_directory() && logs.is_some_and(|it| it.generation == data.generation) {
            Pairing::Paired
        } else {
            Pairing::Moved
        })
    }

    /// Pairs the directories unless they are paired. `reaches` is a transaction that no earlier
    /// directory can have, or else the last one.
    pub fn pair<D: Disk>(&mut self, disk: &D, reaches: Option<Zxid>) -> Result<(), DiskError> {
        let reaches = if *self == Pairing::Lost { None } else { reaches };
        if *self != Pairing::Paired && pair(disk, reaches)? {
            *self = Pairing::Paired;
        }
        Ok(())
    }
}

/// Durably makes the present log directory the partner of the snapshot directory. Returns false if
/// a disk is full, which must not keep the server from starting or from logging a cleanup.
pub(crate) fn pair<D: Disk>(disk: &D, reaches: Option<Zxid>) -> Result<bool, DiskError> {
    if disk.one_directory() {
        if disk.list(Dir::Snapshots)?.iter().any(|name| name == DATA_MARKER) {
            remove_durably(disk, Dir::Snapshots, DATA_MARKER)?;
        }
        return Ok(true);
    }
    let mut generation = 1;
    for (dir, name) in [(Dir::Logs, LOG_MARKER), (Dir::Snapshots, DATA_MARKER)] {
        let last = Marker::read(disk, dir, name)?.map_or(0, |it| it.generation);
        generation = generation.max(last.saturating_add(1));
    }
    let logs = Marker { generation, reaches: None, snapshots: Vec::new() };
    let data = Marker { generation, reaches, snapshots: vec![newest_snapshot(disk)?] };
    // The log directory comes first, so that a crash cannot make it look outdated.
    for (marker, dir, name) in [(logs, Dir::Logs, LOG_MARKER), (data, Dir::Snapshots, DATA_MARKER)]
    {
        match marker.write(disk, dir, name) {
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
