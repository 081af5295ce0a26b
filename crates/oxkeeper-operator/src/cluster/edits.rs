//! Finds the pods that were edited, or were made from an edited StatefulSet.
//!
//! A pod's spec includes the changes of webhooks, which its successor would get too. The operator
//! therefore compares the pod's ControllerRevision, which holds the template before those changes.

use std::collections::HashMap;

use oxkeeper_operator_core::api::Cluster;
use oxkeeper_operator_core::model::{Difference, EDITED, Observation, Ordinal};
use oxkeeper_operator_core::read;
use serde_json::{Value, json};

use super::worker::Worker;
use crate::error::{Error, Result};
use crate::objects::{Kind, name_of, text};

const REVISION: Kind = Kind("apps/v1", "ControllerRevision");

/// For each pod, the last ControllerRevision that was examined, and whether it was edited.
pub type Verdicts = HashMap<Ordinal, (String, bool)>;

impl Worker {
    /// Gives each edited pod the revision [`EDITED`]. `pods` has the order of `seen.pods`.
    pub async fn mark_edited(
        &mut self,
        cluster: &Cluster,
        set: &Value,
        pods: &[Value],
        seen: &mut Observation,
    ) {
        let Some(found) = seen.set.as_ref().filter(|set| set.is_managed) else { return };
        let is_settled = found.is_observed && found.difference == Difference::None;
        for (pod, object) in seen.pods.iter_mut().zip(pods) {
            let Some(intended) = read::intended_template(cluster, object) else { continue };
            let origin = text(&object["metadata"]["labels"]["controller-revision-hash"]);
            // Replacing a pod of the current template would change nothing, and never end.
            let is_current = is_settled && set["status"]["updateRevision"] == origin;
            let verdict = match self.memory.edits.get(&pod.ordinal) {
                _ if is_current || origin.is_empty() => Ok(false),
                Some((name, verdict)) if name == origin => Ok(*verdict),
                _ => self.differs(set, origin, &intended).await,
            };
            match &verdict {
                Ok(verdict) => self.memory.edits.extend([(pod.ordinal, (origin.into(), *verdict))]),
                Err(error) => {
                    tracing::warn!("{} was not checked for edits. {error}", name_of(object))
                }
            }
            if verdict.unwrap_or(false) || read::is_edited_in_place(object, &intended) {
                EDITED.clone_into(&mut pod.template.revision);
            }
        }
    }

    /// Whether the pod spec in the ControllerRevision `origin` is not the intended one.
    async fn differs(&self, set: &Value, origin: &str, intended: &Value) -> Result<bool> {
        let Some(revision) = self.objects.get(REVISION, origin).await? else { return Ok(false) };
        let used = &revision["data"]["spec"]["template"];
        let expected = self.admitted(set, intended).await?;
        if used["spec"] == expected {
            return Ok(false);
        }
        // The defaults of Kubernetes, or a webhook for StatefulSets, may have changed since.
        match self.admitted(set, used).await {
            Err(Error::Api { code: 400 | 403 | 422, .. }) => Ok(true),
            result => Ok(result? != expected),
        }
    }

    /// Returns the pod spec that the API server would store if `set` got this template.
    async fn admitted(&self, set: &Value, template: &Value) -> Result<Value> {
        let mut trial = set.clone();
        trial["metadata"]["resourceVersion"] = Value::Null;
        trial["spec"]["template"] =
            json!({"metadata": template["metadata"], "spec": template["spec"]});
        Ok(self.objects.dry_run().replace(&trial).await?["spec"]["template"]["spec"].take())
    }
}
