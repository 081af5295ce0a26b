//! Keeps the user's labels and annotations on the claims and the members file, which the operator
//! does not apply as a whole.
//!
//! This follows the action of a pass, because a write to the members file would disturb its lock.

use oxkeeper_operator_core::render::UserMetadata;
use serde_json::Value;

use super::observe::Pass;
use super::worker::Worker;
use crate::context::EventType;
use crate::objects::{Kind, name_of};

/// Returns the patch that `object` needs, with its kind, name and UID.
pub fn patch(wanted: &UserMetadata, object: &Value) -> Option<Value> {
    let mut patch = wanted.patch(object)?;
    for field in ["apiVersion", "kind"] {
        patch[field] = object[field].clone();
    }
    for field in ["name", "uid"] {
        patch["metadata"][field] = object["metadata"][field].clone();
    }
    Some(patch)
}

impl Worker {
    /// Sends the patches of a pass. A failure is announced once, and the next pass tries again.
    pub async fn keep_metadata(&mut self, pass: &Pass) {
        let mut failure = None;
        for patch in &pass.metadata_patches {
            let result = self.objects.patch(Kind::of(patch), name_of(patch), patch).await;
            failure = result.err().filter(|error| !error.is_stale()).map(|error| error.to_string());
            if failure.is_some() {
                self.metrics.errors += 1;
                break;
            }
        }
        if let Some(message) = failure.as_ref().filter(|_| failure != self.memory.metadata_failure)
        {
            self.context.event(&pass.object, EventType::Warning, "MetadataFailed", message).await;
        }
        self.memory.metadata_failure = failure;
    }
}
