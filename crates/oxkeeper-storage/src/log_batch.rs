//! Copies log records into batches, so that one thread can read while another applies them.

use std::ops::ControlFlow;
use std::sync::mpsc::sync_channel;

use oxkeeper_proto::Zxid;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::log_reader::{LogReader, LogRecord};

/// Payload bytes in a batch. It is small enough for the allocator to reuse the memory.
const BATCH_BYTES: usize = 48 << 10;
/// Number of batches read on the caller's thread before a reader thread starts. Most logs fit.
const INLINE_BATCHES: usize = 64;
/// Maximum number of batches in the channel between the two threads.
const MAX_QUEUED_BATCHES: usize = 16;

/// Consecutive log records.
#[derive(Default)]
pub(crate) struct Batch {
    files: Vec<File>,
    records: Vec<Entry>,
    payloads: Vec<u8>,
    /// The error that occurred after the last record.
    error: Option<StorageError>,
}

/// The fields of [`LogRecord`] that all records of one file share.
struct File {
    path: String,
    file_zxid: Zxid,
    previous_file: Option<(String, u64)>,
}

struct Entry {
    zxid: Zxid,
    offset: u64,
    previous_in_file: Option<Zxid>,
    /// Index into `Batch::files`.
    file: usize,
    /// End of the record's payload in `Batch::payloads`.
    end: usize,
}

impl Batch {
    /// Reads records until the batch is full, the log ends or an error occurs.
    fn read<D: Disk>(reader: &mut LogReader<D>) -> Batch {
        let mut batch = Batch::default();
        batch.payloads.reserve(BATCH_BYTES + BATCH_BYTES / 8);
        batch.records.reserve(BATCH_BYTES / 128);
        while batch.payloads.len() < BATCH_BYTES {
            match reader.next_record() {
                Ok(Some(record)) => batch.push(&record),
                Ok(None) => break,
                Err(error) => {
                    batch.error = Some(error);
                    break;
                }
            }
        }
        batch
    }

    fn push(&mut self, record: &LogRecord<'_>) {
        if self.files.last().is_none_or(|file| file.file_zxid != record.file_zxid) {
            let (path, previous_file) = (record.file.to_owned(), record.previous_file.cloned());
            self.files.push(File { path, file_zxid: record.file_zxid, previous_file });
        }
        self.payloads.extend_from_slice(record.payload);
        self.records.push(Entry {
            zxid: record.zxid,
            offset: record.offset,
            previous_in_file: record.previous_in_file,
            file: self.files.len() - 1,
            end: self.payloads.len(),
        });
    }

    fn is_last(&self) -> bool {
        self.records.is_empty() || self.error.is_some()
    }

    /// The total size of the records' payloads.
    pub fn bytes(&self) -> usize {
        self.payloads.len()
    }

    /// Number of records.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Iterates over the records, starting at index `first`.
    pub fn records(&self, first: usize) -> impl Iterator<Item = LogRecord<'_>> {
        let mut start = if first == 0 { 0 } else { self.records[first - 1].end };
        self.records[first..].iter().map(move |entry| {
            let file = &self.files[entry.file];
            let payload = &self.payloads[start..entry.end];
            start = entry.end;
            LogRecord {
                zxid: entry.zxid,
                file: &file.path,
                offset: entry.offset,
                payload,
                file_zxid: file.file_zxid,
                previous_in_file: entry.previous_in_file,
                previous_file: file.previous_file.as_ref(),
            }
        })
    }
}

/// Passes batches from `reader` to `apply` in order. Stops at an error or when `apply` breaks.
pub(crate) fn for_each_batch<D: Disk>(
    reader: &mut LogReader<D>,
    mut apply: impl FnMut(Batch) -> Result<ControlFlow<()>, StorageError>,
) -> Result<(), StorageError> {
    let mut apply = |mut batch: Batch| {
        let (error, last) = (batch.error.take(), batch.is_last());
        if apply(batch)?.is_break() { Ok(true) } else { error.map_or(Ok(last), Err) }
    };
    for _ in 0..INLINE_BATCHES {
        if apply(Batch::read(reader))? {
            return Ok(());
        }
    }
    std::thread::scope(|threads| {
        let (sender, batches) = sync_channel(MAX_QUEUED_BATCHES);
        threads.spawn(move || {
            loop {
                let batch = Batch::read(reader);
                let last = batch.is_last();
                // Sending fails once the caller's thread has stopped applying.
                if sender.send(batch).is_err() || last {
                    return;
                }
            }
        });
        for batch in batches {
            if apply(batch)? {
                break;
            }
        }
        Ok(())
    })
}
