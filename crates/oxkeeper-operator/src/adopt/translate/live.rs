//! Corrects a draft by the running pods and the real claims.
//!
//! A StatefulSet's templates are only requests. A platform assigns user ids, and users resize pods
//! and expand or replace claims without changing a template.

use oxkeeper_operator_core::quantity;
use serde_json::{Value, json};

use super::Draft;
use crate::adopt::installation::{named, server_of, string_map};
use crate::objects::{items, name_of, text};

/// The fields of a security context that `layout` has too.
pub const IDS: [&str; 3] = ["runAsUser", "runAsGroup", "fsGroup"];

/// Returns the value that all of `values` have, if there is one.
fn common<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Option<T> {
    let first = values.next()?;
    values.all(|value| value == first).then_some(first)
}

/// Keeps the ids with which the servers run. The platform may refuse others, and not every kind of
/// volume honors `fsGroup`. `image_user` applies if nothing names a user.
pub fn user(draft: &mut Draft<'_>, image_user: u32) {
    let found = draft.found;
    let ids_of = |pod: &Value| {
        let server = server_of(&pod["spec"]);
        let status = named(&pod["status"]["containerStatuses"], text(&server["name"]));
        let reported = &status["user"]["linux"];
        let [user, group, fs_group] = IDS.map(|field| {
            [server, &pod["spec"]].iter().find_map(|it| it["securityContext"][field].as_u64())
        });
        let user = user.or(reported["uid"].as_u64()).unwrap_or(image_user.into());
        let group = group.or(reported["gid"].as_u64()).unwrap_or(0);
        [user, group, fs_group.unwrap_or(group)]
    };
    let template = found.pods.is_empty().then_some(&found.set["spec"]["template"]);
    let all: Vec<_> = found.pods.iter().chain(template).map(ids_of).collect();
    for (index, field) in IDS.into_iter().enumerate() {
        match draft.values["layout"][field].as_u64().or(common(all.iter().map(|ids| ids[index]))) {
            Some(id) => draft.set(json!({"layout": {field: id}})),
            None => draft.refuse(format!(
                "Its pods differ in their user or groups. Finish their rollout, or set \
                 layout.{field} with --values."
            )),
        }
    }
    if draft.spec["layout"]["runAsUser"] == 0 {
        draft.warn("The servers keep running as root, which owns their files.");
    }
}

/// Takes the resources of the running servers, which may have been resized in place.
pub fn resources(draft: &mut Draft<'_>) {
    let running = draft.found.pods.iter().map(|pod| &server_of(&pod["spec"])["resources"]);
    let is_resized = running.clone().any(|it| *it != draft.found.container()["resources"]);
    match common(running) {
        _ if !is_resized => {}
        Some(resources) => draft.set(json!({"resources": resources})),
        None => draft.warn("The pods differ in their resources. The spec has the template's."),
    }
}

/// Refuses settings of the template with which a server does not run, and names injected containers.
pub fn check_pods(draft: &mut Draft<'_>) {
    let found = draft.found;
    let settings = |container: &Value| {
        let is_setting = |name: &str| name.starts_with("ZOO_") || name.ends_with("JVMFLAGS");
        let variables = items(&container["env"]).iter();
        Vec::from_iter(variables.filter(|it| is_setting(text(&it["name"]))).cloned())
    };
    let differs = |pod: &&Value| settings(server_of(&pod["spec"])) != settings(found.container());
    if let Some(pod) = found.pods.iter().find(differs).map(name_of) {
        let reason = format!(
            "{pod} runs with other variables than the pod template, which is translated. Finish \
             or undo the rollout."
        );
        draft.leave_out("pod-variables", &reason);
    }
    let containers = found.pods.iter().flat_map(|pod| items(&pod["spec"]["containers"]));
    let mut names = containers.map(|container| text(&container["name"]));
    if let Some(name) = names.find(|name| named(&found.pod_spec()["containers"], name).is_null()) {
        draft.warn(format!(
            "The container {name} is not in the pod template. New pods have it only if it is \
             injected again."
        ));
    }
}

/// Makes future claims like the members' present ones, unless `--values` asks for something new.
pub fn claims(draft: &mut Draft<'_>) {
    let found = draft.found;
    for role in ["data", "log"] {
        let name = text(&draft.spec["layout"][format!("{role}Claim")]).to_owned();
        let templates = items(&found.set["spec"]["volumeClaimTemplates"]);
        let Some(template) = templates.iter().find(|it| name_of(it) == name) else { continue };
        metadata(draft, role, template);
        let prefix = format!("{name}-");
        let is_its = |claim: &&Value| {
            name_of(claim).strip_prefix(&prefix).is_some_and(|pod| found.is_member(pod))
        };
        let claims: Vec<_> = found.claims.iter().filter(is_its).collect();
        if claims.is_empty() {
            continue;
        }
        size(draft, role, &claims);
        for (field, path) in
            [("storageClass", "/spec/storageClassName"), ("accessMode", "/spec/accessModes/0")]
        {
            let of = |claim: &Value| claim.pointer(path).map_or("", text).to_owned();
            let given = draft.values["storage"][role][field].as_str();
            if given.is_some_and(|given| given != of(template)) {
                continue;
            }
            let real = common(claims.iter().map(|claim| of(claim)));
            if real.is_none() {
                draft.warn(format!(
                    "The {role} claims differ, so storage.{role}.{field} is left at its default."
                ));
            }
            draft.set(json!({"storage": {role: {field: real.filter(|it| !it.is_empty())}}}));
        }
    }
}

/// Takes the largest size, because each member must hold all the data.
fn size(draft: &mut Draft<'_>, role: &str, claims: &[&Value]) {
    let requests = claims.iter().map(|claim| &claim["spec"]["resources"]["requests"]["storage"]);
    let bytes = |size: &Value| quantity::parse(text(size));
    let given = bytes(&draft.values["storage"][role]["size"]);
    let Some(largest) = requests.clone().filter_map(bytes).chain(given).max() else { return };
    let size = quantity::format(largest);
    draft.set(json!({"storage": {role: {"size": size}}}));
    for (claim, request) in claims.iter().zip(requests) {
        let (name, capacity) = (name_of(claim), bytes(&claim["status"]["capacity"]["storage"]));
        if bytes(request) < Some(largest) {
            draft.warn(format!("The operator expands the claim {name} to {size}."));
        } else if capacity.is_some_and(|capacity| capacity < largest) {
            draft.warn(format!(
                "The claim {name} has not reached its {size}. The cluster is not Healthy until then."
            ));
        }
    }
}

/// Keeps the labels and annotations of a claim template, by which backup tools select volumes.
fn metadata(draft: &mut Draft<'_>, role: &str, template: &Value) {
    let selector = draft.found.selector_labels();
    for map in ["labels", "annotations"] {
        let mut entries = string_map(&template["metadata"][map]);
        // Pravega's finalizer deletes the claims that have the label `uid`.
        entries.retain(|key, _| {
            !selector.contains_key(key)
                && !["uid", "helm.sh/chart"].contains(&key.as_str())
                && !key.starts_with("app.kubernetes.io/")
        });
        if !entries.is_empty() && draft.values["storage"][role].get(map).is_none() {
            draft.set(json!({"storage": {role: {map: entries}}}));
        }
    }
}
