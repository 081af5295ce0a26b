//! Reads a StatefulSet and the objects that belong to it.

use std::io::Read;

use base64::prelude::{BASE64_STANDARD, Engine};
use flate2::read::GzDecoder;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::Api;
use kube::core::{Selector, SelectorExt};
use oxkeeper_operator_core::api::{Cluster, StringMap};
use oxkeeper_operator_core::{read, render};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use crate::error::{Error, Result};
use crate::objects::{
    CLAIM, CONFIG_MAP, Kind, Objects, POD, REQUEST_LIMIT, SECRET, STATEFUL_SET, items, name_of,
    secret_value, text,
};

pub const SERVICE: Kind = Kind("v1", "Service");
pub const BUDGET: Kind = Kind("policy/v1", "PodDisruptionBudget");
pub const ACCOUNT: Kind = Kind("v1", "ServiceAccount");
const POLICY: Kind = Kind("networking.k8s.io/v1", "NetworkPolicy");

/// The largest Helm release record that is decompressed.
const MAX_RELEASE_BYTES: u64 = 64 << 20;

/// An ensemble as its previous owner has installed it.
#[derive(Default)]
pub struct Installation {
    pub set: Value,
    /// The Services and budgets that select its pods, the account and ConfigMaps that they use, and
    /// the network policy with its name.
    pub related: Vec<Value>,
    /// Its pods. This field and the following ones are filled by [`Installation::read_details`].
    pub pods: Vec<Value>,
    /// The claims of its members.
    pub claims: Vec<Value>,
    /// All network policies that select its pods.
    pub policies: Vec<Value>,
    /// Helm's record of the deployed release.
    pub release: Option<Value>,
    /// The lowest version among the servers, if all of them have reported one.
    pub version: Option<[u32; 3]>,
}

impl Installation {
    pub async fn read(objects: &Objects, name: &str) -> Result<Installation> {
        let set = objects.get(STATEFUL_SET, name).await?.ok_or_else(|| {
            Error::Other(format!("The namespace {} has no StatefulSet {name}.", objects.namespace))
        })?;
        let found = Installation { set, ..Installation::default() };
        let is_service = |service: &Value| {
            let labels = &service["spec"]["selector"];
            labels.is_object() && found.is_selected_by(&json!({"matchLabels": labels}))
        };
        let is_budget = |budget: &Value| found.is_selected_by(&budget["spec"]["selector"]);
        let mut related = objects.list_where(SERVICE, "", is_service).await?;
        related.extend(objects.list_where(BUDGET, "", is_budget).await?);
        let policy = objects.get(POLICY, name).await?;
        related.extend(policy.filter(|it| found.is_selected_by(&it["spec"]["podSelector"])));
        for volume in items(&found.pod_spec()["volumes"]) {
            if let Some(name) = volume["configMap"]["name"].as_str() {
                related.extend(objects.get(CONFIG_MAP, name).await?);
            }
        }
        let account = text(&found.pod_spec()["serviceAccountName"]);
        if !["", "default"].contains(&account) {
            related.extend(objects.get(ACCOUNT, account).await?);
        }
        Ok(Installation { related, ..found })
    }

    /// Reads what only the translation needs. The operator's own Role does not permit this.
    pub async fn read_details(&mut self, objects: &Objects) -> Result<()> {
        let is_member = |pod: &Value| self.is_member(name_of(pod));
        self.pods = objects.list_where(POD, &self.selector(), is_member).await?;
        let is_used = |claim: &Value| {
            let templates = items(&self.set["spec"]["volumeClaimTemplates"]).iter();
            let mut pods = templates
                .filter_map(|it| name_of(claim).strip_prefix(name_of(it))?.strip_prefix('-'));
            pods.any(|pod| self.is_member(pod))
        };
        self.claims = objects.list_where(CLAIM, "", is_used).await?;
        let applies = |policy: &Value| self.is_selected_by(&policy["spec"]["podSelector"]);
        self.policies = objects.list_where(POLICY, "", applies).await?;
        if let Some(name) =
            self.set["metadata"]["annotations"]["meta.helm.sh/release-name"].as_str()
        {
            let selector = format!("owner=helm,status=deployed,name={name}");
            self.release = objects.list(SECRET, &selector).await?.last().and_then(decode_release);
        }
        if self.container()["name"] == "zookeeper" {
            let port = &named(&self.container()["ports"], "client")["containerPort"];
            let versions = self.pods.iter().map(|pod| async move {
                let answer = ask_version(objects, name_of(pod), u16::deserialize(port).ok()?);
                tokio::time::timeout(REQUEST_LIMIT, answer).await.ok()?
            });
            self.version =
                futures_util::future::join_all(versions).await.into_iter().min().flatten();
        }
        Ok(())
    }

