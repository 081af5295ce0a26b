//! A snapshot file that is exact at one zxid, written in steps while the tree goes on changing.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use oxkeeper_proto::Zxid;
use oxkeeper_proto::snapshot::SnapshotDigest;
use oxkeeper_proto::txn::DIGEST_VERSION;
use oxkeeper_replica::{Shared, StateId};
use oxkeeper_state::{State, Walk};
use oxkeeper_storage::snapshot_threads::write_chunks;
use oxkeeper_storage::{
    CompleteSnapshot, Compression, Dir, Disk, Sections, SnapshotWriter, StorageError, is_disk_full,
};

use crate::store::HistoryId;

/// A walk may always keep this many bytes of pre-images, which one batch of writes can cause.
const MIN_PRE_IMAGE_BYTES: usize = 12 << 20;

/// An urgent snapshot gets a second thread once it has this many bytes. Most are complete before.
const INLINE_BYTES: u64 = 4 << 20;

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

    fn empty_chunk(self) -> Vec<u8> {
        Vec::with_capacity(self.chunk + 2 * self.bytes)
    }
}

/// The result of one step of a snapshot.
#[derive(Debug)]
pub enum SnapshotStep<D: Disk> {
    /// There is more to write.
    More,
    /// The file is durable, but lacks its final name; see [`Op::Publish`](crate::Op::Publish).
    Complete(FinishedSnapshot<D>),
    /// The snapshot was abandoned. Either the state was replaced, or the tree changed so fast that
    /// the old znode versions kept for the snapshot exceeded their memory limit, or the disk
    /// has no room for it.
    Outdated,
}

/// A snapshot in progress. It uses neither the state nor the disk before its first step.
///
/// Clones work on the same file, so that the disk queue can finish a snapshot that it urgently
/// needs. The job then ends with [`SnapshotStep::Outdated`] for the thread that began it.
#[derive(Clone)]
pub struct SnapshotJob<D: Disk> {
    disk: D,
    shared: Arc<Shared>,
    settings: SnapshotSettings,
    /// The store's history at the time when the snapshot was requested.
    history: HistoryId,
    purpose: Purpose,
    /// See [`SnapshotJob::imitate_fuzzy`].
    fuzzy: bool,
    /// Begins the walk, which determines the snapshot's name.
    new_walk: fn(&State) -> Walk,
    room: Option<Room>,
    work: Arc<Work<D>>,
}

/// The disk space that a snapshot needs. It is skipped or abandoned if there is less.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    /// The expected size of the file.
    pub bytes: u64,
    /// The bytes that must stay free.
    pub spare: u64,
}

/// The part of a job that its clones share.
struct Work<D: Disk> {
    progress: Mutex<Progress<D>>,
    written: AtomicU64,
    is_urgent: AtomicBool,
}

enum Progress<D: Disk> {
    New,
    Begun(Box<Begun<D>>),
    Complete(Box<CompleteSnapshot<D>>),
    Ended,
}

impl<D: Disk> Work<D> {
    fn lock(&self) -> MutexGuard<'_, Progress<D>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A snapshot that is durable under a temporary name.
#[derive(Debug)]
pub struct FinishedSnapshot<D: Disk>(Box<SnapshotJob<D>>);

impl<D: Disk> FinishedSnapshot<D> {
    /// Returns the file, unless the disk queue has already published or removed it.
    pub fn take(self) -> Option<CompleteSnapshot<D>> {
        self.0.end()
    }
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
    reader: TreeReader,
    writer: SnapshotWriter<D>,
    chunk: Vec<u8>,
}

struct TreeReader {
    walk: Walk,
    /// Identifies the state that is being written, to detect if it is replaced meanwhile.
    state: StateId,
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
        let progress = Mutex::new(Progress::New);
        let work = Arc::new(Work { progress, written: 0.into(), is_urgent: false.into() });
        SnapshotJob {
            disk,
            shared,
            settings,
            history,
            purpose,
            fuzzy: false,
            new_walk: Walk::begin,
            room: None,
            work,
        }
    }

