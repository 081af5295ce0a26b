//! The disk's threads: the log thread runs the node's disk queue; preallocation, periodic
//! snapshots, purges and old proposals for learners have threads of their own.
//!
//! A failed write or sync makes the server fail ([`Lifecycle::fail`]): what the disk holds after it
//! is unknown, and only a restart reads it back. Source: `docs/spec/operations.md` 9.3.

mod events;
mod files;
mod hold;
mod pacing;
mod purge;
mod upkeep;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};

use oxkeeper_node::{DiskQueue, Done, Milestone, OldProposals, Op, SnapshotJob};
use oxkeeper_proto::Zxid;
use oxkeeper_replica::{Histogram, Input, Summary};
use oxkeeper_storage::identity::read_request;
use oxkeeper_storage::{
    Dir, Disk, DiskError, Inventory, Preallocation, RealDisk, Space, StorageError, Synced,
};
use oxkeeper_zab::{DiskRequest, LogRead, Membership};
use parking_lot::Mutex;

pub use self::events::DiskEvents;
use self::files::FilesReport;
pub use self::files::Saver;
use self::hold::LongestHold;
use self::pacing::Pacer;
pub use self::upkeep::OnOpen;
use self::upkeep::Upkeep;
use crate::base::clock::Clock;
use crate::base::lifecycle::Lifecycle;
use crate::base::mailbox::{ForThread, Mailbox};
use crate::driver::task::Event;

/// The settings of the disk's threads.
#[derive(Clone, Copy, Debug)]
pub struct DiskSettings {
    /// `fsync.warningthresholdms`.
    pub slow_sync: Duration,
    /// Shortest pause after each piece of a small periodic snapshot, which leaves the disk and the
    /// CPU to clients.
    pub snapshot_pace: Duration,
    /// `autopurge.snapRetainCount`.
    pub purge_retain: usize,
    /// `autopurge.purgeInterval`; zero turns purging off.
    pub purge_interval: Duration,
}

/// Counters for operators.
#[derive(Debug, Default)]
pub struct DiskStats {
    /// Syncs slower than the threshold.
    pub slow_syncs: AtomicU64,
    /// Time of each sync in ms.
    pub fsynctime: Summary,
    /// The duration of each fsync, in microseconds.
    pub fsync: Histogram,
    /// The slow fsyncs.
    pub waits: oxkeeper_replica::metrics::Waits,
    /// The longest time for which the log thread could not take new work.
    pub log_thread_hold: LongestHold,
    /// Whether the next start would find the data files.
    pub files: Mutex<FilesReport>,
    /// Time to write a snapshot, in ms.
    pub snapshottime: Summary,
    /// Transactions made durable by one sync.
    pub sync_processor_batch_size: Summary,
    /// The number of jobs that were queued when the log thread took a batch.
    pub sync_processor_queue_size: Summary,
    /// Transactions that came to the log thread.
    pub sync_processor_request_queued: AtomicU64,
    /// Time from the start to a loaded database, in ms.
    pub dbinittime: Summary,
    /// The part of the load time that was spent on the snapshot, in ms.
    pub startup_snap_load_time: Summary,
    /// The part of the load time that followed the snapshot, in ms.
    pub startup_txns_load_time: Summary,
    /// Transactions replayed.
    pub startup_txns_loaded: Summary,
}

impl DiskStats {
    /// Names and values of the summaries.
    pub fn summaries(&self) -> [(&'static str, &Summary); 8] {
        [
            ("dbinittime", &self.dbinittime),
            ("fsynctime", &self.fsynctime),
            ("snapshottime", &self.snapshottime),
            ("startup_snap_load_time", &self.startup_snap_load_time),
            ("startup_txns_load_time", &self.startup_txns_load_time),
            ("startup_txns_loaded", &self.startup_txns_loaded),
            ("sync_processor_batch_size", &self.sync_processor_batch_size),
            ("sync_processor_queue_size", &self.sync_processor_queue_size),
        ]
    }

    /// Resets the statistics, for `srst`.
    pub fn reset(&self) {
        self.summaries().iter().for_each(|(_, summary)| summary.reset());
        self.sync_processor_request_queued.store(0, Ordering::Relaxed);
        self.log_thread_hold.reset();
    }
}

/// Measures a load of the data directory.
#[derive(Debug)]
pub struct LoadTimer {
    stats: Arc<DiskStats>,
    times: Mutex<[Instant; 2]>,
}

impl LoadTimer {
    /// Records into `stats`.
    pub fn new(stats: Arc<DiskStats>) -> LoadTimer {
        LoadTimer { stats, times: Mutex::new([Instant::now(); 2]) }
    }

