//! Turns the JSON Schema of a type into the structural schema that Kubernetes requires.

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema};
use serde_json::{Value, json};

/// The maximum length of a string in a spec. The API server estimates the cost of a rule from the
/// largest possible input, and refuses most loops over unbounded fields.
const MAX_LENGTH: usize = 4096;
/// The maximum number of entries in a list or map of a spec, which bounds the cost of its rules.
const MAX_ENTRIES: usize = 128;

/// Returns the schema of a spec, in which the API server fills in the defaults.
pub fn of_spec<T: JsonSchema>() -> Value {
    generate::<T>(|node| {
        // Each field has its own default, which also applies if other fields are given.
        if node.get("properties").is_some() && node.get("default").is_some() {
            node["default"] = json!({});
        }
        let limit = match node["type"].as_str() {
            Some("string") if node["enum"].is_null() => json!({"maxLength": MAX_LENGTH}),
            Some("array") => json!({"maxItems": MAX_ENTRIES}),
            Some("object") if node["additionalProperties"].is_object() => {
                json!({"maxProperties": MAX_ENTRIES})
            }
            _ if node["format"] == "int32" => json!({"maximum": i32::MAX}),
            _ => json!({}),
        };
        merge(node, &limit);
    })
}

/// Returns the schema of a status, which is stored exactly as the operator writes it.
///
/// Until then, its default makes tools that follow kstatus wait. They take a resource without a
/// status to be ready.
pub fn of_status<T: JsonSchema>() -> Value {
    let mut schema = generate::<T>(|node| merge(node, &json!({"default": null})));
    schema["default"] = json!({"observedGeneration": -1});
    schema
}

fn generate<T: JsonSchema>(adjust: fn(&mut Value)) -> Value {
    let transform = RecursiveTransform(move |schema: &mut Schema| {
        let mut node = Value::Object(std::mem::take(schema.ensure_object()));
        make_structural(&mut node);
        adjust(&mut node);
        *schema = node.try_into().expect("an object is a schema");
    });
    let settings = SchemaSettings::draft07().with_transform(transform);
    let generator = settings.with(|settings| settings.inline_subschemas = true).into_generator();
    generator.into_root_schema_for::<T>().to_value()
}

fn make_structural(node: &mut Value) {
    let kind = if let Some(variants) = node["oneOf"].as_array() {
        let names: Vec<_> = variants.iter().map(|variant| &variant["const"]).collect();
        json!({"type": "string", "enum": names, "oneOf": null})
    } else if node["type"].is_null() {
        // A `Value` holds a Kubernetes structure, which the operator passes on.
        json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
    } else {
        // An `Option` has a list of its type and "null".
        json!({"type": node["type"].get(0).unwrap_or(&node["type"])})
    };
    merge(node, &kind);
    merge(node, &json!({"$schema": null, "title": null}));
    if matches!(node["format"].as_str(), Some("uint16" | "uint32")) {
        node["format"] = "int32".into();
    }
    if let Some(Value::String(description)) = node.get_mut("description") {
        *description = description.replace('\n', " ");
    }
}

/// Returns the schema of the field at a dotted path. The empty path is the schema itself.
///
/// # Panics
///
/// Panics if there is no such field.
pub fn field<'a>(schema: &'a mut Value, path: &str) -> &'a mut Value {
    path.split_terminator('.').fold(schema, |node, name| {
        node["properties"].get_mut(name).unwrap_or_else(|| panic!("there is no field {path}"))
    })
}

/// Copies the limits of the chart's values to the fields of the same names.
pub fn copy_limits(chart: &Value, node: &mut Value) {
    for keyword in ["enum", "pattern", "minimum", "maximum", "minLength", "maxLength", "required"] {
        if let Some(limit) = chart.get(keyword) {
            node[keyword] = limit.clone();
        }
    }
    for keyword in ["items", "additionalProperties"] {
        if let Some(entry) = node.get_mut(keyword) {
            copy_limits(&chart[keyword], entry);
        }
    }
    if let Some(Value::Object(fields)) = node.get_mut("properties") {
        for (name, field) in fields {
            copy_limits(&chart["properties"][name], field);
        }
    }
}

/// Merges the keywords of `patch` into `node`, and removes those that are `null` in it.
pub fn merge(node: &mut Value, patch: &Value) {
    let (Some(keywords), Some(changes)) = (node.as_object_mut(), patch.as_object()) else {
        *node = patch.clone();
        return;
    };
    for (keyword, change) in changes {
        if change.is_null() {
            keywords.shift_remove(keyword);
        } else {
            merge(keywords.entry(keyword).or_insert(Value::Null), change);
        }
    }
}
