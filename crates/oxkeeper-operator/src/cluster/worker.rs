//! Reconciles one cluster again and again, and writes its status.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use oxkeeper_operator_core::api::{Cluster, ClusterStatus, Condition};
use oxkeeper_operator_core::model::{
    Check, Goal, OBSERVATION_LIMIT, Observation, Record, Seconds, timestamp,
};
use oxkeeper_operator_core::readiness::{self, Prospect, RETRY_TIME};
use oxkeeper_operator_core::{plan, read};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{sleep, timeout};

use super::observe::Pass;
use super::{Key, certificate, console, edits, execute, members, supporting, timelines};
use crate::context::{Context, EventType, now};
use crate::error::{Error, Result};
use crate::metrics::ClusterMetrics;
use crate::objects::{CLUSTER, CONFIG_MAP, Objects};

/// The time between two passes while a cluster changes.
const BUSY_PERIOD: Duration = Duration::from_secs(2);
/// The time between two passes while nothing changes.
const IDLE_PERIOD: Duration = Duration::from_secs(15);
/// The pause before each pass, in which related triggers are merged.
const DEBOUNCE: Duration = Duration::from_millis(250);
/// Unknown availability is announced only after this time, because one slow answer causes it.
const UNKNOWN_GRACE: Seconds = 15;
/// The number of failed passes in a row after which the status is withdrawn.
const TOLERATED_FAILURES: u32 = 3;

/// Limits the passes that run at once, and with them the memory and the load on the API server.
static SLOTS: Semaphore = Semaphore::const_new(6);
/// A pass gives up its slot after this time, so that long commands do not block other clusters.
/// With a shorter time, an operator that lacks CPU would run all passes at once, and each would
/// take too long to act on its observation.
const SLOT_TIME: Duration = Duration::from_secs(OBSERVATION_LIMIT.unsigned_abs());

/// The worker of one cluster.
pub struct Worker {
    pub context: Arc<Context>,
    pub objects: Objects,
    pub key: Key,
    pub memory: Memory,
    pub metrics: ClusterMetrics,
    /// When the conditions last changed.
    changed: Instant,
    /// The number of passes in a row that have failed.
    failures: u32,
}

/// Knowledge that saves requests and events. Losing it is harmless.
#[derive(Default)]
pub struct Memory {
    /// The UID of the cluster that the other fields describe.
    uid: String,
    /// The reason of the condition `Available` in the last event.
    announced: Option<String>,
    /// The fingerprint of the StatefulSet when it was last known to match the spec.
    pub matching_set: Option<u64>,
    pub supporting: supporting::Applied,
    pub console: console::Applied,
    pub edits: edits::Verdicts,
    /// The last announced failure to write labels or annotations.
    pub metadata_failure: Option<String>,
    pub accepted: members::Accepted,
    pub listing: timelines::Listing,
    pub renewal: Option<certificate::Renewal>,
    pub action: Option<execute::Attempt>,
    pub expansion: Option<execute::Attempt>,
}

impl Worker {
    pub fn new(context: Arc<Context>, key: Key) -> Worker {
        let objects = context.objects(&key.namespace);
        let metrics = ClusterMetrics { last_reconcile: now(), ..ClusterMetrics::default() };
        let (memory, changed) = (Memory::default(), Instant::now());
        Worker { context, objects, key, memory, metrics, changed, failures: 0 }
    }

    /// Returns when the cluster does not exist, or is being deleted.
    pub async fn run(mut self, woken: &mut mpsc::Receiver<()>) {
        loop {
            sleep(DEBOUNCE).await;
            let _ = woken.try_recv();
            let pass = AssertUnwindSafe(in_slot(self.reconcile())).catch_unwind().await;
            let defect = || Error::Other("The operator has a defect. See its log.".to_owned());
            let delay = match pass.unwrap_or_else(|_| Err(defect())) {
                Ok(None) => break,
                Ok(Some(delay)) => {
                    (self.failures, self.metrics.last_reconcile) = (0, now());
                    delay
                }
                Err(error) => self.handle(&error).await,
            };
            self.metrics.reconciles += 1;
            self.context.metrics.clusters.lock().insert(self.key.clone(), self.metrics.clone());
            let _ = timeout(delay, woken.recv()).await;
        }
        self.context.metrics.clusters.lock().remove(&self.key);
    }

