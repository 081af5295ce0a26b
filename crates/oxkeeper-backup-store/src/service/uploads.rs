//! The upload thread: keeps the store open, and steps the uploader.

use std::time::{Duration, Instant};

use oxkeeper_backup::health::Problem;
use oxkeeper_backup::policy::{BACKUP_RUN, Policy};
use oxkeeper_backup::upload::{Role, Settings, Source, Status, Uploader};
use oxkeeper_backup::{Error, StoreError};

use super::failure_log::FailureLog;
use super::interruptible::Interruptible;
use super::{Phase, Shared, random_token};

/// The least time between two attempts to open the store. Each reads files and starts a thread.
const MIN_REOPEN_PAUSE: Duration = Duration::from_secs(1);
/// The pause between two steps of the last upload, while the local log catches up.
const FINISH_PAUSE: Duration = Duration::from_millis(10);

struct Uploads<'a> {
    shared: &'a Shared,
    uploader: Uploader,
    store: Option<Interruptible>,
    opened: Option<Instant>,
    /// Whether a step has failed since the store was opened, so that its credentials may be stale.
    has_failed: bool,
    /// The mount point of the folder, once the folder has held this server's backup.
    mount: Option<String>,
    log: FailureLog,
}

/// Uploads until the service stops.
pub(super) fn run(shared: &Shared, name: &str, source: &mut impl Source) {
    let config = &shared.config;
    let [interval_ms, snapshot_interval_ms] =
        [config.interval, config.snapshot_interval].map(|time| time.as_millis() as u64);
    let policy = Policy {
        retention_ms: Some(config.retention.as_millis() as u64),
        age_recipients: config.store.age_recipients.clone(),
        encrypted: Some(
            config.store.age_identity_file.is_some() || !config.store.age_recipients.is_empty(),
        ),
        of_backup_run: name.starts_with(BACKUP_RUN),
        ..Policy::default()
    };
    let settings = Settings {
        policy,
        ..Settings::new(name.to_owned(), random_token(), interval_ms, snapshot_interval_ms)
    };
    let step_limit = Duration::from_millis(settings.overdue_ms());
    let mut uploads = Uploads {
        shared,
        uploader: Uploader::new(settings),
        store: None,
        opened: None,
        has_failed: false,
        mount: source.remembered_mount(),
        log: FailureLog::new("The backup"),
    };
    let mut pause = Duration::ZERO;
    while shared.sleep(pause) == Phase::Running {
        shared.state.lock().step_deadline.get_or_insert(Instant::now() + step_limit);
        uploads.open(source);
        pause = uploads.step(source).unwrap_or(MIN_REOPEN_PAUSE);
        let state = &mut *shared.state.lock();
        state.step_deadline.take_if(|_| state.status.error.is_none());
    }
    uploads.finish(source);
    shared.stop();
}

impl Uploads<'_> {
    /// Opens the store if it is not open, and again after a failure or a reload, to pick up rotated
    /// credentials.
    fn open(&mut self, source: &mut impl Source) {
        let pause = self.shared.config.interval.max(MIN_REOPEN_PAUSE);
        let is_needed = self.store.is_none() || self.has_failed;
        let is_due = is_needed && self.opened.is_none_or(|opened| opened.elapsed() >= pause);
        let is_asked_for = std::mem::take(&mut self.shared.state.lock().must_reopen);
        if !is_due && !is_asked_for {
            return;
        }
        let config = self.shared.store_with(self.shared.state.lock().credentials_file.clone());
        (self.opened, self.has_failed) = (Some(Instant::now()), false);
        let opened = match &self.mount {
            Some(mount) => crate::site::reopen_folder(&config, mount),
            None => match crate::open(&config) {
                // A server without data waits for a missing folder, and would take a new one for an
                // empty backup. The folder is therefore created only for a server that serves.
                Err(crate::OpenError::NoFolder(_)) if source.position().is_none() => {
                    self.opened = None;
                    return;
                }
                Err(crate::OpenError::NoFolder(_)) => crate::open_or_create(&config),
                opened => opened,
            },
        };
        // The old store is dropped outside the lock, because that waits for its threads.
        let old = std::mem::replace(&mut self.shared.state.lock().store, opened.clone().ok());
        drop(old);
        match opened {
            Ok(store) => {
                self.store = Some(self.shared.interruptible(store));
            }
            Err(error) => {
                self.store = None;
                let error = Error::Store(StoreError::Failed(error.to_string()));
                self.log.note(Some(&error));
                let state = &mut *self.shared.state.lock();
                let status = &mut state.status;
                if self.mount.is_some() {
                    (status.zxid, status.complete_ms) = (None, None);
                    let text = format!("The backup is not restorable: {error}");
                    state.upload_problems.insert(Problem::NotRestorable, text);
                }
                (status.role, status.error) = (Role::Waiting, Some(error));
                status.failures += 1;
            }
        }
    }

    /// Runs one step and publishes its result. Returns the pause until the next one, or `None` if
    /// the store is not open or the service has stopped.
    fn step(&mut self, source: &mut impl Source) -> Option<Duration> {
        let Status { failures, uploaded_bytes, timeline, .. } = *self.uploader.status();
        let pause_ms = pollster::block_on(self.uploader.step(self.store.as_ref()?, source));
        let new = self.uploader.status();
        self.has_failed |= new.failures > failures;
        if new.timeline.is_some() && timeline != new.timeline {
            self.mount = crate::mount_point(&self.shared.config.store).or(self.mount.take());
        }
        let mut state = self.shared.state.lock();
        if state.phase == Phase::Stopped {
            return None;
        }
        // The counters also cover other threads, and uploaders that a panic has ended.
        state.status = Status {
            failures: state.status.failures + (new.failures - failures),
            uploaded_bytes: state.status.uploaded_bytes + (new.uploaded_bytes - uploaded_bytes),
            ..new.clone()
        };
        state.retention_ms = self.uploader.policy().retention_ms;
        state.upload_problems.clone_from(self.uploader.problems());
        drop(state);
        self.log.note(new.error.as_ref());
        Some(Duration::from_millis(pause_ms))
    }

    /// Uploads what is committed now. [`super::Service::finish`] limits the time.
    fn finish(&mut self, source: &mut impl Source) {
        if self.shared.phase() != Phase::Finishing {
            return;
        }
        let Some(target) = source.position() else { return };
        self.open(source);
        self.uploader.hurry();
        while let Some(pause) = self.step(source) {
            let Status { role, zxid, error, .. } = self.uploader.status();
            if *role != Role::Uploading || error.is_some() || *zxid >= Some(target.committed) {
                return;
            }
            // A step without a pause continues a snapshot, which a new round would postpone.
            if !pause.is_zero() {
                std::thread::sleep(FINISH_PAUSE);
                self.uploader.hurry();
            }
        }
    }
}