    /// The load has come to a milestone.
    pub fn reached(&self, milestone: Milestone) {
        let ms = |time: Duration| time.as_millis() as u64;
        let mut times = self.times.lock();
        match milestone {
            Milestone::Begun => *times = [Instant::now(); 2],
            Milestone::SnapshotRead => times[1] = Instant::now(),
            Milestone::Loaded { replayed } => {
                let [begun, snapshot_read] = *times;
                self.stats.dbinittime.record(ms(begun.elapsed()));
                self.stats.startup_snap_load_time.record(ms(snapshot_read - begun));
                self.stats.startup_txns_load_time.record(ms(snapshot_read.elapsed()));
                self.stats.startup_txns_loaded.record(replayed);
            }
        }
    }
}

/// The zxid and the file name of a requested snapshot, or `None` if it was abandoned. An error is
/// the reason why the server refuses to write one.
pub type SnapshotResult = Result<Option<(Zxid, String)>, StorageError>;

/// Receives the result of a requested snapshot.
pub type SnapshotAnswer = Box<dyn FnOnce(SnapshotResult) + Send>;

/// Work for the log thread.
pub enum Job {
    /// An operation of the store.
    Op(Op<RealDisk>),
    /// Take a snapshot with this operation, and report its zxid and name.
    Snapshot(Op<RealDisk>, SnapshotAnswer),
    /// Persist a membership that is committed or proposed.
    Members(Box<Membership>),
    /// Check the free disk space. The value is that of the snapshot directory.
    PollSpace(Option<Space>),
    /// Check that no data file is missing.
    CheckFiles(Box<Inventory>),
    /// End the thread, after all earlier jobs.
    Stop,
}

// Every transaction is moved through the queue as a job. Larger values are moved by a call of
// memcpy.
const _: () = assert!(size_of::<Job>() <= 128);

/// The queue of the log thread.
pub type JobQueue = Mailbox<Job, ForThread<Job>>;

/// Persists a membership change to `voters`, `zoo.cfg` and the dynamic configuration file. Runs on
/// the log thread.
pub type NoteMembers = Box<dyn FnMut(&Membership) + Send>;

/// The queue to the log thread. Dropping it tells the thread to end.
pub struct DiskThread {
    queue: Arc<JobQueue>,
    mailbox: Arc<Mailbox<Event>>,
    /// Empty while the directory is damaged.
    old_proposals: Arc<OnceLock<OldProposals<RealDisk>>>,
    saver: Saver,
    lifecycle: Arc<Lifecycle>,
    /// Disconnects when the log thread ends.
    ended: mpsc::Receiver<()>,
}

impl DiskThread {
    /// Starts the log thread.
    pub fn start(
        store: DiskQueue<RealDisk>,
        settings: DiskSettings,
        (note_members, on_open): (NoteMembers, OnOpen),
        mailbox: Arc<Mailbox<Event>>,
        stats: Arc<DiskStats>,
        events: DiskEvents,
        lifecycle: Arc<Lifecycle>,
    ) -> std::io::Result<DiskThread> {
        let queue = Arc::new(JobQueue::default());
        let old_proposals = Arc::new(OnceLock::new());
        watch_directory(store.disk(), mailbox.clone(), queue.clone(), &lifecycle)?;
        let saver = files::watch(store.disk(), queue.clone(), stats.clone(), &lifecycle)?;
        let (purge_due, due) = mpsc::sync_channel(1);
        let upkeep =
            Upkeep { on_open, settings, purge_due: due, old_proposals: old_proposals.clone() };
        let mut worker = LogThread {
            store,
            upkeep: Some(upkeep),
            note_members,
            unnoted_members: None,
            preallocations: preallocate(&lifecycle)?,
            out: Answers {
                mailbox: mailbox.clone(),
                queue: queue.clone(),
                settings,
                pacer: Pacer::new(settings.snapshot_pace, stats.clone(), lifecycle.clone()),
                timer: LoadTimer::new(stats.clone()),
                stats,
                events,
                snapshot_begun: None,
                purge_due,
                rest_us: 0,
                file_len: 0,
                asked: Arc::default(),
                lifecycle: lifecycle.clone(),
            },
        };
        worker.begin_upkeep()?;
        let (running, ended) = mpsc::channel();
        lifecycle.spawn("log", move || {
            worker.run();
            drop(running);
        })?;
        Ok(DiskThread { queue, mailbox, old_proposals, saver, lifecycle, ended })
    }