    /// Makes one pass. Returns the time until the next, or `None` if the cluster is gone.
    async fn reconcile(&mut self) -> Result<Option<Duration>> {
        let (began, now, name) = (Instant::now(), now(), self.key.name.clone());
        let members_file = self.objects.get(CONFIG_MAP, &format!("{name}-members")).await?;
        let Some(object) = self.read_cluster().await? else {
            let message = format!(
                "The OxkeeperCluster {name} does not exist in this namespace. Create it, or \
                 delete this task."
            );
            return self.hold_tasks(&message).await.map(|()| None);
        };
        let (cluster, goal, record) = match parse(&object, members_file.as_ref()) {
            Ok(parsed) => parsed,
            Err(check) => {
                let message = format!("The OxkeeperCluster {name} is invalid. {}", check.message);
                self.withdraw_status(&object, "Invalid", check).await?;
                return self.hold_tasks(&message).await.map(|()| Some(IDLE_PERIOD));
            }
        };
        if self.memory.uid != cluster.uid {
            self.memory = Memory { uid: cluster.uid.clone(), ..Memory::default() };
        }
        let mut pass = Pass {
            began,
            now,
            previous: stored_status(&object),
            object,
            cluster,
            members_file,
            seen: Observation { record, ..Observation::default() },
            tasks: Vec::new(),
            set: Value::Null,
            metadata_patches: Vec::new(),
            members: Vec::new(),
        };
        pass.seen.reported_id.clone_from(&pass.previous.ensemble_id);
        self.observe(&mut pass).await?;
        self.memory.listing.observe(&self.objects, &goal, &mut pass).await;
        let mut plan = plan::plan(&goal, &pass.seen, now);
        let failures = self.execute(&pass, &mut plan).await?;
        if goal.paused {
            self.hold_tasks(&plan.progress.message).await?;
        }
        let status = plan::status(&goal, &pass.seen, &plan, &failures, &pass.previous, now);
        let is_idle = matches!(status.health.as_str(), "Healthy" | "Paused");
        self.store_status(&pass.object, status).await?;
        if let Some(shape) = &plan.objects {
            self.keep_metadata(&pass).await;
            self.keep_console(&pass, shape).await;
        }
        Ok(Some(match &self.memory.action {
            Some(attempt) if plan.action.is_some() => attempt.remaining().min(IDLE_PERIOD),
            _ if is_idle => IDLE_PERIOD,
            _ => (self.changed.elapsed() / 10).clamp(BUSY_PERIOD, IDLE_PERIOD),
        }))
    }

    async fn read_cluster(&self) -> Result<Option<Value>> {
        let object = self.objects.get(CLUSTER, &self.key.name).await?;
        Ok(object.filter(|object| object["metadata"]["deletionTimestamp"].is_null()))
    }

    /// Reports a failed pass, and returns the time until the next.
    async fn handle(&mut self, error: &Error) -> Duration {
        self.failures += 1;
        if error.is_stale() && self.failures < 2 * TOLERATED_FAILURES {
            return Duration::ZERO;
        }
        self.metrics.errors += 1;
        tracing::warn!("{} {}/{}: {error}", CLUSTER.1, self.key.namespace, self.key.name);
        if self.failures >= TOLERATED_FAILURES
            && let Ok(Some(object)) = self.read_cluster().await
        {
            let check = Check::fail("ReconcileFailed", error.to_string());
            if let Err(error) = self.withdraw_status(&object, "Unknown", check).await {
                tracing::warn!("{error}");
            }
        }
        (BUSY_PERIOD * self.failures).min(IDLE_PERIOD)
    }

