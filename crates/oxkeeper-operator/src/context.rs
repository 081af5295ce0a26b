//! The state that all controllers share, and the publishing of events.

use jiff::Timestamp;
use kube::Client;
pub use kube::runtime::events::EventType;
use oxkeeper_operator_core::model::Seconds;
use serde_json::{Value, json};

use crate::metrics::Metrics;
use crate::objects::{Kind, MANAGER, Objects, name_of, text};

/// The longest message that the API server accepts in an event, in bytes.
const MAX_NOTE: usize = 1024;

/// The state that all controllers share.
pub struct Context {
    pub client: Client,
    /// The namespace in which the operator runs.
    pub namespace: String,
    /// The name of the operator's pod.
    pub identity: String,
    pub metrics: Metrics,
}

impl Context {
    pub fn objects(&self, namespace: &str) -> Objects {
        Objects::new(&self.client, namespace)
    }

    /// Logs a message, and publishes it as an event of `object`. A failure is only logged.
    ///
    /// kube's recorder is not used, because it merges events that differ only in their message.
    pub async fn event(&self, object: &Value, severity: EventType, reason: &str, message: &str) {
        let (Kind(api_version, kind), name) = (Kind::of(object), name_of(object));
        let namespace = text(&object["metadata"]["namespace"]);
        let line = format!("{kind} {namespace}/{name}: {}", message.replace(char::is_control, " "));
        match severity {
            EventType::Normal => tracing::info!(reason, "{line}"),
            EventType::Warning => tracing::warn!(reason, "{line}"),
        }
        let now = Timestamp::now();
        let prefix = name[..name.floor_char_boundary(200)].trim_end_matches(['-', '.']);
        let event = json!({
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            // `kubectl get events` sorts by name.
            "metadata": {"name": format!("{prefix}.{:x}", now.as_microsecond())},
            "eventTime": format!("{now:.6}"),
            "type": if severity == EventType::Normal { "Normal" } else { "Warning" },
            "action": reason,
            "reason": reason,
            "note": message[..message.floor_char_boundary(MAX_NOTE)],
            "regarding": {
                "apiVersion": api_version,
                "kind": kind,
                "namespace": namespace,
                "name": name,
                "uid": object["metadata"]["uid"],
            },
            "reportingController": MANAGER,
            "reportingInstance": self.identity,
        });
        if let Err(error) = self.objects(namespace).create(&event).await {
            tracing::warn!("{error}");
        }
    }
}

/// Returns the time of the wall clock.
pub fn now() -> Seconds {
    Timestamp::now().as_second()
}
