#![allow(clippy::disallowed_methods, reason = "these tests compare and rewrite generated files")]

use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::{Value, json};

use super::{crds, reference, schema};
use crate::api::{Cluster, ClusterSpec};

const COMMAND: &str = "UPDATE=1 cargo test -p oxkeeper-operator-core";

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

fn assert_generated(path: &str, expected: &str) {
    let file = in_repository(path);
    if env::var_os("UPDATE").is_some() {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, expected).unwrap();
    }
    assert!(fs::read_to_string(file).unwrap() == expected, "{path} is outdated. Run {COMMAND}");
}

fn read(spec: Value) -> Result<ClusterSpec, String> {
    Cluster::from_object(&json!({"metadata": {"name": "zk"}, "spec": spec})).map(|it| it.spec)
}

#[test]
fn generated_files_are_current() {
    let crds = crds();
    for crd in &crds {
        let name = crd["spec"]["names"]["plural"].as_str().unwrap();
        let yaml = serde_saphyr::to_string(crd).unwrap();
        assert_eq!(&serde_saphyr::from_str::<Value>(&yaml).unwrap(), crd);
        let text = format!(
            "# Generated from crates/oxkeeper-operator-core/src/api by `{COMMAND}`.\n{yaml}"
        );
        assert_generated(&format!("deploy/helm/oxkeeper-operator/crds/{name}.yaml"), &text);
    }
    assert_generated("docs/operator/reference.md", &reference::page(&crds));
}

#[test]
fn spec_has_the_fields_and_defaults_of_the_chart() {
    let values = fs::read_to_string(in_repository("deploy/helm/oxkeeper/values.yaml")).unwrap();
    let mut values: Value = serde_saphyr::from_str(&values).unwrap();
    let spec = ClusterSpec::default();
    let differences = json!({
        "fullnameOverride": null,
        "scaling": null,
        "podSecurityContext": null,
        "storage": {
            "retention": null,
            "data": {"labels": {}, "annotations": {}},
            "log": {"labels": {}, "annotations": {}},
        },
        "commonLabels": {},
        "commonAnnotations": {},
        "image": {"repository": ""},
        "server": {"config": {}},
        "adopt": false,
        "paused": false,
        "rebalanceClients": false,
        "podTemplate": {},
        "layout": spec.layout,
    });
    schema::merge(&mut values, &differences);
    assert_eq!(json!(spec), values);
}

#[test]
fn schema_has_the_defaults_of_the_types() {
    fn defaults(node: &Value) -> Value {
        let Some(fields) = node["properties"].as_object() else { return node["default"].clone() };
        let fields = fields.iter().map(|(name, field)| (name, defaults(field)));
        fields.filter(|(_, default)| !default.is_null()).collect()
    }
    let root = &crds()[0]["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let mut spec = defaults(&root["properties"]["spec"]);
    spec["image"]["repository"] = "".into();
    assert_eq!(spec, json!(ClusterSpec::default()));
}

#[test]
fn partly_given_objects_keep_their_other_defaults() {
    let given = json!({
        "resources": {"requests": {"cpu": 0.1}},
        "probes": {"liveness": {"periodSeconds": 1}},
        "storage": {"log": {"storageClass": "fast"}},
    });
    let mut expected = json!(ClusterSpec::default());
    schema::merge(&mut expected, &given);
    assert_eq!(json!(read(given).unwrap()), expected);
}

#[test]
fn removed_memory_limit_stays_removed() {
    let spec = read(json!({"resources": {"limits": {"memory": ""}}})).unwrap();
    assert_eq!(spec.resources, json!({"requests": {"cpu": "500m", "memory": "1Gi"}}));
    assert_eq!(read(json!(spec)).unwrap(), spec);
}

#[test]
fn retention_can_be_zero_without_quotes() {
    assert_eq!(read(json!({"backup": {"retention": 0}})).unwrap().backup.retention, "0");
}

#[test]
fn error_names_the_invalid_field() {
    let error = read(json!({"replicas": 3, "ports": {"client": "x"}})).unwrap_err();
    assert!(error.starts_with("spec.ports is invalid"), "{error}");
}

#[test]
fn a_resource_that_no_operator_has_seen_is_behind_its_generation() {
    for crd in crds() {
        let status =
            &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"];
        assert_eq!(status["default"], json!({"observedGeneration": -1}));
        assert!(status["properties"]["conditions"].is_object());
    }
}
