//! Applies `spec.podTemplate`, and undoes the changes that would endanger a member's data.

use std::path::Path;

use serde_json::{Value, json};

use super::{RESTORE_CONTAINER, Renderer, SERVER_CONTAINER};
use crate::json::{find, items, merged, text};

impl Renderer<'_> {
    /// Returns the patched template. The operator's containers keep their commands, their data
    /// volumes and the members file.
    pub(super) fn patched(&self, original: Value) -> Value {
        let patch = &self.spec.pod_template;
        if !patch.is_object() {
            return original;
        }
        let mut template = merged(original.clone(), patch.clone());
        for (list, name) in
            [("containers", SERVER_CONTAINER), ("initContainers", RESTORE_CONTAINER)]
        {
            let [before, after] =
                [&original, &template].map(|pod| find(&pod["spec"][list], "name", name));
            let repair = match (before, after) {
                (Some(before), Some(after)) => self.container_repair(before, after),
                (Some(before), None) => before.clone(),
                // A patch of the restore container applies only while that container exists.
                (None, Some(_)) => json!({"name": name, "$patch": "delete"}),
                (None, None) => continue,
            };
            template = merged(template, json!({"spec": {list: [repair]}}));
        }
        // The StatefulSet controller itself replaces a volume that has the name of a claim.
        let volumes: Value = self.data_inputs().volumes.into_iter().map(replacement).collect();
        merged(template, json!({"spec": {"volumes": volumes}}))
    }

    /// Returns the patch that gives a container its protected fields back.
    fn container_repair(&self, before: &Value, after: &Value) -> Value {
        let required = self.data_inputs();
        let others = items(&after["volumeMounts"]).iter().filter(|mount| {
            let path = mount_path(mount);
            !self.hides_data(path) && required.mounts.iter().all(|ours| mount_path(ours) != path)
        });
        let mut mounts = vec![json!({"$patch": "replace"})];
        mounts.extend(required.mounts.iter().chain(others).cloned());
        let env = required.variables.iter();
        let env = env.map(|(name, value)| replacement(json!({"name": name, "value": value})));
        json!({
            "name": before["name"],
            "command": before["command"],
            "args": null,
            "env": env.collect::<Value>(),
            "volumeMounts": mounts,
        })
    }

    /// Whether a volume at `path` would cover snapshots or logs.
    fn hides_data(&self, path: &Path) -> bool {
        let names = &self.names;
        let is_on_claim = path.starts_with(&names.data_mount) || path.starts_with(&names.log_mount);
        let overlaps = |dir: &String| path.starts_with(dir) || Path::new(dir).starts_with(path);
        is_on_claim && (overlaps(&names.data_dir) || overlaps(&names.data_log_dir))
    }
}

fn mount_path(mount: &Value) -> &Path {
    Path::new(text(&mount["mountPath"]))
}

/// Marks an object in a patch, so that it replaces its counterpart instead of being merged.
fn replacement(mut object: Value) -> Value {
    object["$patch"] = json!("replace");
    object
}
