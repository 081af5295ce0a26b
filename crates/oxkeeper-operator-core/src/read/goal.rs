//! Derives the goal from a spec, including the revision of its pods.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::requested;
use crate::api::{Cluster, ClusterSpec};
use crate::json::{digest, is_empty, merged};
use crate::model::{Goal, VolumeGoal};
use crate::render::{Names, claim_templates};

/// Returns what the spec asks for.
///
/// # Errors
///
/// Returns a sentence that names the field if the size of a volume or the key of a label
/// or an annotation is invalid.
pub fn goal(cluster: &Cluster) -> Result<Goal, String> {
    check_keys(&cluster.spec)?;
    let (spec, service) = (&cluster.spec, Names::of(cluster).client_service);
    let mut volumes = Vec::new();
    for (claim, field) in claim_templates(cluster).iter().zip(["data", "log"]) {
        let size = requested(claim).filter(|size| *size > 0).ok_or_else(|| {
            format!("spec.storage.{field}.size must be a positive quantity, such as 20Gi.")
        })?;
        let class = claim["spec"]["storageClassName"].as_str().map(str::to_owned);
        volumes.push(VolumeGoal { size, class });
    }
    Ok(Goal {
        name: cluster.name.clone(),
        uid: cluster.uid.clone(),
        generation: cluster.generation,
        connect_string: format!("{service}.{}.svc:{}", cluster.namespace, spec.ports.client),
        replicas: spec.replicas,
        revision: revision(spec),
        tls: spec.tls.mode,
        has_certificate: !spec.tls.secret.is_empty() || !is_empty(&spec.tls.issuer_ref["name"]),
        sasl: spec.sasl.quorum,
        has_jaas: !spec.sasl.jaas_secret.is_empty(),
        volumes,
        layout: layout(cluster),
        has_backup: !spec.backup.url.is_empty(),
        restores_other_backup: !["", spec.backup.url.trim_end_matches('/')]
            .contains(&spec.backup.restore.url.trim_end_matches('/')),
        restore: (spec.backup.restore.timeline > 0).then(|| spec.backup.restore.clone()),
        min_ready: spec.min_ready_seconds.into(),
        adopt: spec.adopt,
        paused: spec.paused,
        rebalance_clients: spec.rebalance_clients,
    })
}

/// Refuses a key with which the API server would accept no object. It does not check the keys in a
/// claim template, so the mistake would otherwise show only when a member needs a new claim.
fn check_keys(spec: &ClusterSpec) -> Result<(), String> {
    let is_word = |word: &str, inner: &str| {
        let is_plain = |c: char| c.is_ascii_alphanumeric();
        word.starts_with(is_plain)
            && word.ends_with(is_plain)
            && word.chars().all(|c| is_plain(c) || inner.contains(c))
    };
    let is_name = |name: &str| name.len() <= 63 && is_word(name, "-_.");
    let is_domain = |it: &str| {
        it.len() <= 253
            && !it.contains(char::is_uppercase)
            && it.split('.').all(|it| is_word(it, "-"))
    };
    let is_valid = |key: &str| match key.split_once('/') {
        Some((prefix, name)) => is_domain(prefix) && is_name(name),
        None => is_name(key),
    };
    let (data, log) = (&spec.storage.data, &spec.storage.log.volume);
    for (field, entries) in [
        ("commonLabels", &spec.common_labels),
        ("commonAnnotations", &spec.common_annotations),
        ("storage.data.labels", &data.labels),
        ("storage.data.annotations", &data.annotations),
        ("storage.log.labels", &log.labels),
        ("storage.log.annotations", &log.annotations),
    ] {
        if let Some(key) = entries.keys().find(|key| !is_valid(key)) {
            return Err(format!(
                "spec.{field} has the invalid key {key:?}. Use one like example.com/team."
            ));
        }
    }
    Ok(())
}

fn layout(cluster: &Cluster) -> BTreeMap<String, String> {
    let (spec, names) = (&cluster.spec, Names::of(cluster));
    let log_volume = names
        .claims
        .get(1)
        .map(|claim| [("layout.logClaim", claim.clone()), ("layout.logMount", names.log_mount)]);
    let fields = [
        ("storage.log.enabled", spec.storage.log.enabled.to_string()),
        ("ports.client", spec.ports.client.to_string()),
        ("ports.server", spec.ports.server.to_string()),
        ("ports.election", spec.ports.election.to_string()),
        ("layout.headlessService", names.headless_service),
        ("layout.myidOffset", spec.layout.myid_offset.to_string()),
        ("layout.dataClaim", names.claims[0].clone()),
        ("layout.dataMount", names.data_mount),
        ("layout.dataDir", names.data_dir),
        ("layout.dataLogDir", names.data_log_dir),
    ];
    let all = fields.into_iter().chain(log_volume.into_iter().flatten());
    all.map(|(field, value)| (field.to_owned(), value)).collect()
}

/// Hashes the fields that affect pods.
///
/// Any change of the result restarts every cluster after an upgrade of the operator. Defaults are
/// therefore left out, so that fields can be added, and the order of the fields does not matter.
fn revision(spec: &ClusterSpec) -> String {
    digest(difference(&pod_fields(spec), &pod_fields(&ClusterSpec::default())))
}

/// Returns the spec without the fields that affect no pod, and those that a shape carries.
fn pod_fields(spec: &ClusterSpec) -> Value {
    let mut removed = json!({
        "adopt": null,
        "backup": {"egress": null, "restore": null, "verify": null},
        "clientService": null,
        "commonAnnotations": null,
        "commonLabels": null,
        "console": null,
        "dashboard": null,
        "layout": {"metricsService": null, "podDisruptionBudget": null, "reconfig": null},
        "minReadySeconds": null,
        "networkPolicy": null,
        "paused": null,
        "rebalanceClients": null,
        "podDisruptionBudget": null,
        "podMonitor": null,
        "prometheusRule": null,
        "replicas": null,
        "sasl": {"quorum": null},
        "serviceAccount": {"annotations": null},
        "serviceMonitor": null,
        "storage": {
            "data": null,
            "log": {
                "accessMode": null,
                "annotations": null,
                "labels": null,
                "size": null,
                "storageClass": null,
            },
        },
        "tls": {"extraNames": null, "issuerRef": null, "mode": null},
    });
    if !spec.image.digest.is_empty() {
        removed["image"]["tag"] = Value::Null;
    }
    if !spec.service_account.name.is_empty() {
        removed["serviceAccount"]["create"] = Value::Null;
    }
    merged(json!(spec), removed)
}

/// Returns the parts of `value` that differ from `default`. A missing field becomes null.
fn difference(value: &Value, default: &Value) -> Value {
    let (Some(fields), Some(defaults)) = (value.as_object(), default.as_object()) else {
        return value.clone();
    };
    let names = fields.keys().chain(defaults.keys().filter(|name| !fields.contains_key(*name)));
    let changed = names.filter(|name| fields.get(*name) != defaults.get(*name));
    let changes = changed.map(|name| (name.clone(), difference(&value[name], &default[name])));
    changes.collect::<Map<_, _>>().into()
}
