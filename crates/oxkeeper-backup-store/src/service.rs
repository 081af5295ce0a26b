//! The threads of a continuous backup, in a server or next to one.
//!
//! One thread drives the [`Uploader`](oxkeeper_backup::upload::Uploader). Another prunes and
//! verifies, so that neither delays an upload. A third logs problems, also while the others hang.
//! All run at a lower priority than the server, survive their own panics, and never
//! make the caller wait for the store.
//!
//! | module | job |
//! |---|---|
//! | `uploads` | opens the store, and steps the uploader |
//! | `maintenance` | prunes, verifies, and tests the store's conditional put |
//! | `credentials` | replaces the credentials at a reload |
//! | `interruptible` | ends requests in flight when the service stops |
//! | `failure_log` | logs a lasting failure rarely, and its end |
//! | `problem_log` | logs the problems of the uploader likewise |

mod credentials;
mod failure_log;
mod interruptible;
mod maintenance;
mod problem_log;
#[cfg(test)]
mod tests;
mod uploads;

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use oxkeeper_backup::health::{Problem, Problems};
use oxkeeper_backup::upload::{Role, Source, Status};
use oxkeeper_config::{BackupConfig, BackupStoreConfig};
use parking_lot::{Condvar, Mutex};
use tokio::sync::watch;

pub use self::credentials::Credentials;
use self::interruptible::{Interruptible, ManifestMutex};
use crate::Remote;

/// How long the last upload may delay a shutdown.
const FINISH_LIMIT: Duration = Duration::from_secs(2);
/// By how much the threads lower their scheduling priority.
const NICENESS: i32 = 5;

/// A running backup. Dropping it aborts its requests and joins its threads.
pub struct Service {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

/// Reads the state of a [`Service`] without waiting for it.
#[derive(Clone)]
pub struct Monitor(Arc<Shared>);

struct Shared {
    config: BackupConfig,
    started: Instant,
    state: Mutex<State>,
    /// Signals a change of [`State::phase`].
    changed: Condvar,
    /// Becomes true with [`Phase::Stopped`], for requests in flight.
    stop: watch::Sender<bool>,
    manifests: ManifestMutex,
}

#[derive(Default)]
struct State {
    phase: Phase,
    status: Status,
    /// The retention that the uploader follows, which may be longer than the configured one.
    retention_ms: Option<u64>,
    /// The problems that the maintenance thread has found.
    problems: Problems,
    /// The problems that the uploader had after its last step.
    upload_problems: Problems,
    /// By when a step of the uploader must have succeeded. One that hangs cannot report that.
    step_deadline: Option<Instant>,
    /// The open store. The upload thread replaces it after a failure.
    store: Option<Remote>,
    /// The file with the credentials, which a reload may have changed since the start.
    credentials_file: Option<PathBuf>,
    /// Whether a reload has asked the upload thread to open the store again.
    must_reopen: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Running,
    /// The last upload has been asked for.
    Finishing,
    Stopped,
}

impl Service {
    /// Starts the threads, and returns without contacting the store. `name` identifies this
    /// process in the manifest.
    ///
    /// # Errors
    ///
    /// Fails only if a thread cannot be started.
    pub fn start(
        config: BackupConfig,
        name: String,
        mut source: impl Source + Send + 'static,
    ) -> io::Result<Service> {
        let credentials_file = config.store.credentials_file.clone();
        let shared = Arc::new(Shared {
            config,
            started: Instant::now(),
            state: Mutex::new(State { credentials_file, ..State::default() }),
            changed: Condvar::new(),
            stop: watch::Sender::new(false),
            manifests: ManifestMutex::default(),
        });
        let mut service = Service { shared, threads: Vec::new() };
        service.spawn("backup", move |shared| uploads::run(shared, &name, &mut source))?;
        service.spawn("backup-verify", maintenance::run)?;
        service.spawn("backup-health", problem_log::run)?;
        Ok(service)
    }