    /// Queues work of the protocol, in order, leaving `requests` empty.
    pub fn request(&self, requests: &mut Vec<DiskRequest>) {
        self.queue.extend(requests.drain(..).map(|request| Job::Op(Op::Request(request))));
    }

    /// Queues the update of the files that list the members.
    pub fn members(&self, members: Membership) {
        self.queue.push(Job::Members(Box::new(members)));
    }

    /// Returns the queue, so that other parts of the server can add jobs.
    pub fn queue(&self) -> Arc<JobQueue> {
        self.queue.clone()
    }

    /// Returns the handle for `oxkeeper save`.
    pub fn saver(&self) -> Saver {
        self.saver.clone()
    }

    /// Reads old proposals on a thread of its own; the answer is a `LogRead`.
    pub fn read_log(&self, read: LogRead) {
        let LogRead { link, from, to } = read;
        let (old, mailbox) = (self.old_proposals.clone(), self.mailbox.clone());
        let work = move || {
            let proposals = old.get().and_then(|old| old.read(from, to));
            let input = oxkeeper_zab::Input::LogRead { link, proposals };
            mailbox.push(Event::input(Input::Zab(input)));
        };
        if let Err(error) = self.lifecycle.spawn("log-read", work) {
            tracing::warn!(
                %error,
                "Cannot start a thread to read the transaction log, so a learner gets a snapshot \
                 instead of a DIFF"
            );
            let input = oxkeeper_zab::Input::LogRead { link, proposals: None };
            self.mailbox.push(Event::input(Input::Zab(input)));
        }
    }

    /// Waits until everything queued is done, or until the log thread has failed.
    pub fn finish(self) {
        self.queue.push(Job::Stop);
        // Nothing is ever sent: the call returns when the log thread drops the sender.
        let _ = self.ended.recv();
    }
}

impl Drop for DiskThread {
    fn drop(&mut self) {
        self.queue.push(Job::Stop);
    }
}

/// How often a running server looks at its free space, and for the request of `oxkeeper recover`.
const DIRECTORY_POLL: Duration = Duration::from_millis(500);

/// Reports the request of `oxkeeper recover` while it exists, and once more when it is gone.
/// Also reports the free space to the log thread.
fn watch_directory(
    disk: RealDisk,
    mailbox: Arc<Mailbox<Event>>,
    queue: Arc<JobQueue>,
    lifecycle: &Arc<Lifecycle>,
) -> std::io::Result<()> {
    let server = lifecycle.clone();
    let work = move || {
        let clock = Clock::start();
        // The start may have found a request.
        let mut was_requested = true;
        loop {
            queue.push(Job::PollSpace(disk.space(Dir::Snapshots)));
            // A read error changes nothing. The next look may succeed.
            if let Ok(request) = read_request(&disk, clock.now().wall_ms) {
                let requested = request.pending().is_some();
                if std::mem::replace(&mut was_requested, requested) || requested {
                    let input = oxkeeper_zab::Input::Recovery(request.pending());
                    mailbox.push(Event::input(Input::Zab(input)));
                }
            }
            if !server.sleep(DIRECTORY_POLL) {
                return;
            }
        }
    };
    lifecycle.spawn("recovery", work)
}

/// Starts the thread that prepares space for the log. It ends when the sender is dropped.
fn preallocate(
    lifecycle: &Arc<Lifecycle>,
) -> std::io::Result<mpsc::Sender<Preallocation<RealDisk>>> {
    let (sender, jobs) = mpsc::channel::<Preallocation<RealDisk>>();
    lifecycle.spawn("preallocate", move || jobs.into_iter().for_each(|job| job.run()))?;
    Ok(sender)
}

struct LogThread {
    store: DiskQueue<RealDisk>,
    /// Set until the directory is open.
    upkeep: Option<Upkeep>,
    note_members: NoteMembers,
    /// The last membership that has arrived while the directory was damaged.
    unnoted_members: Option<Box<Membership>>,
    preallocations: mpsc::Sender<Preallocation<RealDisk>>,
    out: Answers,
}

impl LogThread {
    fn run(mut self) {
        // A panic must fail the server, which would otherwise go on accepting writes that no thread
        // persists.
        let lifecycle = self.out.lifecycle.clone();
        if let Some(Err(error)) = lifecycle.fail_on_panic(|| self.work()) {
            lifecycle.fail(error);
        }
    }

