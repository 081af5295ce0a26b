//! The objects for the Prometheus operator and Grafana.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Value, json};

use super::{CONFIG_MAP, Kind, POD_MONITOR, PROMETHEUS_RULE, Renderer, SERVICE_MONITOR};
use crate::json::{digest, items, merged, text};

/// The annotation that names the subdirectory into which Grafana's sidecar writes a dashboard.
const DIRECTORY_ANNOTATION: &str = "k8s-sidecar-target-directory";
/// The chart's dashboard, which is written for an ensemble named `zk`.
const DASHBOARD: &str = include_str!("../../../../deploy/helm/oxkeeper/files/dashboard.json");

/// The chart's alerts, which are written for an ensemble named `zk`.
static RULES: LazyLock<Value> = LazyLock::new(|| {
    serde_saphyr::from_str(include_str!("../../../../deploy/helm/oxkeeper/files/rules.yaml"))
        .expect("the chart's rules are valid YAML")
});

impl Renderer<'_> {
    pub(super) fn monitoring(&self) -> Vec<Value> {
        let (spec, name) = (self.spec, &self.cluster.name);
        let mut objects = Vec::new();
        let mut add = |kind: Kind, name: &str, labels: &BTreeMap<String, String>, fields: Value| {
            let labeled = merged(fields, json!({"metadata": {"labels": labels}}));
            objects.push(self.object(kind, name, labeled));
        };
        if spec.pod_monitor.enabled {
            let fields = json!({"spec": {
                "jobLabel": "app",
                "selector": self.selector(),
                "podMetricsEndpoints": [self.endpoint(&spec.pod_monitor.interval)],
            }});
            add(POD_MONITOR, name, &spec.pod_monitor.labels, fields);
        }
        if spec.service_monitor.enabled {
            let fields = json!({"spec": {
                "jobLabel": "app",
                "selector": {"matchLabels": {"monitoring": name}},
                "endpoints": [self.endpoint(&spec.service_monitor.interval)],
            }});
            add(SERVICE_MONITOR, name, &spec.service_monitor.labels, fields);
        }
        if spec.prometheus_rule.enabled {
            let fields = json!({"spec": {"groups": self.rule_groups()}});
            add(PROMETHEUS_RULE, name, &spec.prometheus_rule.labels, fields);
        }
        if spec.dashboard.enabled {
            add(CONFIG_MAP, &self.names.dashboard, &spec.dashboard.labels, self.dashboard());
        }
        objects
    }

    /// Returns the fields of the dashboard's ConfigMap. Grafana's sidecar collects the dashboards
    /// of all namespaces, so their paths, titles and uids must differ.
    fn dashboard(&self) -> Value {
        let (namespace, name) = (&self.cluster.namespace, &self.cluster.name);
        let id = format!("{namespace}/{name}");
        let identity =
            format!(r#""title": "Oxkeeper {id}", "uid": "oxkeeper-{}","#, digest(json!(id)));
        let current = json!({"text": namespace, "value": namespace});
        let variable = format!(r#""name": "namespace", "current": {current},"#);
        let dashboard = DASHBOARD
            .replace(r#""zk""#, &json!(name).to_string())
            .replace(r#""title": "Oxkeeper","#, &identity)
            .replace(r#""name": "namespace","#, &variable);
        let directory = self.spec.common_annotations.get(DIRECTORY_ANNOTATION).unwrap_or(namespace);
        json!({
            "metadata": {"annotations": {DIRECTORY_ANNOTATION: directory}},
            "data": {format!("{name}.json"): dashboard},
        })
    }

    fn endpoint(&self, interval: &str) -> Value {
        let (names, name) = (&self.names, &self.cluster.name);
        let mut endpoint = json!({"port": "metrics", "path": "/metrics", "interval": interval});
        // The alerts expect the cluster's name as the job, also with an adopted selector.
        if names.selector.get("app") != Some(name) {
            endpoint["relabelings"] =
                json!([{"action": "replace", "targetLabel": "job", "replacement": name}]);
        }
        if self.requires_tls() {
            let ca = match self.spec.tls.trust_bundle.as_str() {
                "" => json!({"secret": {"name": names.tls_secret, "key": "ca.crt"}}),
                bundle => json!({"configMap": {"name": bundle, "key": "ca.crt"}}),
            };
            let host = format!("{}.{}.svc", names.client_service, self.cluster.namespace);
            endpoint["scheme"] = json!("https");
            endpoint["tlsConfig"] = json!({"serverName": host, "ca": ca});
        }
        endpoint
    }

    fn rule_groups(&self) -> Vec<Value> {
        let mut groups = items(&RULES["groups"]).to_vec();
        if self.spec.backup.url.is_empty() {
            groups.retain(|group| group["name"] != "zookeeper-backup");
        }
        for rule in groups.iter_mut().filter_map(|group| group["rules"].as_array_mut()).flatten() {
            self.adapt_rule(rule);
        }
        groups
    }

    fn adapt_rule(&self, rule: &mut Value) {
        let (name, url) = (&self.cluster.name, &self.spec.prometheus_rule.runbook_url);
        let claims = format!("({})-{name}-", self.names.claims.join("|"));
        let query = text(&rule["expr"]).replace("job=\"zk\"", &format!("job=\"{name}\""));
        rule["expr"] = json!(query.replace("(datadir|logdir)-zk-", &claims));
        // The label tells the alerts of two clusters in one namespace apart.
        if name != "zk" && rule["labels"].is_object() {
            rule["labels"]["job"] = json!(name);
        }
        let heading = text(&rule["annotations"]["runbook"]).split('"').nth(1);
        if let Some(heading) = heading.filter(|_| !url.is_empty()) {
            let anchor = heading.to_lowercase().replace(' ', "-");
            rule["annotations"]["runbook_url"] = json!(format!("{url}#{anchor}"));
        }
    }
}
