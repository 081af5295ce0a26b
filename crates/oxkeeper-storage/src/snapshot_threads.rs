//! Reads or writes a large snapshot on other threads, while the caller produces its bytes.
//!
//! A restore uses this to decompress, decode and insert at the same time. A snapshot that a server
//! or a restore waits for is serialized while the disk writes it.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, sync_channel};

use oxkeeper_proto::snapshot::SnapshotSink;

use crate::decoded_ahead::decode_ahead;
use crate::disk::Disk;
use crate::error::{SnapshotProblem, StorageError};
use crate::snapshot_reader::{SnapshotInfo, read_stream};
use crate::snapshot_writer::SnapshotWriter;

/// Maximum number of chunks that wait for the thread that decodes them.
const MAX_WAITING_READS: usize = 2;
/// Maximum number of chunks that wait for the disk. Chunks of 256 KiB then fill the next write.
const MAX_WAITING_WRITES: usize = 12;

/// Like [`read_stream`], but decodes on other threads while the calling thread produces `chunks`.
pub fn read_chunks(
    chunks: impl Iterator<Item = Vec<u8>>,
    label: &str,
    sink: &mut (impl SnapshotSink + Send),
    max_len: usize,
) -> Result<SnapshotInfo, StorageError> {
    consume(chunks, MAX_WAITING_READS, |received| {
        let source = Chunks { received, current: Cursor::default() };
        decode_ahead(sink, |batcher| read_stream(source, label, batcher, max_len)).unwrap_or_else(
            |refused| {
                let problem = SnapshotProblem::Node(refused.reason);
                Err(StorageError::Snapshot { file: label.to_owned(), offset: 0, problem })
            },
        )
    })
}

/// Writes `chunks` to a snapshot's body on another thread, while the calling thread produces them.
pub fn write_chunks<D: Disk>(
    chunks: impl Iterator<Item = Vec<u8>>,
    writer: &mut SnapshotWriter<D>,
) -> Result<(), StorageError> {
    writer.make_urgent();
    consume(chunks, MAX_WAITING_WRITES, |received| {
        received.into_iter().try_for_each(|chunk| writer.write(&chunk))
    })
}

/// Runs `consumer` on another thread, and sends it `chunks` until they run out or it returns.
fn consume<T: Send>(
    mut chunks: impl Iterator<Item = Vec<u8>>,
    max_waiting: usize,
    consumer: impl FnOnce(Receiver<Vec<u8>>) -> T + Send,
) -> T {
    let (sender, received) = sync_channel(max_waiting);
    std::thread::scope(|threads| {
        let consumer = threads.spawn(|| consumer(received));
        // A send fails only if the consumer has ended early. `join` then returns the reason.
        let _ = chunks.try_for_each(|chunk| sender.send(chunk));
        drop(sender);
        consumer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

struct Chunks {
    received: Receiver<Vec<u8>>,
    current: Cursor<Vec<u8>>,
}

impl Read for Chunks {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.position() == self.current.get_ref().len() as u64 {
            let Ok(chunk) = self.received.recv() else { return Ok(0) };
            self.current = Cursor::new(chunk);
        }
        self.current.read(buffer)
    }
}
