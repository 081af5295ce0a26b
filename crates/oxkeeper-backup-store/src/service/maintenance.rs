//! The maintenance thread: prunes and verifies the timeline while this member uploads to it.
//!
//! What is due follows from the manifest, so a restart or a takeover neither skips nor repeats it.

use std::time::{Duration, Instant};

use oxkeeper_backup::read::Reader;
use oxkeeper_backup::upload::Role;
use oxkeeper_backup::verify::{self, Method};
use oxkeeper_backup::{Catalog, Error, Manifest, Store, StoreError, retention};
use oxkeeper_config::BackupLocation;
use oxkeeper_files::escape;
use pollster::block_on;

use super::failure_log::FailureLog;
use super::interruptible::Interruptible;
use super::{Phase, Shared, random_token, wall_ms};

/// The longest time between two looks at the manifest.
const MAX_PAUSE: Duration = Duration::from_secs(3600);
/// The time between two searches for the objects of interrupted uploads.
const SWEEP_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// After a failure, the next attempt comes after this many upload intervals.
const RETRY_INTERVALS: u32 = 60;
/// Maximum number of requests in flight. It keeps the connections within the server's reserve of
/// file descriptors, and leaves the network to the uploads.
const PARALLEL_REQUESTS: usize = 3;

struct Maintenance<'a> {
    shared: &'a Shared,
    is_probed: bool,
    next_sweep: Instant,
    prune_log: FailureLog,
    verify_log: FailureLog,
}

/// Prunes and verifies until the service stops.
pub(super) fn run(shared: &Shared) {
    let config = &shared.config;
    if !config.verify_interval.is_zero() && !shared.verifies() {
        tracing::info!(
            "The backup is encrypted and there is no private key here, so it is not verified on a \
             schedule. Set oxkeeper.backup.ageIdentityFile, or run `oxkeeper backup verify` \
             regularly where the key is"
        );
    }
    let is_bucket = matches!(config.store.check(), Ok(BackupLocation::Bucket { .. }));
    let mut work = Maintenance {
        shared,
        is_probed: !is_bucket || !config.store.conditional_put,
        // A server that is restarted daily must get to it too.
        next_sweep: Instant::now() + MAX_PAUSE,
        prune_log: FailureLog::new("Pruning the backup"),
        verify_log: FailureLog::new("Verifying the backup"),
    };
    // The timeline and its newest snapshot at the last look, and when the next look is due.
    let mut last = None;
    while shared.sleep(config.interval) == Phase::Running {
        let state = shared.state.lock();
        let status = &state.status;
        let is_active = status.role == Role::Uploading && status.error.is_none();
        let newest = status.timeline.zip(status.snapshot_ms).filter(|_| is_active);
        let (Some(newest), Some(store)) = (newest, &state.store) else { continue };
        if last.is_some_and(|(seen, due)| seen == newest && Instant::now() < due) {
            continue;
        }
        let store = store.limited(PARALLEL_REQUESTS);
        drop(state);
        let pause = work.look(&shared.interruptible(store), newest.0);
        last = Some((newest, Instant::now() + pause));
    }
}

