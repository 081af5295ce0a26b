//! The disk queue of one server, with virtual latency: when the store of the node works, and what the
//! checks say about it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_node::{
    DiskQueue, Done, LoadSettings, LoadedState, Op, SnapshotJob, SnapshotSettings, SnapshotStep,
    StepSize, StoreSettings, load_state,
};
use oxkeeper_proto::Zxid;
use oxkeeper_replica::guard::Level;
use oxkeeper_replica::{Input, Shared, StateId};
use oxkeeper_state::Options;
use oxkeeper_storage::{
    Dir, Disk, EpochPreparer, FileState, Inventory, LoadOptions, LogOptions, OnDamage, OnLostTail,
    Preallocation, PurgeJob, PurgeStep, RollSettings, StorageError, WatermarkSync,
};
use oxkeeper_zab::{DiskRequest, Input as Z, LogRead, Membership};

use crate::backup::BackupProgress;
use crate::check::{kept, storage, warnings};
use crate::cluster::Cluster;
use crate::disk::apache::Attic;
use crate::disk::trust::UnderWay;
use crate::disk::{CrashingDisk, Phase};
use crate::features::Feature;
use crate::server::{Death, Mail, Server};
use crate::violation::Violation;
use crate::world::{Due, World};

/// Runs with this `snapCount` treat it as the default, so their snapshots follow the tree's size.
pub const TREE_SNAP_COUNT: i64 = 21;

/// Work of the log thread.
#[derive(Debug)]
enum Job {
    Op(Op<CrashingDisk>),
    /// The files that name the members.
    Members(Membership),
}

/// The rest of an operation, which takes as long as its fsyncs and bytes.
#[derive(Debug)]
struct Finishing {
    is_append: bool,
    /// The inputs that the replica gets afterwards.
    answers: Vec<Input>,
}

/// The store, and what waits for it.
#[derive(Debug)]
pub struct Queue {
    store: DiskQueue<CrashingDisk>,
    /// `None` while the directory is damaged.
    mark: Option<WatermarkSync<CrashingDisk>>,
    epochs: EpochPreparer<CrashingDisk>,
    waiting: VecDeque<Job>,
    /// Being carried out.
    busy: Vec<Op<CrashingDisk>>,
    /// The operation that has changed the files, but whose time has not passed yet.
    finishing: Option<Finishing>,
    /// Since when what is being carried out was, in ms of the monotonic clock.
    busy_since: u64,
    /// A periodic snapshot being written while transactions go on.
    snapshot: Option<SnapshotJob<CrashingDisk>>,
    /// A job that prepares space for the log in parallel with the queue.
    preallocation: Option<Preallocation<CrashingDisk>>,
    /// A purge that removes files in parallel with the queue.
    purge: Option<PurgeJob<CrashingDisk>>,
    /// The level of disk space that the store has reported last.
    level: Level,
    /// Backups that an operator has asked for.
    pub backup: BackupProgress,
    /// A backup whose file has just been published and is not checked yet.
    published: Option<(StateId, String)>,
    /// The state of the files that the store has reported last, until the checks have seen it.
    files: Option<FileState>,
}

impl Queue {
    /// Nothing to do.
    pub fn new(mut store: DiskQueue<CrashingDisk>) -> Result<Queue, StorageError> {
        let mark = store.open().map(|store| store.watermark_sync()).transpose()?;
        Ok(Queue {
            epochs: EpochPreparer::new(store.disk()),
            store,
            mark,
            waiting: VecDeque::new(),
            busy: Vec::new(),
            finishing: None,
            busy_since: 0,
            snapshot: None,
            preallocation: None,
            purge: None,
            level: Level::Normal,
            backup: BackupProgress::default(),
            published: None,
            files: None,
        })
    }

    /// Last zxid handed over for the log.
    pub fn appended(&self) -> oxkeeper_proto::Zxid {
        match &self.store {
            DiskQueue::Open(store) => store.appended(),
            DiskQueue::Damaged(_) => Zxid::ZERO,
        }
    }

    /// Whether the directory is damaged, and not replaced yet.
    pub fn is_damaged(&self) -> bool {
        matches!(self.store, DiskQueue::Damaged(_))
    }