    /// Says why a cluster is not managed. The facts that a restore needs stay in its status.
    async fn withdraw_status(&mut self, object: &Value, health: &str, cause: Check) -> Result<()> {
        let previous = stored_status(object);
        let generation = object["metadata"]["generation"].as_i64().unwrap_or_default();
        let is_new = previous.conditions.iter().all(|it| it.message != cause.message);
        let message = "The pods may still serve, but the operator cannot tell. See UpToDate.";
        let checks =
            [("Available", Check::unknown("NotObserved", message)), ("UpToDate", cause.clone())];
        let conditions = checks
            .map(|(kind, check)| check.condition(kind, generation, &previous.conditions, now()));
        let prospect =
            if health == "Invalid" { Prospect::Stalled } else { Prospect::Retrying(RETRY_TIME) };
        let summary =
            readiness::conditions(cause.clone(), prospect, generation, &previous.conditions, now());
        let status = ClusterStatus {
            observed_generation: generation,
            health: health.to_owned(),
            ready: String::new(),
            leader: None,
            members: Vec::new(),
            conditions: conditions.into_iter().chain(summary).collect(),
            ..previous
        };
        self.store_status(object, status).await?;
        if is_new {
            self.context.event(object, EventType::Warning, cause.reason, &cause.message).await;
        }
        Ok(())
    }

    /// Writes the status if it has changed, and announces a change of availability.
    async fn store_status(&mut self, object: &Value, status: ClusterStatus) -> Result<()> {
        let previous = stored_status(object);
        if status != previous {
            self.objects.set_status(object, &status).await?;
        }
        if status.conditions != previous.conditions {
            self.changed = Instant::now();
        }
        self.announce(object, &previous, &status).await;
        self.metrics.status = Some(status);
        Ok(())
    }

    /// Publishes the loss of availability, each new reason for it, and its return.
    async fn announce(&mut self, object: &Value, previous: &ClusterStatus, status: &ClusterStatus) {
        let Some(current) = availability(status) else { return };
        let stored = availability(previous).map_or("", |it| &it.reason);
        let announced = self.memory.announced.get_or_insert_with(|| stored.to_owned());
        let has_lasted = current.last_transition_time <= timestamp(now() - UNKNOWN_GRACE);
        let (severity, reason) = match current.status.as_str() {
            _ if current.reason == *announced => return,
            "True" => (EventType::Normal, "Available"),
            "False" if status.health != "Starting" => (EventType::Warning, "Unavailable"),
            "Unknown" if has_lasted => (EventType::Warning, "AvailabilityUnknown"),
            _ => return,
        };
        announced.clone_from(&current.reason);
        self.context.event(object, severity, reason, &current.message).await;
    }
}

async fn in_slot<T>(pass: impl Future<Output = T>) -> T {
    let mut pass = Box::pin(pass);
    let slot = SLOTS.acquire().await;
    if let Ok(result) = timeout(SLOT_TIME, &mut pass).await {
        return result;
    }
    drop(slot);
    pass.await
}

fn parse(
    object: &Value,
    members_file: Option<&Value>,
) -> Result<(Cluster, Goal, Option<Record>), Check> {
    let invalid = |message| Check::fail("InvalidSpec", message);
    let cluster = Cluster::from_object(object).map_err(invalid)?;
    let goal = read::goal(&cluster).map_err(invalid)?;
    let record = members_file.map(read::record).transpose();
    Ok((cluster, goal, record.map_err(|message| Check::fail("InvalidMembersFile", message))?))
}

fn stored_status(object: &Value) -> ClusterStatus {
    ClusterStatus::deserialize(&object["status"]).unwrap_or_default()
}

fn availability(status: &ClusterStatus) -> Option<&Condition> {
    status.conditions.iter().find(|condition| condition.kind == "Available")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn passes_that_hang_give_up_their_slots() {
        for _ in 0..SLOTS.available_permits() {
            tokio::spawn(in_slot(std::future::pending::<()>()));
        }
        tokio::task::yield_now().await;
        assert_eq!(SLOTS.available_permits(), 0);
        assert!(timeout(IDLE_PERIOD, in_slot(async {})).await.is_ok());
    }
}
