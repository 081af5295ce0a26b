//! The operator's metrics, in the text format of Prometheus.
//!
//! Label values are names of Kubernetes objects or fixed words, so they need no escaping.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};

use oxkeeper_operator_core::api::{ClusterStatus, Condition};
use oxkeeper_operator_core::model::Seconds;
use oxkeeper_operator_core::readiness::SUMMARIES;
use parking_lot::Mutex;

use crate::cluster::Key;

/// The values behind `/metrics` and `/readyz`.
#[derive(Default)]
pub struct Metrics {
    /// Whether the operator holds the Lease, or stands by for it.
    pub is_ready: AtomicBool,
    pub is_leader: AtomicBool,
    pub watch_errors: AtomicI64,
    pub clusters: Mutex<BTreeMap<Key, ClusterMetrics>>,
}

/// The metrics of one cluster.
#[derive(Clone, Default)]
pub struct ClusterMetrics {
    pub reconciles: i64,
    pub errors: i64,
    /// The number of completed actions, by the reason of their events.
    pub actions: BTreeMap<&'static str, i64>,
    pub last_reconcile: Seconds,
    pub status: Option<ClusterStatus>,
}

/// The labels and the value of each series of a metric.
type Series = Vec<(String, i64)>;

impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clusters = self.clusters.lock();
        let each = |series: fn(&ClusterMetrics) -> Series| -> Series {
            let of_cluster = |(Key { namespace, name }, metrics): (&Key, &ClusterMetrics)| {
                let cluster = format!("cluster_namespace={namespace:?},cluster_name={name:?}");
                series(metrics)
                    .into_iter()
                    .map(move |(more, value)| (cluster.clone() + &more, value))
            };
            clusters.iter().flat_map(of_cluster).collect()
        };
        let version = format!("version={:?}", env!("CARGO_PKG_VERSION"));
        let resident = oxkeeper_host::process::resident_bytes("self").map(u64::cast_signed);
        let metrics = [
            ("build_info", "The version of the operator.", vec![(version, 1)]),
            (
                "leader",
                "Whether this operator holds the Lease.",
                one(self.is_leader.load(Relaxed).into()),
            ),
            ("resident_memory_bytes", "The memory in use.", resident.map(one).unwrap_or_default()),
            ("watch_errors_total", "Failed watches.", one(self.watch_errors.load(Relaxed))),
            ("reconciles_total", "Reconciliations of a cluster.", each(|it| one(it.reconciles))),
            ("reconcile_errors_total", "Failed steps and actions.", each(|it| one(it.errors))),
            (
                "last_reconcile_timestamp_seconds",
                "When the status of a cluster was last brought up to date.",
                each(|it| one(it.last_reconcile)),
            ),
            ("actions_total", "Completed actions.", each(actions)),
            ("cluster_health", "The current health of a cluster.", each(health)),
            ("cluster_condition", "The current conditions of a cluster.", each(conditions)),
        ];
        for (name, help, series) in metrics {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let name = format!("oxkeeper_operator_{name}");
            writeln!(f, "# HELP {name} {help}\n# TYPE {name} {kind}")?;
            for (labels, value) in series {
                let labels = if labels.is_empty() { labels } else { format!("{{{labels}}}") };
                writeln!(f, "{name}{labels} {value}")?;
            }
        }
        Ok(())
    }
}

fn one(value: i64) -> Series {
    vec![(String::new(), value)]
}

fn actions(cluster: &ClusterMetrics) -> Series {
    cluster.actions.iter().map(|(action, count)| (format!(",action={action:?}"), *count)).collect()
}

fn health(cluster: &ClusterMetrics) -> Series {
    cluster.status.iter().map(|status| (format!(",health={:?}", status.health), 1)).collect()
}

fn conditions(cluster: &ClusterMetrics) -> Series {
    let series = |Condition { kind, status, reason, .. }: &Condition| {
        (format!(",condition={kind:?},status={status:?},reason={reason:?}"), 1)
    };
    // With the summaries, each failure would raise a second alert.
    let all = cluster.status.iter().flat_map(|status| &status.conditions);
    all.filter(|it| !SUMMARIES.contains(&it.kind.as_str())).map(series).collect()
}
