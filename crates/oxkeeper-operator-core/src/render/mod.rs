//! Builds the Kubernetes objects of an ensemble.
//!
//! The objects are those of the Helm chart. A test compares the two, and lists the differences.
//! The modes of TLS and quorum SASL always come from a [`Shape`], because a running ensemble
//! reaches the modes of its spec one step at a time.

mod backup;
mod console;
mod container;
mod listing;
mod metadata;
mod monitoring;
mod names;
mod network;
mod patch;
mod pod;
mod security;
#[cfg(test)]
pub(crate) mod tests;

pub use listing::{listing_command, listing_pod};
pub use metadata::{APPLIED as USER_METADATA_ANNOTATION, UserMetadata};
pub use names::*;
use serde_json::{Value, json};

use crate::api::{Cluster, ClusterSpec, GROUP, StringMap, VERSION};
use crate::json::{compact, has_labels, merged};
use crate::model::{Record, Shape};

/// The API version and the kind of an object.
type Kind = (&'static str, &'static str);

const BUDGET: Kind = ("policy/v1", "PodDisruptionBudget");
const CERTIFICATE: Kind = ("cert-manager.io/v1", "Certificate");
const CONFIG_MAP: Kind = ("v1", "ConfigMap");
const CRON_JOB: Kind = ("batch/v1", "CronJob");
const DEPLOYMENT: Kind = ("apps/v1", "Deployment");
const NETWORK_POLICY: Kind = ("networking.k8s.io/v1", "NetworkPolicy");
const POD_MONITOR: Kind = ("monitoring.coreos.com/v1", "PodMonitor");
const PROMETHEUS_RULE: Kind = ("monitoring.coreos.com/v1", "PrometheusRule");
const SERVICE: Kind = ("v1", "Service");
const SERVICE_ACCOUNT: Kind = ("v1", "ServiceAccount");
const SERVICE_MONITOR: Kind = ("monitoring.coreos.com/v1", "ServiceMonitor");
const STATEFUL_SET: Kind = ("apps/v1", "StatefulSet");

/// Returns the StatefulSet.
pub fn stateful_set(cluster: &Cluster, shape: &Shape) -> Value {
    let renderer = Renderer::new(cluster, shape);
    let spec = json!({
        "serviceName": renderer.names.headless_service,
        "replicas": shape.pods,
        // A member is ready only in a quorum, so the first pod cannot become ready alone.
        "podManagementPolicy": "Parallel",
        "minReadySeconds": cluster.spec.min_ready_seconds,
        "updateStrategy": {"type": "OnDelete"},
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Retain"},
        "selector": {"matchLabels": renderer.names.selector},
        "template": renderer.pod_template(),
        "volumeClaimTemplates": claim_templates(cluster),
    });
    renderer.object(STATEFUL_SET, &cluster.name, json!({"spec": spec}))
}

/// Returns the other objects of the ensemble. Those that pods need come first.
pub fn supporting(cluster: &Cluster, shape: &Shape, operator_namespace: &str) -> Vec<Value> {
    let renderer = Renderer::new(cluster, shape);
    let mut objects = Vec::from(renderer.services());
    objects.extend(renderer.service_account());
    objects.extend(renderer.pod_count());
    objects.extend(renderer.budget());
    objects.extend(renderer.network_policy(operator_namespace));
    objects.extend(renderer.certificate());
    objects.extend(renderer.verification());
    objects.extend(renderer.monitoring());
    objects
}

/// Returns the API version, kind and name of each object that a spec can switch off.
///
/// The caller deletes those that [`supporting`] does not return, if the cluster owns them.
pub fn optional(cluster: &Cluster) -> Vec<(&'static str, &'static str, String)> {
    let (names, name) = (Names::of(cluster), &cluster.name);
    let mut objects = vec![
        (BUDGET, &names.pod_disruption_budget),
        (NETWORK_POLICY, name),
        (CERTIFICATE, name),
        (CRON_JOB, &names.verify),
        (NETWORK_POLICY, &names.verify),
        (POD_MONITOR, name),
        (SERVICE_MONITOR, name),
        (PROMETHEUS_RULE, name),
        (CONFIG_MAP, &names.dashboard),
    ];
    // No pod can be created without its account, so an account that is in use is never deleted.
    if names.service_account != *name {
        objects.push((SERVICE_ACCOUNT, name));
    }
    objects.into_iter().map(|((version, kind), name)| (version, kind, name.clone())).collect()
}

/// Returns the objects of the web console, or none if it is off.
///
/// They are not part of [`supporting`], because their failures must not affect the ensemble.
pub fn console(cluster: &Cluster, shape: &Shape) -> Vec<Value> {
    Renderer::new(cluster, shape).console()
}

/// Like [`optional`], for the objects that [`console()`] can return. The Deployment comes first, so
/// that it is deleted before its NetworkPolicy.
pub fn optional_console(cluster: &Cluster) -> Vec<(&'static str, &'static str, String)> {
    let name = Names::of(cluster).console;
    let kinds = [DEPLOYMENT, SERVICE, NETWORK_POLICY];
    kinds.map(|(version, kind)| (version, kind, name.clone())).into()
}

/// Returns the ConfigMap with the members file. It has no owner, so it outlives the cluster.
pub fn members_file(cluster: &Cluster, record: &Record) -> Value {
    let record = Record { ensemble_id: record.guarding_id().cloned(), ..record.clone() };
    let file = merged(json!({"format": MEMBERS_FORMAT}), json!(record));
    let object = retained(cluster, CONFIG_MAP, &Names::of(cluster).members_file);
    merged(object, json!({"data": {MEMBERS_KEY: file.to_string()}}))
}

