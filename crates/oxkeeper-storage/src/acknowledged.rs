//! The durable watermark: the last zxid that this server has synced and may have acknowledged. It
//! is stored in the file `acknowledged`.
//!
//! ```text
//! two records, at bytes 0 and 512, written alternately:
//!   "OXAK"  version: u32 = 1  sequence: u64  zxid: i64  epoch: u32  crc32 of the 28 bytes before
//! ```
//!
//! A log that has lost its last records looks like a shorter, intact log, so only the watermark can
//! reveal the loss. It is overwritten after each batch without a sync. It is therefore exact after
//! a process crash, but may be as old as the last [`WatermarkSync::sync`] after a power loss.
//! Even then it is beyond the newest snapshot and within the newest log, so it reveals deleted
//! logs. Source: `docs/spec/storage-formats.md` 10.4.

use std::sync::{Arc, Mutex, PoisonError};

use oxkeeper_proto::{Epoch, Zxid};

use crate::disk::{Dir, Disk, DiskError, DiskFile, read_small};
use crate::error::StorageError;

/// Name of the watermark's file, in the log directory.
pub const ACKNOWLEDGED: &str = "acknowledged";
const MAGIC: [u8; 4] = *b"OXAK";
const VERSION: u32 = 1;
const RECORD: usize = 32;
/// Each record has its own sector, so that a torn write leaves the other record intact.
const SLOT: usize = 512;
const LEN: usize = 2 * SLOT;

/// One record of the file `acknowledged`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watermark {
    /// Increases with each write, so the record with the higher number is the newer one.
    sequence: u64,
    /// All transactions up to this zxid were durable and may have been acknowledged.
    pub zxid: Zxid,
    /// currentEpoch at the time of the write, or 0 without that file. If currentEpoch is higher
    /// now, another program has used the directory, and may have truncated the log legitimately.
    pub epoch: Epoch,
}

/// The result of reading the watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// There is no such file: the directory is new, or comes from Apache.
    Missing,
    /// Neither record is intact.
    Damaged,
    /// The newest intact record.
    Intact(Watermark),
}

impl Found {
    /// Returns the watermark if it is intact and holds for a directory with this currentEpoch.
    pub fn valid_in(self, current: Epoch) -> Option<Watermark> {
        match self {
            Found::Intact(watermark) if current <= watermark.epoch => Some(watermark),
            _ => None,
        }
    }
}

impl Watermark {
    pub(crate) fn new(zxid: Zxid, epoch: Epoch) -> Watermark {
        Watermark { sequence: 0, zxid, epoch }
    }

