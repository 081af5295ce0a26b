//! `OxkeeperCluster`: an ensemble as one object.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Backup, ClientService, Console, Dashboard, Image, Layout, Monitor, NetworkPolicy,
    PodDisruptionBudget, Ports, Probes, PrometheusRule, Sasl, Server, ServiceAccount, Storage,
    StringMap, Tls, TopologySpread, resources,
};

/// The annotation of a cluster that holds [`Cluster::adopted_revision`].
pub const ADOPTED_REVISION: &str = "oxkeeper.internal/adopted-revision";

/// The parts of an `OxkeeperCluster` from which its objects follow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The name of the resource and of its StatefulSet.
    pub name: String,
    /// The namespace of the resource and of all its objects.
    pub namespace: String,
    /// The UID of the resource. It is empty until the resource has been created.
    pub uid: String,
    /// The generation of the spec.
    pub generation: i64,
    /// The revision of the adopted pods, which have no revision annotation themselves.
    pub adopted_revision: Option<String>,
    /// The DNS domain that the operator has detected, or an empty string. The spec overrides it.
    pub detected_domain: String,
    /// Whether the platform assigns the user and group ids of pods, as OpenShift does. The default
    /// ids of the spec are then left out.
    pub has_assigned_ids: bool,
    /// Whether a live pod or template lacks a label of `render::Names::member_labels`.
    pub has_unlabeled_member: bool,
    /// The spec, with all defaults.
    pub spec: ClusterSpec,
}

impl Cluster {
    /// Reads a resource. Checking its values is the job of the API server.
    ///
    /// # Errors
    ///
    /// Returns a message for the status if a field has the wrong type.
    pub fn from_object(object: &Value) -> Result<Self, String> {
        let metadata = &object["metadata"];
        let text = |value: &Value| value.as_str().map(str::to_owned);
        Ok(Self {
            name: text(&metadata["name"]).ok_or("metadata.name is missing.")?,
            namespace: text(&metadata["namespace"]).unwrap_or_default(),
            uid: text(&metadata["uid"]).unwrap_or_default(),
            generation: metadata["generation"].as_i64().unwrap_or_default(),
            adopted_revision: text(&metadata["annotations"][ADOPTED_REVISION]),
            spec: read_spec(&object["spec"])?,
            detected_domain: String::new(),
            has_assigned_ids: false,
            has_unlabeled_member: false,
        })
    }
}

fn read_spec(spec: &Value) -> Result<ClusterSpec, String> {
    ClusterSpec::deserialize(spec).map_err(|error| {
        // serde's message does not name the field, so find the one that fails by itself.
        let mut fields = spec.as_object().into_iter().flatten();
        match fields.find(|&(name, value)| ClusterSpec::deserialize(json!({name: value})).is_err())
        {
            Some((name, _)) => format!("spec.{name} is invalid: {error}."),
            None => format!("spec is invalid: {error}."),
        }
    })
}

sections! {
    /// The ensemble that the operator maintains. Only the image is required.
    pub struct ClusterSpec {
        /// The number of members, from 1 to 9. Three survive the loss of one, and five of two.
        pub replicas: u32 = 3,
        /// The image of the servers.
        pub image: Image,
        /// Stops all changes and tasks. The pods keep serving, and the status stays current.
        pub paused: bool,
        /// Allows the operator to take over an existing StatefulSet with the cluster's name.
        pub adopt: bool,
        /// The names, paths and ids that an adopted ensemble keeps.
        pub layout: Layout,
        /// The DNS domain of the Kubernetes cluster. By default, it is detected.
        pub cluster_domain: String,
        /// The ports of each member.
        pub ports: Ports,
        /// TLS for clients and between the members.
        pub tls: Tls,
        /// Logins by password (DIGEST-MD5) or Kerberos.
        pub sasl: Sasl,
        /// Continuous backup.
        pub backup: Backup,
        /// The web console. No change of it restarts a member.
        pub console: Console,
        /// The settings of the servers.
        pub server: Server,
        /// The requests and limits of a server. An empty string removes a default.
        #[serde(serialize_with = "resources::serialize")]
        #[serde(deserialize_with = "resources::deserialize")]
        pub resources: Value = resources::defaults(),
        /// The volumes of each member. Their claims outlive the cluster.
        pub storage: Storage,
        /// The timing of the health checks.
        pub probes: Probes,
        /// How long a member must have served before a rollout stops the next one.
        pub min_ready_seconds: u32 = 10,
        /// Spreads the clients evenly after members have restarted. This disconnects some clients,
        /// which keep their sessions. A change of this field restarts no member.
        pub rebalance_clients: bool,
        /// The time that a pod has to stop. It includes preStopSleepSeconds.
        pub termination_grace_period_seconds: u32 = 30,
        /// How long a stopping pod keeps serving while the Services remove its address.
        pub pre_stop_sleep_seconds: u32 = 3,
        /// The Service to which clients connect.
        pub client_service: ClientService,
        /// The budget that keeps a drain from stopping too many members.
        pub pod_disruption_budget: PodDisruptionBudget,
        /// Whether a different node for each member is required (hard) or preferred (soft).
        pub anti_affinity: String = "hard".into(),
        /// How the members are spread over zones.
        pub topology_spread: TopologySpread,
        /// The labels of the nodes on which the pods may run.
        pub node_selector: StringMap,
        /// The tolerations of the pods.
        pub tolerations: Vec<Value>,
        /// The priority class of the pods.
        pub priority_class_name: String,
        /// Further labels of all objects and claims, but not of the pods. A change restarts no member.
        pub common_labels: StringMap,
        /// Further annotations of the same objects as commonLabels.
        pub common_annotations: StringMap,
        /// Further annotations of the pods.
        pub pod_annotations: StringMap,
        /// Further labels of the pods.
        pub pod_labels: StringMap,
        /// Further environment variables of the containers.
        pub extra_env: Vec<Value>,
        /// Further volumes of the pods.
        pub extra_volumes: Vec<Value>,
        /// Further volume mounts of the containers.
        pub extra_volume_mounts: Vec<Value>,
        /// A patch of the pod template, which merges like a strategic merge patch. The server's
        /// container is named kubernetes-zookeeper.
        pub pod_template: Value = json!({}),
        /// The service account of the pods.
        pub service_account: ServiceAccount,
        /// The NetworkPolicy of the pods. It always admits the operator.
        pub network_policy: NetworkPolicy,
        /// A PodMonitor for the Prometheus operator.
        pub pod_monitor: Monitor,
        /// A ServiceMonitor for the Prometheus operator, instead of the PodMonitor.
        pub service_monitor: Monitor,
        /// The alerts. They need one of the two monitors.
        pub prometheus_rule: PrometheusRule,
        /// A ConfigMap with the Grafana dashboard.
        pub dashboard: Dashboard,
    }
}
