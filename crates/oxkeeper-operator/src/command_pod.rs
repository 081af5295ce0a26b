//! Runs a command in a pod of its own, for an operator that lacks the permission `pods/exec`.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, LogParams};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::error::{Error, Result};
use crate::exec::{MAX_OUTPUT, error_code, quote};
use crate::objects::{Objects, POD, items, name_of, only, text};

/// The time between two readings of the pod's status.
const POLL_PERIOD: Duration = Duration::from_secs(1);

/// Creates `pod` and its NetworkPolicy, returns the log of its first container, and deletes both.
pub async fn run(
    objects: Objects,
    pod: Value,
    policy: Option<Value>,
    limit: Duration,
) -> Result<String> {
    // A separate task deletes the pod even if the caller no longer waits for it.
    let task = tokio::spawn(async move {
        let created = objects.create(&pod).await?;
        let (name, uid) = (name_of(&created), text(&created["metadata"]["uid"]));
        let work = async {
            if let Some(mut policy) = policy {
                policy["metadata"]["name"] = name.into();
                policy["metadata"]["ownerReferences"] =
                    json!([{"apiVersion": POD.0, "kind": POD.1, "name": name, "uid": uid}]);
                objects.create(&policy).await?;
            }
            output(&objects, name, &pod["spec"]["containers"][0]).await
        };
        let result = timeout(limit, work).await;
        if let Err(error) = objects.delete(POD, name, &only(uid, None)).await {
            tracing::warn!("{error}");
        }
        result.map_err(|_| failure(name, "did not end in time"))?
    });
    task.await.map_err(|error| Error::Other(format!("The operator has a defect: {error}.")))?
}

/// Waits for the end of one container, because an injected sidecar may keep the pod running.
async fn output(objects: &Objects, name: &str, container: &Value) -> Result<String> {
    let code = loop {
        sleep(POLL_PERIOD).await;
        let pod = objects.get(POD, name).await?.ok_or_else(|| failure(name, "was deleted"))?;
        let statuses = items(&pod["status"]["containerStatuses"]);
        let status = statuses.iter().find(|it| it["name"] == container["name"]);
        match status.and_then(|it| it["state"]["terminated"]["exitCode"].as_i64()) {
            Some(code) => break i32::try_from(code).unwrap_or(-1),
            None if pod["status"]["phase"] == "Failed" => {
                return Err(failure(name, "did not start"));
            }
            None => {}
        }
    };
    let params = LogParams {
        container: Some(text(&container["name"]).to_owned()),
        limit_bytes: MAX_OUTPUT.try_into().ok(),
        ..LogParams::default()
    };
    let pods: Api<Pod> = Api::namespaced(objects.client.clone(), &objects.namespace);
    let log = (pods.logs(name, &params).await)
        .map_err(|error| Error::kube(format!("read the log of {name}"), error))?;
    if code == 0 {
        return Ok(log);
    }
    let command = Vec::from_iter(items(&container["command"]).iter().map(text)).join(" ");
    let error_code = error_code(&log);
    Err(Error::Command { command, pod: name.to_owned(), code, output: quote(&log), error_code })
}

fn failure(pod: &str, what: &str) -> Error {
    Error::Other(format!("The pod {pod} {what}. See `kubectl events --for pod/{pod}`."))
}
