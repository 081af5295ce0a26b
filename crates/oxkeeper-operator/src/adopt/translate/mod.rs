//! Translates an installation into an `OxkeeperCluster`, without any I/O.
//!
//! A setting is carried over, known to have no effect, or refused. Messages name settings but never
//! show their values, which may be passwords.

mod apache;
mod bitnami;
mod chart;
mod live;
mod pravega;
mod settings;

use oxkeeper_operator_core::api::{ADOPTED_REVISION, Cluster, ClusterSpec};
use oxkeeper_operator_core::read;
use oxkeeper_security::secret::is_secret;
use serde::Serialize;
use serde_json::{Value, json};

use super::AdoptArgs;
use super::installation::{BUDGET, Installation, named};
use crate::objects::{CLUSTER, MANAGER, items, name_of, text};

/// The chart or operator that has created an installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    Oxkeeper,
    Bitnami,
    Pravega,
}

/// The resource that takes over an installation.
#[derive(Debug)]
pub struct Adoption {
    pub source: Source,
    /// The resource as it is printed, without the fields that have their defaults.
    pub resource: Value,
    pub cluster: Cluster,
    pub warnings: Vec<String>,
}

/// Returns the resource for `found`, or all reasons why there is none. `values` override its spec.
pub fn translate(
    found: &Installation,
    args: &AdoptArgs,
    values: &Value,
) -> Result<Adoption, Vec<String>> {
    let source = detect(found).map_err(|reason| vec![reason.to_owned()])?;
    let resources = found.container()["resources"].clone();
    let spec = json!(ClusterSpec { adopt: true, resources, ..ClusterSpec::default() });
    let mut draft = Draft { found, args, values, spec, warnings: Vec::new(), refusals: Vec::new() };
    match source {
        Source::Oxkeeper => chart::translate(&mut draft),
        Source::Bitnami => bitnami::translate(&mut draft),
        Source::Pravega => pravega::translate(&mut draft),
    }
    draft.set(json!({"replicas": found.set["spec"]["replicas"]}));
    live::claims(&mut draft);
    draft.check_installation();
    draft.remove_passwords();
    let running =
        if source == Source::Oxkeeper { chart::running_revision(&mut draft) } else { None };
    if let Some(image) = &args.image {
        draft.set_image(image);
    }
    if draft.spec["image"]["tag"] == "" && draft.spec["image"]["digest"] == "" {
        draft.refuse("Name Oxkeeper's image with --image REPOSITORY:TAG.");
    }
    if !draft.refusals.is_empty() {
        return Err(draft.refusals);
    }

    let mut resource = draft.resource();
    let cluster = Cluster::from_object(&resource).map_err(|reason| vec![reason])?;
    let revision = read::goal(&cluster).map_err(|reason| vec![reason])?.revision;
    if running.as_ref() == Some(&revision) {
        resource["metadata"]["annotations"] = json!({ADOPTED_REVISION: revision});
    } else if cluster.spec.replicas < 3 {
        draft.warn("With fewer than three members, clients must wait while a pod is replaced.");
    } else {
        draft.warn("The operator replaces all pods, one at a time.");
    }
    Ok(Adoption { source, resource, cluster, warnings: draft.warnings })
}

fn detect(found: &Installation) -> Result<Source, &'static str> {
    let (labels, container) = (&found.set["metadata"]["labels"], found.container());
    if labels["app.kubernetes.io/managed-by"] == MANAGER {
        Err("The operator manages it already.")
    } else if text(&labels["helm.sh/chart"]).starts_with("oxkeeper-") {
        Ok(Source::Oxkeeper)
    } else if text(&container["command"][0]).ends_with("/zookeeperStart.sh") {
        Ok(Source::Pravega)
    } else if named(&container["volumeMounts"], "data")["mountPath"] == "/bitnami/zookeeper" {
        Ok(Source::Bitnami)
    } else {
        Err("It was not created by Oxkeeper's chart, Bitnami's chart or Pravega's operator.")
    }
}

/// A spec while it is being put together.
struct Draft<'a> {
    found: &'a Installation,
    args: &'a AdoptArgs,
    values: &'a Value,
    spec: Value,
    warnings: Vec<String>,
    refusals: Vec<String>,
}

