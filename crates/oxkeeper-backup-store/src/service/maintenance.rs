//! The maintenance thread: prunes and verifies the timeline while this member uploads to it.
//!
//! What is due follows from the manifest, so a restart or a takeover neither skips nor repeats it.
//! A member whose uploads fail still prunes, because the store may be full.

use std::time::{Duration, Instant};

use oxkeeper_backup::age::Ages;
use oxkeeper_backup::health::Problem;
use oxkeeper_backup::policy::longer_retention;
use oxkeeper_backup::read::Reader;
use oxkeeper_backup::upload::{Role, Status};
use oxkeeper_backup::verify::{self, Method};
use oxkeeper_backup::{Catalog, Error, Manifest, Store, StoreError, retention};
use oxkeeper_common::escape;
use oxkeeper_config::BackupLocation;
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

/// The reason for which a member maintains its timeline.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Duty {
    /// It uploads.
    Uploading,
    /// It is the uploader, but its uploads fail.
    Failing,
    /// It stands by and its requests fail, so a full store may keep it from taking over.
    Blocked,
}

impl Duty {
    fn of(status: &Status) -> Option<Duty> {
        match (status.role, &status.error) {
            (Role::Uploading, None) => Some(Duty::Uploading),
            (Role::Uploading, Some(_)) => Some(Duty::Failing),
            (Role::Standby, Some(_)) => Some(Duty::Blocked),
            _ => None,
        }
    }
}

struct Maintenance<'a> {
    shared: &'a Shared,
    is_probed: bool,
    next_sweep: Instant,
    /// The ages go on growing here while a full store accepts no manifest.
    ages: Ages,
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
        ages: Ages::default(),
        prune_log: FailureLog::new("Pruning the backup"),
        verify_log: FailureLog::new("Verifying the backup"),
    };
    // The timeline, the duty and the newest snapshot at the last look, and when the next one is due.
    let mut last = None;
    while shared.sleep(config.interval) == Phase::Running {
        let mut state = shared.state.lock();
        let Some((timeline, duty)) = state.status.timeline.zip(Duty::of(&state.status)) else {
            state.problems.remove(&Problem::PruneFailing);
            state.problems.remove(&Problem::VerifyFailing);
            last = None;
            continue;
        };
        let newest = (timeline, duty, state.status.snapshot_ms);
        let is_ready = state.status.snapshot_ms.is_some() || duty != Duty::Uploading;
        let Some(store) = state.store.as_ref().filter(|_| is_ready) else { continue };
        if last.is_some_and(|(seen, due)| seen == newest && Instant::now() < due) {
            continue;
        }
        let store = store.limited(PARALLEL_REQUESTS);
        drop(state);
        let pause = work.look(&shared.interruptible(store), timeline, duty);
        last = Some((newest, Instant::now() + pause));
    }
}

impl Maintenance<'_> {
    /// Does what is due, and returns the time until more may be.
    fn look(&mut self, store: &Interruptible, timeline: u32, duty: Duty) -> Duration {
        let (shared, config) = (self.shared, &self.shared.config);
        if !self.is_probed && duty == Duty::Uploading {
            self.is_probed = probe_conditional_put(store).is_ok();
        }
        let settle = |log: &mut FailureLog,
                      problem: Problem,
                      verb: &str,
                      result: Result<Duration, Error>| {
            if shared.phase() != Phase::Stopped {
                log.note(result.as_ref().err());
                let mut state = shared.state.lock();
                state.problems.remove(&problem);
                if let Err(error) = &result {
                    state.status.failures += 1;
                    state.problems.insert(problem, format!("The backup cannot be {verb}: {error}"));
                }
            }
            result.unwrap_or(config.interval * RETRY_INTERVALS)
        };
        let mut pause = MAX_PAUSE;
        // Pruning comes second, because it keeps the newest verified chain.
        if shared.verifies() && duty == Duty::Uploading {
            let result = self.verify(store, timeline);
            pause =
                pause.min(settle(&mut self.verify_log, Problem::VerifyFailing, "verified", result));
        }
        if !config.retention.is_zero() {
            let result = match read_manifest(store, timeline) {
                // The upload thread reports a store that does not answer at all.
                Err(_) if duty != Duty::Uploading => return config.interval * RETRY_INTERVALS,
                read => read.and_then(|manifest| self.prune(store, &manifest, duty)),
            };
            pause = pause.min(settle(&mut self.prune_log, Problem::PruneFailing, "pruned", result));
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
        // The nearest time counts, since a wrong clock may have recorded one in the future.
        if let Some(age_ms) = verified.map(|verified| wall_ms().abs_diff(verified.time_ms)).min()
            && let Some(left) = interval.checked_sub(Duration::from_millis(age_ms))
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
    fn prune(
        &mut self,
        store: &dyn Store,
        manifest: &Manifest,
        duty: Duty,
    ) -> Result<Duration, Error> {
        let own = self.shared.config.retention;
        let agreed_ms = self.shared.state.lock().retention_ms;
        let recorded_ms = manifest.policy.as_ref().and_then(|policy| policy.retention_ms);
        let retention_ms = match duty {
            // A full store accepts no manifest with the shorter retention that all have agreed on.
            Duty::Failing => agreed_ms,
            Duty::Uploading => longer_retention(agreed_ms, recorded_ms),
            // This member may be a clone, whose settings must not shorten the original's history.
            Duty::Blocked => recorded_ms.and(longer_retention(agreed_ms, recorded_ms)),
        };
        let retention_ms = retention_ms.filter(|ms| *ms > 0).unwrap_or(u64::MAX);
        let mono_ms = self.shared.started.elapsed().as_millis() as u64;
        self.ages.observe(manifest, mono_ms);
        let window = self.ages.window(retention_ms, mono_ms, wall_ms());
        let plan = retention::plan(manifest, &window);
        let is_due = plan.snapshots > 0 || plan.bytes > 0 || self.next_sweep <= Instant::now();
        if is_due && (duty == Duty::Blocked || self.is_active()) {
            // If the deletion fails, the manifest no longer shows that there is work left.
            self.next_sweep = Instant::now();
            let pruned = block_on(retention::prune(store, manifest.timeline, &window))?;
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
        Ok(own / 20)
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
