//! Checks that a data directory is the one that a server writes to.
//!
//! Either may be ahead of the other for a moment: a follower can apply a transaction before it has
//! logged it, and logs proposals before they are committed. They belong together if each reaches
//! the zxid that the other had at the first look.

use std::time::{Duration, Instant};

use oxkeeper_backup::MAX_RECORD_BYTES;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::log_reader::log_files;
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{Dir, Disk, DiskFile, LogReader, StorageError};

/// The least time between two reads of the newest log, which may be large.
const READ_PAUSE: Duration = Duration::from_millis(400);

/// The comparison for one history of the server.
#[derive(Default)]
pub(super) struct Pairing {
    began: Option<Instant>,
    /// The zxids of the server and of the directory at the first look.
    first: Option<(Zxid, Zxid)>,
    /// The last result, and when it was found.
    last: Option<(Instant, Result<(), String>)>,
}

impl Pairing {
    /// The time since the first look.
    pub fn age(&self) -> Duration {
        self.began.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Compares the directory with the server's zxid `served`. The error says how they differ.
    pub fn check(&mut self, disk: &impl Disk, served: Zxid) -> Result<(), String> {
        self.began.get_or_insert_with(Instant::now);
        let last = self.last.take();
        let kept = last.filter(|(at, result)| result.is_ok() || at.elapsed() < READ_PAUSE);
        let last = kept.unwrap_or_else(|| {
            let result = self.compare(disk, served);
            (Instant::now(), result)
        });
        self.last.insert(last).1.clone()
    }

    fn compare(&mut self, disk: &impl Disk, served: Zxid) -> Result<(), String> {
        let stored = last_stored(disk).map_err(|error| error.to_string())?;
        let (first_served, first_stored) = *self.first.get_or_insert((served, stored));
        // No transaction has the first zxid of an epoch, which a new leader shows.
        let has_begun =
            first_served.counter() == 0 && current_epoch(disk) >= Some(first_served.epoch());
        if stored < first_served && !has_begun {
            let logs = disk.path(Dir::Logs, "");
            return Err(format!(
                "the server has reached zxid {first_served}, but the files in {logs} \
                 have stopped before it, at {first_stored}"
            ));
        }
        if served < first_stored {
            return Err(format!(
                "the files reach zxid {first_stored}, but the server has stayed behind, at \
                 {first_served}"
            ));
        }
        Ok(())
    }
}

/// The highest zxid of the directory's snapshots and logs.
fn last_stored(disk: &impl Disk) -> Result<Zxid, StorageError> {
    let snapshots = snapshot_files(disk)?.into_iter().map(|(zxid, _)| zxid);
    let mut last = snapshots.max().unwrap_or(Zxid::ZERO);
    let Some(newest) = log_files(disk)?.into_iter().map(|(zxid, _)| zxid).max() else {
        return Ok(last);
    };
    let mut reader = LogReader::new(disk.clone(), newest, MAX_RECORD_BYTES)?;
    let mut has_records = false;
    loop {
        match reader.next_record() {
            Ok(Some(record)) => (last, has_records) = (last.max(record.zxid), true),
            Err(error) if !has_records => return Err(error),
            // The server may be writing the last record right now.
            Ok(None) | Err(_) => return Ok(last),
        }
    }
}

fn current_epoch(disk: &impl Disk) -> Option<u32> {
    let mut bytes = [0; 32];
    let length = disk.open(Dir::Snapshots, "currentEpoch").ok()?.read_at(&mut bytes, 0).ok()?;
    std::str::from_utf8(&bytes[..length]).ok()?.trim().parse().ok()
}
