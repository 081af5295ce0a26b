//! Reads and combines Kubernetes objects as JSON. No function panics on an unexpected type.

use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use crate::api::StringMap;

/// Returns the text of a string, or an empty text for any other value.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the items of a list, or no items for any other value.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the item of a list whose field `key` has this text.
pub fn find<'a>(list: &'a Value, key: &str, text: &str) -> Option<&'a Value> {
    items(list).iter().find(|item| item[key] == text)
}

/// Formats a value for a flag or a variable. A string has no quotes.
pub fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Whether a value is null, or an empty string, list or object.
pub fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Returns 16 hexadecimal digits that identify a value, whatever the order of its fields.
pub fn digest(mut value: Value) -> String {
    value.sort_all_objects();
    Sha256::digest(value.to_string()).iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

/// Whether an object or a template has all of these labels.
pub fn has_labels(object: &Value, labels: &StringMap) -> bool {
    labels.iter().all(|(key, value)| object["metadata"]["labels"][key] == *value)
}

/// Removes the empty fields of an object. Nested objects are left as they are.
pub fn compact(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| !is_empty(value));
    }
    object
}

/// Applies a strategic merge patch.
///
/// Objects are merged, and null removes a field. The lists of a pod that have a merge key are
/// merged by it, with new items at the end, and other lists are replaced. The directives
/// `$patch: delete` and `$patch: replace` are supported.
pub fn merged(base: Value, patch: Value) -> Value {
    let Value::Object(mut patch) = patch else { return patch };
    let directive = patch.shift_remove("$patch").unwrap_or_default();
    let mut fields = match base {
        Value::Object(fields) if directive != "replace" => fields,
        _ => Map::new(),
    };
    for (name, change) in patch {
        if change.is_null() || change["$patch"] == "delete" {
            fields.shift_remove(&name);
            continue;
        }
        let key = merge_key(&name);
        let field = fields.entry(name).or_insert(Value::Null);
        *field = match (key, change) {
            (Some(key), Value::Array(changes)) => merged_list(items(field), changes, key).into(),
            (_, change) => merged(field.take(), change),
        };
    }
    fields.into()
}

fn merged_list(base: &[Value], mut changes: Vec<Value>, key: &str) -> Vec<Value> {
    let replaces_list = |item: &Value| item["$patch"] == "replace" && item[key].is_null();
    let mut list = if changes.iter().any(replaces_list) { Vec::new() } else { base.to_vec() };
    changes.retain(|item| !replaces_list(item));
    let mut added = Vec::new();
    for change in changes {
        if change["$patch"] == "delete" {
            list.retain(|item| item[key] != change[key]);
        } else if let Some(item) = list.iter_mut().find(|item| item[key] == change[key]) {
            *item = merged(item.take(), change);
        } else {
            added.push(merged(Value::Null, change));
        }
    }
    list.extend(added);
    list
}

/// Returns the field that identifies the items of one of a pod's lists.
fn merge_key(list: &str) -> Option<&'static str> {
    match list {
        "containers" | "initContainers" | "env" | "volumes" | "imagePullSecrets" => Some("name"),
        "volumeMounts" => Some("mountPath"),
        "ports" => Some("containerPort"),
        "topologySpreadConstraints" => Some("topologyKey"),
        _ => None,
    }
}
