//! A snapshot file that is exact at one zxid, written in steps while the tree goes on changing.

use std::sync::Arc;

use oxkeeper_proto::snapshot::SnapshotDigest;
use oxkeeper_proto::txn::DIGEST_VERSION;
use oxkeeper_replica::{Shared, StateId};
use oxkeeper_state::{State, Walk};
use oxkeeper_storage::{
    CompleteSnapshot, Compression, Disk, Sections, SnapshotWriter, StorageError,
};

use crate::store::HistoryId;

/// How snapshots are written.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotSettings {
    /// `snapshot.compression.method`.
    pub compression: Compression,
    /// `serializeLastProcessedZxid.enabled`.
    pub last_zxid_section: bool,
}

/// Limits on one step of a snapshot.
#[derive(Clone, Copy, Debug)]
pub struct StepSize {
    /// Maximum number of znodes that are visited each time that the read lock is taken.
    pub nodes: u32,
    /// Approximate number of bytes that are encoded each time that the read lock is taken.
    pub bytes: usize,
    /// Approximate number of bytes in one write.
    pub chunk: usize,
}

impl StepSize {
    /// Holds the lock for tens of microseconds, and writes chunks that are efficient for a disk.
    pub const DEFAULT: StepSize = StepSize { nodes: 256, bytes: 32 * 1024, chunk: 256 * 1024 };
}

/// The result of one step of a snapshot.
#[derive(Debug)]
pub enum SnapshotStep<D: Disk> {
    /// There is more to write.
    More,
    /// The file is durable, but lacks its final name; see [`CompleteSnapshot::publish`].
    Complete(Box<CompleteSnapshot<D>>),
    /// The snapshot was abandoned. Either the state was replaced, or the tree changed so fast that
    /// the old znode versions kept for the snapshot exceeded their memory limit.
    Outdated,
}

/// A snapshot in progress. It uses neither the state nor the disk before its first step.
pub struct SnapshotJob<D: Disk> {
    disk: D,
    shared: Arc<Shared>,
    settings: SnapshotSettings,
    /// The store's history at the time when the snapshot was requested.
    history: HistoryId,
    purpose: Purpose,
    /// See [`SnapshotJob::imitate_fuzzy`].
    fuzzy: bool,
    begun: Option<Begun<D>>,
}

/// The reason for writing a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The snapshot shortens the log replay at the next start.
    Periodic,
    /// The snapshot replaces the whole history, because the tree came from a leader or a restore.
    Install,
}

struct Begun<D: Disk> {
    walk: Walk,
    writer: SnapshotWriter<D>,
    /// Identifies the state that is being written, to detect if it is replaced meanwhile.
    state: StateId,
    chunk: Vec<u8>,
}

impl<D: Disk> std::fmt::Debug for SnapshotJob<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SnapshotJob").field("history", &self.history).finish_non_exhaustive()
    }
}

impl<D: Disk> SnapshotJob<D> {
    /// Prepares a snapshot of the state in `shared`. `history` is the store's current history.
    pub fn new(
        disk: D,
        shared: Arc<Shared>,
        settings: SnapshotSettings,
        history: HistoryId,
        purpose: Purpose,
    ) -> SnapshotJob<D> {
        SnapshotJob { disk, shared, settings, history, purpose, fuzzy: false, begun: None }
    }

    /// Makes the snapshot fuzzy, for tests; see [`Walk::imitate_fuzzy`]. Call it before the first
    /// step.
    #[cfg(feature = "test-support")]
    pub fn imitate_fuzzy(&mut self) {
        self.fuzzy = true;
    }

    /// The history id to pass to [`Op::Publish`](crate::Op::Publish) when the job has ended.
    pub fn history(&self) -> HistoryId {
        self.history
    }

    /// Writes the next chunk. Any result other than [`SnapshotStep::More`] ends the job.
    pub fn step(&mut self, size: StepSize) -> Result<SnapshotStep<D>, StorageError> {
        let begun = match &mut self.begun {
            Some(begun) => begun,
            None => {
                let begun = self.begin(size)?;
                self.begun.insert(begun)
            }
        };
        loop {
            let mut done = false;
            while !done && begun.chunk.len() < size.chunk {
                let has_tables = begun.walk.step_tables(size.nodes, size.bytes, &mut begun.chunk);
                let state = self.shared.state.read();
                if self.shared.state_id() != begun.state {
                    return Ok(SnapshotStep::Outdated);
                }
                if begun.walk.is_abandoned() {
                    tracing::warn!(
                        "Abandoned the snapshot of zxid {}, because znodes change faster than the \
                         disk can write it. No data is lost: the log has all transactions, and the \
                         server will try again later",
                        begun.walk.zxid()
                    );
                    return Ok(SnapshotStep::Outdated);
                }
                done =
                    has_tables && begun.walk.step(&state, size.nodes, size.bytes, &mut begun.chunk);
            }
            begun.writer.write(&begun.chunk)?;
            begun.chunk.clear();
            if done {
                return self.complete();
            }
            // Keep going while old znode versions pile up, as the caller may pause between steps.
            if !begun.walk.has_backlog() {
                return Ok(SnapshotStep::More);
            }
        }
    }

    /// Writes the whole snapshot without pausing.
    pub fn run(mut self) -> Result<SnapshotStep<D>, StorageError> {
        loop {
            match self.step(StepSize::DEFAULT)? {
                SnapshotStep::More => {}
                end => return Ok(end),
            }
        }
    }

    fn begin(&self, size: StepSize) -> Result<Begun<D>, StorageError> {
        let (walk, state) = {
            let state = self.shared.state.read();
            (begin_walk(&state, self.fuzzy), self.shared.state_id())
        };
        let create = match self.purpose {
            Purpose::Periodic => SnapshotWriter::create,
            Purpose::Install => SnapshotWriter::create_for_install,
        };
        let writer = create(self.disk.clone(), walk.zxid(), self.settings.compression)?;
        let chunk = Vec::with_capacity(size.chunk + 2 * size.bytes);
        Ok(Begun { walk, writer, state, chunk })
    }

    fn complete(&mut self) -> Result<SnapshotStep<D>, StorageError> {
        let Begun { walk, writer, state: began_in, .. } =
            self.begun.take().expect("a snapshot is completed after it has begun");
        let sections = {
            let state = self.shared.state.read();
            if self.shared.state_id() != began_in {
                return Ok(SnapshotStep::Outdated);
            }
            sections(&walk, &state, self.settings.last_zxid_section)
        };
        Ok(SnapshotStep::Complete(Box::new(writer.complete(&sections)?)))
    }
}

/// Begins a walk over the tree, with a memory limit on the old znode versions that it keeps.
pub(crate) fn begin_walk(state: &State, fuzzy: bool) -> Walk {
    let mut walk = Walk::begin(state);
    walk.limit_memory(Walk::usual_memory_limit(state));
    if fuzzy {
        #[cfg(feature = "test-support")]
        walk.imitate_fuzzy();
    }
    walk
}

fn sections(walk: &Walk, state: &State, with_last_zxid: bool) -> Sections {
    let end = walk.finish(state);
    let digest = end.digest.map(|(zxid, tree)| SnapshotDigest {
        zxid,
        version: DIGEST_VERSION,
        tree: tree as i64,
    });
    // Apache ZooKeeper cannot read a last-zxid section unless a digest section precedes it.
    let last_zxid = (with_last_zxid && digest.is_some()).then_some(end.last_zxid);
    Sections { digest, last_zxid }
}
