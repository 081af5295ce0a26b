//! Turns Kubernetes objects into the types of [`crate::model`].
//!
//! A StatefulSet or pod may come from the operator, from Oxkeeper's chart, or from an installation
//! of Apache ZooKeeper that is being adopted.

mod edits;
mod goal;
mod pod;
mod service;
mod set;
#[cfg(test)]
mod tests;

pub use edits::{intended_template, is_edited_in_place};
pub use goal::goal;
pub use pod::pod;
use serde::Deserialize;
use serde_json::Value;
pub use service::{has_endpoint, selects};
pub use set::stateful_set;

use crate::api::{Cluster, TaskSpec, TaskStatus};
pub use crate::json::has_labels;
use crate::json::{items, text, unquoted};
use crate::model::{Claim, Identity, Ordinal, PLACEHOLDER_PREFIX, Record, Seconds, Task};
use crate::quantity;
use crate::render::{MEMBERS_FORMAT, MEMBERS_KEY, Names, TASK_UID_ANNOTATION};

/// The maximum number of characters that a status quotes from a message of another object.
const MESSAGE_LIMIT: usize = 400;

/// Reads the members file from its ConfigMap.
///
/// # Errors
///
/// Returns a sentence if the file is missing or damaged, or has an unknown format.
pub fn record(config_map: &Value) -> Result<Record, String> {
    let place = format!("{MEMBERS_KEY} in the ConfigMap {}", identity(config_map).name);
    let invalid = |error| format!("The file {place} is invalid: {error}.");
    let content = config_map["data"][MEMBERS_KEY].as_str();
    let content = content.ok_or_else(|| format!("There is no file {place}."))?;
    let file: Value = serde_json::from_str(content).map_err(invalid)?;
    if file["format"] != MEMBERS_FORMAT {
        return Err(format!(
            "The file {place} does not have format {MEMBERS_FORMAT}. If a newer operator wrote it, \
             upgrade this one."
        ));
    }
    let mut record = Record::deserialize(file).map_err(invalid)?;
    record.ensemble_id.take_if(|id| id.starts_with(PLACEHOLDER_PREFIX));
    Ok(record)
}

/// Reads an `OxkeeperTask`.
///
/// # Errors
///
/// Returns a sentence if its spec or its status is invalid.
pub fn task(object: &Value) -> Result<Task, String> {
    let spec = TaskSpec::deserialize(&object["spec"]);
    let status = Option::<TaskStatus>::deserialize(&object["status"]);
    let status = status.map_err(|error| format!("The task's status is invalid: {error}."))?;
    let metadata = &object["metadata"];
    let first_uid = metadata["annotations"][TASK_UID_ANNOTATION].as_str();
    Ok(Task {
        // Velero's label also marks the tasks that were saved before an operator annotated them.
        is_copy: first_uid.is_some_and(|uid| metadata["uid"] != uid)
            || metadata["labels"]["velero.io/restore-name"].is_string(),
        identity: identity(object),
        created: created(object),
        spec: spec.map_err(|error| format!("The task's spec is invalid: {error}."))?,
        status: status.unwrap_or_default(),
    })
}

/// Reads a claim if it belongs to the cluster. Its name decides, as it does for the StatefulSet.
pub fn claim(cluster: &Cluster, object: &Value) -> Option<Claim> {
    let (identity, spec, status) = (identity(object), &object["spec"], &object["status"]);
    let claims = Names::of(cluster).claims;
    let (volume, ordinal) = claims.iter().enumerate().find_map(|(volume, template)| {
        Some((volume, ordinal(&identity.name, &format!("{template}-{}", cluster.name))?))
    })?;
    let conditions = items(&status["conditions"]).iter();
    let resizing: Vec<_> = conditions
        .filter(|condition| condition["status"] == "True")
        .filter(|condition| text(&condition["type"]).contains("Resiz"))
        .map(|condition| explained(text(&condition["type"]), &condition["message"]))
        .collect();
    let state = text(&status["allocatedResourceStatuses"]["storage"]);
    let is_error =
        |it: &Value| it["status"] == "True" && text(&it["type"]).ends_with("ResizeError");
    // Before Kubernetes 1.31, the final states ended in `Failed`.
    let is_resize_refused = state.ends_with("Infeasible")
        || state.ends_with("Failed")
        || items(&status["conditions"]).iter().any(is_error);
    Some(Claim {
        identity,
        ordinal,
        volume,
        is_deleting: is_deleting(object),
        requested: requested(object).unwrap_or_default(),
        capacity: bytes(&status["capacity"]["storage"]).filter(|_| status["phase"] == "Bound"),
        class: spec["storageClassName"].as_str().map(str::to_owned),
        resize_message: (!resizing.is_empty()).then(|| resizing.join("; ")),
        is_resize_refused,
    })
}

/// Reads the name, the UID and the resource version of any object.
pub fn identity(object: &Value) -> Identity {
    let field = |name: &str| text(&object["metadata"][name]).to_owned();
    Identity { name: field("name"), uid: field("uid"), version: field("resourceVersion") }
}

/// Returns the number in a name of the form `PREFIX-NUMBER`, without a sign or leading zeros.
fn ordinal(name: &str, prefix: &str) -> Option<Ordinal> {
    let ordinal = name.rsplit_once('-')?.1.parse().ok()?;
    (name == format!("{prefix}-{ordinal}")).then_some(ordinal)
}

fn is_deleting(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

fn created(object: &Value) -> Seconds {
    time(&object["metadata"]["creationTimestamp"]).unwrap_or_default()
}

fn time(value: &Value) -> Option<Seconds> {
    Some(text(value).parse::<jiff::Timestamp>().ok()?.as_second())
}

/// Returns the bytes that a claim or a claim template requests.
fn requested(claim: &Value) -> Option<u64> {
    bytes(&claim["spec"]["resources"]["requests"]["storage"])
}

fn bytes(value: &Value) -> Option<u64> {
    quantity::parse(&unquoted(value))
}

/// Appends a message to its reason, on one line and without a final period.
///
/// A long message loses its start, because a log ends with the cause of the failure.
fn explained(reason: &str, message: &Value) -> String {
    let words = text(message).split(|c: char| c.is_whitespace() || c.is_control());
    let line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    let line = line.trim_end_matches('.');
    match line.char_indices().nth_back(MESSAGE_LIMIT - 1) {
        Some((start, _)) if start > 0 => format!("{reason}: …{}", &line[start..]),
        _ if line.is_empty() => reason.to_owned(),
        _ => format!("{reason}: {line}"),
    }
}
