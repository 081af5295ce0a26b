//! The command that lists the timelines of a backup, and a pod for it that needs no `pods/exec`.

use serde_json::{Value, json};

use super::{NAME_LABEL, Renderer, SERVER_CONTAINER};
use crate::api::Cluster;
use crate::json::{find, items, merged};
use crate::model::{Shape, Template};

/// The settings `oxkeeper.backup.*` that decide how the store is reached, with their flags.
const STORE_FLAGS: [(&str, &str); 5] = [
    ("endpoint", "endpoint"),
    ("region", "region"),
    ("credentialsFile", "credentials-file"),
    ("instanceCredentials", "instance-credentials"),
    ("caFile", "ca-file"),
];

/// Returns the command for the server's container. Its variables cover `spec.backup`, but not the
/// settings in `server.config` and `server.properties`.
pub fn listing_command(cluster: &Cluster) -> Vec<String> {
    let server = &cluster.spec.server;
    let flags = STORE_FLAGS.iter().filter_map(|(setting, flag)| {
        let key = format!("oxkeeper.backup.{setting}");
        let value = server.config.get(&key).or(server.properties.get(&key))?;
        match *flag {
            "instance-credentials" => {
                value.eq_ignore_ascii_case("true").then(|| format!("--{flag}"))
            }
            _ => (!value.is_empty()).then(|| format!("--{flag}={value}")),
        }
    });
    let words = ["oxkeeper", "backup", "list", "--output=json"];
    words.map(str::to_owned).into_iter().chain(flags).collect()
}

/// Returns a pod that runs [`listing_command`] once, and its NetworkPolicy. Neither has a name yet.
///
/// The pod must see the same store as the member with this `template` on `node`, because a folder
/// that is not mounted would look empty. It has the labels of the verification, so no Service
/// selects it.
pub fn listing_pod(cluster: &Cluster, template: &Template, node: &str) -> (Value, Option<Value>) {
    let shape = Shape { template: template.clone(), ..Shape::default() };
    let renderer = Renderer::new(cluster, &shape);
    let (member, names) = (renderer.pod_template(), &renderer.names);
    let server = find(&member["spec"]["containers"], "name", SERVER_CONTAINER);
    let container = json!({
        "command": listing_command(cluster),
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
        "ports": null,
        "lifecycle": null,
        "startupProbe": null,
        "livenessProbe": null,
        "readinessProbe": null,
    });
    let placement = json!({
        "nodeName": node,
        "affinity": null,
        "topologySpreadConstraints": null,
        "restartPolicy": "Never",
    });
    let mut spec = merged(member["spec"].clone(), placement);
    spec["containers"] = json!([merged(server.cloned().unwrap_or_default(), container)]);
    let claims = names.claims.iter().map(|name| json!({"name": name, "emptyDir": {}}));
    spec["volumes"] = items(&spec["volumes"]).iter().cloned().chain(claims).collect();

    let own = json!({"app": names.verify, NAME_LABEL: "oxkeeper-verify"});
    let metadata = json!({
        "name": null,
        "generateName": format!("{}-backup-list-", cluster.name),
        "annotations": member["metadata"]["annotations"],
    });
    let mut pod = renderer.object(("v1", "Pod"), "", json!({"metadata": metadata}));
    pod["metadata"]["labels"] =
        renderer.non_member_labels(merged(member["metadata"]["labels"].clone(), own));
    pod["spec"] = spec;
    let unnamed = |policy| merged(policy, json!({"metadata": {"name": null}}));
    (pod, renderer.verification_policy().map(unnamed))
}
