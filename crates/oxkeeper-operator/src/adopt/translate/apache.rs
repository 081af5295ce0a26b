//! Translates what Bitnami's and Pravega's layouts have in common: volumes, pods and Services.

use std::path::Path;

use serde_json::{Value, json};

use super::{Draft, live};
use crate::adopt::installation::{BUDGET, SERVICE, named, string_map};
use crate::objects::{items, name_of, text};

/// The fields of a pod that `podTemplate` carries over as they are.
const COPIED: [&str; 8] = [
    "affinity",
    "dnsConfig",
    "dnsPolicy",
    "hostAliases",
    "hostNetwork",
    "runtimeClassName",
    "schedulerName",
    "topologySpreadConstraints",
];

/// Completes a draft that has its settings. `image_user` applies if the pod names no user, and only
/// the old image needs the paths in `own_mounts`.
pub fn translate(draft: &mut Draft<'_>, image_user: u32, own_mounts: &[&str]) {
    check_version(draft);
    volumes(draft, own_mounts);
    live::user(draft, image_user);
    live::resources(draft);
    live::check_pods(draft);
    security(draft);
    pod(draft);
    services(draft);
    policies(draft);
    draft.set(draft.values.clone());
}

/// Sets the cluster domain and the ports between members. `domain` is that of the pods.
pub fn set_addresses(
    draft: &mut Draft<'_>,
    domain: &str,
    server: &str,
    election: &str,
) -> Option<()> {
    let service = text(&draft.found.set["spec"]["serviceName"]);
    let domain = domain.strip_prefix(&format!("{service}.{}.svc.", draft.found.namespace()))?;
    draft.set(json!({
        "clusterDomain": (domain != "cluster.local").then_some(domain),
        "ports": {"server": server.parse::<u16>().ok()?, "election": election.parse::<u16>().ok()?},
    }));
    Some(())
}

fn check_version(draft: &mut Draft<'_>) {
    let version = draft.found.version;
    let subject = match version {
        Some([major, minor, patch]) => format!("Apache ZooKeeper {major}.{minor}.{patch}"),
        None => {
            "Not all servers have answered `srvr` through a port forward. An old version".into()
        }
    };
    let risk = format!(
        "{subject} can lose transactions if a member fails while it synchronizes after a restart."
    );
    match version {
        Some(fixed) if fixed >= [3, 9, 2] || ([3, 8, 5]..[3, 9, 0]).contains(&fixed) => {}
        Some([3, ..=4, _]) => draft.refuse(format!("{subject} is too old. Upgrade it first.")),
        Some([3, 8 | 9, _]) => draft.warn(format!("{risk} Take a backup first.")),
        _ if draft.args.allow_old_version && draft.args.backup_taken => draft.warn(risk),
        _ => draft.refuse(format!(
            "{risk} Upgrade to 3.9.2 or later, or take a backup and pass --allow-old-version \
             --backup-taken."
        )),
    }
}

fn volumes(draft: &mut Draft<'_>, own_mounts: &[&str]) {
    let found = draft.found;
    let mounts = items(&found.container()["volumeMounts"]);
    let templates = items(&found.set["spec"]["volumeClaimTemplates"]);
    let [data, log] = ["dataDir", "dataLogDir"].map(|key| {
        let directory = Path::new(text(&draft.spec["layout"][key]));
        let around = mounts.iter().filter(|mount| directory.starts_with(text(&mount["mountPath"])));
        let mount = around.max_by_key(|mount| text(&mount["mountPath"]).len())?;
        let claim = templates.iter().find(|claim| mount["name"] == name_of(claim))?;
        (mount["subPath"].is_null() && mount["subPathExpr"].is_null()).then_some((mount, claim))
    });
    let (Some(data), Some(log)) = (data, log) else {
        return draft
            .refuse("Its data must be on volumes from claim templates, without a subPath.");
    };
    let used = if log == data { vec![("data", data)] } else { vec![("data", data), ("log", log)] };
    if used.len() != templates.len() {
        draft.refuse("It has a claim template for something other than snapshots and logs.");
    }
    draft.set(json!({"storage": {"log": {"enabled": log != data}}}));
    for (role, (mount, claim)) in used {
        let spec = &claim["spec"];
        draft.set(json!({
            "layout": {format!("{role}Claim"): mount["name"], format!("{role}Mount"): mount["mountPath"]},
            "storage": {role: {
                "size": spec["resources"]["requests"]["storage"],
                "storageClass": spec["storageClassName"],
                "accessMode": spec["accessModes"][0],
            }},
        }));
        if spec["selector"].is_object() || spec["storageClassName"] == "" {
            draft.leave_out("static-volumes", "Future claims would not select prepared volumes.");
        }
    }
    for mount in mounts.iter().filter(|mount| ![data.0, log.0].contains(mount)) {
        let path = text(&mount["mountPath"]);
        if path.ends_with("/zoo.cfg") {
            draft.refuse(format!("{path}: Replace this file by the chart's variables first."));
        } else if !own_mounts.contains(&path) {
            draft.leave_out(path, "This mount is not carried over.");
        }
    }
}

