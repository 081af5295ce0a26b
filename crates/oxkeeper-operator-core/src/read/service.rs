//! Reads where a Service leads.

use serde::Deserialize;
use serde_json::Value;

use crate::api::StringMap;
use crate::json::{has_labels, items};

/// Whether one of a Service's EndpointSlices sends connections to this port of `pod`.
pub fn has_endpoint(slices: &[Value], pod: &Value, port: u16) -> bool {
    let has_port = |slice: &&Value| items(&slice["ports"]).iter().any(|it| it["port"] == port);
    slices.iter().filter(has_port).flat_map(|slice| items(&slice["endpoints"])).any(|endpoint| {
        endpoint["targetRef"]["name"] == pod["metadata"]["name"]
            && endpoint["conditions"]["ready"] != false
    })
}

/// Whether the selector of `service` matches `pod`.
pub fn selects(service: &Value, pod: &Value) -> bool {
    StringMap::deserialize(&service["spec"]["selector"]).is_ok_and(|it| has_labels(pod, &it))
}
