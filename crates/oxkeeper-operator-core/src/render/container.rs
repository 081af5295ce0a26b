//! The parts that the server, the restore container, the verification job and the console share.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{MEMBERS_KEY, PASSWORD_KEY, Renderer};
use crate::json::{compact, merged, unquoted};

/// The user and group id of the image, and the default of the ids in `spec.layout`.
const IMAGE_ID: u32 = 1000;

const MEMBERS_VOLUME: &str = "oxkeeper-members";
const MEMBERS_DIR: &str = "/etc/oxkeeper-members";

/// The variables and files of one container. Each feature adds those that it needs.
#[derive(Default)]
pub(super) struct Inputs {
    /// Variables with `valueFrom`. They come first, so that the others can refer to them.
    pub references: Vec<Value>,
    pub variables: BTreeMap<String, String>,
    /// System properties, which only the server reads.
    pub properties: BTreeMap<String, String>,
    pub env_from: Vec<Value>,
    pub mounts: Vec<Value>,
    pub volumes: Vec<Value>,
}

impl Inputs {
    pub fn variable(&mut self, name: &str, value: impl ToString) {
        self.variables.insert(name.to_owned(), value.to_string());
    }

    pub fn property(&mut self, name: &str, value: impl ToString) {
        self.properties.insert(name.to_owned(), value.to_string());
    }

    pub fn mount_writable(&mut self, name: &str, path: &str, source: Value) {
        self.mounts.push(json!({"name": name, "mountPath": path}));
        self.volumes.push(merged(source, json!({"name": name})));
    }

    pub fn mount_read_only(&mut self, name: &str, path: &str, source: Value) {
        self.mounts.push(json!({"name": name, "mountPath": path, "readOnly": true}));
        self.volumes.push(merged(source, json!({"name": name})));
    }
}

impl Renderer<'_> {
    /// Returns the claims and the members file, which each container that writes data needs.
    pub(super) fn data_inputs(&self) -> Inputs {
        let claims = self.names.claims.iter().zip([&self.names.data_mount, &self.names.log_mount]);
        let mounts = claims.map(|(name, path)| json!({"name": name, "mountPath": path}));
        let mut inputs = Inputs { mounts: mounts.collect(), ..Inputs::default() };
        let source = json!({"configMap": {"name": self.names.members_file}});
        inputs.mount_read_only(MEMBERS_VOLUME, MEMBERS_DIR, source);
        inputs.variable("OXKEEPER_MEMBERS_FILE", format!("{MEMBERS_DIR}/{MEMBERS_KEY}"));
        inputs
    }

    /// Gives a container the super user's password.
    pub(super) fn add_password(&self, inputs: &mut Inputs) {
        let password =
            json!({"secretKeyRef": {"name": self.names.password_secret, "key": PASSWORD_KEY}});
        inputs.references.push(json!({"name": "ZK_SUPER_PASSWORD", "valueFrom": password}));
    }

    /// Lets a container replace the recorded ensemble, if the shape allows that.
    pub(super) fn add_replaced_ensemble(&self, inputs: &mut Inputs) {
        if let Some(id) = &self.shape.bootstrap.replaces {
            inputs.variable("OXKEEPER_REPLACES_ENSEMBLE", id);
        }
    }

    /// Returns a container with the server's image. `extraEnv` overrides the variables of `inputs`.
    pub(super) fn container(&self, name: &str, command: &[String], inputs: &Inputs) -> Value {
        let (image, extra) = (&self.spec.image, &self.spec.extra_env);
        let reference = match image.digest.as_str() {
            "" => format!("{}:{}", image.repository, image.tag),
            digest => format!("{}@{digest}", image.repository),
        };
        let mut env = inputs.references.clone();
        for (name, value) in &inputs.variables {
            if !extra.iter().any(|variable| variable["name"] == *name) {
                env.push(json!({"name": name, "value": value}));
            }
        }
        env.extend_from_slice(extra);
        compact(json!({
            "name": name,
            "image": reference,
            "imagePullPolicy": image.pull_policy,
            "command": command,
            "env": env,
            "envFrom": inputs.env_from,
            "resources": self.spec.resources,
            // The cluster's status quotes the message of a container that has failed.
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "runAsNonRoot": self.spec.layout.run_as_user != 0,
                "capabilities": {"drop": ["ALL"]},
            },
            "volumeMounts": inputs.mounts,
        }))
    }

    /// Returns the spec of a pod with these additional fields. Empty fields are left out.
    pub(super) fn pod_spec(&self, fields: Value) -> Value {
        let layout = &self.spec.layout;
        let secrets = self.spec.image.pull_secrets.iter().map(|name| json!({"name": name}));
        let id = |id: u32| Some(id).filter(|id| !self.cluster.has_assigned_ids || *id != IMAGE_ID);
        let common = json!({
            "serviceAccountName": self.names.service_account,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "imagePullSecrets": secrets.collect::<Value>(),
            "securityContext": {
                "runAsNonRoot": layout.run_as_user != 0,
                "runAsUser": id(layout.run_as_user),
                "runAsGroup": id(layout.run_as_group),
                "fsGroup": id(layout.fs_group),
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "nodeSelector": self.spec.node_selector,
            "tolerations": self.spec.tolerations,
        });
        compact(merged(common, fields))
    }
}

/// Returns `program`, followed by `--NAME=VALUE` for each field of `flags` that is not empty.
pub(super) fn command(program: &str, flags: Value) -> Vec<String> {
    let flags = compact(flags);
    let flags = flags.as_object().into_iter().flatten();
    let flags = flags.map(|(name, value)| format!("--{name}={}", unquoted(value)));
    program.split(' ').map(str::to_owned).chain(flags).collect()
}