    /// Begins the work that has waited for the directory to be open, if it now is.
    fn begin_upkeep(&mut self) -> std::io::Result<()> {
        let Some(store) = self.store.open() else { return Ok(()) };
        if let Some(members) = self.unnoted_members.take() {
            (self.note_members)(&members);
        }
        self.upkeep.take().map_or(Ok(()), |upkeep| upkeep.begin(store, &self.out.lifecycle))
    }

    fn work(&mut self) -> Result<(), StorageError> {
        let (queue, stats) = (self.out.queue.clone(), self.out.stats.clone());
        let mut jobs = Vec::new();
        let started = Instant::now();
        let mut going = true;
        while going {
            if let Some(store) = self.store.open()
                && let Some(job) = store.prepare(started.elapsed())?
            {
                // Without the other thread, the log runs the job when it needs the space.
                let _ = self.preallocations.send(job);
            }
            queue.take(&mut jobs, None);
            if self.out.lifecycle.failure().is_some() {
                break;
            }
            let _hold = stats.log_thread_hold.begin();
            if !jobs.iter().all(|job| matches!(job, Job::PollSpace(_) | Job::CheckFiles(_))) {
                self.out.stats.sync_processor_queue_size.record(jobs.len() as u64);
            }
            let (mut polled, mut listed) = (None, None);
            self.out.file_len = self.store.open().map_or(0, |store| store.log_file_len());
            let (is_damaged, unnoted) = (self.upkeep.is_some(), &mut self.unnoted_members);
            let (note_members, asked) = (&mut self.note_members, self.out.asked.clone());
            let ops = jobs.drain(..).take_while(|job| {
                going = !matches!(job, Job::Stop);
                going
            });
            let ops = ops.filter_map(|job| match job {
                Job::Op(op) => Some(op),
                Job::Snapshot(op, answer) => {
                    asked.lock().next.push(answer);
                    Some(op)
                }
                Job::Members(members) if is_damaged => {
                    *unnoted = Some(members);
                    None
                }
                Job::Members(members) => {
                    note_members(&members);
                    None
                }
                Job::PollSpace(data) => {
                    polled = Some(data);
                    None
                }
                Job::CheckFiles(inventory) => {
                    listed = Some(inventory);
                    None
                }
                Job::Stop => None,
            });
            let out = &mut self.out;
            self.store.execute(ops, &mut |done| out.done(done))?;
            if is_damaged {
                // Any inventory is older than the files that may just have been written.
                let path = self.store.disk().path(Dir::Snapshots, "");
                self.begin_upkeep().map_err(|it| DiskError::new("start a thread for", path, it))?;
            } else if going && let Some(store) = self.store.open() {
                if let Some(inventory) = listed {
                    store.check_files(&inventory, &mut |done| out.done(done))?;
                }
                if let Some(data) = polled {
                    store.poll_space(data, &mut |done| out.done(done))?;
                }
            }
        }
        Ok(())
    }
}

/// Passes the store's results on to the replica task, the other threads and the statistics.
struct Answers {
    mailbox: Arc<Mailbox<Event>>,
    queue: Arc<JobQueue>,
    settings: DiskSettings,
    stats: Arc<DiskStats>,
    events: DiskEvents,
    pacer: Pacer,
    timer: LoadTimer,
    snapshot_begun: Option<Instant>,
    /// Wakes the purge thread.
    purge_due: mpsc::SyncSender<()>,
    /// The microseconds of fsync time, fewer than 1000, that `fsynctime` does not include yet.
    rest_us: u64,
    /// The size of the current log file, in bytes.
    file_len: u64,
    asked: Arc<Mutex<AskedSnapshots>>,
    lifecycle: Arc<Lifecycle>,
}

/// The callers that wait for a snapshot.
#[derive(Default)]
struct AskedSnapshots {
    /// The callers that wait for the snapshot in progress.
    running: Vec<SnapshotAnswer>,
    /// The callers that wait for the next snapshot, because the one in progress may be too old.
    next: Vec<SnapshotAnswer>,
}

impl AskedSnapshots {
    fn has_any(&self) -> bool {
        !self.running.is_empty() || !self.next.is_empty()
    }
}

impl Answers {
    fn done(&mut self, done: Done<RealDisk>) {
        match done {
            Done::Input(input) => self.mailbox.deliver(Event::input(input)),
            Done::Synced(synced) => self.synced(synced),
            Done::TakeSnapshot(job) => {
                let mut asked = self.asked.lock();
                let next = std::mem::take(&mut asked.next);
                asked.running.extend(next);
                drop(asked);
                self.take_snapshot(job);
            }
            Done::Outdated => self.answer(Ok(None)),
            Done::NotBegun(refusal) => {
                let waiting = std::mem::take(&mut self.asked.lock().next);
                let result = refusal.map_or(Ok(None), Err);
                waiting.into_iter().for_each(|answer| answer(result.clone()));
            }
            Done::Files(state) => self.stats.files.lock().change(state),
            Done::SnapshotBegun => self.snapshot_begun = Some(Instant::now()),
            Done::Published { zxid, name } => {
                self.answer(Ok(Some((zxid, name))));
                if let Some(begun) = self.snapshot_begun.take() {
                    self.stats.snapshottime.record(begun.elapsed().as_millis() as u64);
                    self.events.wrote_snapshot(begun.elapsed());
                }
            }
            // If the channel is full, a purge is due already.
            Done::PurgeDue => _ = self.purge_due.try_send(()),
            Done::Reached(milestone) => {
                if milestone == Milestone::Begun {
                    // The replica may have dropped its tree to make room for this load.
                    oxkeeper_host::heap::give_back_free_memory();
                }
                self.timer.reached(milestone);
            }
        }
    }

