//! Connects the continuous backup to this server's replica and data directory.

use std::io;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use oxkeeper_backup::origin::Site;
use oxkeeper_backup::policy::Voters;
use oxkeeper_backup::upload::{Position, Source};
use oxkeeper_backup_store::{Service, directory_id, mount_point, wall_ms};
use oxkeeper_node::Op;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::Replica;
use oxkeeper_storage::backup_timeline::BackupTimeline;
use oxkeeper_storage::pinned_logs::PinnedLogs;
use oxkeeper_storage::{Dir, Disk, RealDisk};

use crate::base::clock::Clock;
use crate::base::mailbox::Mailbox;
use crate::config::{BackupConfig, BackupStoreConfig, ServerConfig};
use crate::driver::disk::{Job, JobQueue};
use crate::driver::task::Event;

/// How long the uploader waits for a busy replica. It asks again at its next step.
const POSITION_TIMEOUT: Duration = Duration::from_secs(1);
/// The hold advances at most once in this many upload intervals, because each write is an fsync on
/// the disk of the transaction log.
const HOLD_INTERVALS: u32 = 12;

/// The file `backup-hold`, which makes purges keep the logs that are not uploaded.
pub struct Hold {
    disk: RealDisk,
    limit: u64,
    pause: Duration,
    /// The zxid in the file, unless the last write has failed.
    from: Option<Zxid>,
    attempted: Option<Instant>,
    has_warned: bool,
}

impl Hold {
    /// Writes the file if `backup` is on, and removes it otherwise. Call this before the first
    /// purge. A failure is logged, since it risks only a gap in the backup.
    pub fn prepare(disk: &RealDisk, backup: Option<&BackupConfig>) {
        let Some(backup) = backup else {
            if let Err(error) = PinnedLogs::remove(disk) {
                tracing::warn!("{error}. Remove the file, or purges keep more logs than necessary");
            }
            return;
        };
        let found = PinnedLogs::read(disk).ok().flatten();
        if found.is_none_or(|found| found.limit != backup.max_pending_bytes) {
            Hold::new(disk, backup).write(found.map_or(Zxid::ZERO, |found| found.from));
        }
    }

    fn new(disk: &RealDisk, backup: &BackupConfig) -> Hold {
        Hold {
            disk: disk.clone(),
            limit: backup.max_pending_bytes,
            pause: backup.interval * HOLD_INTERVALS,
            from: PinnedLogs::read(disk).ok().flatten().map(|found| found.from),
            attempted: None,
            has_warned: false,
        }
    }

    fn move_to(&mut self, zxid: Zxid) {
        let is_due = self.attempted.is_none_or(|attempted| attempted.elapsed() >= self.pause)
            // Logs that are already uploaded must not fill a small disk.
            || self.disk.space(Dir::Logs).is_some_and(|space| space.free < self.limit);
        // A hold that is too low only delays a purge, but one that is too high loses logs.
        if self.from != Some(zxid) && (is_due || Some(zxid) < self.from) {
            self.attempted = Some(Instant::now());
            self.write(zxid);
        }
    }

    fn write(&mut self, from: Zxid) {
        let result = PinnedLogs { from, limit: self.limit }.write(&self.disk);
        if let (Err(error), false) = (&result, self.has_warned) {
            tracing::warn!(
                "Cannot record which logs the backup still needs: {error}. Until the disk accepts \
                 the file, a purge may keep too many logs, or cause a gap in the backup"
            );
        }
        self.has_warned = result.is_err();
        self.from = result.ok().map(|()| from);
    }
}

/// This server as the uploader sees it. Its disk is a clone of the log thread's, so it takes no
/// second lock.
struct ServerSource {
    hold: Hold,
    mailbox: Arc<Mailbox<Event>>,
    jobs: Arc<JobQueue>,
    clock: Clock,
    store: BackupStoreConfig,
    site: Site,
    voters: Option<Voters>,
    /// The file `backup-timeline`, unless it names another store.
    remembered: Option<BackupTimeline>,
}