    fn encode(&self) -> [u8; RECORD] {
        let mut bytes = [0; RECORD];
        bytes[..4].copy_from_slice(&MAGIC);
        bytes[4..8].copy_from_slice(&VERSION.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.sequence.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.zxid.0.to_be_bytes());
        bytes[24..28].copy_from_slice(&self.epoch.to_be_bytes());
        let crc = crc32fast::hash(&bytes[..28]);
        bytes[28..].copy_from_slice(&crc.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Watermark> {
        let bytes: &[u8; RECORD] = bytes.get(..RECORD)?.try_into().ok()?;
        let int = |at: usize| bytes[at..at + 4].iter().fold(0, |n, b| n << 8 | u32::from(*b));
        let long = |at: usize| u64::from(int(at)) << 32 | u64::from(int(at + 4));
        let whole =
            bytes[..4] == MAGIC && int(4) == VERSION && int(28) == crc32fast::hash(&bytes[..28]);
        whole.then(|| Watermark { sequence: long(8), zxid: Zxid(long(16) as i64), epoch: int(24) })
    }

    fn newest(bytes: &[u8]) -> Option<Watermark> {
        let slots = [0, SLOT].map(|at| bytes.get(at..).and_then(Watermark::decode));
        slots.into_iter().flatten().max_by_key(|watermark| watermark.sequence)
    }
}

/// Reads the watermark. An I/O error is returned as an error, not as [`Found::Damaged`].
pub fn read<D: Disk>(disk: &D) -> Result<Found, DiskError> {
    match read_small(disk, Dir::Logs, ACKNOWLEDGED, LEN) {
        Ok(bytes) => Ok(Watermark::newest(&bytes).map_or(Found::Damaged, Found::Intact)),
        Err(error) if error.is_not_found() => Ok(Found::Missing),
        Err(error) => Err(error),
    }
}

/// Writes the watermark. A directory must have only one writer at a time.
pub(crate) struct WatermarkWriter<D: Disk> {
    file: D::File,
    watermark: Watermark,
    /// The zxid that this writer has synced last.
    durable: Zxid,
}

impl<D: Disk> WatermarkWriter<D> {
    /// Opens or creates the file, and durably raises the watermark to `zxid` in `epoch`. A higher
    /// watermark is kept, because it records transactions that are still missing.
    pub fn open(disk: &D, zxid: Zxid, epoch: Epoch) -> Result<Self, DiskError> {
        let found = read(disk)?;
        let file = match found {
            Found::Missing => disk.create(Dir::Logs, ACKNOWLEDGED)?,
            Found::Damaged | Found::Intact(_) => disk.open_for_write(Dir::Logs, ACKNOWLEDGED)?,
        };
        let watermark = match found {
            Found::Intact(watermark) => watermark,
            Found::Missing | Found::Damaged => Watermark::new(zxid, epoch),
        };
        let mut writer = WatermarkWriter { file, watermark, durable: Zxid::ZERO };
        let written = writer.set(watermark.zxid.max(zxid), epoch);
        if found == Found::Missing {
            // An empty file would look like a damaged watermark of another server.
            written.clone().inspect_err(|_| drop(disk.remove(Dir::Logs, ACKNOWLEDGED)))?;
            disk.sync_dir(Dir::Logs)?;
        }
        written.map(|()| writer)
    }

    /// Returns the open file.
    pub fn file(&self) -> &D::File {
        &self.file
    }

    /// Returns the watermark that was written last.
    pub fn watermark(&self) -> Watermark {
        self.watermark
    }

    /// Raises the watermark to `zxid` without a sync. The log must be durable up to `zxid`. A lower
    /// `zxid` is ignored, so lost transactions stay detectable until the leader has resent them.
    pub fn advance(&mut self, zxid: Zxid) -> Result<(), DiskError> {
        if zxid <= self.watermark.zxid {
            return Ok(());
        }
        self.watermark.zxid = zxid;
        self.write_slot()
    }

    /// Durably sets both records to `zxid`, even if that lowers the watermark.
    pub fn set(&mut self, zxid: Zxid, epoch: Epoch) -> Result<(), DiskError> {
        (self.watermark.zxid, self.watermark.epoch) = (zxid, epoch);
        self.write_slot()?;
        self.write_slot()?;
        self.sync()
    }

    /// Syncs the watermark if it is above `zxid`, but a power loss could take it back to `zxid`.
    pub fn keep_above(&mut self, zxid: Zxid) -> Result<(), DiskError> {
        if self.durable <= zxid && zxid < self.watermark.zxid { self.sync() } else { Ok(()) }
    }

    fn sync(&mut self) -> Result<(), DiskError> {
        self.file.sync()?;
        self.durable = self.watermark.zxid;
        Ok(())
    }

    fn write_slot(&mut self) -> Result<(), DiskError> {
        self.watermark.sequence += 1;
        let slot = self.watermark.sequence % 2 * SLOT as u64;
        self.file.write_at(&self.watermark.encode(), slot)
    }
}

/// Durably raises the epoch of an existing watermark. Startup calls it before raising currentEpoch.
pub(crate) fn raise_epoch<D: Disk>(disk: &D, epoch: Epoch) -> Result<(), DiskError> {
    match read(disk)? {
        Found::Intact(watermark) if watermark.epoch < epoch => {
            WatermarkWriter::open(disk, watermark.zxid, epoch).map(|_| ())
        }
        _ => Ok(()),
    }
}

/// Syncs the watermark in parallel with the log thread. Clones share their state.
pub struct WatermarkSync<D: Disk>(Arc<Mutex<Synced<D>>>);

struct Synced<D: Disk> {
    disk: D,
    file: D::File,
    /// The file's contents at the last sync.
    durable: [u8; LEN],
}

impl<D: Disk> Clone for WatermarkSync<D> {
    fn clone(&self) -> Self {
        WatermarkSync(self.0.clone())
    }
}

impl<D: Disk> std::fmt::Debug for WatermarkSync<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WatermarkSync").finish_non_exhaustive()
    }
}

impl<D: Disk> WatermarkSync<D> {
    /// Opens the watermark, which a [`TxnLog`](crate::TxnLog) must have created. The handle stays
    /// valid when that log is replaced.
    pub fn open(disk: &D) -> Result<Self, StorageError> {
        let file = disk.open(Dir::Logs, ACKNOWLEDGED)?;
        Ok(WatermarkSync(Arc::new(Mutex::new(Synced {
            disk: disk.clone(),
            file,
            durable: [0; LEN],
        }))))
    }

    /// Syncs the watermark and returns true, or returns false if it is unchanged. Call this about
    /// once a second. An error must end the process, like any failed sync.
    pub fn sync(&self) -> Result<bool, StorageError> {
        let mut synced = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut bytes = [0; LEN];
        synced.file.read_at(&mut bytes, 0)?;
        if bytes == synced.durable {
            // The log creates a new file if another program has deleted this one.
            let Ok(file) = synced.disk.open(Dir::Logs, ACKNOWLEDGED) else { return Ok(false) };
            if file.read_at(&mut bytes, 0).is_err() || bytes == synced.durable {
                return Ok(false);
            }
            synced.file = file;
        }
        synced.file.sync()?;
        synced.durable = bytes;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_whole_or_nothing() {
        let watermark = Watermark { sequence: 7, zxid: Zxid::new(5, 100), epoch: 6 };
        let bytes = watermark.encode();
        assert_eq!(Watermark::decode(&bytes), Some(watermark));
        for at in 0..RECORD {
            let mut damaged = bytes;
            damaged[at] ^= 4;
            assert_eq!(Watermark::decode(&damaged), None, "byte {at}");
            assert_eq!(Watermark::decode(&bytes[..at]), None);
        }
    }
}
