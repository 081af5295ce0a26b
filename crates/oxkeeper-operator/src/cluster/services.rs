//! Computes the condition `ServicesReady`. The operator asks the pods directly, so their answers do
//! not show whether clients can reach them.

use oxkeeper_operator_core::api::Cluster;
use oxkeeper_operator_core::model::{Check, Observation, Pod, Seconds};
use oxkeeper_operator_core::read;
use oxkeeper_operator_core::render::Names;
use serde_json::Value;

use crate::error::Result;
use crate::objects::{Kind, Objects};

const SERVICE: Kind = Kind("v1", "Service");
const SLICE: Kind = Kind("discovery.k8s.io/v1", "EndpointSlice");
/// The time that Kubernetes gets to list a ready pod among the endpoints.
const PUBLISHING_TIME: Seconds = 15;

/// Returns a failed check if a Service leads to no member, or to another pod, and notes in `seen` if
/// clients cannot connect. `pods` has the order of `seen.pods`.
pub async fn check(
    objects: &Objects,
    cluster: &Cluster,
    seen: &mut Observation,
    pods: &[Value],
    now: Seconds,
) -> Option<Check> {
    let is_due = |pod: &Pod| {
        !pod.is_deleting && pod.ready_since.is_some_and(|since| since + PUBLISHING_TIME <= now)
    };
    if !seen.set.as_ref()?.is_managed || !seen.pods.iter().any(is_due) {
        return None;
    }
    let names = Names::of(cluster);
    for name in [&names.client_service, &names.headless_service] {
        if leads_to(objects, name, pods, cluster.spec.ports.client).await.is_ok_and(|it| !it) {
            let message = format!(
                "The Service {name} leads to no member, although some are ready. If this lasts, run \
                 `kubectl describe service {name}`, and check whether another tool changes it."
            );
            seen.is_client_service_empty = *name == names.client_service;
            return Some(Check::fail("NoEndpoints", message));
        }
    }
    let message = format!(
        "The pod {} has the labels that select this cluster's members, so the Services send clients \
         there. Change the labels of that pod.",
        seen.unrelated_pod.as_ref()?
    );
    Some(Check::fail("SelectorInUse", message))
}

async fn leads_to(objects: &Objects, name: &str, pods: &[Value], port: u16) -> Result<bool> {
    let slices = objects.list(SLICE, &format!("kubernetes.io/service-name={name}")).await;
    if let Some(slices) = slices.ok().filter(|slices| !slices.is_empty()) {
        return Ok(pods.iter().any(|pod| read::has_endpoint(&slices, pod, port)));
    }
    // The Service is missing, new or without a selector, or the Role does not cover its slices.
    let service = objects.get(SERVICE, name).await?.unwrap_or_default();
    Ok(pods.iter().any(|pod| read::selects(&service, pod)))
}
