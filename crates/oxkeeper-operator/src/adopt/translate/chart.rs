//! Translates a release of Oxkeeper's own chart, whose values are nearly a spec already.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_operator_core::api::Cluster;
use oxkeeper_operator_core::{read, render};
use serde_json::{Value, json};

use super::{Draft, live};
use crate::objects::text;

/// The user of Oxkeeper's image.
const USER: u32 = 1000;

/// The fields that the API server adds to a pod template, with their values as JSON.
const API_DEFAULTS: [(&str, &str); 10] = [
    ("apiVersion", r#""v1""#),
    ("defaultMode", "420"),
    ("divisor", r#""0""#),
    ("dnsPolicy", r#""ClusterFirst""#),
    ("protocol", r#""TCP""#),
    ("restartPolicy", r#""Always""#),
    ("schedulerName", r#""default-scheduler""#),
    ("scheme", r#""HTTP""#),
    ("successThreshold", "1"),
    ("terminationMessagePath", r#""/dev/termination-log""#),
];

/// The fields and list items in which a running pod of the chart may differ from the operator's.
const IRRELEVANT: [&str; 9] = [
    "backup-identity",
    "kubectl.kubernetes.io/default-container",
    "kubectl.kubernetes.io/restartedAt",
    "OXKEEPER_POD_COUNT_FILE",
    "oxkeeper-pod-count",
    "restore",
    "--servers",
    "serviceAccount",
    "terminationMessagePolicy",
];

/// Parts of the paths that only the operator's pods need to have.
const ADDED_BY_OPERATOR: [&str; 7] = [
    ".labelSelector.matchExpressions.",
    ".oxkeeper.internal/",
    ".oxkeeper-members.",
    ".env.OXKEEPER_",
    ".env.POD_NAME.",
    ".env.TMPDIR.",
    ".env.ZK_SUPER_PASSWORD.",
];

pub fn translate(draft: &mut Draft<'_>) {
    let found = draft.found;
    let mut values = found.own_release().map_or(json!({}), |release| release["config"].clone());
    if found.own_release().is_none() && draft.args.values.is_none() {
        draft.refuse("Helm has no record of its values. Pass the chart's values with --values.");
    }
    let had_console = values["console"]["enabled"] == true;
    json_patch::merge(&mut values, draft.values);
    if had_console && values["console"]["enabled"] != true {
        draft.warn(format!(
            "The operator does not take over the release's console. Delete the Deployment \
             {}-console, and the Service and NetworkPolicy of that name.",
            found.name()
        ));
    }
    if values["scaling"]["enabled"] == true {
        draft.set(json!({"layout": {"passwordSecret": values["scaling"]["passwordSecret"]}}));
    }
    // The draft has the resources and ids of the running pods. `backup.restore` has done its work.
    let obsolete = json!({
        "scaling": null, "fullnameOverride": null, "global": null, "resources": null,
        "storage": {"retention": null}, "backup": {"restore": null}, "podSecurityContext": null,
    });
    json_patch::merge(&mut values, &obsolete);
    live::user(draft, USER);
    draft.set(values);
    draft.set_image(text(&found.container()["image"]));

    if let Some(Value::Array(flags)) = draft.spec.pointer_mut("/server/extraFlags") {
        let offset = |flag: &Value| text(flag).strip_prefix("--myid_offset=")?.parse::<u32>().ok();
        let first_id = flags.iter().find_map(offset);
        flags.retain(|flag| offset(flag).is_none() && !text(flag).starts_with("--reconfig="));
        if first_id.is_some() {
            draft.set(json!({"layout": {"myidOffset": first_id}}));
        }
    }
    let release = &found.set["metadata"]["labels"]["app.kubernetes.io/instance"];
    if release != found.name() {
        draft.set(json!({"podLabels": {"app.kubernetes.io/instance": release}}));
    }
}

/// Returns the draft's revision if the running pods are as the draft describes them.
pub fn running_revision(draft: &mut Draft<'_>) -> Option<String> {
    let cluster = Cluster::from_object(&draft.resource()).ok()?;
    let set = &draft.found.set;
    let rendered = render::stateful_set(&cluster, &read::stateful_set(&cluster, set).shape);
    let [running, wanted] = [set, &rendered].map(|set| leaves("", &set["spec"]["template"]));
    let is_from_operator = |path: &str| {
        !running.contains_key(path) && ADDED_BY_OPERATOR.iter().any(|part| path.contains(part))
    };
    // These ids are those of the running pods, whatever the template asks for.
    let is_live = |path: &str| {
        let field = path.strip_prefix(".spec.securityContext.").unwrap_or_default();
        live::IDS.contains(&field) && draft.values["layout"][field].is_null()
    };
    let differences: BTreeSet<_> = (running.keys().chain(wanted.keys()))
        .filter(|path| running.get(*path) != wanted.get(*path) && !is_from_operator(path))
        .filter(|path| !is_live(path))
        .map(|path| path.trim_start_matches('.'))
        .collect();
    // The running pods have these resources already, so they need no restart for them.
    live::resources(draft);
    if !differences.is_empty() {
        let reason = format!(
            "The pod template differs from the chart's values in {}. Describe the difference with \
             --values.",
            Vec::from_iter(differences).join(", ")
        );
        draft.leave_out("template-changes", &reason);
        return None;
    }
    let cluster = Cluster::from_object(&draft.resource()).ok()?;
    read::goal(&cluster).ok().filter(|_| draft.is_rolled_out()).map(|goal| goal.revision)
}

/// Returns the scalars in `value` by their paths. List items go by their names, if they have any.
fn leaves(path: &str, value: &Value) -> BTreeMap<String, String> {
    let name_of_item = |index: usize, item: &Value| {
        let flag = text(item).split('=').next().filter(|flag| flag.starts_with("--"));
        item["name"].as_str().or(flag).map_or(index.to_string(), str::to_owned)
    };
    let children: Vec<(String, &Value)> = match value {
        Value::Object(fields) => fields.iter().map(|(name, field)| (name.clone(), field)).collect(),
        Value::Array(list) => (0..).zip(list).map(|(n, it)| (name_of_item(n, it), it)).collect(),
        // The API server omits empty values.
        _ if value.is_null() || *value == "" || *value == false => Vec::new(),
        _ => return [(path.to_owned(), value.to_string())].into(),
    };
    let relevant = children.into_iter().filter(|(name, child)| {
        !IRRELEVANT.contains(&name.as_str()) && !API_DEFAULTS.contains(&(name, &child.to_string()))
    });
    relevant.flat_map(|(name, child)| leaves(&format!("{path}.{name}"), child)).collect()
}