    /// Runs `work` on a new thread until the service stops, and starts it again after a panic.
    fn spawn(
        &mut self,
        name: &str,
        mut work: impl FnMut(&Shared) + Send + 'static,
    ) -> io::Result<()> {
        let shared = self.shared.clone();
        self.threads.push(thread::Builder::new().name(name.to_owned()).spawn(move || {
            // Linux applies this to the calling thread and the threads that it starts. Other
            // systems would apply it to the whole server.
            if cfg!(target_os = "linux") {
                let _ = rustix::process::nice(NICENESS);
            }
            while catch_unwind(AssertUnwindSafe(|| work(&shared))).is_err() {
                tracing::error!(
                    "A backup thread has panicked and is restarted. The server is not affected"
                );
                shared.state.lock().status.failures += 1;
                if shared.sleep(shared.config.interval.max(Duration::from_secs(1)))
                    != Phase::Running
                {
                    break;
                }
            }
        })?);
        Ok(())
    }

    /// Returns a handle for metrics and status reports.
    pub fn monitor(&self) -> Monitor {
        Monitor(self.shared.clone())
    }

    /// Returns a handle that replaces the credentials.
    pub fn credentials(&self) -> Credentials {
        Credentials(self.shared.clone())
    }

    /// Uploads what is committed by now, for two seconds at most, and stops the service. Call it
    /// while the source still serves. It returns at once if the store is failing or another member
    /// uploads.
    pub fn finish(&self) {
        let shared = &self.shared;
        let mut state = shared.state.lock();
        let Status { error, role, .. } = &state.status;
        if state.phase == Phase::Running && error.is_none() && *role != Role::Standby {
            state.phase = Phase::Finishing;
            shared.changed.notify_all();
            let is_busy = |state: &mut State| state.phase == Phase::Finishing;
            if shared.changed.wait_while_for(&mut state, is_busy, FINISH_LIMIT).timed_out() {
                tracing::warn!(
                    "The last upload of the backup did not finish within {FINISH_LIMIT:?}. Another \
                     member or the next start continues it"
                );
            }
        }
        drop(state);
        shared.stop();
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.shared.stop();
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
        // The store has threads too, and a monitor may outlive the service.
        let store = self.shared.state.lock().store.take();
        drop(store);
    }
}

impl Monitor {
    /// The state of the backup after the last step of the uploader.
    pub fn status(&self) -> Status {
        self.0.state.lock().status.clone()
    }

    /// Returns the current problems of the backup.
    pub fn problems(&self) -> Problems {
        let state = self.0.state.lock();
        state.upload_problems().into_iter().chain(state.problems.clone()).collect()
    }

    /// The settings of the service.
    pub fn config(&self) -> &BackupConfig {
        &self.0.config
    }

    /// The time since the service started.
    pub fn uptime(&self) -> Duration {
        self.0.started.elapsed()
    }

    /// Whether the settings let this process verify the backup.
    pub fn verifies(&self) -> bool {
        self.0.verifies()
    }
}

impl State {
    fn upload_problems(&self) -> Problems {
        let mut problems = self.upload_problems.clone();
        if self.step_deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            let text = "The backup is behind, because its store or the local disk has failed or not \
                        answered for several intervals. Check that the store is reachable";
            problems.insert(Problem::Behind, text.to_owned());
        }
        problems
    }
}

impl Shared {
    fn store_with(&self, credentials_file: Option<PathBuf>) -> BackupStoreConfig {
        BackupStoreConfig { credentials_file, ..self.config.store.clone() }
    }

    fn interruptible(&self, store: Remote) -> Interruptible {
        Interruptible { store, stop: self.stop.subscribe(), manifests: self.manifests.clone() }
    }

    fn stop(&self) {
        self.state.lock().phase = Phase::Stopped;
        self.changed.notify_all();
        self.stop.send_replace(true);
    }

    fn phase(&self) -> Phase {
        self.state.lock().phase
    }

    /// Sleeps for `duration`, but only while the service runs. Returns the phase afterwards.
    fn sleep(&self, duration: Duration) -> Phase {
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, |state| state.phase == Phase::Running, duration);
        state.phase
    }

    fn verifies(&self) -> bool {
        let BackupConfig { store, verify_interval, .. } = &self.config;
        !verify_interval.is_zero()
            && (store.age_recipients.is_empty() || store.age_identity_file.is_some())
    }
}

/// The wall clock, in ms since 1970.
pub fn wall_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis() as i64)
}

/// A number that no other process is likely to use.
fn random_token() -> u64 {
    RandomState::new().hash_one((std::process::id(), SystemTime::now()))
}