/// Returns the Secret for a generated password. It has no owner, so it outlives the cluster.
pub fn password_secret(cluster: &Cluster, password: &str) -> Value {
    let object = retained(cluster, ("v1", "Secret"), &Names::of(cluster).password_secret);
    merged(object, json!({"stringData": {PASSWORD_KEY: password}}))
}

/// Returns an object without an owner, and without the label by which Argo CD would prune it.
fn retained(cluster: &Cluster, kind: Kind, name: &str) -> Value {
    merged(unowned(cluster, kind, name), json!({"metadata": {"labels": {INSTANCE_LABEL: null}}}))
}

/// Returns the labels of the cluster's objects. Pods and claims only share the selector with them.
pub fn labels(cluster: &Cluster) -> Value {
    let labels = json!({NAME_LABEL: "oxkeeper", INSTANCE_LABEL: cluster.name});
    merged(merged(labels, json!(Names::of(cluster).selector)), json!({MANAGED_BY_LABEL: OPERATOR}))
}

/// Returns the labels by which Services, policies, the budget and the monitor select the members.
///
/// They must never miss a member. If a present or a future pod lacks one of
/// [`Names::member_labels`], they therefore use only the selector of the StatefulSet.
pub fn member_selector(cluster: &Cluster) -> StringMap {
    let names = Names::of(cluster);
    let next_pod = Renderer::new(cluster, &Shape::default()).pod_template();
    let fits_all = !cluster.has_unlabeled_member && has_labels(&next_pod, &names.member_labels);
    if fits_all { names.member_labels } else { names.selector }
}

/// Returns the reference that makes the cluster the owner of an object.
///
/// It lacks `blockOwnerDeletion`, which would need a permission on the cluster's finalizers.
pub fn owner_reference(cluster: &Cluster) -> Value {
    json!({
        "apiVersion": format!("{GROUP}/{VERSION}"),
        "kind": "OxkeeperCluster",
        "name": cluster.name,
        "uid": cluster.uid,
        "controller": true,
    })
}

/// Returns the template of the data claim, and then that of the log claim if there is one.
pub(crate) fn claim_templates(cluster: &Cluster) -> Vec<Value> {
    let storage = &cluster.spec.storage;
    let claims = Names::of(cluster).claims.into_iter().zip([&storage.data, &storage.log.volume]);
    let templates = claims.enumerate().map(|(index, (name, volume))| {
        let spec = compact(json!({
            "accessModes": [volume.access_mode],
            "storageClassName": volume.storage_class,
            "resources": {"requests": {"storage": volume.size}},
        }));
        let template = json!({"metadata": {"name": name}, "spec": spec});
        UserMetadata::of_claim(cluster, index).applied_to(template)
    });
    templates.collect()
}

/// The inputs of all objects. Each submodule adds the methods for its subject.
struct Renderer<'a> {
    cluster: &'a Cluster,
    spec: &'a ClusterSpec,
    shape: &'a Shape,
    names: Names,
}

impl<'a> Renderer<'a> {
    fn new(cluster: &'a Cluster, shape: &'a Shape) -> Self {
        Renderer { cluster, spec: &cluster.spec, shape, names: Names::of(cluster) }
    }

    /// Returns an object that the cluster owns, with `fields` merged into it.
    fn object(&self, kind: Kind, name: &str, fields: Value) -> Value {
        let mut object = unowned(self.cluster, kind, name);
        object["metadata"]["ownerReferences"] = json!([owner_reference(self.cluster)]);
        if self.spec.adopt {
            // Helm deletes by name, so an object that is created again needs this too.
            object["metadata"]["annotations"][HELM_POLICY_ANNOTATION] = "keep".into();
        }
        merged(object, fields)
    }

    fn selector(&self) -> Value {
        json!({"matchLabels": member_selector(self.cluster)})
    }

    /// Returns the labels of a pod that is no member. `own` overrides `podLabels`. The result has
    /// no label of the members' selector, so their Services and their budget never select the pod.
    fn non_member_labels(&self, own: Value) -> Value {
        let inherited =
            merged(json!({INSTANCE_LABEL: self.cluster.name}), json!(self.spec.pod_labels));
        let mut labels = merged(inherited, own);
        if let Some(labels) = labels.as_object_mut() {
            labels.retain(|key, value| self.names.selector.get(key).is_none_or(|it| value != it));
        }
        labels
    }

    fn service_account(&self) -> Option<Value> {
        let account = &self.spec.service_account;
        let fields = json!({
            "metadata": compact(json!({"annotations": account.annotations})),
            "automountServiceAccountToken": false,
        });
        account.create.then(|| self.object(SERVICE_ACCOUNT, &self.names.service_account, fields))
    }

    /// Returns the ConfigMap from which an empty pod learns how many other pods may have data.
    fn pod_count(&self) -> Option<Value> {
        let fields = json!({"data": {"count": self.shape.pods.to_string()}});
        self.shape.template.reconfig.then(|| self.object(CONFIG_MAP, &self.names.pod_count, fields))
    }

    fn budget(&self) -> Option<Value> {
        let budget = &self.spec.pod_disruption_budget;
        let fields = json!({"spec": {
            "maxUnavailable": budget.max_unavailable,
            "unhealthyPodEvictionPolicy": budget.unhealthy_pod_eviction_policy,
            "selector": self.selector(),
        }});
        budget.enabled.then(|| self.object(BUDGET, &self.names.pod_disruption_budget, fields))
    }
}

fn unowned(cluster: &Cluster, (version, kind): Kind, name: &str) -> Value {
    UserMetadata::common(cluster).applied_to(json!({
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name, "namespace": cluster.namespace, "labels": labels(cluster)},
    }))
}
