//! The controller of `OxkeeperZnode` resources.
//!
//! It sets no watches in the ensemble. Each znode is compared with its spec once a minute, which
//! also covers a restored ensemble. A step that fails returns the `Ready` condition as its error.

mod quota;
mod session;
mod tree;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::StreamExt;
use kube::api::DynamicObject;
use kube::runtime::controller::{self, Action, Controller};
use kube::runtime::reflector::Store;
use kube::runtime::watcher;
use oxkeeper_operator_core::api::{Cluster, ClusterStatus, ZnodeSpec, ZnodeStatus};
use oxkeeper_operator_core::model::Check;
use oxkeeper_operator_core::readiness::{self, Prospect, RETRY_TIME};
use oxkeeper_operator_core::render::{MANAGED_BY_LABEL, UserMetadata};
use serde::Deserialize;
use serde_json::{Value, json};

use self::session::Sessions;
use crate::context::{Context, EventType, now};
use crate::error::{Error, Result};
use crate::objects::{CLUSTER, CONFIG_MAP, Kind, MANAGER, Objects, name_of, text};
use crate::ownership::{Ownership, take_back};

const ZNODE: Kind = Kind(CLUSTER.0, "OxkeeperZnode");
/// The time between two checks of a znode that is ready.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The time between two checks of a znode that is not ready.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// The timeout of one check, including all of its requests.
const CHECK_LIMIT: Duration = Duration::from_secs(30);
/// The number of znodes that are checked at the same time.
const CONCURRENCY: u16 = 8;

/// Manages the znodes of one namespace, or of all, until it is dropped.
pub async fn controller(context: Arc<Context>, namespace: Option<String>) {
    let api = ZNODE.api::<DynamicObject>(&context.client, namespace.as_deref());
    let controller = Controller::new_with(api, watcher::Config::default(), ZNODE.resource())
        .with_config(controller::Config::default().concurrency(CONCURRENCY));
    let znodes = Znodes {
        context: context.clone(),
        resources: controller.store(),
        sessions: Arc::default(),
    };
    let results =
        controller.run(reconcile, |_, _, _| Action::requeue(RETRY_INTERVAL), Arc::new(znodes));
    let mut results = std::pin::pin!(results);
    while let Some(result) = results.next().await {
        match result {
            Err(controller::Error::QueueError(error)) => {
                context.metrics.watch_errors.fetch_add(1, Relaxed);
                tracing::warn!("Cannot watch the OxkeeperZnode resources: {error}");
            }
            Err(controller::Error::ReconcilerFailed(error, _)) if !error.is_stale() => {
                tracing::warn!("{error}");
            }
            _ => {}
        }
    }
}

/// Brings one znode to its spec, and writes the status if it has changed.
async fn reconcile(resource: Arc<DynamicObject>, znodes: Arc<Znodes>) -> Result<Action> {
    if resource.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let object = json!(*resource);
    let objects = znodes.context.objects(text(&object["metadata"]["namespace"]));
    let previous = ZnodeStatus::deserialize(&object["status"]).unwrap_or_default();
    let mut status = previous.clone();
    let work = znodes.apply(&objects, &object, &mut status);
    let check = match tokio::time::timeout(CHECK_LIMIT, work).await {
        Ok(Ok(())) => Check::pass("Ready", "The znode matches the spec."),
        Ok(Err(check)) => check,
        Err(_) => session::failure(oxkeeper_client::Error::Timeout),
    };

    let generation = resource.metadata.generation.unwrap_or_default();
    status.observed_generation = generation;
    status.conditions = readiness::conditions(
        check.clone(),
        prospect(&check),
        generation,
        &previous.conditions,
        now(),
    );
    if status != previous {
        objects.set_status(&object, &status).await?;
    }
    if previous.conditions.iter().all(|condition| condition.reason != check.reason) {
        let has_failed = check.passed == Some(false);
        let severity = if has_failed { EventType::Warning } else { EventType::Normal };
        znodes.context.event(&object, severity, check.reason, &check.message).await;
    }
    Ok(Action::requeue(if check.passed == Some(true) { CHECK_INTERVAL } else { RETRY_INTERVAL }))
}