    /// Avoids naming the snapshot after the start of an epoch. No log contains that zxid, so if the
    /// snapshot were damaged, a start could not tell that the logs make up for it.
    pub(crate) fn name_after_last_transaction(&mut self) {
        self.new_walk = Walk::begin_at_last_transaction;
    }

    /// Lets a lack of `room` end the job with [`SnapshotStep::Outdated`] instead of an error.
    pub(crate) fn within(self, room: Option<Room>) -> Self {
        SnapshotJob { room, ..self }
    }

    /// Whether the server waits for the snapshot, or soon will because its disk fills. The caller
    /// should then not pause between steps.
    pub fn is_urgent(&self) -> bool {
        self.work.is_urgent.load(Ordering::Relaxed)
    }

    pub(crate) fn make_urgent(&self) {
        self.work.is_urgent.store(true, Ordering::Relaxed);
    }

    /// The size of the unpublished file, in bytes.
    pub(crate) fn written(&self) -> u64 {
        self.work.written.load(Ordering::Relaxed)
    }

    /// Ends the job for all clones. Returns the file if it is complete, and removes it otherwise.
    pub(crate) fn end(&self) -> Option<CompleteSnapshot<D>> {
        let progress = std::mem::replace(&mut *self.work.lock(), Progress::Ended);
        self.work.written.store(0, Ordering::Relaxed);
        if let Progress::Complete(complete) = progress { Some(*complete) } else { None }
    }

    /// Writes the rest without pausing, and returns the file unless the snapshot was abandoned.
    pub fn finish(self) -> Result<Option<CompleteSnapshot<D>>, StorageError> {
        self.clone().run()?;
        Ok(self.end())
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
        let mut progress = self.work.lock();
        let next = match std::mem::replace(&mut *progress, Progress::Ended) {
            Progress::New => self.begin(size),
            Progress::Begun(begun) => self.write(begun, size),
            ended => Ok(ended),
        };
        *progress = match next {
            // The temporary file is removed, so nothing depends on the failed write.
            Err(StorageError::SnapshotWrite(error))
                if self.room.is_some() && is_disk_full(&error) =>
            {
                self.skip()
            }
            // The directory was deleted or moved, which the check of the files reports.
            Err(StorageError::SnapshotWrite(error))
                if self.purpose == Purpose::Periodic && error.is_not_found() =>
            {
                Progress::Ended
            }
            next => next?,
        };
        Ok(match *progress {
            Progress::New | Progress::Begun(_) => SnapshotStep::More,
            Progress::Complete(_) => SnapshotStep::Complete(FinishedSnapshot(self.clone().into())),
            Progress::Ended => {
                self.work.written.store(0, Ordering::Relaxed);
                SnapshotStep::Outdated
            }
        })
    }

    fn lacks_room(&self, needed: impl Fn(Room) -> u64) -> bool {
        let lacks = |room| self.disk.space(Dir::Snapshots).is_some_and(|it| it.free < needed(room));
        self.room.is_some_and(lacks)
    }

    fn skip(&self) -> Progress<D> {
        tracing::warn!(
            target: crate::space::TARGET,
            "Skipped a snapshot, because {} has no room for it. No data is lost, unless the \
             log was deleted. See \"A disk is full\" in the manual",
            self.disk.path(Dir::Snapshots, "")
        );
        Progress::Ended
    }

    fn write(&self, mut begun: Box<Begun<D>>, size: StepSize) -> Result<Progress<D>, StorageError> {
        if self.is_urgent() {
            begun.writer.make_urgent();
            // A job that must watch the free space does so between two writes.
            if self.room.is_none() && INLINE_BYTES <= begun.writer.written() {
                return self.write_rest(*begun, size);
            }
        }
        loop {
            let Some(done) = self.encode(&mut begun.reader, size, &mut begun.chunk) else {
                return Ok(Progress::Ended);
            };
            if self.lacks_room(|room| room.spare) {
                return Ok(self.skip());
            }
            begun.writer.write(&begun.chunk)?;
            self.work.written.store(begun.writer.written(), Ordering::Relaxed);
            begun.chunk.clear();
            if done {
                return self.complete(*begun);
            }
            // Keep going while old znode versions pile up, as the caller may pause between steps.
            if !begun.reader.walk.has_backlog() {
                return Ok(Progress::Begun(begun));
            }
        }
    }