    /// Since when an append is being carried out, in ms of the monotonic clock.
    pub fn append_since(&self) -> Option<u64> {
        let appends = self.busy.first().is_some_and(is_append)
            || self.finishing.as_ref().is_some_and(|it| it.is_append);
        appends.then_some(self.busy_since)
    }

    /// Nothing queued and nothing under way.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.busy.is_empty() && self.finishing.is_none()
    }
}

/// What the storage is about to do.
fn phase(op: &Op<CrashingDisk>) -> Phase {
    match op {
        Op::Request(DiskRequest::Append(_)) => Phase::Append,
        Op::Request(DiskRequest::Truncate(_) | DiskRequest::TruncateLog(_)) => Phase::Cut,
        Op::Request(DiskRequest::SaveSnapshot | DiskRequest::ReplaceDamaged(_)) => Phase::Adoption,
        Op::Request(DiskRequest::Reload) => Phase::Reload,
        Op::Request(_) => Phase::Epoch,
        Op::RollLog => Phase::Roll,
        Op::Publish { .. } | Op::Snapshot | Op::BackupSnapshot => Phase::Publication,
    }
}

fn is_append(op: &Op<CrashingDisk>) -> bool {
    matches!(op, Op::Request(DiskRequest::Append(_)))
}

impl Cluster {
    /// Settings of a server's store.
    pub fn store_settings(&self) -> StoreSettings {
        StoreSettings {
            log: LogOptions {
                preallocate_kib: self.plan.disk.preallocate_kib,
                force_sync: self.plan.disk.force_sync,
                record_limit: oxkeeper_storage::MAX_RECORD_BYTES,
            },
            roll: RollSettings {
                snap_count: self.plan.snap_count,
                follows_tree: self.plan.snap_count == TREE_SNAP_COUNT,
                snap_size_kib: -1,
                log_size_kib: -1,
            },
            purge_retain: self.small_disks().and_then(|plan| plan.retain),
            snapshot_size_factor: self.plan.snapshot_size_factor,
            max_diff_bytes: self.plan.shape.outbox / 2,
            memory_bytes: self.small_disks().map_or(usize::MAX, |_| 16 << 10),
            snapshot: SnapshotSettings {
                compression: self.plan.disk.compression,
                last_zxid_section: true,
            },
            load: LoadSettings {
                options: LoadOptions {
                    record_limit: oxkeeper_storage::MAX_RECORD_BYTES,
                    recent: self.plan.commit_log_count,
                    on_lost_tail: match self.plan.shape.is_standalone() {
                        true => OnLostTail::Refuse,
                        false => OnLostTail::Report,
                    },
                    autocreate: self.plan.disk.autocreate,
                    ..LoadOptions::default()
                },
                seed: 7,
                state: Options::default(),
            },
        }
    }

    fn shared(&self, server: usize) -> Option<Arc<Shared>> {
        self.servers[server].process.as_ref().map(|process| process.shared.clone())
    }

    /// What a start would find now; the disk stays as it is.
    pub fn load_copy(&self, server: usize) -> Result<LoadedState, StorageError> {
        load_state(&self.servers[server].disk.copy(), &self.store_settings().load, &|_| {})
    }
}

