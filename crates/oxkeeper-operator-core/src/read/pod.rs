//! Reads pods and pod templates.

use serde_json::Value;

use super::{created, explained, identity, is_deleting, ordinal, time};
use crate::api::{Cluster, Mode};
use crate::json::{find, items, text};
use crate::model::{Bootstrap, Pod, Template};
use crate::render::{BOOTSTRAP_ANNOTATION, REVISION_ANNOTATION, SERVER_CONTAINER};

/// The name of the server's container in Bitnami's chart and under Pravega's operator.
const APACHE_CONTAINER: &str = "zookeeper";

/// Reads a pod if it has the name of a member. The caller fills in the server's answer.
pub fn pod(cluster: &Cluster, object: &Value) -> Option<Pod> {
    let (identity, created) = (identity(object), created(object));
    let (ready, containers) = (condition(object, "Ready"), condition(object, "ContainersReady"));
    let since = |condition: &Value| time(&condition["lastTransitionTime"]).unwrap_or(created);
    Some(Pod {
        ordinal: ordinal(&identity.name, &cluster.name)?,
        identity,
        created,
        is_deleting: is_deleting(object),
        is_scheduled: !text(&object["spec"]["nodeName"]).is_empty(),
        template: template(cluster, object),
        bootstrap: bootstrap(object),
        stopped: stopped(object),
        ready_since: (ready["status"] == "True").then(|| since(ready)),
        unready_since: (containers["status"] != "True").then(|| since(containers)),
        unready_cause: if ready["status"] == "True" { None } else { unready_cause(object) },
        answer: Err("the server has not been asked".to_owned()),
    })
}

pub(super) fn template(cluster: &Cluster, pod: &Value) -> Template {
    let revision = revision(pod).or(cluster.adopted_revision.as_deref());
    Template {
        revision: revision.unwrap_or_default().to_owned(),
        tls: flag(pod, "--tls").and_then(Mode::from_name).unwrap_or_default(),
        sasl: flag(pod, "--quorum_sasl").and_then(Mode::from_name).unwrap_or_default(),
        reconfig: match flag(pod, "--reconfig") {
            Some(value) => value == "true",
            None => is_foreign(pod) && cluster.spec.layout.reconfig,
        },
    }
}

pub(super) fn bootstrap(pod: &Value) -> Bootstrap {
    let annotation = &pod["metadata"]["annotations"][BOOTSTRAP_ANNOTATION];
    serde_json::from_str(text(annotation)).unwrap_or_default()
}

/// Whether a pod or a template was not rendered by the operator.
pub(super) fn is_foreign(pod: &Value) -> bool {
    revision(pod).is_none()
}

/// Returns the last value of a flag in the server's command.
pub(super) fn flag<'a>(pod: &'a Value, name: &str) -> Option<&'a str> {
    let mut words = items(&server(pod)["command"]).iter().rev();
    words.find_map(|word| text(word).strip_prefix(name)?.strip_prefix('='))
}

fn revision(pod: &Value) -> Option<&str> {
    pod["metadata"]["annotations"][REVISION_ANNOTATION].as_str()
}

fn server(pod: &Value) -> &Value {
    let containers = &pod["spec"]["containers"];
    let named = |name| find(containers, "name", name);
    named(SERVER_CONTAINER).or(named(APACHE_CONTAINER)).unwrap_or(&containers[0])
}

fn condition<'a>(pod: &'a Value, kind: &str) -> &'a Value {
    find(&pod["status"]["conditions"], "type", kind).unwrap_or(&Value::Null)
}

/// Returns why the server's container does not run.
fn stopped(pod: &Value) -> Option<String> {
    let status = &pod["status"];
    // The containers of an evicted pod may still be listed as running.
    if let phase @ ("Failed" | "Succeeded") = text(&status["phase"]) {
        return Some(described(status, phase));
    }
    let server = find(&status["containerStatuses"], "name", text(&server(pod)["name"]));
    if server.is_some_and(|server| server["state"]["running"].is_object()) {
        return None;
    }
    let scheduled = condition(pod, "PodScheduled");
    if scheduled["status"] == "False" {
        return Some(described(scheduled, "Unschedulable"));
    }
    // An init container is ready once it has succeeded, or while it runs as a sidecar.
    let unfinished =
        items(&status["initContainerStatuses"]).iter().find(|init| init["ready"] != true);
    Some(match unfinished.filter(|_| condition(pod, "Initialized")["status"] != "True") {
        Some(init) => format!("init container {}: {}", text(&init["name"]), container_state(init)),
        None => server.map_or_else(|| "Pending".to_owned(), container_state),
    })
}

/// Returns what else is not ready, if the server's container is.
fn unready_cause(pod: &Value) -> Option<String> {
    let status = &pod["status"];
    find(&status["containerStatuses"], "name", text(&server(pod)["name"]))
        .filter(|server| server["ready"] == true)?;
    let lists = ["initContainerStatuses", "containerStatuses"].map(|list| items(&status[list]));
    if let Some(other) = lists.into_iter().flatten().find(|it| it["ready"] != true) {
        let (name, state) = (text(&other["name"]), container_state(other));
        return Some(format!("its container {name} is not ready ({state})"));
    }
    let mut gates =
        items(&pod["spec"]["readinessGates"]).iter().map(|it| text(&it["conditionType"]));
    let gate = gates.find(|gate| condition(pod, gate)["status"] != "True")?;
    Some(format!("its readiness gate {gate} is not true"))
}

fn container_state(container: &Value) -> String {
    let (state, last) = (&container["state"], &container["lastState"]["terminated"]);
    if state["terminated"].is_object() {
        termination(&state["terminated"])
    } else if state["running"].is_object() {
        "Running".to_owned()
    } else if state["waiting"]["reason"] == "CrashLoopBackOff" && last.is_object() {
        format!("CrashLoopBackOff after {}", termination(last))
    } else {
        described(&state["waiting"], "Waiting")
    }
}

fn termination(state: &Value) -> String {
    let reason = state["reason"].as_str().unwrap_or("Terminated");
    explained(&format!("{reason} with exit code {}", state["exitCode"]), &state["message"])
}

/// Returns the reason and the message of a status, a state or a condition.
fn described(state: &Value, default_reason: &str) -> String {
    explained(state["reason"].as_str().unwrap_or(default_reason), &state["message"])
}
