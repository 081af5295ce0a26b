//! Tells a manual change of a pod from the work of a webhook or of another operator release.

use serde_json::Value;

use super::pod::{bootstrap, flag, template};
use crate::api::Cluster;
use crate::json::{find, items, text};
use crate::model::Shape;
use crate::render::{self, RENDERING_ANNOTATION};

/// Returns the template from which the operator meant `pod` to be made.
///
/// Returns `None` if it cannot be reproduced, because the spec or the operator's release differs.
pub fn intended_template(cluster: &Cluster, pod: &Value) -> Option<Value> {
    let members = flag(pod, "--servers").and_then(|it| it.parse().ok());
    let members = members.unwrap_or(cluster.spec.replicas);
    let (template, bootstrap) = (template(cluster, pod), bootstrap(pod));
    let shape = Shape { pods: members, members, template, bootstrap };
    let intended = render::stateful_set(cluster, &shape)["spec"]["template"].take();
    let [ours, its] =
        [&intended, pod].map(|it| &it["metadata"]["annotations"][RENDERING_ANNOTATION]);
    (ours == its).then_some(intended)
}

/// Whether the image or the resources of a container were changed after the pod's creation.
///
/// A later writer has an entry of its own in `managedFields`, and a webhook has none. Resources
/// count only if kubectl wrote them, because an autoscaler would resize each new pod again.
pub fn is_edited_in_place(pod: &Value, intended: &Value) -> bool {
    items(&intended["spec"]["containers"]).iter().any(|wanted| {
        let live = find(&pod["spec"]["containers"], "name", text(&wanted["name"]));
        let key = format!(r#"k:{{"name":{}}}"#, wanted["name"]);
        items(&pod["metadata"]["managedFields"]).iter().any(|writer| {
            let written = &writer["fieldsV1"]["f:spec"]["f:containers"][&key];
            let is_creator = writer["operation"] == "Update" && written["."].is_object();
            let has_changed = |field: &str| {
                written[format!("f:{field}")].is_object()
                    && live.is_some_and(|live| live[field] != wanted[field])
            };
            let is_kubectl = text(&writer["manager"]).starts_with("kubectl");
            !is_creator && (has_changed("image") || (is_kubectl && has_changed("resources")))
        })
    })
}
