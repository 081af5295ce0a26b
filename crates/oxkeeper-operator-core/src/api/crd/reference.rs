//! Writes the manual's field reference from the definitions.

use serde_json::Value;

const INTRODUCTION: &str = "# Resource reference

<!-- Generated from crates/oxkeeper-operator-core/src/api by `UPDATE=1 cargo test -p oxkeeper-operator-core`. -->

All resources are namespaced, and have `apiVersion: oxkeeper.internal/v1alpha1`. `kubectl get oxkeeper` lists them, and
`kubectl explain oxc.spec.tls` describes a field. A field that you omit keeps its default, also if you set others in the same
object. An empty string means that a field is not set. NAME stands for the name of the cluster.
";

pub fn page(crds: &[Value]) -> String {
    INTRODUCTION.to_owned() + &crds.iter().map(resource).collect::<String>()
}

fn resource(crd: &Value) -> String {
    let names = &crd["spec"]["names"];
    let root = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let (spec, status) = (&root["properties"]["spec"], &root["properties"]["status"]);
    let mut section = format!(
        "\n## {}\n\n{} The short name is `{}`.\n",
        text(&names["kind"]),
        text(&root["description"]),
        text(&names["shortNames"][0]),
    );
    section += "\n| field of `spec` | type | default | meaning |\n|---|---|---|---|\n";
    for [path, kind, default, meaning] in rows("", spec) {
        section += &format!("| `{path}` | {kind} | {default} | {meaning} |\n");
    }
    section += "\nThe API server refuses these changes:\n\n";
    for rule in [spec, root].into_iter().flat_map(|node| list(&node["x-kubernetes-validations"])) {
        if text(&rule["rule"]).contains("oldSelf") && rule["optionalOldSelf"].is_null() {
            let (field, rest) = text(&rule["message"]).split_once(' ').unwrap();
            section += &format!("- `{}` {rest}.\n", field.trim_start_matches("spec."));
        }
    }
    section += "\n| field of `status` | meaning |\n|---|---|\n";
    for [path, _, _, meaning] in rows("", status) {
        if !path.starts_with("conditions[]") {
            section += &format!("| `{path}` | {meaning} |\n");
        }
    }
    section
}

/// Returns the path, type, default and description of each documented field below `node`.
fn rows(prefix: &str, node: &Value) -> Vec<[String; 4]> {
    let mut all = Vec::new();
    for (name, field) in node["properties"].as_object().into_iter().flatten() {
        let Some(description) = field["description"].as_str() else { continue };
        let default = match field["default"].to_string().trim_matches('"') {
            _ if list(&node["required"]).any(|required| required == name) => "required".to_owned(),
            _ if field["properties"].is_object() => String::new(),
            "" | "null" | "[]" | "{}" => String::new(),
            default => format!("`{default}`"),
        };
        all.push([format!("{prefix}{name}"), kind(field), default, description.to_owned()]);
        all.extend(rows(&format!("{prefix}{name}."), field));
        all.extend(rows(&format!("{prefix}{name}[]."), &field["items"]));
    }
    all
}

fn kind(field: &Value) -> String {
    let choices = list(&field["enum"]).map(text).filter(|choice| !choice.is_empty());
    let choices: Vec<_> = choices.map(|choice| format!("`{choice}`")).collect();
    match field["type"].as_str() {
        _ if !choices.is_empty() => choices.join(", "),
        _ if field["additionalProperties"]["type"] == "string" => "map of strings".to_owned(),
        Some("array") => format!("list of {}s", kind(&field["items"])),
        other => other.unwrap_or("string").to_owned(),
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
