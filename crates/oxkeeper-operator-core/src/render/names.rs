//! The names, labels and paths of a cluster's objects.

use std::collections::BTreeMap;

use crate::api::Cluster;
use crate::model::Ordinal;

/// The label that has the value [`OPERATOR`] on the objects that the operator manages.
pub const MANAGED_BY_LABEL: &str = "app.kubernetes.io/managed-by";
/// The name of the operator in labels.
pub const OPERATOR: &str = "oxkeeper-operator";
/// The annotation of a pod that holds [`crate::model::Template::revision`].
pub const REVISION_ANNOTATION: &str = "oxkeeper.internal/revision";
/// The annotation of a pod that holds its [`crate::model::Bootstrap`], unless that is the default.
pub const BOOTSTRAP_ANNOTATION: &str = "oxkeeper.internal/bootstrap";
/// The annotation of a pod with a hash of its spec as the operator rendered it. It tells the
/// rendering of another release from a manual edit.
pub const RENDERING_ANNOTATION: &str = "oxkeeper.internal/rendering";
/// The annotation of a task that holds its own UID. A copy of the task has another UID.
pub const TASK_UID_ANNOTATION: &str = "oxkeeper.internal/uid";
/// The annotation whose value `keep` stops `helm upgrade` from deleting an object.
pub const HELM_POLICY_ANNOTATION: &str = "helm.sh/resource-policy";
/// The name of the server's container.
pub const SERVER_CONTAINER: &str = "kubernetes-zookeeper";
/// The key of the members file in its ConfigMap.
pub const MEMBERS_KEY: &str = "members.json";
/// The key of the super user's password in its Secret.
pub const PASSWORD_KEY: &str = "password";

pub(crate) const MEMBERS_FORMAT: u32 = 1;
pub(super) const DEFAULT_DOMAIN: &str = "cluster.local";
pub(super) const RESTORE_CONTAINER: &str = "restore";
/// The label that selects the console's pod. Its key is not `app`, so that no selector of members
/// matches the pod, not even that of a cluster named `NAME-console`.
pub(super) const CONSOLE_LABEL: &str = "oxkeeper.internal/console";
pub(super) const NAME_LABEL: &str = "app.kubernetes.io/name";
pub(super) const INSTANCE_LABEL: &str = "app.kubernetes.io/instance";

/// The names and paths of one cluster, with the defaults of `spec.layout` filled in.
#[derive(Clone, Debug)]
pub struct Names {
    /// The StatefulSet, which has the name of the cluster.
    pub stateful_set: String,
    /// The selector of the StatefulSet. It cannot change, and an application may share it.
    pub selector: BTreeMap<String, String>,
    /// The selector and a label that only members have. See [`super::member_selector`].
    pub member_labels: BTreeMap<String, String>,
    /// The Service that gives the pods their host names.
    pub headless_service: String,
    /// The Service for clients.
    pub client_service: String,
    /// The Service for monitoring.
    pub metrics_service: String,
    /// The suffix of the Services' full host names, such as `default.svc.cluster.local`.
    pub domain: String,
    /// The PodDisruptionBudget.
    pub pod_disruption_budget: String,
    /// The ServiceAccount of the pods.
    pub service_account: String,
    /// The Secret with the super user's password.
    pub password_secret: String,
    /// The Secret with the members' certificate.
    pub tls_secret: String,
    /// The ConfigMap with the members file.
    pub members_file: String,
    /// The ConfigMap with the number of pods.
    pub pod_count: String,
    /// The ConfigMap with the dashboard.
    pub dashboard: String,
    /// The CronJob that verifies the backup, and its NetworkPolicy.
    pub verify: String,
    /// The Deployment of the console, its Service and its NetworkPolicy.
    pub console: String,
    /// The claim template of the data volume, and then that of the log volume if there is one.
    pub claims: Vec<String>,
    /// The mount point of the data volume.
    pub data_mount: String,
    /// The mount point of the log volume.
    pub log_mount: String,
    /// The directory of the snapshots.
    pub data_dir: String,
    /// The directory of the transaction log.
    pub data_log_dir: String,
}

impl Names {
    /// Returns the names of a cluster.
    pub fn of(cluster: &Cluster) -> Names {
        let Cluster { name, namespace, spec, .. } = cluster;
        let (layout, account) = (&spec.layout, &spec.service_account);
        let has_log = spec.storage.log.enabled;
        let mut selector = layout.selector.clone();
        if selector.is_empty() {
            selector.insert("app".to_owned(), name.clone());
        }
        // The pods of Pravega's operator have a label for this purpose, which an adopted cluster
        // keeps. With ours, the Services would miss the pods that return on the way back.
        let (key, value) = match spec.pod_labels.get("kind").map(String::as_str) {
            Some(kind @ "ZookeeperMember") => ("kind", kind),
            _ => (NAME_LABEL, "oxkeeper"),
        };
        let mut member_labels = selector.clone();
        member_labels.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        let detected = or(&cluster.detected_domain, DEFAULT_DOMAIN);
        let mut claims = vec![layout.data_claim.clone()];
        claims.extend(has_log.then(|| layout.log_claim.clone()));
        let data_mount = layout.data_mount.clone();
        let log_mount = layout.log_mount.clone();
        let log_dir = if has_log { log_mount.clone() } else { format!("{data_mount}/log") };
        Names {
            stateful_set: name.clone(),
            selector,
            member_labels,
            headless_service: or(&layout.headless_service, format!("{name}-hs")),
            client_service: or(&layout.client_service, format!("{name}-cs")),
            metrics_service: or(&layout.metrics_service, format!("{name}-metrics")),
            domain: format!("{namespace}.svc.{}", or(&spec.cluster_domain, detected)),
            pod_disruption_budget: or(&layout.pod_disruption_budget, format!("{name}-pdb")),
            service_account: or(
                &account.name,
                if account.create { name.as_str() } else { "default" },
            ),
            password_secret: or(&layout.password_secret, format!("{name}-super")),
            tls_secret: or(&spec.tls.secret, format!("{name}-tls")),
            members_file: format!("{name}-members"),
            pod_count: format!("{name}-pod-count"),
            dashboard: format!("{name}-dashboard"),
            verify: format!("{name}-verify"),
            console: format!("{name}-console"),
            claims,
            data_dir: layout.data_dir.clone(),
            data_log_dir: or(&layout.data_log_dir, log_dir),
            data_mount,
            log_mount,
        }
    }

    /// Returns the name of a pod.
    pub fn pod(&self, ordinal: Ordinal) -> String {
        format!("{}-{ordinal}", self.stateful_set)
    }

    /// Returns the full host name of a pod, which the members' certificate covers.
    pub fn host(&self, pod: &str) -> String {
        format!("{pod}.{}.{}", self.headless_service, self.domain)
    }

    /// Returns the selector as the API server takes it in a query, such as `app=zk`.
    pub fn label_selector(&self) -> String {
        let labels = self.selector.iter().map(|(key, value)| format!("{key}={value}"));
        labels.collect::<Vec<_>>().join(",")
    }
}

/// Returns a field of the spec, or `default` if the field is not set.
pub(super) fn or(field: &str, default: impl Into<String>) -> String {
    if field.is_empty() { default.into() } else { field.to_owned() }
}
