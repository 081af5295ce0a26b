//! Converts between `spec.resources` and the resources of a container.
//!
//! As in Helm, each omitted quantity keeps its default. Helm removes a default with `null`, which
//! `kubectl apply` drops, so a spec does that with an empty string.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};
use serde_json::{Value, json};

/// The quantities below `requests` and `limits`.
type Groups = BTreeMap<String, BTreeMap<String, Value>>;

const DEFAULTS: [(&str, &str, &str); 3] =
    [("limits", "memory", "1Gi"), ("requests", "cpu", "500m"), ("requests", "memory", "1Gi")];

pub(super) fn defaults() -> Value {
    for_container(Groups::new())
}

fn for_container(mut groups: Groups) -> Value {
    for (group, name, quantity) in DEFAULTS {
        groups.entry(group.into()).or_default().entry(name.into()).or_insert(quantity.into());
    }
    groups.retain(|_, group| {
        group.retain(|_, quantity| !quantity.is_null() && *quantity != "");
        !group.is_empty()
    });
    json!(groups)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(spec: D) -> Result<Value, D::Error> {
    Groups::deserialize(spec).map(for_container)
}

pub(super) fn serialize<S: Serializer>(container: &Value, spec: S) -> Result<S::Ok, S::Error> {
    let groups = Option::<Groups>::deserialize(container).map_err(ser::Error::custom)?;
    let mut groups = groups.unwrap_or_default();
    for (group, name, _) in DEFAULTS {
        groups.entry(group.into()).or_default().entry(name.into()).or_insert("".into());
    }
    groups.serialize(spec)
}
