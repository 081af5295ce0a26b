//! Generates the CustomResourceDefinitions.
//!
//! The Rust types provide the fields, defaults and descriptions. The chart's `values.schema.json`
//! provides the patterns and ranges. The rest is in one YAML file for each resource, next to this
//! one. After a change, run `UPDATE=1 cargo test -p oxkeeper-operator-core` to rewrite the generated files.

#[cfg(test)]
mod reference;
mod schema;
#[cfg(test)]
mod tests;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{
    ClusterSpec, ClusterStatus, GROUP, StringMap, TaskReport, TaskSpec, VERSION, ZnodeSpec,
    ZnodeStatus,
};

const CHART_SCHEMA: &str = include_str!("../../../../../deploy/helm/oxkeeper/values.schema.json");

/// The contents of a resource's YAML file. Paths are relative to the spec.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Definition {
    kind: String,
    short_name: String,
    description: String,
    /// The columns of `kubectl get`.
    columns: Vec<Value>,
    /// Maps a path to the path of the chart's values whose limits apply to it.
    chart_values: StringMap,
    /// Maps a path to further keywords of its schema. `null` removes a keyword.
    fields: Map<String, Value>,
    /// Maps a message to a CEL rule for the spec. The message starts with the path of a field.
    rules: Map<String, Value>,
    /// Maps a message to a CEL rule for the whole resource.
    object_rules: Map<String, Value>,
}

/// Returns the definitions of `OxkeeperCluster`, `OxkeeperTask` and `OxkeeperZnode`.
pub fn crds() -> Vec<Value> {
    vec![
        crd::<ClusterSpec, ClusterStatus>(include_str!("cluster.yaml")),
        crd::<TaskSpec, TaskReport>(include_str!("task.yaml")),
        crd::<ZnodeSpec, ZnodeStatus>(include_str!("znode.yaml")),
    ]
}

fn crd<Spec: JsonSchema, Status: JsonSchema>(yaml: &str) -> Value {
    let definition: Definition = serde_saphyr::from_str(yaml).expect("a test parses this file");
    let mut root = json!({
        "description": definition.description,
        "type": "object",
        "required": ["spec"],
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {"type": "object"},
            "spec": spec_schema::<Spec>(&definition),
            "status": schema::of_status::<Status>(),
        },
    });
    if !definition.object_rules.is_empty() {
        root["x-kubernetes-validations"] = definition.object_rules.iter().map(validation).collect();
    }
    let singular = definition.kind.to_lowercase();
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{singular}s.{GROUP}")},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {
                "kind": definition.kind,
                "singular": singular,
                "plural": format!("{singular}s"),
                "shortNames": [definition.short_name],
                "categories": ["oxkeeper"],
            },
            "versions": [{
                "name": VERSION,
                "served": true,
                "storage": true,
                // There is no scale subresource, because an autoscaler must not change a quorum.
                "subresources": {"status": {}},
                "additionalPrinterColumns": definition.columns,
                "schema": {"openAPIV3Schema": root},
            }],
        },
    })
}

fn spec_schema<Spec: JsonSchema>(definition: &Definition) -> Value {
    let mut spec = schema::of_spec::<Spec>();
    let mut chart: Value = serde_json::from_str(CHART_SCHEMA).expect("a test parses this file");
    for (path, values) in &definition.chart_values {
        schema::copy_limits(schema::field(&mut chart, values), schema::field(&mut spec, path));
    }
    for (path, keywords) in &definition.fields {
        schema::merge(schema::field(&mut spec, path), keywords);
    }
    // A rule on a nested object would also be checked against that object's default, `{}`.
    spec["x-kubernetes-validations"] = definition.rules.iter().map(validation).collect();
    spec
}

fn validation((message, rule): (&String, &Value)) -> Value {
    let mut validation = json!({"message": message, "rule": rule});
    match message.split([' ', ',']).next() {
        // The API server accepts no path to the rule's own object, or into the metadata.
        None | Some("spec") => {}
        Some("metadata.name") => validation["fieldPath"] = ".metadata".into(),
        Some(field) => validation["fieldPath"] = format!(".{field}").into(),
    }
    if rule.as_str().is_some_and(|rule| rule.contains("oldSelf.hasValue()")) {
        validation["optionalOldSelf"] = true.into();
    }
    validation
}
