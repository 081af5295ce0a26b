//! The parts of a cluster's spec that describe the objects around the StatefulSet.

use serde_json::Value;

use super::StringMap;

sections! {
    /// The Service to which clients connect.
    pub struct ClientService {
        /// The type of the Service.
        #[serde(rename = "type")]
        pub kind: String = "ClusterIP".into(),
        /// The annotations of the Service.
        pub annotations: StringMap,
    }

    /// The PodDisruptionBudget.
    pub struct PodDisruptionBudget {
        /// Creates the budget. Without it, a drain during a rollout can stop a second member.
        pub enabled: bool = true,
        /// The number of members that may be down after an eviction.
        pub max_unavailable: u32 = 1,
        /// When a pod that is not ready may be evicted.
        pub unhealthy_pod_eviction_policy: String = "IfHealthyBudget".into(),
    }

    /// The service account of the pods.
    pub struct ServiceAccount {
        /// Creates the service account.
        pub create: bool = true,
        /// The name of the service account. A created one has the cluster's name by default.
        pub name: String,
        /// The annotations of the service account.
        pub annotations: StringMap,
    }

    /// The NetworkPolicy of the pods.
    pub struct NetworkPolicy {
        /// Creates the NetworkPolicy.
        pub enabled: bool = true,
        /// The peers that may connect to the client port. The default is the pods in this
        /// namespace with the label zookeeper-client=true.
        pub clients: Vec<Value>,
        /// The peers that may reach the metrics and admin ports. The default is the namespaces
        /// with the label zookeeper-monitoring=true.
        pub monitoring: Vec<Value>,
        /// Further egress rules.
        pub extra_egress: Vec<Value>,
    }

    /// A PodMonitor or a ServiceMonitor.
    pub struct Monitor {
        /// Creates the monitor.
        pub enabled: bool,
        /// The time between two scrapes.
        pub interval: String = "30s".into(),
        /// The labels by which Prometheus finds the monitor.
        pub labels: StringMap,
    }

    /// The alerts.
    pub struct PrometheusRule {
        /// Creates the PrometheusRule.
        pub enabled: bool,
        /// The labels by which Prometheus finds the rules.
        pub labels: StringMap,
        /// The URL of your copy of docs/operations.md. With it, each alert links to its runbook.
        pub runbook_url: String,
    }

    /// The ConfigMap with the dashboard.
    pub struct Dashboard {
        /// Creates the ConfigMap.
        pub enabled: bool,
        /// The labels by which Grafana's sidecar finds the ConfigMap. Yours replace the default.
        pub labels: StringMap = [("grafana_dashboard".into(), "1".into())].into(),
    }
}