impl Maintenance<'_> {
    /// Does what is due, and returns the time until more may be.
    fn look(&mut self, store: &Interruptible, timeline: u32) -> Duration {
        let (shared, config) = (self.shared, &self.shared.config);
        if !self.is_probed {
            self.is_probed = probe_conditional_put(store).is_ok();
        }
        let settle = |log: &mut FailureLog, result: Result<Duration, Error>| {
            if shared.phase() != Phase::Stopped {
                log.note(result.as_ref().err());
                shared.state.lock().status.failures += u64::from(result.is_err());
            }
            result.unwrap_or(config.interval * RETRY_INTERVALS)
        };
        let mut pause = MAX_PAUSE;
        // Pruning comes second, because it keeps the newest verified chain.
        if shared.verifies() {
            let result = self.verify(store, timeline);
            pause = pause.min(settle(&mut self.verify_log, result));
        }
        if !config.retention.is_zero() {
            let result = self.prune(store, timeline);
            pause = pause.min(settle(&mut self.prune_log, result));
        }
        pause
    }

    fn is_active(&self) -> bool {
        self.shared.state.lock().status.role == Role::Uploading
    }

    /// Verifies the chains that are due. Returns the time until the next verification.
    fn verify(&self, store: &dyn Store, timeline: u32) -> Result<Duration, Error> {
        let interval = self.shared.config.verify_interval;
        let manifest = read_manifest(store, timeline)?;
        let verified = manifest.snapshots().filter_map(|snapshot| snapshot.verified);
        if let Some(last_ms) = verified.map(|verified| verified.time_ms).max()
            && let Some(left) =
                interval.checked_sub(Duration::from_millis(wall_ms().abs_diff(last_ms)))
        {
            return Ok(left);
        }
        // The newest chain matters most if this is interrupted. Only a restore can clear damage.
        for chain in verify::due_chains(&manifest).iter().rev() {
            if chain.snapshot.damage.is_some() || !self.is_active() {
                continue;
            }
            let (began_ms, zxid) = (wall_ms(), chain.snapshot.zxid);
            let damage = match chain.check(Reader::new(store, &manifest), Method::Stream) {
                Err(error) if !error.is_damage() => return Err(error),
                result => result.err(),
            };
            let record = chain.record(store, timeline, (Method::Stream, began_ms), damage.as_ref());
            match (block_on(record)?, damage) {
                // The chain was pruned meanwhile.
                (false, _) => {}
                (true, None) => {
                    tracing::info!("The backup is verified from zxid {zxid} to {}", chain.end);
                }
                (true, Some(damage)) => tracing::error!(
                    "The backup is damaged between the zxids {zxid} and {}: {}. Check the store, \
                     and run `oxkeeper backup list` to see what can be restored",
                    chain.end,
                    escape::field(&damage.to_string())
                ),
            }
        }
        Ok(interval)
    }

    /// Applies the retention. Returns the time until it is checked again.
    fn prune(&mut self, store: &dyn Store, timeline: u32) -> Result<Duration, Error> {
        let window = self.shared.config.retention;
        let keep_from_ms = wall_ms().saturating_sub(window.as_millis() as i64);
        let plan = retention::plan(&read_manifest(store, timeline)?, keep_from_ms);
        let is_due = plan.snapshots > 0 || plan.bytes > 0 || self.next_sweep <= Instant::now();
        if is_due && self.is_active() {
            // If the deletion fails, the manifest no longer shows that there is work left.
            self.next_sweep = Instant::now();
            let pruned = block_on(retention::prune(store, timeline, keep_from_ms))?;
            self.next_sweep = Instant::now() + SWEEP_INTERVAL;
            if pruned.objects > 0 {
                tracing::info!(
                    snapshots = pruned.snapshots,
                    objects = pruned.objects,
                    bytes = pruned.bytes,
                    "The backup is pruned"
                );
            }
        }
        Ok(window / 20)
    }
}

fn read_manifest(store: &dyn Store, timeline: u32) -> Result<Manifest, Error> {
    let Catalog { timelines, unreadable, .. } = Catalog::read(store)?;
    timelines.into_iter().find(|manifest| manifest.timeline == timeline).ok_or_else(|| {
        let damage = unreadable.into_iter().find(|(number, _)| *number == timeline);
        let missing = || StoreError::NotFound(oxkeeper_backup::catalog::folder(timeline)).into();
        damage.map_or_else(missing, |(_, error)| error)
    })
}

/// Warns if the store accepts a conditional put of an object that exists.
fn probe_conditional_put(store: &Interruptible) -> Result<(), StoreError> {
    let name = format!("conditional-put-probe-{:016x}", random_token());
    let text = b"This object can be deleted.\n";
    let create = || block_on(store.send(|store| store.create_unchecked(&name, text.to_vec())));
    create()?;
    let second = create();
    // Without the permission to delete, one small object stays.
    let _ = block_on(store.delete(vec![name.clone()]));
    match second {
        Ok(()) => tracing::warn!(
            "The backup store ignores conditional puts. The backup goes on, but two writers at the \
             same time can overwrite each other's manifest. Use a store that honors \
             If-None-Match, or set oxkeeper.backup.conditionalPut=false to accept this"
        ),
        Err(StoreError::AlreadyExists(_)) => {}
        Err(error) => return Err(error),
    }
    Ok(())
}