    /// Reports the result to all callers that wait for the snapshot in progress.
    fn answer(&self, snapshot: SnapshotResult) {
        let waiting = std::mem::take(&mut self.asked.lock().running);
        waiting.into_iter().for_each(|answer| answer(snapshot.clone()));
    }

    fn synced(&mut self, synced: Synced) {
        let stats = &self.stats;
        // Carry the fraction of a millisecond over to the next fsync, so that the sum is exact.
        let took_us = synced.took.as_micros() as u64 + self.rest_us;
        self.rest_us = took_us % 1000;
        stats.fsynctime.record(took_us / 1000);
        stats.fsync.record(synced.took.as_micros() as u64, 1);
        stats.waits.add_if_slow(synced.took.as_micros() as u64);
        let batch = synced.records as u64;
        stats.sync_processor_batch_size.record(batch);
        stats.sync_processor_request_queued.fetch_add(batch, Ordering::Relaxed);
        self.events.synced(synced.took);
        if self.settings.slow_sync < synced.took {
            stats.slow_syncs.fetch_add(1, Ordering::Relaxed);
            // Log alerts match Apache ZooKeeper's wording up to the file size, typos included.
            tracing::warn!(
                "fsync-ing the write ahead log in log took {}ms which will adversely effect \
                 operation latency.File size is {} bytes. See \"Writes are slow\" in the manual",
                synced.took.as_millis(),
                self.file_len + synced.bytes as u64
            );
        }
    }

    /// Writes a periodic snapshot on a separate thread. The log thread then gives the file its
    /// final name, after it has logged every transaction that the snapshot may contain.
    fn take_snapshot(&self, job: SnapshotJob<RealDisk>) {
        let history = job.history();
        let (queue, stats, pacer) = (self.queue.clone(), self.stats.clone(), self.pacer.clone());
        let (lifecycle, asked) = (self.lifecycle.clone(), self.asked.clone());
        let events = self.events.clone();
        let publish = move |complete| Job::Op(Op::Publish { history, complete });
        let work = move || {
            if !pacer.wait_for_turn(|| job.is_urgent() || asked.lock().has_any()) {
                return queue.push(publish(None));
            }
            let begun = Instant::now();
            let complete = match pacer.write(job) {
                Ok(complete) => complete,
                Err(error) => return lifecycle.fail(error),
            };
            if complete.is_some() {
                stats.snapshottime.record(begun.elapsed().as_millis() as u64);
                events.wrote_snapshot(begun.elapsed());
            }
            queue.push(publish(complete));
        };
        if let Err(error) = self.lifecycle.spawn("snapshot", work) {
            tracing::warn!(
                %error,
                "Cannot start a thread to write a snapshot. The server will try again when the \
                 next snapshot is due"
            );
            self.queue.push(publish(None));
        }
    }
}