impl Source for ServerSource {
    type Disk = RealDisk;

    fn disk(&self) -> RealDisk {
        self.hold.disk.clone()
    }

    fn position(&mut self) -> Option<Position> {
        let (answer, answered) = mpsc::channel();
        self.mailbox.push(Event::Query(Box::new(move |replica, _| {
            let voters = replica.zab().map(|zab| zab.members().committed().voters().collect());
            // The uploader may have given up.
            let _ =
                answer.send((oxkeeper_node::backup::position(replica), members(replica), voters));
        })));
        let (position, members, all) = answered.recv_timeout(POSITION_TIMEOUT).ok()?;
        self.site.members = members;
        if let Some((voters, all)) = self.voters.as_mut().zip(all) {
            voters.all = all;
        }
        position
    }

    fn site(&mut self) -> Site {
        self.site.clone()
    }

    fn voters(&self) -> Option<Voters> {
        self.voters.clone()
    }

    fn remembered_timeline(&self) -> Option<String> {
        Some(self.remembered.as_ref()?.id.clone())
    }

    fn remembered_mount(&self) -> Option<String> {
        self.remembered.as_ref()?.mount.clone()
    }

    fn remember_timeline(&mut self, id: &str) {
        let (url, mount) = (self.store.url.clone(), mount_point(&self.store));
        let timeline = BackupTimeline { id: id.to_owned(), url, mount };
        if self.remembered.as_ref() != Some(&timeline)
            && let Err(error) = self.remembered.insert(timeline).write(&self.hold.disk)
        {
            tracing::warn!(
                "Cannot record the timeline of the backup: {error}. After a restart, this server \
                 would take an emptied store for a new one"
            );
        }
    }

    fn request_snapshot(&mut self) {
        self.jobs.push(Job::Op(Op::BackupSnapshot));
    }

    fn request_new_log(&mut self) {
        self.jobs.push(Job::Op(Op::RollLog));
    }

    fn keep_logs_from(&mut self, zxid: Zxid) {
        self.hold.move_to(zxid);
    }

    fn mono_ms(&self) -> u64 {
        self.clock.mono_ms()
    }

    fn wall_ms(&self) -> i64 {
        wall_ms()
    }
}

/// Returns the quorum addresses of the members. A wildcard address says nothing about a location.
fn members(replica: &Replica) -> Vec<String> {
    let servers =
        replica.zab().into_iter().flat_map(|zab| zab.members().committed().servers.values());
    let addresses = servers.flat_map(|server| server.quorum_addresses());
    let named = addresses.filter(|address| !oxkeeper_names::is_wildcard(&address.host));
    named.map(|address| address.to_string()).collect()
}

/// Starts the backup if `config` has one. It does not wait for the store.
pub fn start(
    config: &ServerConfig,
    disk: &RealDisk,
    (mailbox, jobs): (Arc<Mailbox<Event>>, Arc<JobQueue>),
    clock: Clock,
) -> io::Result<Option<Service>> {
    let Some(backup) = &config.backup else { return Ok(None) };
    let hold = Hold::new(disk, backup);
    let name = match &config.quorum {
        Some(quorum) => format!("server {}", quorum.me),
        None => "standalone server".to_owned(),
    };
    tracing::info!("Backing up to {} every {:?}", backup.store.url, backup.interval);
    let store = backup.store.clone();
    let remembered = BackupTimeline::read(&hold.disk).ok().flatten();
    let remembered = remembered.filter(|timeline| timeline.url == store.url);
    let site = Site { members: Vec::new(), directory: directory_id(&hold.disk) };
    let voters = config.quorum.as_ref().map(|quorum| Voters { me: quorum.me, ..Voters::default() });
    let source = ServerSource { hold, mailbox, jobs, clock, store, site, voters, remembered };
    Service::start(backup.clone(), name, source).map(Some)
}
