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
//! The first log of each process begins a new generation. An older copy of the log directory, such
//! as the files below a mount point, is thus told from the directory in use.
//!
//! `pair-data` counts only while it names the newest snapshot. After another release or a restore
//! has written a snapshot, nothing shows that the logs are still needed.
//! Source: `docs/spec/storage-formats.md` 10.13.

use oxkeeper_proto::Zxid;

use crate::disk::{Dir, Disk, DiskError, DiskFile, is_disk_full, remove_durably};
use crate::error::StorageError;
use crate::listing;
use crate::log_file::{LogFile, Step};
use crate::log_reader::{LogReader, log_files};
use crate::text_file::{self, Content};
use crate::verdict::Evidence;

/// Name of the marker in the snapshot directory.
pub const DATA_MARKER: &str = "pair-data";
/// Name of the marker in the log directory.
pub const LOG_MARKER: &str = "pair-logs";
const TITLE: &str = "oxkeeper pair 1";
/// Stands for the newest snapshot of a directory that has none.
const NO_SNAPSHOT: &str = "none";

struct Marker {
    /// Increases whenever a process pairs the snapshot directory with a log directory.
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
    let newest = listing::list(disk, Dir::Snapshots)?.pop();
    Ok(newest.map_or_else(|| NO_SNAPSHOT.to_owned(), |(_, name)| name))
}

/// How the log directory relates to the snapshot directory, according to their markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogDirectory {
    /// The snapshot directory expects no logs: its marker is missing or has lapsed.
    Unpaired,
    /// The log directory has no marker. It is new, or the logs were moved without it.
    Unmarked {
        /// Whether a log has a transaction.
        has_records: bool,
    },
    /// The log directory has the present generation.
    Current {
        /// Whether a log has a transaction.
        has_records: bool,
    },
    /// The server has used another log directory since this one.
    Older {
        /// Whether the logs of that other directory were moved here.
        has_later_records: bool,
    },
}

impl LogDirectory {
    /// Reads the markers. Changes no file.
    pub(crate) fn read<D: Disk>(disk: &D, record_limit: usize) -> Result<Self, StorageError> {
        let Some(data) = Marker::of_data(disk)? else { return Ok(LogDirectory::Unpaired) };
        Ok(match Marker::read(disk, Dir::Logs, LOG_MARKER)? {
            None => LogDirectory::Unmarked { has_records: has_records(disk, record_limit)? },
            Some(logs) if data.generation <= logs.generation => {
                LogDirectory::Current { has_records: has_records(disk, record_limit)? }
            }
            Some(_) => {
                let has_record_from = |zxid| -> Result<bool, StorageError> {
                    Ok(LogReader::new(disk.clone(), zxid, record_limit)?.next_record()?.is_some())
                };
                let has_later_records = data.reaches.map_or(Ok(false), has_record_from)?;
                LogDirectory::Older { has_later_records }
            }
        })
    }
}

/// Whether any log has a record. A damaged one counts, because the replay reports it if it matters.
fn has_records<D: Disk>(disk: &D, record_limit: usize) -> Result<bool, StorageError> {
    for (_, name) in log_files(disk)?.iter().rev() {
        let file = disk.open(Dir::Logs, name)?;
        if file.is_empty()? {
            continue;
        }
        let is_blank = LogFile::new(file, true, record_limit)
            .and_then(|mut log| log.step().map(|step| matches!(step, Step::End(_))));
        match is_blank {
            Ok(true) => {}
            Ok(false) | Err(StorageError::Log { .. }) => return Ok(true),
            Err(error) => return Err(error),
        }
    }
    Ok(false)
}

/// How the directories of an open log relate to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pairing {
    /// This process has written the markers.
    Paired,
    /// The snapshot directory expects no logs yet.
    Unmarked,
    /// An earlier process has written the markers. The logs may have been copied here since, and
    /// until the next one is written, their previous directory is just as good.
    Inherited,
    /// The logs are missing. Until the history is replaced, the right volume may still return.
    Lost,
}

impl Pairing {
    /// Existing logs up to `last` are paired at once if no marker protects them.
    pub fn open<D: Disk>(disk: &D, evidence: &Evidence, last: Zxid) -> Result<Self, StorageError> {
        if evidence.missing_logs().is_some() {
            return Ok(Pairing::Lost);
        }
        if evidence.logs != LogDirectory::Unpaired {
            return Ok(Pairing::Inherited);
        }
        let mut pairing = Pairing::Unmarked;
        if !log_files(disk)?.is_empty() {
            pairing.pair(disk, Some(last))?;
        }
        Ok(pairing)
    }

    /// Writes the markers again if [`DATA_MARKER`] was deleted, or has lapsed because its snapshot
    /// was. The history ends at `last`.
    pub fn renew<D: Disk>(&mut self, disk: &D, last: Zxid) -> Result<(), DiskError> {
        let is_expected = matches!(self, Pairing::Paired | Pairing::Inherited);
        if is_expected && !disk.one_directory() && Marker::of_data(disk)?.is_none() {
            *self = Pairing::Unmarked;
            self.pair(disk, Some(last))?;
        }
        Ok(())
    }

    /// Pairs the directories unless they are paired. `reaches` is a transaction that no earlier
    /// directory can have, or else the last one.
    pub fn pair<D: Disk>(&mut self, disk: &D, reaches: Option<Zxid>) -> Result<(), DiskError> {
        // The log must not depend on the other volume. A later log or snapshot pairs them.
        if *self == Pairing::Paired || disk.check_access(Dir::Snapshots).is_err() {
            return Ok(());
        }
        let reaches = match *self {
            Pairing::Lost => None,
            Pairing::Inherited if has_replaced_history(disk)? => None,
            _ => reaches,
        };
        if pair(disk, reaches)? {
            *self = Pairing::Paired;
        }
        Ok(())
    }
}

/// Whether the log directory is the one in which a new history has replaced an earlier one. The
/// earlier directory may use the same zxids, so no transaction can show that it is up to date.
fn has_replaced_history<D: Disk>(disk: &D) -> Result<bool, DiskError> {
    let data = Marker::read(disk, Dir::Snapshots, DATA_MARKER)?;
    let both = data.zip(Marker::read(disk, Dir::Logs, LOG_MARKER)?);
    Ok(both
        .is_some_and(|(data, logs)| data.reaches.is_none() && data.generation <= logs.generation))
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
