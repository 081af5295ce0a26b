//! Decides whether an object belongs to one of the operator's resources, and takes it back.
//!
//! Kinds and names decide, because a restored resource has a new UID. Its restored objects have
//! either no owner or a reference to the old UID.

use oxkeeper_operator_core::render::MANAGED_BY_LABEL;
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::objects::{CLUSTER, Kind, MANAGER, Objects, items, name_of, text};

/// How an object relates to one resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// The resource owns it.
    Own,
    /// An earlier resource of the same kind and name owns it, so Kubernetes is about to delete it.
    Stale,
    /// It has the operator's label, and none of the operator's resources owns it.
    Orphaned,
    /// Another of the operator's resources owns it.
    Taken,
    /// The operator has not written it.
    Foreign,
}

impl Ownership {
    /// Relates `object` to the resource that the owner reference `owner` names.
    pub fn of(object: &Value, owner: &Value) -> Ownership {
        match owners(object).iter().find(|it| it["apiVersion"] == CLUSTER.0) {
            Some(it) if it["uid"] == owner["uid"] => Self::Own,
            Some(it) if it["kind"] == owner["kind"] && it["name"] == owner["name"] => Self::Stale,
            Some(_) => Self::Taken,
            None if object["metadata"]["labels"][MANAGED_BY_LABEL] == MANAGER => Self::Orphaned,
            None => Self::Foreign,
        }
    }
}

fn owners(object: &Value) -> &[Value] {
    items(&object["metadata"]["ownerReferences"])
}

/// Fails if `object` has lost its `owner` because that has been deleted since it was read.
/// Writing the owner reference again would make Kubernetes delete the object.
pub async fn ensure_not_orphaned(objects: &Objects, object: &Value, owner: &Value) -> Result<()> {
    if Ownership::of(object, owner) != Ownership::Own {
        let kind = Kind::of(owner);
        let current = objects.get(kind, text(&owner["name"])).await?.unwrap_or_default();
        let metadata = &current["metadata"];
        if metadata["uid"] != owner["uid"] || metadata["deletionTimestamp"].is_string() {
            return Err(Error::Outdated(format!("The {} has been deleted.", kind.1)));
        }
    }
    Ok(())
}

/// Gives `object` the owner reference `owner` in place of a stale one, and returns the result.
/// A server-side apply would keep both references, and the API server refuses two controllers.
pub async fn take_back(objects: &Objects, object: Value, owner: &Value) -> Result<Value> {
    if Ownership::of(&object, owner) == Ownership::Own {
        return Ok(object);
    }
    ensure_not_orphaned(objects, &object, owner).await?;
    let others = owners(&object).iter().filter(|it| it["apiVersion"] != CLUSTER.0);
    let patch = json!({"metadata": {
        "resourceVersion": object["metadata"]["resourceVersion"],
        "ownerReferences": Vec::from_iter(others.chain([owner])),
    }});
    objects.patch(Kind::of(&object), name_of(&object), &patch).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_objects_are_recognized_and_those_of_others_are_not() {
        let owner = |kind, name, uid| json!({"apiVersion": CLUSTER.0, "kind": kind, "name": name, "uid": uid});
        let own = owner(CLUSTER.1, "zk", "new");
        for (owners, manager, expected) in [
            (json!([own]), MANAGER, Ownership::Own),
            (json!([owner(CLUSTER.1, "zk", "old")]), MANAGER, Ownership::Stale),
            (json!([owner(CLUSTER.1, "other", "old")]), MANAGER, Ownership::Taken),
            (json!([owner("OxkeeperZnode", "zk", "old")]), MANAGER, Ownership::Taken),
            (Value::Null, MANAGER, Ownership::Orphaned),
            (Value::Null, "Helm", Ownership::Foreign),
        ] {
            let metadata =
                json!({"ownerReferences": owners, "labels": {MANAGED_BY_LABEL: manager}});
            assert_eq!(Ownership::of(&json!({"metadata": metadata}), &own), expected);
        }
    }
}