impl World<'_> {
    /// Loads a server's directory for a start.
    pub fn load(&self, server: usize) -> Result<LoadedState, StorageError> {
        let mut settings = self.cluster.store_settings().load;
        let is_member = !self.cluster.runs_standalone(server);
        if is_member && self.ledger.can_agree(&self.cluster, |id| id != server as i64 + 1) {
            settings.options.on_damage = OnDamage::Report;
        }
        load_state(&self.cluster.servers[server].disk, &settings, &|_| {})
    }

    fn queue(&mut self, server: usize) -> Option<&mut Queue> {
        self.cluster.servers[server].process.as_mut().map(|process| &mut process.queue)
    }

    /// Queues work.
    pub fn queue_disk(&mut self, server: usize, ops: impl IntoIterator<Item = Op<CrashingDisk>>) {
        if let Some(queue) = self.queue(server) {
            queue.waiting.extend(ops.into_iter().map(Job::Op));
        }
        self.start_disk(server);
    }

    /// Queues the files that name the members.
    pub fn queue_members(&mut self, server: usize, members: &Membership) {
        if let Some(queue) = self.queue(server) {
            queue.waiting.push_back(Job::Members(members.clone()));
        }
        self.start_disk(server);
    }

    fn start_disk(&mut self, server: usize) {
        let (slow, now) =
            (self.cluster.servers[server].disk_slow, self.cluster.clocks(server).mono_ms);
        let most = self.rng.between(1, 40) as usize;
        let Server { process, files, .. } = &mut self.cluster.servers[server];
        let Some(queue) = process.as_mut().map(|process| &mut process.queue) else { return };
        if !queue.busy.is_empty() || queue.finishing.is_some() {
            return;
        }
        let first = loop {
            match queue.waiting.pop_front() {
                None => return,
                Some(Job::Op(op)) => break op,
                Some(Job::Members(members)) => files.write(&members),
            }
        };
        let append = is_append(&first);
        queue.busy_since = now;
        queue.busy.push(first);
        while append
            && queue.busy.len() < most
            && let Some(Job::Op(next)) =
                queue.waiting.pop_front_if(|job| matches!(job, Job::Op(op) if is_append(op)))
        {
            queue.busy.push(next);
        }
        let delay = self.rng.between(100, 1_500) * slow;
        self.after_for(server, delay, Due::Disk);
    }

    /// The disk changes its files as its operation demands. The replica learns of that later.
    pub fn disk_due(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::Disk) {
            return Ok(());
        }
        let Some(queue) = self.queue(server) else { return Ok(()) };
        let busy = std::mem::take(&mut queue.busy);
        queue.finishing =
            Some(Finishing { is_append: busy.iter().all(is_append), answers: Vec::new() });
        for op in &busy {
            if !is_append(op) {
                self.note(|| format!("s{} disk: {op:?}", server + 1));
            }
            self.check_op(server, op)?;
        }
        let replaces = busy.iter().any(|op| matches!(phase(op), Phase::Cut | Phase::Adoption));
        let heals = matches!(busy[..], [Op::Request(DiskRequest::ReplaceDamaged(_))]);
        self.check_untouched(server)?;
        let files = busy.iter().all(is_append).then(|| self.cluster.history_files(server));
        let publishes = busy.iter().any(|op| matches!(op, Op::Publish { .. }));
        // A small disk may also write a snapshot at once, to make room for the log.
        let publishes = publishes || self.cluster.small_disks().is_some();
        let snapshots = publishes.then(|| self.cluster.snapshots_on_disk(server));
        let Server { disk, disk_slow, slow_fsync_us, .. } = &self.cluster.servers[server];
        let slow = *disk_slow;
        disk.start_meter((self.cluster.plan.disk.fsync_us * slow).max(*slow_fsync_us));
        let result = self.carry_out(server, busy);
        let took_us = self.cluster.servers[server].disk.metered_us(slow);
        if self.cluster.servers[server].slow_fsync_us > 0 {
            self.cluster.servers[server].slow_operation_until = self.cluster.now + took_us;
        }
        self.after_for(server, took_us, Due::DiskDone);
        self.follow_new_snapshots(server, snapshots);
        // Checked now, or a warning would be blamed on the next server that takes a step.
        warnings::check_overheard(&self.cluster, &self.ledger, server)?;
        if !self.survives(server, result, "disk queue")? {
            return Ok(());
        }
        if heals {
            self.check_old_files_kept(server)?;
        }
        kept::check_reclaimed(
            &self.cluster,
            &self.ledger,
            &mut self.summary,
            server,
            &files.unwrap_or_default(),
        )?;
        if replaces {
            kept::check_kept(&self.cluster, &self.ledger, &mut self.summary)?;
        }
        if let Some((state, name)) = self.queue(server).and_then(|queue| queue.published.take()) {
            self.backup_published(server, state, &name)?;
        }
        Ok(())
    }

    /// Gives the replica the answers of the disk's last operation, and begins the next.
    pub fn disk_done(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::DiskDone) {
            return Ok(());
        }
        let finishing = self.queue(server).and_then(|queue| queue.finishing.take());
        for input in finishing.into_iter().flat_map(|it| it.answers) {
            self.mail(server, Mail::Input(input));
        }
        self.start_disk(server);
        self.begin_preallocation(server)
    }

    /// Lets the store compare its files with an inventory. Returns their state while it is not
    /// intact, and once more when it is again.
    pub fn check_inventory(
        &mut self,
        server: usize,
        inventory: &Inventory,
    ) -> Result<Option<FileState>, Violation> {
        let (Some(queue), mut all) = (self.queue(server), Vec::new()) else { return Ok(None) };
        // The log thread does this between two operations.
        let Some(store) = queue.store.open().filter(|_| queue.finishing.is_none()) else {
            return Ok(None);
        };
        let result = store.check_files(inventory, &mut |done| all.push(done));
        warnings::check_overheard(&self.cluster, &self.ledger, server)?;
        if !self.survives(server, result, "check of the files")? {
            return Ok(None);
        }
        all.into_iter().for_each(|done| self.done(server, done));
        let Some(queue) = self.queue(server) else { return Ok(None) };
        Ok(queue.files.take_if(|state| *state == FileState::Intact).or(queue.files))
    }

    /// Asks the store for a preallocation, which then races with the following operations.
    fn begin_preallocation(&mut self, server: usize) -> Result<(), Violation> {
        let now = Duration::from_millis(self.cluster.clocks(server).mono_ms);
        let Some(queue) = self.queue(server) else { return Ok(()) };
        match queue.store.open().map_or(Ok(None), |store| store.prepare(now)) {
            Ok(None) => Ok(()),
            Ok(job) => {
                queue.preallocation = job;
                let delay = self.rng.below(20_000) * self.cluster.servers[server].disk_slow;
                self.after_for(server, delay, Due::Preallocate);
                Ok(())
            }
            Err(error) => self.survives(server, Err(error), "log preparation").map(drop),
        }
    }

    /// Runs the preallocation, unless the log has run or cancelled it meanwhile.
    pub fn preallocate(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::Preallocate) {
            return Ok(());
        }
        self.cluster.servers[server].disk.enter(Phase::Preparation);
        if let Some(job) = self.queue(server).and_then(|queue| queue.preallocation.take()) {
            job.run();
        }
        // The store reports a failure of the job at its next call.
        if self.survives(server, Ok(()), "log preparation")? {
            self.begin_preallocation(server)?;
        }
        Ok(())
    }

    fn check_op(&mut self, server: usize, op: &Op<CrashingDisk>) -> Result<(), Violation> {
        match op {
            Op::Request(DiskRequest::SaveCurrentEpoch(epoch)) => {
                self.checks.replication.check_current_epoch(&self.cluster, server, *epoch)
            }
            _ => Ok(()),
        }
    }

    /// Tells a storage error from a loss of power or an injected fault (the server crashes) and a
    /// broken rule. False: the server is gone.
    pub fn survives(
        &mut self,
        server: usize,
        result: Result<(), StorageError>,
        during: &str,
    ) -> Result<bool, Violation> {
        match result {
            _ if self.cluster.servers[server].disk.has_lost_power() => {
                self.note(|| format!("s{} loses power in the {during}", server + 1));
                self.crash(server, Death::Power);
                Ok(false)
            }
            Ok(()) => Ok(true),
            Err(error) => {
                self.note(|| format!("s{} ends: {during}: {error}", server + 1));
                storage::check_error(&self.cluster, server, &error)?;
                self.note_error(server, &error);
                let power = self.rng.one_in(2);
                self.crash(server, if power { Death::Power } else { Death::Kill });
                Ok(false)
            }
        }
    }

    fn carry_out(
        &mut self,
        server: usize,
        mut ops: Vec<Op<CrashingDisk>>,
    ) -> Result<(), StorageError> {
        if let [Op::Request(DiskRequest::Truncate(zxid) | DiskRequest::TruncateLog(zxid))] =
            &mut ops[..]
            && self.rng.one_in(3)
        {
            // No snapshot is this old, so the store refuses the truncation.
            *zxid = Zxid(i64::MIN);
            self.checks.grey.end_pause();
        } else if let Some(op) = ops.first() {
            self.cluster.servers[server].disk.enter(phase(op));
            self.changes_history(server, op);
        }
        let Some(queue) = self.queue(server) else { return Ok(()) };
        let publishes = matches!(ops.first(), Some(Op::Publish { .. }));
        let backup = queue.backup.running.take_if(|_| publishes);
        let mut all = Vec::new();
        let mut result = queue.store.execute(ops, &mut |done| all.push(done));
        if let Some(store) = queue.store.open().filter(|_| queue.mark.is_none()) {
            result = result.and(store.watermark_sync().map(|mark| queue.mark = Some(mark)));
        }
        queue.published = backup.zip(all.iter().find_map(|done| match done {
            Done::Published { name, .. } => Some(name.clone()),
            _ => None,
        }));
        if result.is_ok() {
            self.has_changed_history(server);
            all.into_iter().for_each(|done| self.done(server, done));
        }
        result
    }

    /// What a start may find if the process ends in the middle of it.
    fn changes_history(&mut self, server: usize, op: &Op<CrashingDisk>) {
        let durable = self.cluster.servers[server].durable;
        self.cluster.servers[server].trust.under_way = match op {
            Op::Request(DiskRequest::Truncate(zxid) | DiskRequest::TruncateLog(zxid)) => {
                self.cluster.servers[server].attic = Attic::default();
                Some(UnderWay::Down(*zxid))
            }
            Op::Request(DiskRequest::SaveCurrentEpoch(_)) => Some(UnderWay::Down(durable)),
            Op::Request(DiskRequest::SaveSnapshot) => {
                let shared = self.cluster.shared(server);
                let zxid = shared.map_or(Zxid::ZERO, |shared| shared.state.read().last_zxid());
                // Apache ZooKeeper would keep the files of another ensemble only by mistake.
                if self.cluster.servers[server].trust.corruption.is_some() {
                    // Damaged files must not come back after the disk counts as whole again.
                    self.cluster.servers[server].attic = Attic::default();
                } else if self.cluster.plan.disk.apache && self.cluster.disaster.is_none() {
                    let disk = &self.cluster.servers[server].disk.mem;
                    self.cluster.servers[server].attic = Attic::of(disk, durable, zxid);
                }
                Some(UnderWay::Adoption(zxid))
            }
            Op::Request(DiskRequest::ReplaceDamaged(epoch)) => {
                let shared = self.cluster.shared(server);
                let zxid = shared.map_or(Zxid::ZERO, |shared| shared.state.read().last_zxid());
                self.cluster.servers[server].attic = Attic::default();
                self.cluster.servers[server].trust.replacement = Some((*epoch, zxid));
                None
            }
            _ => None,
        };
    }

    /// That was carried out. What a leader cuts off is nobody's loss.
    fn has_changed_history(&mut self, server: usize) {
        let trust = &mut self.cluster.servers[server].trust;
        if let (Some(UnderWay::Down(zxid)), Some(corruption)) =
            (trust.under_way, &mut trust.corruption)
        {
            corruption.reported = corruption.reported.min(zxid);
        }
        trust.under_way = None;
    }

    fn done(&mut self, server: usize, done: Done<CrashingDisk>) {
        match done {
            Done::Input(Input::DiskLevel(level)) => {
                if let Some(queue) = self.queue(server) {
                    queue.level = level;
                }
            }
            Done::Input(input) => {
                self.note_durable(server, &input);
                match self.queue(server).and_then(|queue| queue.finishing.as_mut()) {
                    Some(finishing) => finishing.answers.push(input),
                    None => self.mail(server, Mail::Input(input)),
                }
            }
            Done::TakeSnapshot(mut job) => {
                let fuzzy = self.imitates_fuzzy();
                if let Some(queue) = self.queue(server) {
                    queue.backup.running = queue.backup.wanted.take();
                    if fuzzy && queue.backup.running.is_none() {
                        job.imitate_fuzzy();
                    }
                    queue.snapshot = Some(job);
                }
                self.after_for(server, 500, Due::SnapshotStep);
            }
            Done::Published { zxid, .. } => {
                self.summary.snapshots += 1;
                let committed = self.ledger.clients.history.is_state(zxid.0);
                self.cluster.servers[server].trust.misleading |= !committed;
            }
            Done::Files(state) => {
                if let Some(queue) = self.queue(server) {
                    queue.files = Some(state);
                }
            }
            Done::NotBegun(_) => {
                if let Some(queue) = self.queue(server) {
                    queue.backup.wanted = None;
                }
            }
            Done::PurgeDue
            | Done::Synced(_)
            | Done::SnapshotBegun
            | Done::Outdated
            | Done::Reached(_) => {}
        }
    }

    /// Draws whether a snapshot or SNAP stream is fuzzy, as those of Apache ZooKeeper are.
    pub fn imitates_fuzzy(&mut self) -> bool {
        self.cluster.plan.features.allow_fuzzy_snapshots() && !self.rng.one_in(3)
    }

    /// What an answer says about the disk.
    fn note_durable(&mut self, server: usize, input: &Input) {
        match input {
            Input::Zab(Z::Flushed(zxid)) => self.cluster.servers[server].durable = *zxid,
            Input::Zab(Z::SnapshotSaved) => {
                let shared = self.cluster.shared(server);
                let last = shared.map(|shared| shared.state.read().last_zxid());
                self.cluster.servers[server].durable = last.unwrap_or_default();
                self.ledger.deliveries.adopted(server, last.unwrap_or_default());
                self.forget_loss(server);
            }
            Input::Zab(Z::DamagedReplaced(epoch)) => {
                let shared = self.cluster.shared(server);
                let last = shared.map_or(Zxid::ZERO, |shared| shared.state.read().last_zxid());
                self.ledger.deliveries.adopted(server, last);
                self.note_replaced(server, *epoch, last);
            }
            Input::Reloaded(_, history) => {
                self.cluster.servers[server].durable = history.last_zxid;
                self.ledger.deliveries.loaded(server, history.last_zxid);
            }
            Input::Zab(Z::LogTruncated(zxid)) => {
                self.cluster.servers[server].durable = *zxid;
                self.ledger.deliveries.loaded(server, *zxid);
                self.summary.count_event("log truncated with clients held");
            }
            Input::Zab(Z::AcceptedEpochSaved(epoch)) => {
                self.cluster.servers[server].trust.accepted = *epoch;
            }
            Input::Zab(Z::CurrentEpochSaved(epoch)) => {
                self.cluster.servers[server].trust.current = *epoch;
                self.forget_loss(server);
            }
            Input::Zab(Z::TruncateFailed) => self.summary.refused_cuts += 1,
            _ => {}
        }
    }

    /// A leader has told what the history is: what was lost beyond that is nobody's loss.
    fn forget_loss(&mut self, server: usize) {
        let durable = self.cluster.servers[server].durable;
        if let Some(corruption) = &mut self.cluster.servers[server].trust.corruption {
            corruption.reported = durable;
        }
    }

    /// The next few nodes of a periodic snapshot.
    pub fn snapshot_step(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::SnapshotStep) {
            return Ok(());
        }
        self.cluster.servers[server].disk.enter(Phase::Snapshot);
        let size = StepSize { nodes: self.rng.between(1, 24) as u32, bytes: 4096, chunk: 1 };
        let Some(queue) = self.queue(server) else { return Ok(()) };
        let Some(mut job) = queue.snapshot.take() else { return Ok(()) };
        let history = job.history();
        match job.step(size) {
            Ok(SnapshotStep::More) => {
                queue.snapshot = Some(job);
                let delay = self.rng.between(100, 8_000);
                self.after_for(server, delay, Due::SnapshotStep);
            }
            Ok(SnapshotStep::Complete(complete)) => {
                self.queue_disk(server, [Op::Publish { history, complete: Some(complete) }]);
            }
            Ok(SnapshotStep::Outdated) => {
                self.note_abandoned_snapshot(server);
                self.queue_disk(server, [Op::Publish { history, complete: None }]);
            }
            Err(error) => {
                self.survives(server, Err(error), "periodic snapshot")?;
            }
        }
        Ok(())
    }

    /// Syncs the log's durable watermark, and prepares the files of the next epoch.
    pub fn sync_mark(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::SyncMark) {
            return Ok(());
        }
        self.after_for(server, 1_000_000, Due::SyncMark);
        self.cluster.servers[server].disk.enter(Phase::Mark);
        let Some(queue) = self.queue(server) else { return Ok(()) };
        let Some(mark) = &queue.mark else { return Ok(()) };
        let result = mark.sync().and_then(|_| queue.epochs.prepare());
        self.survives(server, result, "sync of the mark").map(|_| ())
    }

    /// Changes the free space, and lets the store look at it.
    pub fn poll_space(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::PollSpace) {
            return Ok(());
        }
        self.after_for(server, 500_000, Due::PollSpace);
        self.vary_space(server);
        self.cluster.servers[server].disk.enter(Phase::Purge);
        let files = self.cluster.history_files(server);
        let (data, mut all) = (self.cluster.servers[server].disk.space(Dir::Snapshots), Vec::new());
        let Some(store) = self.queue(server).and_then(|it| it.store.open()) else { return Ok(()) };
        let result = store.poll_space(data, &mut |done| all.push(done));
        if !self.survives(server, result, "look at the free space")? {
            return Ok(());
        }
        all.into_iter().for_each(|done| self.done(server, done));
        kept::check_reclaimed(&self.cluster, &self.ledger, &mut self.summary, server, &files)?;
        let level = self.queue(server).map(|queue| queue.level).unwrap_or_default();
        // A restore can undo the set-up, and a shortage must end all the same.
        let may_report =
            self.ledger.clients.setup_done || self.cluster.plan.faults_end <= self.cluster.now;
        if self.cluster.plan.features.has(Feature::Guard) && may_report {
            self.mail(server, Mail::Input(Input::DiskLevel(level)));
        }
        storage::check_disk_level(&self.cluster, server, level)
    }

    /// Takes one step of a purge, whatever else the disk is doing.
    pub fn purge(&mut self, server: usize) -> Result<(), Violation> {
        if self.hangs(server, Due::Purge) {
            return Ok(());
        }
        let max_files = self.rng.between(1, 3) as usize;
        self.cluster.servers[server].disk.enter(Phase::Purge);
        let Some(queue) = self.queue(server) else { return Ok(()) };
        let Some(store) = queue.store.open() else {
            self.after_for(server, 1_000_000, Due::Purge);
            return Ok(());
        };
        let mut job = queue.purge.take().unwrap_or_else(|| store.purger().job(3));
        let mut result = Ok(());
        match job.step(max_files) {
            Ok(PurgeStep::More) => {
                queue.purge = Some(job);
                // Some pauses are long enough for an election and a synchronization.
                let longest = if self.rng.one_in(4) { 1_000_000 } else { 5_000 };
                let delay = self.rng.between(100, longest);
                self.after_for(server, delay, Due::Purge);
                return self.survives(server, result, "purge").map(|_| ());
            }
            Ok(PurgeStep::Done(purged)) => {
                self.summary.purged += (purged.snapshots.len() + purged.logs.len()) as u64;
            }
            Err(StorageError::Disk(error)) if !error.op.starts_with("sync") => {
                self.note(|| format!("s{} purge: {error}", server + 1));
            }
            Err(error) => result = Err(error),
        }
        let delay = self.rng.between(100_000, 3_000_000);
        self.after_for(server, delay, Due::Purge);
        self.survives(server, result, "purge").map(|_| ())
    }

    /// Old proposals for a learner.
    pub fn log_read(&mut self, server: usize, read: LogRead) {
        if self.hangs(server, Due::LogRead { read }) {
            return;
        }
        let LogRead { link, from, to } = read;
        let old = self.queue(server).and_then(|queue| Some(queue.store.open()?.old_proposals()));
        let proposals = old.and_then(|old| old.read(from, to));
        self.summary.log_reads += u64::from(proposals.is_some());
        self.zab_input(server, Z::LogRead { link, proposals });
    }
}