    /// Encodes the rest of the tree while another thread writes it.
    fn write_rest(&self, mut begun: Begun<D>, size: StepSize) -> Result<Progress<D>, StorageError> {
        let mut done = Some(false);
        let chunks = std::iter::from_fn(|| {
            if done? {
                return None;
            }
            let mut chunk = size.empty_chunk();
            done = self.encode(&mut begun.reader, size, &mut chunk);
            Some(chunk)
        });
        write_chunks(chunks, &mut begun.writer)?;
        self.work.written.store(begun.writer.written(), Ordering::Relaxed);
        if done.is_some() { self.complete(begun) } else { Ok(Progress::Ended) }
    }

    /// Fills `chunk`. Returns whether the tree has ended, or `None` if the snapshot is abandoned.
    fn encode(&self, reader: &mut TreeReader, size: StepSize, chunk: &mut Vec<u8>) -> Option<bool> {
        let mut done = false;
        while !done && chunk.len() < size.chunk {
            let has_tables = reader.walk.step_tables(size.nodes, size.bytes, chunk);
            let state = self.shared.state.read();
            if self.shared.state_id() != reader.state {
                return None;
            }
            if reader.walk.is_abandoned() {
                tracing::warn!(
                    "Abandoned the snapshot of zxid {}, because znodes change faster than the \
                     disk can write it. No data is lost, unless the log was deleted. The server \
                     will try again later",
                    reader.walk.zxid()
                );
                return None;
            }
            done = has_tables && reader.walk.step(&state, size.nodes, size.bytes, chunk);
        }
        Some(done)
    }

    /// Writes the whole snapshot as fast as the disk allows.
    pub fn run(mut self) -> Result<SnapshotStep<D>, StorageError> {
        self.make_urgent();
        loop {
            match self.step(StepSize::DEFAULT)? {
                SnapshotStep::More => {}
                end => return Ok(end),
            }
        }
    }

    fn begin(&self, size: StepSize) -> Result<Progress<D>, StorageError> {
        if self.lacks_room(|room| room.bytes + room.spare) {
            return Ok(self.skip());
        }
        let (walk, state) = {
            let state = self.shared.state.read();
            (begin_walk(&self.shared, &state, self.new_walk, self.fuzzy), self.shared.state_id())
        };
        if walk.zxid() < Zxid::ZERO {
            // This server has no tree, and waits for one.
            return Ok(Progress::Ended);
        }
        let create = match self.purpose {
            Purpose::Periodic => SnapshotWriter::create,
            Purpose::Install => SnapshotWriter::create_for_install,
        };
        let writer = create(self.disk.clone(), walk.zxid(), self.settings.compression)?;
        let reader = TreeReader { walk, state };
        self.write(Box::new(Begun { reader, writer, chunk: size.empty_chunk() }), size)
    }

    fn complete(&self, begun: Begun<D>) -> Result<Progress<D>, StorageError> {
        let Begun { reader: TreeReader { walk, state: began_in }, writer, .. } = begun;
        let sections = {
            let state = self.shared.state.read();
            if self.shared.state_id() != began_in {
                return Ok(Progress::Ended);
            }
            sections(&walk, &state, self.settings.last_zxid_section)
        };
        Ok(Progress::Complete(Box::new(writer.complete(&sections)?)))
    }
}

/// Begins a walk over the tree, with a memory limit on the old znode versions that it keeps.
pub(crate) fn begin_walk(
    shared: &Shared,
    state: &State,
    new_walk: fn(&State) -> Walk,
    fuzzy: bool,
) -> Walk {
    let mut walk = new_walk(state);
    // The program, its buffers and the walks for learners need the rest.
    let free = shared.guard.memory_limit().saturating_sub(state.live_bytes() as usize);
    walk.limit_memory(Walk::usual_memory_limit(state).min((free / 4).max(MIN_PRE_IMAGE_BYTES)));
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
