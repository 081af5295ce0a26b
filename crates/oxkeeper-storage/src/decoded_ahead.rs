//! Decodes a large snapshot on a second thread, while the caller's thread feeds the sink.
//!
//! The sink receives the same items as with a single thread, and the same error is reported.

use std::sync::mpsc::{SyncSender, sync_channel};

use oxkeeper_proto::Acl;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink, StatPersisted};

use crate::error::StorageError;
use crate::snapshot_reader::SnapshotInfo;

/// Bytes of paths and data in a batch. It is small enough for the allocator to reuse the memory.
const BATCH_BYTES: usize = 48 << 10;
/// Maximum number of batches in the channel between the two threads.
const MAX_QUEUED_BATCHES: usize = 16;

/// Decoded items that are sent to the sink's thread together.
#[derive(Default)]
struct Batch {
    items: Vec<Item>,
    /// The paths of all znodes, concatenated.
    paths: String,
    /// The data of all znodes, concatenated.
    data: Vec<u8>,
    /// The approximate memory of the sessions and ACLs.
    table_bytes: usize,
}

enum Item {
    Session(i64, i32),
    Acl(i64, Vec<Acl>),
    Node { path_len: usize, data_len: Option<usize>, acl: i64, stat: StatPersisted, digest: u64 },
}

/// Identifies the znode that the sink refused. To find the znode's file offset, the snapshot is
/// read again with this value as the sink, which fails at the same znode.
pub(crate) struct Refused {
    /// Number of znodes before the refused one.
    nodes: u64,
    pub reason: String,
}

/// Runs `read` on another thread, and passes the decoded items to `sink`.
pub(crate) fn decode_ahead<S: SnapshotSink>(
    sink: &mut S,
    read: impl FnOnce(&mut BatchSender) -> Result<SnapshotInfo, StorageError> + Send,
) -> Result<Result<SnapshotInfo, StorageError>, Refused> {
    let (sender, batches) = sync_channel(MAX_QUEUED_BATCHES);
    std::thread::scope(|threads| {
        let reader = threads.spawn(|| {
            let mut batcher =
                BatchSender { sender, batch: Batch::default(), digest_of: S::digest_of };
            let result = read(&mut batcher);
            // Deliver the items that precede an error. The receiver may already be gone.
            let _ = batcher.send();
            result
        });
        let mut nodes = 0;
        // An early return drops the receiver, which stops the reading thread.
        for batch in batches {
            batch.deliver(sink, &mut nodes).map_err(|reason| Refused { nodes, reason })?;
        }
        match reader.join() {
            Ok(result) => Ok(result),
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}

impl Batch {
    /// Passes all items to `sink`, and adds the number of accepted znodes to `nodes`.
    fn deliver(self, sink: &mut impl SnapshotSink, nodes: &mut u64) -> Result<(), String> {
        let (mut paths, mut all_data) = (&self.paths[..], &self.data[..]);
        for item in self.items {
            match item {
                Item::Session(id, timeout_ms) => sink.session(id, timeout_ms),
                Item::Acl(id, acl) => sink.acl(id, acl),
                Item::Node { path_len, data_len, acl, stat, digest } => {
                    let (path, data);
                    (path, paths) = paths.split_at(path_len);
                    (data, all_data) = all_data.split_at(data_len.unwrap_or(0));
                    let data = data_len.map(|_| data);
                    sink.node_digested(NodeRecord { path: path.into(), data, acl, stat }, digest)?;
                    *nodes += 1;
                }
            }
        }
        Ok(())
    }
}

/// Collects decoded items and sends them in batches.
pub(crate) struct BatchSender {
    sender: SyncSender<Batch>,
    batch: Batch,
    digest_of: fn(&NodeRecord<'_>) -> u64,
}

impl BatchSender {
    /// Adds a session or an ACL that owns `bytes`.
    fn push_table_entry(&mut self, item: Item, bytes: usize) {
        self.batch.items.push(item);
        self.batch.table_bytes += size_of::<Item>() + bytes;
        if BATCH_BYTES <= self.batch.table_bytes {
            // If the receiver is gone, the next batch of znodes reports that.
            let _ = self.send();
        }
    }

    /// Sends the current batch. Fails if the receiver is gone.
    fn send(&mut self) -> Result<(), String> {
        let batch = std::mem::take(&mut self.batch);
        self.sender
            .send(batch)
            .map_err(|_| "the thread that loads the snapshot has stopped".to_owned())
    }
}

impl SnapshotSink for BatchSender {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.push_table_entry(Item::Session(id, timeout_ms), 0);
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        let bytes = acl.iter().map(|entry| size_of::<Acl>() + entry.id.id.len()).sum();
        self.push_table_entry(Item::Acl(id, acl), bytes);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let digest = (self.digest_of)(&node);
        let batch = &mut self.batch;
        batch.paths.push_str(&node.path);
        batch.data.extend_from_slice(node.data.unwrap_or_default());
        batch.items.push(Item::Node {
            path_len: node.path.len(),
            data_len: node.data.map(<[u8]>::len),
            acl: node.acl,
            stat: node.stat,
            digest,
        });
        if batch.paths.len() + batch.data.len() < BATCH_BYTES { Ok(()) } else { self.send() }
    }
}

impl SnapshotSink for Refused {
    fn session(&mut self, _: i64, _: i32) {}
    fn acl(&mut self, _: i64, _: Vec<Acl>) {}
    fn node(&mut self, _: NodeRecord<'_>) -> Result<(), String> {
        match self.nodes.checked_sub(1) {
            Some(left) => self.nodes = left,
            None => return Err(std::mem::take(&mut self.reason)),
        }
        Ok(())
    }
}