impl Draft<'_> {
    /// Merges fields into the spec. A null restores the default.
    fn set(&mut self, fields: Value) {
        json_patch::merge(&mut self.spec, &fields);
    }

    fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(text.into());
    }

    fn refuse(&mut self, text: impl Into<String>) {
        self.refusals.push(text.into());
    }

    /// Refuses a setting, unless the user has agreed to do without it.
    fn leave_out(&mut self, setting: &str, reason: &str) {
        if self.args.without.iter().any(|name| name == setting) {
            self.warn(format!("{setting} is left out."));
        } else {
            self.refuse(format!("{setting}: {reason} To leave it out, pass --without {setting}."));
        }
    }

    fn set_image(&mut self, image: &str) {
        let (name, digest) = image.split_once('@').unwrap_or((image, ""));
        let tagged = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
        let (repository, tag) = tagged.unwrap_or((name, ""));
        self.set(json!({"image": {"repository": repository, "tag": tag, "digest": digest}}));
    }

    fn check_installation(&mut self) {
        let found = self.found;
        let is_down = |pod: &Value| {
            let mut conditions = items(&pod["status"]["conditions"]).iter();
            pod["metadata"]["deletionTimestamp"].is_string()
                || conditions.any(|it| it["type"] == "Ready" && it["status"] != "True")
        };
        if found.set["status"]["readyReplicas"] != found.set["spec"]["replicas"]
            || found.pods.iter().any(is_down)
        {
            self.refuse("Not all of its pods are ready. Start or repair them first.");
        }
        let budgets: Vec<_> = found.all(BUDGET).map(name_of).collect();
        if budgets.len() > 1 {
            self.refuse(format!(
                "The disruption budgets {} select its pods, and Kubernetes evicts no pod that has \
                 several. Keep only one.",
                budgets.join(" and ")
            ));
        }
        if found.release.is_some() && found.own_release().is_none() {
            self.warn(
                "The ensemble is part of another chart's release, and `helm uninstall` would delete \
                 it. After the adoption, upgrade that release to use an external ZooKeeper at the \
                 same address. Helm keeps the adopted objects then. An upgrade or rollback that \
                 still contains ZooKeeper would overwrite them.",
            );
        }
    }

    /// Keeps passwords out of the resource, which is printed and which many users may read.
    fn remove_passwords(&mut self) {
        let mut removed = Vec::new();
        let mut keep = |name: &str, value: &Value| {
            let mut flags = text(value).split_whitespace().filter_map(|word| word.split_once('='));
            let is_password = !text(value).is_empty()
                && (is_secret(name) || flags.any(|(key, _)| is_secret(key)));
            removed.extend(is_password.then(|| name.to_owned()));
            !is_password
        };
        for path in ["/server/properties", "/server/config", "/extraEnv"] {
            match self.spec.pointer_mut(path) {
                Some(Value::Object(map)) => map.retain(|key, value| keep(key, value)),
                Some(Value::Array(list)) => list.retain(|it| keep(text(&it["name"]), &it["value"])),
                _ => {}
            }
        }
        for name in removed {
            self.leave_out(&name, "It holds a password. Take that from a Secret, with extraEnv.");
        }
    }

    /// Whether all pods were made from the StatefulSet's current template.
    fn is_rolled_out(&self) -> bool {
        let Installation { set, pods, .. } = self.found;
        let is_current = |pod: &Value| {
            let server = named(&pod["spec"]["containers"], text(&self.found.container()["name"]));
            pod["metadata"]["labels"]["controller-revision-hash"] == set["status"]["updateRevision"]
                && server["image"] == self.found.container()["image"]
        };
        set["status"]["observedGeneration"] == set["metadata"]["generation"]
            && pods.iter().all(is_current)
    }

    /// Returns the variables of the server's container, each with its value if that is literal.
    fn variables(&mut self) -> Vec<(String, Option<String>)> {
        let container = self.found.container();
        if !items(&container["envFrom"]).is_empty() {
            self.leave_out("envFrom", "Variables from ConfigMaps and Secrets are not translated.");
        }
        let variables = items(&container["env"]).iter().map(|variable| {
            let value = text(&variable["value"]);
            let is_literal = variable["valueFrom"].is_null() && !value.contains("$(");
            (text(&variable["name"]).to_owned(), is_literal.then(|| value.to_owned()))
        });
        variables.filter(|(_, value)| value.as_deref() != Some("")).collect()
    }

    fn resource(&self) -> Value {
        let mut spec = self.spec.clone();
        remove_defaults(&mut spec, &json!(ClusterSpec::default()));
        let metadata = json!({"name": self.found.name(), "namespace": self.found.namespace()});
        json!({"apiVersion": CLUSTER.0, "kind": CLUSTER.1, "metadata": metadata, "spec": spec})
    }
}

fn remove_defaults(value: &mut Value, defaults: &Value) {
    let (Value::Object(fields), Value::Object(_)) = (value, defaults) else { return };
    fields.retain(|name, field| {
        if *field == defaults[name] {
            return name == "replicas";
        }
        // Given labels replace the default ones, and resources are easier to read as a whole.
        if name != "labels" && name != "resources" {
            remove_defaults(field, &defaults[name]);
        }
        *field != json!({})
    });
}