/// Copies what the template asks for. A platform adds its own values to new pods again.
fn security(draft: &mut Draft<'_>) {
    let contexts =
        [draft.found.container(), draft.found.pod_spec()].map(|it| &it["securityContext"]);
    for field in ["supplementalGroups", "sysctls", "seLinuxOptions"] {
        let mut values = contexts.iter().filter_map(|context| context.get(field));
        if let Some(value) = values.find(|value| **value != json!({})) {
            draft.set(json!({"podTemplate": {"spec": {"securityContext": {field: value}}}}));
        }
    }
}

fn pod(draft: &mut Draft<'_>) {
    let found = draft.found;
    let (spec, metadata) = (found.pod_spec(), &found.set["spec"]["template"]["metadata"]);
    let selector = found.selector_labels();
    let (mut labels, mut annotations) =
        (string_map(&metadata["labels"]), string_map(&metadata["annotations"]));
    // The old release's labels would be wrong on the new pods, but another object may select them.
    let selectors = found.related.iter().chain(&found.policies).map(|it| it["spec"].to_string());
    let selectors: String = selectors.collect();
    let of_release = ["helm.sh/chart", "app.kubernetes.io/managed-by", "app.kubernetes.io/version"];
    labels.retain(|key, _| {
        !selector.contains_key(key) && (!of_release.contains(&&**key) || selectors.contains(key))
    });
    annotations.retain(|key, _| !key.starts_with("checksum/") && !key.starts_with("kubectl."));
    let pull_secrets: Vec<_> =
        items(&spec["imagePullSecrets"]).iter().map(|it| &it["name"]).collect();
    draft.set(json!({
        "layout": {"selector": selector},
        "image": {"pullSecrets": pull_secrets},
        "podLabels": labels,
        "podAnnotations": annotations,
        "nodeSelector": spec["nodeSelector"],
        "tolerations": spec["tolerations"],
        "priorityClassName": spec["priorityClassName"],
        "serviceAccount": {"create": false, "name": spec["serviceAccountName"]},
        // Members may share a node today, and their volumes may tie them to it.
        "antiAffinity": "soft",
        "topologySpread": {"zone": spec.get("topologySpreadConstraints").map(|_| "")},
    }));
    for field in COPIED {
        let is_custom =
            |value: &&Value| !["ClusterFirst", "default-scheduler"].contains(&text(value));
        if let Some(value) = spec.get(field).filter(is_custom) {
            draft.set(json!({"podTemplate": {"spec": {field: value}}}));
        }
    }
    for container in items(&spec["initContainers"]).iter().chain(items(&spec["containers"])) {
        if container != found.container() {
            draft.leave_out(text(&container["name"]), "This container is not carried over.");
        }
    }
    if items(&found.container()["ports"]).iter().any(|port| port["hostPort"].is_number()) {
        draft.leave_out("hostPort", "The new pods would not open ports on their nodes.");
    }
    if found.container()["resources"]["limits"].get("cpu").is_some() {
        draft.warn(
            "The CPU limit is kept. Consider removing it, because throttling causes elections.",
        );
    }
}

fn services(draft: &mut Draft<'_>) {
    let (found, name) = (draft.found, draft.found.name());
    let service = |name: &str| found.all(SERVICE).find(|service| name_of(service) == name);
    let Some(client) = service(&format!("{name}-client")).or(service(name)) else {
        return draft.refuse(format!("No Service {name} or {name}-client selects its pods."));
    };
    // Bitnami's metrics Service has a cluster IP, so it cannot become the operator's headless one.
    let metrics = service(&format!("{name}-metrics")).map(|_| format!("{name}-monitoring"));
    draft.set(json!({
        "layout": {
            "headlessService": found.set["spec"]["serviceName"],
            "clientService": name_of(client),
            "metricsService": metrics,
        },
        "clientService": {"type": client["spec"]["type"]},
    }));
    if let Some(port) = named(&found.container()["ports"], "http-admin").get("containerPort") {
        draft.set(json!({"ports": {"admin": port}}));
    }
    draft.warn(
        "The new pods open the AdminServer for their probes and the metrics port, and answer more \
         four-letter commands. The Services keep their port numbers, but not all port names.",
    );
}

/// Takes over the disruption budget, and leaves the network as open or as closed as it is.
fn policies(draft: &mut Draft<'_>) {
    let found = draft.found;
    match found.all(BUDGET).next() {
        Some(budget) if budget["spec"]["selector"] == found.set["spec"]["selector"] => {
            draft.set(json!({"layout": {"podDisruptionBudget": name_of(budget)}}));
        }
        // This budget may protect other pods too.
        Some(_) => draft.set(json!({"podDisruptionBudget": {"enabled": false}})),
        None => {}
    }
    draft.set(json!({"networkPolicy": {"enabled": false}}));
    for policy in &found.policies {
        draft.warn(format!(
            "The NetworkPolicy {} stays as it is. The operator and the members must be allowed to \
             reach the client port, and rules must give ports by number.",
            name_of(policy)
        ));
    }
}
