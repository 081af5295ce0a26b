//! The labels and annotations that a user chooses for a cluster's objects and claims.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::labels;
use crate::api::{Cluster, GROUP, StringMap};
use crate::json::{compact, is_empty, merged, text};

/// The annotation that records an object's [`UserMetadata`]. It tells an entry that has left the
/// spec from one that another tool has added.
pub const APPLIED: &str = "oxkeeper.internal/user-metadata";

/// The labels and annotations of one object that come from the spec.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UserMetadata {
    labels: StringMap,
    annotations: StringMap,
}

impl UserMetadata {
    /// Returns the entries for any object but a claim.
    pub fn common(cluster: &Cluster) -> UserMetadata {
        UserMetadata::with(cluster, &StringMap::new(), &StringMap::new())
    }

    /// Returns the entries for a claim of the data volume (0) or the log volume (1).
    pub fn of_claim(cluster: &Cluster, volume: usize) -> UserMetadata {
        let storage = &cluster.spec.storage;
        let volume = if volume == 0 { &storage.data } else { &storage.log.volume };
        UserMetadata::with(cluster, &volume.labels, &volume.annotations)
    }

    /// Adds to the common entries, and leaves out the keys that the operator sets.
    fn with(
        cluster: &Cluster,
        more_labels: &StringMap,
        more_annotations: &StringMap,
    ) -> UserMetadata {
        let combine = |common: &StringMap, more: &StringMap, own: Value| {
            let is_free = |key: &str| own[key].is_null() && key.split('/').next() != Some(GROUP);
            common.clone().into_iter().chain(more.clone()).filter(|(key, _)| is_free(key)).collect()
        };
        UserMetadata {
            labels: combine(&cluster.spec.common_labels, more_labels, labels(cluster)),
            annotations: combine(&cluster.spec.common_annotations, more_annotations, Value::Null),
        }
    }

    /// Returns the entries that were last applied to `object`.
    pub fn recorded_in(object: &Value) -> UserMetadata {
        serde_json::from_str(text(&object["metadata"]["annotations"][APPLIED])).unwrap_or_default()
    }

    /// Returns the merge patch that gives `object` these entries in place of the earlier ones, or
    /// `None` if it needs no change.
    pub fn patch(&self, object: &Value) -> Option<Value> {
        let changes = |map: &str, old: &StringMap, new: &StringMap| -> Value {
            let entries = old.keys().chain(new.keys()).map(|key| (key, json!(new.get(key))));
            entries.filter(|(key, value)| object["metadata"][map][key] != *value).collect()
        };
        let old = UserMetadata::recorded_in(object);
        let mut metadata = json!({
            "labels": changes("labels", &old.labels, &self.labels),
            "annotations": changes("annotations", &old.annotations, &self.annotations),
        });
        if old != *self {
            let record = (*self != UserMetadata::default()).then(|| json!(self).to_string());
            metadata["annotations"][APPLIED] = json!(record);
        }
        let metadata = compact(metadata);
        (!is_empty(&metadata)).then(|| json!({"metadata": metadata}))
    }

    /// Returns `object` after [`UserMetadata::patch`].
    pub fn applied_to(&self, object: Value) -> Value {
        let patch = self.patch(&object).unwrap_or_else(|| json!({}));
        merged(object, patch)
    }
}
