//! Compares the operator's objects with the chart's, for each file in the chart's `ci` directory.
//!
//! The tests in `deploy/tests` keep the snapshots equal to the output of `helm template`.
#![allow(clippy::disallowed_methods, reason = "the tests read the chart's files")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::*;
use crate::model::Difference;

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy");

/// Parts of the paths that the operator may add. Where the chart has them too, they must be equal.
const ADDED: &[&str] = &[
    "/metadata/namespace",
    "/metadata/ownerReferences/",
    "/annotations/oxkeeper.internal/",
    "/annotations/kubectl.kubernetes.io/default-container",
    "/terminationMessagePolicy",
    "/targetPort",
    // In the chart, a change of the scheduling rules would restart the members.
    "/labelSelector/matchExpressions/",
    // The operator's access to the client port, which follows the console's if there is one.
    "/spec/ingress/3/",
    "/spec/ingress/4/",
    // The members file.
    "/oxkeeper-members/",
    "/env/OXKEEPER_MEMBERS_FILE/",
    // The variables for commands in a pod. The chart sets some of them, and only for scaling.
    "/env/ZK_SUPER_PASSWORD/",
    "/env/POD_NAME/",
    "/env/OXKEEPER_CONNECT/",
    "/env/OXKEEPER_ADMIN/",
    "/env/OXKEEPER_CA/",
    "/env/OXKEEPER_CERT/",
    "/env/OXKEEPER_KEY/",
    "/env/TMPDIR/",
    // The snapshots have only the names of the groups of alerts.
    "/rules/",
];

/// Parts of the paths whose values may differ.
const CHANGED: &[&str] = &[
    "/updateStrategy/type",
    // These labels describe a Helm release.
    "/labels/helm.sh/chart",
    "/labels/app.kubernetes.io/version",
    "/labels/app.kubernetes.io/managed-by",
    "/labels/app.kubernetes.io/instance",
    // The snapshots omit the text of the dashboard.
    "-dashboard/data/",
];

/// The objects of a release, with the equivalent cluster and shape.
struct Release {
    objects: Vec<Value>,
    cluster: Cluster,
    shape: Shape,
}

fn yaml(path: &str) -> Vec<Value> {
    let text = fs::read_to_string(format!("{DEPLOY}/{path}")).unwrap();
    // Kubernetes reads YAML 1.1, in which a leading zero means octal.
    serde_saphyr::from_multiple(&text.replace(": 0440", ": 288")).unwrap()
}

fn releases() -> Vec<Release> {
    let files = fs::read_dir(format!("{DEPLOY}/helm/oxkeeper/ci")).unwrap();
    let releases: Vec<_> =
        files.map(|file| release(file.unwrap().file_name().to_str().unwrap())).collect();
    assert!(!releases.is_empty());
    releases
}

fn release(file: &str) -> Release {
    let values = &yaml(&format!("helm/oxkeeper/ci/{file}"))[0];
    let scaling = &values["scaling"];
    let translation = json!({
        "image": {"tag": yaml("helm/oxkeeper/Chart.yaml")[0]["appVersion"]},
        "layout": {"passwordSecret": scaling["passwordSecret"]},
        "scaling": null,
        "fullnameOverride": null,
    });
    let mut cluster = cluster(merged(values.clone(), translation));
    cluster.name = values["fullnameOverride"].as_str().unwrap_or("zk").into();
    let mut shape = shape(&cluster);
    shape.template.reconfig = scaling["enabled"] == true;
    shape.members = scaling["firstMembers"].as_u64().map_or(shape.pods, |first| first as u32);
    cluster.adopted_revision = Some(shape.template.revision.clone());
    let objects = yaml(&format!("tests/snapshots/{}", file.replace("-values", "")));
    Release { objects, cluster, shape }
}

fn key(object: &Value) -> String {
    format!("{}/{}", text(&object["kind"]), text(&object["metadata"]["name"]))
}

/// Returns all values by their paths. An item of a list is addressed by its name, if it has one.
fn flatten(objects: &[Value]) -> BTreeMap<String, &Value> {
    let mut pending: Vec<_> = objects.iter().map(|object| (key(object), object)).collect();
    let mut leaves = BTreeMap::new();
    while let Some((path, value)) = pending.pop() {
        if let Some(fields) = value.as_object().filter(|fields| !fields.is_empty()) {
            pending.extend(fields.iter().map(|(name, field)| (format!("{path}/{name}"), field)));
        } else if items(value).is_empty() {
            assert_eq!(leaves.insert(path.clone(), value), None, "{path} exists twice");
        }
        for (index, item) in items(value).iter().enumerate() {
            let name = item["name"].as_str().map_or(index.to_string(), str::to_owned);
            pending.push((format!("{path}/{name}"), item));
        }
    }
    leaves
}

#[test]
fn the_objects_equal_the_charts_apart_from_the_listed_differences() {
    let mut unused: BTreeSet<_> = ADDED.iter().chain(CHANGED).collect();
    let mut unexpected = BTreeSet::new();
    for Release { objects, cluster, shape } in releases() {
        let mut ours = supporting(&cluster, &shape, "operators");
        ours.push(stateful_set(&cluster, &shape));
        ours.extend(crate::render::console(&cluster, &shape));
        let (ours, charts) = (flatten(&ours), flatten(&objects));
        for path in
            ours.keys().chain(charts.keys()).filter(|path| ours.get(*path) != charts.get(*path))
        {
            let (ours, charts) = (ours.get(path), charts.get(path));
            let mut allowed = ADDED.iter().filter(|_| charts.is_none()).chain(CHANGED);
            match allowed.find(|part| path.contains(**part)) {
                Some(part) => unused.remove(part),
                None => unexpected.insert(format!("{path} is {ours:?} instead of {charts:?}")),
            };
        }
    }
    assert!(unexpected.is_empty(), "{unexpected:#?}");
    assert!(unused.is_empty(), "these differences no longer exist: {unused:?}");
}

#[test]
fn an_adopted_release_is_up_to_date() {
    for Release { objects, cluster, shape } in releases() {
        let set = objects.iter().find(|object| object["kind"] == "StatefulSet").unwrap();
        let set = read::stateful_set(&cluster, set);
        assert_eq!((set.is_managed, set.difference), (false, Difference::None));
        assert_eq!(
            set.shape,
            Shape { members: shape.pods, bootstrap: Bootstrap::default(), ..shape }
        );
    }
}

#[test]
fn every_object_that_can_be_switched_off_is_pruned() {
    let off = json!({"enabled": false});
    let minimal = json!({
        "networkPolicy": off,
        "podDisruptionBudget": off,
        "serviceAccount": {"create": false},
    });
    let minimal = cluster(minimal).spec;
    for Release { objects, cluster, shape } in releases() {
        let cluster = Cluster { spec: minimal.clone(), ..cluster };
        let mut known: Vec<_> = supporting(&cluster, &shape, "operators").iter().map(key).collect();
        let optional = [optional(&cluster), optional_console(&cluster)].concat();
        known.extend(optional.iter().map(|(_, kind, name)| format!("{kind}/{name}")));
        for object in objects.iter().filter(|object| object["kind"] != "StatefulSet") {
            assert!(known.contains(&key(object)), "{}", key(object));
        }
    }
}