    /// Returns the existing objects that the operator will apply over, and those that it will add.
    pub async fn split_supporting(
        &self,
        objects: &Objects,
        cluster: &Cluster,
    ) -> Result<(Vec<Value>, Vec<Value>)> {
        let mut shape = read::stateful_set(cluster, &self.set).shape;
        // Include the objects that the first scaling adds.
        shape.template.reconfig = true;
        let (mut replaced, mut added) = (Vec::new(), Vec::new());
        let all = [render::supporting(cluster, &shape, ""), render::console(cluster, &shape)];
        for wanted in all.concat() {
            match objects.get(Kind::of(&wanted), name_of(&wanted)).await? {
                Some(existing) => replaced.push(existing),
                None => added.push(wanted),
            }
        }
        Ok((replaced, added))
    }

    pub fn name(&self) -> &str {
        name_of(&self.set)
    }

    pub fn namespace(&self) -> &str {
        text(&self.set["metadata"]["namespace"])
    }

    /// Whether the StatefulSet has a pod of this name at its present size.
    pub fn is_member(&self, pod: &str) -> bool {
        let replicas = self.set["spec"]["replicas"].as_u64().unwrap_or(1);
        let (set, ordinal) = pod.rsplit_once('-').unwrap_or_default();
        set == self.name() && ordinal.parse::<u64>().is_ok_and(|ordinal| ordinal < replicas)
    }

    pub fn pod_spec(&self) -> &Value {
        &self.set["spec"]["template"]["spec"]
    }

    /// Returns the server's container, or null.
    pub fn container(&self) -> &Value {
        server_of(self.pod_spec())
    }

    /// Returns the related objects of one kind.
    pub fn all(&self, kind: Kind<'static>) -> impl Iterator<Item = &Value> {
        self.related.iter().filter(move |object| Kind::of(object) == kind)
    }

    /// Returns the release if it holds only this ensemble, and not a parent chart such as Kafka's.
    pub fn own_release(&self) -> Option<&Value> {
        self.release.as_ref().filter(|release| {
            matches!(text(&release["chart"]["metadata"]["name"]), "oxkeeper" | "zookeeper")
        })
    }

    pub fn selector_labels(&self) -> StringMap {
        string_map(&self.set["spec"]["selector"]["matchLabels"])
    }

    /// Returns the selector of the pods in the syntax of `kubectl -l`.
    fn selector(&self) -> String {
        Selector::from_iter(self.selector_labels()).to_string()
    }

    fn is_selected_by(&self, selector: &Value) -> bool {
        let labels = string_map(&self.set["spec"]["template"]["metadata"]["labels"]);
        let selector = LabelSelector::deserialize(selector).map(Selector::try_from);
        matches!(selector, Ok(Ok(selector)) if selector.matches(&labels))
    }
}

/// Returns the server's container in the spec of a pod, or null.
pub fn server_of(pod_spec: &Value) -> &Value {
    let is_server = |it: &&Value| matches!(text(&it["name"]), "zookeeper" | "kubernetes-zookeeper");
    items(&pod_spec["containers"]).iter().find(is_server).unwrap_or(&Value::Null)
}

/// Returns the element of a JSON array that has this `name`, or null.
pub fn named<'a>(list: &'a Value, name: &str) -> &'a Value {
    items(list).iter().find(|item| item["name"] == name).unwrap_or(&Value::Null)
}

pub fn string_map(value: &Value) -> StringMap {
    StringMap::deserialize(value).unwrap_or_default()
}

/// Helm stores a release as JSON, which it compresses and then encodes in Base64 once more.
fn decode_release(secret: &Value) -> Option<Value> {
    let compressed = BASE64_STANDARD.decode(secret_value(secret, "release")?).ok()?;
    let mut json = Vec::new();
    GzDecoder::new(&compressed[..]).take(MAX_RELEASE_BYTES).read_to_end(&mut json).ok()?;
    serde_json::from_slice(&json).ok()
}

/// Asks a server with `srvr`, because the tags of Pravega's images do not show its version.
async fn ask_version(objects: &Objects, pod: &str, port: u16) -> Option<[u32; 3]> {
    let pods = Api::<Pod>::namespaced(objects.client.clone(), &objects.namespace);
    let mut forwarder = pods.portforward(pod, &[port]).await.ok()?;
    let mut stream = forwarder.take_stream(port)?;
    stream.write_all(b"srvr").await.ok()?;
    let line = BufReader::new(stream.take(1024)).lines().next_line().await.ok()??;
    let mut parts = line.strip_prefix("Zookeeper version: ")?.split(['.', '-', ',']);
    let mut next = || parts.next()?.parse().ok();
    Some([next()?, next()?, next()?])
}
