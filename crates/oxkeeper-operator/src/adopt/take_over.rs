//! Takes a StatefulSet and its objects from their previous owner, without restarting a pod.

use oxkeeper_operator_core::api::Cluster;
use oxkeeper_operator_core::model::{Identity, Seconds};
use oxkeeper_operator_core::{read, render};
use serde_json::{Value, json};

use super::installation::{ACCOUNT, BUDGET, Installation, SERVICE, named};
use super::pruning;
use crate::error::{Error, Result};
use crate::objects::{CLAIM, Kind, MANAGER, Objects, items, name_of, text};

/// The annotation with the time at which the StatefulSet was last switched to `OnDelete`.
const HELD_SINCE: &str = "oxkeeper.internal/held-since";
/// The time in which a running operator would undo that switch. Pravega's acts every 30 seconds.
const QUIET_TIME: Seconds = 45;

/// Carries out `Action::Adopt`. The StatefulSet is marked last, so an attempt that is interrupted
/// or refused is repeated from the start.
pub async fn take_over(objects: &Objects, cluster: &Cluster, set: &Identity) -> Result<()> {
    let found = Installation::read(objects, &set.name).await?;
    if found.set["metadata"]["uid"] != set.uid {
        return Err(Error::Other(format!("The StatefulSet {} has been replaced.", set.name)));
    }
    let wanted = render::supporting(cluster, &read::stateful_set(cluster, &found.set).shape, "");
    check_budgets(&found, &wanted)?;
    wait_for_owner_to_stop(objects, &found.set).await?;

    // A claim that was made by hand, as when a volume was migrated, may have no labels.
    for claim in objects.list_where(CLAIM, "", |it| read::claim(cluster, it).is_some()).await? {
        // Pravega's finalizer finds the claims that it deletes by this label.
        release(objects, &claim, json!({"metadata": {"labels": {"uid": null}}})).await?;
    }
    for object in &found.related {
        let is_same = |it: &&Value| it["kind"] == object["kind"] && name_of(it) == name_of(object);
        let successor = wanted.iter().find(is_same);
        let changes = preparation(object, successor, found.container());
        // An object with another owner, such as a shared CA bundle, is not the ensemble's.
        let owners = items(&object["metadata"]["ownerReferences"]);
        let set_owners = items(&found.set["metadata"]["ownerReferences"]);
        if successor.is_some() || owners.iter().all(|owner| set_owners.contains(owner)) {
            release(objects, object, changes).await?;
        }
    }
    // The console's Service does not select the members, so it is not among the related objects.
    let console = render::Names::of(cluster).console;
    for object in found.split_supporting(objects, cluster).await?.0 {
        if name_of(&object) == console || ![SERVICE, BUDGET, ACCOUNT].contains(&Kind::of(&object)) {
            release(objects, &object, inherit_helm_fields(&object)).await?;
        }
    }
    let managed = json!({
        "metadata": {
            "labels": {"app.kubernetes.io/managed-by": MANAGER},
            "annotations": {HELD_SINCE: null},
        },
        "spec": held_spec(),
    });
    release(objects, &found.set, managed).await
}

/// The fields with which a StatefulSet replaces no pod and deletes no claim by itself.
fn held_spec() -> Value {
    json!({
        "updateStrategy": {"type": "OnDelete", "rollingUpdate": null},
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
    })
}

fn check_budgets(found: &Installation, wanted: &[Value]) -> Result<()> {
    let own = wanted.iter().find(|object| Kind::of(object) == BUDGET).map(name_of);
    match (own, found.all(BUDGET).map(name_of).find(|name| Some(*name) != own)) {
        (Some(own), Some(other)) => Err(Error::Other(format!(
            "The pods would have the two disruption budgets {own} and {other}, and Kubernetes \
             evicts no such pod. Delete {other}, or set podDisruptionBudget.enabled to false."
        ))),
        _ => Ok(()),
    }
}

/// Fails until the owner of `set` has left a harmless change in place for [`QUIET_TIME`]. Two
/// operators that both write the pod template would restart members at the same time.
async fn wait_for_owner_to_stop(objects: &Objects, set: &Value) -> Result<()> {
    let Some(owner) = items(&set["metadata"]["ownerReferences"]).first() else { return Ok(()) };
    let now = crate::context::now();
    let is_held = set["spec"]["updateStrategy"]["type"] == "OnDelete";
    match text(&set["metadata"]["annotations"][HELD_SINCE]).parse::<Seconds>() {
        Ok(since) if is_held && since <= now - QUIET_TIME => return Ok(()),
        Ok(since) if is_held && since <= now => {}
        _ => {
            let metadata = json!({"annotations": {HELD_SINCE: now.to_string()}});
            let hold = json!({"metadata": metadata, "spec": held_spec()});
            objects.patch(Kind::of(set), name_of(set), &hold).await?;
        }
    }
    Err(Error::Other(format!(
        "The StatefulSet belongs to the {} {}. Stop the operator of that resource. The adoption \
         continues when the StatefulSet has been left alone for {QUIET_TIME} seconds.",
        text(&owner["kind"]),
        text(&owner["name"])
    )))
}

/// Applies `changes` to an object that is still as it was read, and frees it from its owners.
async fn release(objects: &Objects, object: &Value, mut changes: Value) -> Result<()> {
    let metadata = &mut changes["metadata"];
    metadata["resourceVersion"] = object["metadata"]["resourceVersion"].clone();
    metadata["ownerReferences"] = Value::Null;
    for (annotation, value) in pruning::protection(object) {
        metadata["annotations"][annotation] = value;
    }
    objects.patch(Kind::of(object), name_of(object), &changes).await.map(drop)
}

/// Returns the patch after which `object` suits both old and new pods, and accepts a server-side
/// apply of its `successor`. Such an apply keeps all fields and ports that it does not name.
pub fn preparation(object: &Value, successor: Option<&Value>, container: &Value) -> Value {
    let wanted = successor.map_or(&Value::Null, |successor| &successor["spec"]);
    let prepare = |old: &Value| {
        let mut port = old.clone();
        // The new pods have other names for their ports.
        let target = &named(&container["ports"], text(&old["targetPort"]))["containerPort"];
        if target.is_number() {
            port["targetPort"] = target.clone();
        }
        let clashes = |new: &Value| {
            new["port"] != old["port"] && (new["name"] == old["name"] || old["name"].is_null())
        };
        if items(&wanted["ports"]).iter().any(clashes) {
            port["name"] = format!("tcp-{}", old["port"]).into();
        }
        port
    };
    match Kind::of(object) {
        SERVICE => {
            let ports: Value = items(&object["spec"]["ports"]).iter().map(prepare).collect();
            json!({"spec": {"ports": ports}})
        }
        BUDGET if successor.is_some() => {
            json!({"spec": {"minAvailable": null, "maxUnavailable": wanted["maxUnavailable"]}})
        }
        _ => json!({}),
    }
}

/// Returns the patch that makes the operator the manager of Helm's fields. Otherwise a value that
/// is later removed from the spec, such as a variable of the CronJob, would remain in the object.
fn inherit_helm_fields(object: &Value) -> Value {
    let mut entries = items(&object["metadata"]["managedFields"]).to_vec();
    for entry in entries.iter_mut().filter(|entry| entry["manager"] == "helm") {
        (entry["manager"], entry["operation"]) = (MANAGER.into(), "Apply".into());
    }
    json!({"metadata": {"managedFields": entries}})
}
