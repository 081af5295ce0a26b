//! Reads a StatefulSet, and compares its immutable fields with the spec.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::pod::{bootstrap, flag, is_foreign, template};
use super::{identity, is_deleting, requested};
use crate::api::Cluster;
use crate::json::{compact, is_empty, items, text};
use crate::model::{Difference, Shape, StatefulSet};
use crate::render::{MANAGED_BY_LABEL, Names, OPERATOR, UserMetadata, claim_templates};

/// Reads the cluster's StatefulSet. Detecting [`Difference::Mutable`] is left to the caller.
pub fn stateful_set(cluster: &Cluster, object: &Value) -> StatefulSet {
    let (metadata, spec) = (&object["metadata"], &object["spec"]);
    let pod = &spec["template"];
    let pods = spec["replicas"].as_u64().and_then(|pods| pods.try_into().ok()).unwrap_or(1);
    // In the chart, the flag keeps the first number of members after the ensemble was scaled.
    let servers = flag(pod, "--servers").filter(|_| !is_foreign(pod));
    let observed = object["status"]["observedGeneration"].as_i64();
    StatefulSet {
        identity: identity(object),
        is_managed: metadata["labels"][MANAGED_BY_LABEL] == OPERATOR,
        is_deleting: is_deleting(object),
        is_observed: observed >= metadata["generation"].as_i64(),
        shape: Shape {
            pods,
            members: servers.and_then(|servers| servers.parse().ok()).unwrap_or(pods),
            template: template(cluster, pod),
            bootstrap: bootstrap(pod),
        },
        difference: match layout_problem(&Names::of(cluster), spec) {
            Some(problem) => Difference::Layout(problem),
            None if can_be_updated(cluster, spec) => Difference::None,
            None => Difference::Immutable,
        },
    }
}

fn layout_problem(names: &Names, spec: &Value) -> Option<String> {
    let compare = |field: &str, wanted: Value, found: Value| {
        (wanted != found).then(|| {
            format!("The StatefulSet has {found}, but {wanted} follows from spec.layout.{field}.")
        })
    };
    let directory = |field: &str, wanted: &str, name: &str| {
        compare(field, json!(wanted), json!(flag(&spec["template"], name)?))
    };
    let claims = items(&spec["volumeClaimTemplates"]).iter();
    let claims: BTreeSet<_> = claims.map(|claim| text(&claim["metadata"]["name"])).collect();
    let claim_fields = "dataClaim, spec.layout.logClaim and spec.storage.log.enabled";
    compare("selector", json!({"matchLabels": names.selector}), compact(spec["selector"].clone()))
        .or(compare("headlessService", json!(names.headless_service), spec["serviceName"].clone()))
        .or(compare(claim_fields, json!(BTreeSet::from_iter(&names.claims)), json!(claims)))
        .or(directory("dataDir", &names.data_dir, "--data_dir"))
        .or(directory("dataLogDir", &names.data_log_dir, "--data_log_dir"))
}

/// Whether the API server would accept the rendered spec in place of this one.
fn can_be_updated(cluster: &Cluster, spec: &Value) -> bool {
    let claims = items(&spec["volumeClaimTemplates"]);
    let matches = |(found, wanted): (&Value, Value)| {
        let fields = ["/metadata/name", "/spec/storageClassName", "/spec/accessModes"];
        requested(found) == requested(&wanted)
            && UserMetadata::recorded_in(found) == UserMetadata::recorded_in(&wanted)
            && fields.iter().all(|field| found.pointer(field) == wanted.pointer(field))
    };
    let has_extras = |claim: &Value| {
        let fields = ["/metadata/labels", "/metadata/annotations", "/spec/selector"];
        fields.iter().filter_map(|field| claim.pointer(field)).any(|value| !is_empty(value))
    };
    spec["podManagementPolicy"] == "Parallel"
        && claims.iter().zip(claim_templates(cluster)).all(matches)
        // On the operator's own set, extras come from a webhook, which would add them again.
        && !(is_foreign(&spec["template"]) && claims.iter().any(has_extras))
}
