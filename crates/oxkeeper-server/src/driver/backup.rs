//! Connects the continuous backup to this server's replica and data directory.

use std::io;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use oxkeeper_backup::upload::{Position, Source};
use oxkeeper_backup_store::{Service, wall_ms};
use oxkeeper_node::Op;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::RealDisk;
use oxkeeper_storage::log_hold::LogHold;

use crate::base::clock::Clock;
use crate::base::mailbox::Mailbox;
use crate::config::{BackupConfig, ServerConfig};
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
    /// What the file says, unless the last write has failed.
    from: Option<Zxid>,
    attempted: Option<Instant>,
    has_warned: bool,
}

impl Hold {
    /// Writes the file if `backup` is on, and removes it otherwise. Call this before the first
    /// purge. A failure is logged, since it risks only a gap in the backup.
    pub fn prepare(disk: &RealDisk, backup: Option<&BackupConfig>) -> Option<Hold> {
        let Some(backup) = backup else {
            if let Err(error) = LogHold::remove(disk) {
                tracing::warn!("{error}. Remove the file, or purges keep more logs than necessary");
            }
            return None;
        };
        let found = LogHold::read(disk).ok().flatten();
        let mut hold = Hold {
            disk: disk.clone(),
            limit: backup.max_pending_bytes,
            pause: backup.interval * HOLD_INTERVALS,
            from: found.map(|found| found.from),
            attempted: None,
            has_warned: false,
        };
        if found.is_none_or(|found| found.limit != hold.limit) {
            hold.write(hold.from.unwrap_or(Zxid::ZERO));
        }
        Some(hold)
    }

    fn move_to(&mut self, zxid: Zxid) {
        let is_due = self.attempted.is_none_or(|attempted| attempted.elapsed() >= self.pause);
        // A hold that is too low only delays a purge, but one that is too high loses logs.
        if self.from != Some(zxid) && (is_due || Some(zxid) < self.from) {
            self.attempted = Some(Instant::now());
            self.write(zxid);
        }
    }

    fn write(&mut self, from: Zxid) {
        let result = LogHold { from, limit: self.limit }.write(&self.disk);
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
}

impl Source for ServerSource {
    type Disk = RealDisk;

    fn disk(&self) -> RealDisk {
        self.hold.disk.clone()
    }

    fn position(&mut self) -> Option<Position> {
        let (answer, answered) = mpsc::channel();
        self.mailbox.push(Event::Query(Box::new(move |replica, _| {
            // The uploader may have given up.
            let _ = answer.send(oxkeeper_node::backup::position(replica));
        })));
        answered.recv_timeout(POSITION_TIMEOUT).ok()?
    }

    fn request_snapshot(&mut self) {
        self.jobs.push(Job::Op(Op::Snapshot));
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

/// Starts the backup if `config` has one. It does not wait for the store.
pub fn start(
    config: &ServerConfig,
    hold: Option<Hold>,
    (mailbox, jobs): (Arc<Mailbox<Event>>, Arc<JobQueue>),
    clock: Clock,
) -> io::Result<Option<Service>> {
    let (Some(backup), Some(hold)) = (&config.backup, hold) else { return Ok(None) };
    let name = match &config.quorum {
        Some(quorum) => format!("server {}", quorum.me),
        None => "standalone server".to_owned(),
    };
    tracing::info!("Backing up to {} every {:?}", backup.store.url, backup.interval);
    Service::start(backup.clone(), name, ServerSource { hold, mailbox, jobs, clock }).map(Some)
}