/// Says whether a znode that is not ready can become so by itself.
fn prospect(check: &Check) -> Prospect {
    match check.reason {
        // The cluster may be installed or changed at the same time, and reports its own failures.
        "ClusterNotFound" | "ClusterUnavailable" | "ConnectionFailed" => Prospect::Progressing,
        "ClusterPaused" => Prospect::Paused,
        "InvalidSpec" => Prospect::Stalled,
        // A rollout that turns on SASL or sets the password ends these.
        "AclRefused" | "LoginFailed" | "NotSuperUser" => Prospect::Retrying(5 * RETRY_TIME),
        _ => Prospect::Retrying(RETRY_TIME),
    }
}

/// The state of the controller.
struct Znodes {
    context: Arc<Context>,
    resources: Store<DynamicObject>,
    sessions: Arc<Sessions>,
}

impl Znodes {
    async fn apply(
        &self,
        objects: &Objects,
        object: &Value,
        status: &mut ZnodeStatus,
    ) -> Result<(), Check> {
        let spec = ZnodeSpec::deserialize(&object["spec"])
            .map_err(|error| Check::fail("InvalidSpec", format!("Correct the spec: {error}.")))?;
        let (path, acl) = (&spec.path, tree::validate(&spec)?);
        self.require_first(objects, name_of(object), &spec).await?;
        let (cluster, cluster_status) = available_cluster(objects, &spec.cluster).await?;
        let session = self.sessions.of(&cluster);
        let client = session.client(objects, &cluster, &cluster_status).await?;

        let exclusive = session.changes.lock().await;
        if let Some((reason, message)) = tree::apply(client, path, &acl).await? {
            self.context.event(object, EventType::Normal, reason, &message).await;
        }
        if let Some(limits) = spec.quota
            && quota::apply(client, path, limits).await?
        {
            let message = format!("Set the quota of {path}.");
            self.context.event(object, EventType::Normal, "QuotaSet", &message).await;
        }
        drop(exclusive);

        // The ConfigMap comes last, so that pods which use it start only once the znode is set up.
        let servers = cluster_status.connect_string;
        status.connect_string = format!("{servers}{path}");
        let data =
            json!({"connectString": status.connect_string, "servers": servers, "chroot": path});
        write_config_map(objects, object, data, &UserMetadata::common(&cluster)).await?;
        require_enforcement(&cluster, &spec)
    }

    /// Lets only the first resource for a path act, so that two never undo each other's changes.
    ///
    /// A restore gives all resources new ages, so one that has already written its ConfigMap comes
    /// before an older one. Otherwise the ACL of a refused resource could take effect.
    async fn require_first(
        &self,
        objects: &Objects,
        name: &str,
        spec: &ZnodeSpec,
    ) -> Result<(), Check> {
        let rivals = self.resources.state_filter(|other| {
            other.metadata.namespace.as_deref() == Some(&objects.namespace)
                && other.data["spec"]["cluster"] == spec.cluster
                && other.data["spec"]["path"] == spec.path
        });
        if rivals.len() < 2 {
            return Ok(());
        }
        let mut ranks = Vec::new();
        for rival in &rivals {
            let name = rival.metadata.name.as_deref().unwrap_or_default();
            let found =
                objects.get(CONFIG_MAP, name).await.map_err(api_failure)?.unwrap_or_default();
            let has_acted = found["data"]["chroot"] == spec.path
                && found["metadata"]["labels"][MANAGED_BY_LABEL] == MANAGER;
            ranks.push((!has_acted, &rival.metadata.creation_timestamp, name));
        }
        match ranks.into_iter().min() {
            Some((_, _, first)) if first != name => Err(Check::fail(
                "PathTaken",
                format!(
                    "The OxkeeperZnode {first} already manages {}. Delete one of the two \
                     resources, which keeps the data.",
                    spec.path
                ),
            )),
            _ => Ok(()),
        }
    }
}

