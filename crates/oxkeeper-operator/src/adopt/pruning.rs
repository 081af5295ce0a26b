//! Keeps Helm, Argo CD and Flux from deleting adopted objects that have left their manifests.

use oxkeeper_operator_core::render::HELM_POLICY_ANNOTATION;
use serde_json::{Map, Value};

use crate::objects::text;

/// Argo CD's annotations, with the options that keep an object and its application in sync.
const ARGO_OPTIONS: [(&str, &[&str]); 2] = [
    ("argocd.argoproj.io/sync-options", &["Prune=false", "Delete=false"]),
    ("argocd.argoproj.io/compare-options", &["IgnoreExtraneous"]),
];
const ARGO_TRACKING: &str = "argocd.argoproj.io/tracking-id";

/// Returns the merge patch for the annotations of `object` that protects it.
pub fn protection(object: &Value) -> Map<String, Value> {
    let (metadata, mut patch) = (&object["metadata"], Map::new());
    let annotations = &metadata["annotations"];
    if annotations["meta.helm.sh/release-name"].is_string() {
        // `helm upgrade` then does not delete the object. `helm uninstall` reads this annotation
        // only from the release record, so the printed steps remove that record.
        patch.insert(HELM_POLICY_ANNOTATION.into(), "keep".into());
    }
    if metadata["labels"]["kustomize.toolkit.fluxcd.io/name"].is_string() {
        patch.insert("kustomize.toolkit.fluxcd.io/prune".into(), "disabled".into());
    }
    if annotations[ARGO_TRACKING].is_string() {
        patch.insert(ARGO_TRACKING.into(), Value::Null);
    }
    // Argo CD can also track by any label, so an object does not show whether it is tracked.
    for (annotation, needed) in ARGO_OPTIONS {
        let is_kept = |option: &&str| {
            let name = option.split('=').next();
            !option.is_empty() && needed.iter().all(|it| it.split('=').next() != name)
        };
        let present = text(&annotations[annotation]).split(',').map(str::trim);
        let options = Vec::from_iter(present.filter(is_kept).chain(needed.iter().copied()));
        patch.insert(annotation.into(), options.join(",").into());
    }
    patch
}
