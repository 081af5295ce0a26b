//! Compares the StatefulSet with the spec, and changes it.
//!
//! Its spec is replaced as a whole. Applying it would keep the containers and the volumes that
//! another tool had added before an adoption.

use hyper::StatusCode;
use kube::api::{DeleteParams, PropagationPolicy};
use oxkeeper_operator_core::api::Cluster;
use oxkeeper_operator_core::model::{Difference, Identity, Shape, StatefulSet};
use oxkeeper_operator_core::{read, render};
use serde_json::Value;

use super::worker::Worker;
use crate::error::{Error, Result};
use crate::objects::{CLUSTER, STATEFUL_SET, fingerprint, items, only};
use crate::ownership::ensure_not_orphaned;

const IMMUTABLE_FIELDS: [&str; 5] = [
    "selector",
    "serviceName",
    "volumeClaimTemplates",
    "podManagementPolicy",
    "revisionHistoryLimit",
];

impl Worker {
    /// Reads the StatefulSet. If it or the spec has changed, a dry run shows whether they differ.
    pub async fn examine_set(&mut self, cluster: &Cluster, live: &Value) -> Result<StatefulSet> {
        ensure_not_orphaned(&self.objects, live, &render::owner_reference(cluster)).await?;
        let mut set = read::stateful_set(cluster, live);
        if !set.is_managed || !matches!(set.difference, Difference::None | Difference::Mutable) {
            return Ok(set);
        }
        let rendered = render::stateful_set(cluster, &set.shape);
        let state = Some(fingerprint(&(&rendered, content(live))));
        if self.memory.matching_set != state {
            let mut trial = replacement(live, &rendered);
            // A change of its status must not make the dry run fail.
            trial["metadata"]["resourceVersion"] = Value::Null;
            match self.objects.dry_run().replace(&trial).await {
                Ok(result) if content(&result) == content(live) => self.memory.matching_set = state,
                Err(error @ Error::Unanswered { .. }) => return Err(error),
                // If the dry run was refused, the real update reports why.
                _ => {}
            }
        }
        let is_match = self.memory.matching_set == state;
        set.difference = if is_match { Difference::None } else { Difference::Mutable };
        Ok(set)
    }

    /// Replaces the StatefulSet `live` unless it has changed, or creates one.
    pub async fn store_set(
        &mut self,
        cluster: &Cluster,
        live: Option<&Value>,
        shape: &Shape,
    ) -> Result<()> {
        let rendered = render::stateful_set(cluster, shape);
        let stored = match live {
            Some(live) => self.objects.replace(&replacement(live, &rendered)).await?,
            None => self.objects.create(&rendered).await?,
        };
        self.memory.matching_set = Some(fingerprint(&(&rendered, content(&stored))));
        Ok(())
    }

    /// Fails if the API server would refuse a new StatefulSet once the current one is gone.
    pub async fn try_successor(&self, cluster: &Cluster, shape: &Shape) -> Result<()> {
        match self.objects.dry_run().create(&render::stateful_set(cluster, shape)).await {
            // The name is checked last, after validation and admission.
            Err(error) if !error.is(StatusCode::CONFLICT) => Err(error),
            _ => Ok(()),
        }
    }

    /// Deletes the StatefulSet unless it has changed, and keeps its pods.
    pub async fn orphan_set(&self, set: &Identity) -> Result<()> {
        let propagation_policy = Some(PropagationPolicy::Orphan);
        let params = DeleteParams { propagation_policy, ..only(&set.uid, Some(&set.version)) };
        self.objects.delete(STATEFUL_SET, &set.name, &params).await
    }
}

/// Returns the parts of a StatefulSet that the operator writes.
fn content(set: &Value) -> [&Value; 4] {
    let metadata = &set["metadata"];
    [&set["spec"], &metadata["labels"], &metadata["annotations"], &metadata["ownerReferences"]]
}

/// Returns `rendered` with the immutable fields and the foreign metadata of `live`.
fn replacement(live: &Value, rendered: &Value) -> Value {
    let mut set = rendered.clone();
    for field in IMMUTABLE_FIELDS {
        set["spec"][field] = live["spec"][field].clone();
    }
    let (old, new) = (&live["metadata"], &rendered["metadata"]);
    set["metadata"] = old.clone();
    set = render::UserMetadata::recorded_in(rendered).applied_to(set);
    for map in ["labels", "annotations"] {
        for (key, value) in new[map].as_object().into_iter().flatten() {
            set["metadata"][map][key] = value.clone();
        }
    }
    let foreign = items(&old["ownerReferences"]).iter().filter(|owner| owner["kind"] != CLUSTER.1);
    set["metadata"]["ownerReferences"] =
        foreign.chain(items(&new["ownerReferences"])).cloned().collect();
    set
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_replacement_keeps_foreign_metadata_and_immutable_fields() {
        let owners = |uid| json!([{"kind": CLUSTER.1, "uid": uid}]);
        let live = json!({
            "metadata": {"resourceVersion": "7", "labels": {"team": "a"}, "ownerReferences": owners("old")},
            "spec": {"serviceName": "old", "template": {"old": true}},
        });
        let rendered = json!({
            "metadata": {"labels": {"app": "zk"}, "ownerReferences": owners("new")},
            "spec": {"serviceName": "new", "template": {"new": true}},
        });
        let set = replacement(&live, &rendered);
        assert_eq!(set["metadata"]["resourceVersion"], "7");
        assert_eq!(set["metadata"]["labels"], json!({"team": "a", "app": "zk"}));
        assert_eq!(set["metadata"]["ownerReferences"], owners("new"));
        assert_eq!(set["spec"]["serviceName"], "old");
        assert_eq!(set["spec"]["template"], rendered["spec"]["template"]);
    }
}