/// Reads a cluster, provided that it serves and that the operator may change it.
async fn available_cluster(
    objects: &Objects,
    name: &str,
) -> Result<(Cluster, ClusterStatus), Check> {
    let object = objects.get(CLUSTER, name).await.map_err(api_failure)?.ok_or_else(|| {
        let message = format!("There is no OxkeeperCluster {name} in this namespace. Create it.");
        Check::fail("ClusterNotFound", message)
    })?;
    let unavailable = |state: &str| {
        let advice = format!("`kubectl describe oxkeepercluster {name}` shows why.");
        Check::fail("ClusterUnavailable", format!("The cluster {name} is {state}. {advice}"))
    };
    let mut cluster = Cluster::from_object(&object).map_err(|_| unavailable("invalid"))?;
    cluster.detected_domain = crate::domain::detect();
    if cluster.spec.paused {
        let message = format!("The znode is left alone while the cluster {name} has spec.paused.");
        return Err(Check::unknown("ClusterPaused", message));
    }
    let status = ClusterStatus::deserialize(&object["status"]).unwrap_or_default();
    if !status.conditions.iter().any(|it| it.kind == "Available" && it.status == "True") {
        return Err(unavailable("not available"));
    }
    Ok((cluster, status))
}

/// Writes the ConfigMap that has the name of `owner`, unless it belongs to something else.
async fn write_config_map(
    objects: &Objects,
    owner: &Value,
    data: Value,
    chosen: &UserMetadata,
) -> Result<(), Check> {
    let (name, uid) = (name_of(owner), text(&owner["metadata"]["uid"]));
    let reference = json!({
        "apiVersion": ZNODE.0, "kind": ZNODE.1, "name": name, "uid": uid, "controller": true,
    });
    let is_own = |found: &Value| match Ownership::of(found, &reference) {
        Ownership::Own | Ownership::Stale => true,
        // A cluster's members file has the same label, and no owner either.
        Ownership::Orphaned => found["data"]["chroot"].is_string(),
        Ownership::Taken | Ownership::Foreign => false,
    };
    let written = match objects.get(CONFIG_MAP, name).await.map_err(api_failure)? {
        Some(found) if !is_own(&found) => {
            let message = format!(
                "The znode is set up, but the ConfigMap {name} belongs to something else. Give \
                 this resource another name."
            );
            return Err(Check::fail("ConfigMapTaken", message));
        }
        Some(found) => {
            let mut found = take_back(objects, found, &reference).await.map_err(api_failure)?;
            if found["data"] == data && chosen.patch(&found).is_none() {
                return Ok(());
            }
            found["data"] = data;
            objects.replace(&chosen.applied_to(found)).await
        }
        None => {
            let labels = json!({"app.kubernetes.io/managed-by": MANAGER});
            let config_map = json!({
                "apiVersion": CONFIG_MAP.0,
                "kind": CONFIG_MAP.1,
                "metadata": {"name": name, "labels": labels, "ownerReferences": [reference]},
                "data": data,
            });
            objects.create(&chosen.applied_to(config_map)).await
        }
    };
    written.map(drop).map_err(api_failure)
}

/// Fails if the cluster's spec makes its servers ignore the ACL or the hard limits.
fn require_enforcement(cluster: &Cluster, spec: &ZnodeSpec) -> Result<(), Check> {
    let (name, server) = (&cluster.name, &cluster.spec.server);
    let is = |key: &str, wanted: &str| {
        let property = server.properties.get(&format!("zookeeper.{key}"));
        server.config.get(key).or(property).is_some_and(|value| value.eq_ignore_ascii_case(wanted))
    };
    if !spec.acl.is_empty() && is("skipACL", "yes") {
        let message = format!(
            "The ACL is set, but the cluster {name} ignores all ACLs. Remove skipACL from its \
             spec.server once the ACLs of all applications are correct."
        );
        return Err(Check::fail("AclNotEnforced", message));
    }
    let hard_limit = spec.quota.and_then(|quota| quota.hard_count.or(quota.hard_bytes));
    if hard_limit.is_some() && !is("enforceQuota", "true") {
        let message = format!(
            "The quota is set, but the servers accept writes above its hard limits. Add \
             `zookeeper.enforceQuota: \"true\"` to spec.server.properties of the cluster {name}."
        );
        return Err(Check::fail("QuotaNotEnforced", message));
    }
    Ok(())
}

fn api_failure(error: Error) -> Check {
    Check::fail("RequestFailed", error.to_string())
}
