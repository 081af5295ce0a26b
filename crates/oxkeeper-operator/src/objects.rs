//! Reads and writes Kubernetes objects as JSON. No read is cached, and each request has a timeout.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::StatusCode;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GetParams, GroupVersionKind, ListParams, Patch,
    PatchParams, PostParams, Preconditions,
};
use kube::core::{Request, request};
use kube::{Api, Client, Resource};
use oxkeeper_operator_core::model::Identity;
use serde::Serialize;
use serde_json::{Value, json};

use crate::error::{Error, Result};

/// The operator's name as a field manager, and in the label `app.kubernetes.io/managed-by`.
pub const MANAGER: &str = oxkeeper_operator_core::render::OPERATOR;
/// The timeout of one request to the API server.
pub const REQUEST_LIMIT: Duration = Duration::from_secs(10);

/// The `apiVersion` and the `kind` of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind<'a>(pub &'a str, pub &'a str);

pub const CLUSTER: Kind = Kind("oxkeeper.internal/v1alpha1", "OxkeeperCluster");
pub const TASK: Kind = Kind(CLUSTER.0, "OxkeeperTask");
pub const CLAIM: Kind = Kind("v1", "PersistentVolumeClaim");
pub const CONFIG_MAP: Kind = Kind("v1", "ConfigMap");
pub const POD: Kind = Kind("v1", "Pod");
pub const SECRET: Kind = Kind("v1", "Secret");
pub const STATEFUL_SET: Kind = Kind("apps/v1", "StatefulSet");

impl<'a> Kind<'a> {
    pub fn of(object: &'a Value) -> Kind<'a> {
        Kind(text(&object["apiVersion"]), text(&object["kind"]))
    }

    pub fn resource(self) -> ApiResource {
        let (group, version) = self.0.split_once('/').unwrap_or(("", self.0));
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, self.1))
    }

    /// Returns a handle for watching this kind in one namespace, or in all.
    pub fn api<K>(self, client: &Client, namespace: Option<&str>) -> Api<K>
    where
        K: Resource<DynamicType = ApiResource, Scope = kube::core::DynamicResourceScope>,
    {
        match namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, &self.resource()),
            None => Api::all_with(client.clone(), &self.resource()),
        }
    }
}

/// Returns a JSON string, or the empty string for any other value.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the elements of a JSON array, or none for any other value.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn name_of(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

/// Returns a hash by which this process recognizes a value without keeping it.
pub fn fingerprint(value: &impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// Returns the parameters that delete only the object with this UID, and version if one is given.
pub fn only(uid: &str, version: Option<&str>) -> DeleteParams {
    let resource_version = version.map(str::to_owned);
    DeleteParams::default().preconditions(Preconditions { uid: Some(uid.into()), resource_version })
}

/// Returns the decoded value of one key of a Secret.
pub fn secret_value(secret: &Value, key: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(secret["data"][key].as_str()?).ok()
}

/// The objects of one namespace.
#[derive(Clone)]
pub struct Objects {
    pub client: Client,
    pub namespace: String,
    post: PostParams,
}

impl Objects {
    pub fn new(client: &Client, namespace: &str) -> Objects {
        let post = PostParams { dry_run: false, field_manager: Some(MANAGER.to_owned()) };
        Objects { client: client.clone(), namespace: namespace.to_owned(), post }
    }

    /// Returns `None` if the object or its kind does not exist.
    pub async fn get(&self, kind: Kind<'_>, name: &str) -> Result<Option<Value>> {
        match self.send("read", kind, name, |to| to.get(name, &GetParams::default())).await {
            Err(error) if error.is(StatusCode::NOT_FOUND) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Lists the objects that match a label selector, which may be empty.
    pub async fn list(&self, kind: Kind<'_>, selector: &str) -> Result<Vec<Value>> {
        self.list_where(kind, selector, |_| true).await
    }

    /// Like [`Objects::list`], but keeps only the wanted objects of each page, to limit memory.
    pub async fn list_where(
        &self,
        kind: Kind<'_>,
        selector: &str,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Result<Vec<Value>> {
        let mut params = ListParams::default().labels(selector).limit(50);
        let mut found = Vec::new();
        loop {
            let mut page = self.send("list", kind, "objects", |to| to.list(&params)).await?;
            let listed = page["items"].as_array_mut().map(std::mem::take).unwrap_or_default();
            for mut object in listed.into_iter().filter(&is_wanted) {
                (object["apiVersion"], object["kind"]) = (kind.0.into(), kind.1.into());
                found.push(object);
            }
            match text(&page["metadata"]["continue"]) {
                "" => return Ok(found),
                token => params = params.continue_token(token),
            }
        }
    }

    /// Returns a handle whose `create` and `replace` return their result without storing it.
    pub fn dry_run(&self) -> Objects {
        Objects { post: PostParams { dry_run: true, ..self.post.clone() }, ..self.clone() }
    }

    pub async fn create(&self, object: &Value) -> Result<Value> {
        let build = |to: Request| to.create(&self.post, object.to_string().into());
        self.send("create", Kind::of(object), name_of(object), build).await
    }

    /// Replaces an object, unless the stored one has another `resourceVersion`.
    pub async fn replace(&self, object: &Value) -> Result<Value> {
        let name = name_of(object);
        let build = |to: Request| to.replace(name, &self.post, object.to_string().into());
        self.send("update", Kind::of(object), name, build).await
    }

    /// Applies an object on the server side, and takes its fields from other managers.
    pub async fn apply(&self, object: &Value) -> Result<Value> {
        let (name, params) = (name_of(object), PatchParams::apply(MANAGER).force());
        let build = |to: Request| to.patch(name, &params, &Patch::Apply(object));
        self.send("apply", Kind::of(object), name, build).await
    }

    /// Sends a JSON merge patch. A `metadata.resourceVersion` in it is a precondition.
    pub async fn patch(&self, kind: Kind<'_>, name: &str, patch: &Value) -> Result<Value> {
        let params = PatchParams::apply(MANAGER);
        self.send("change", kind, name, |to| to.patch(name, &params, &Patch::Merge(patch))).await
    }

    /// Replaces the status of a resource, unless the resource has changed since it was read.
    pub async fn set_status(&self, object: &Value, status: &impl Serialize) -> Result<Value> {
        let (name, mut changed) = (name_of(object), object.clone());
        changed["status"] = json!(status);
        let body = changed.to_string().into_bytes();
        let build = |to: Request| to.replace_subresource("status", name, &self.post, body);
        self.send("write the status of", Kind::of(object), name, build).await
    }

    pub async fn delete(&self, kind: Kind<'_>, name: &str, params: &DeleteParams) -> Result<()> {
        self.send("delete", kind, name, |to| to.delete(name, params)).await.map(drop)
    }

    /// Evicts the pod with this UID. A disruption budget refuses that with the status 429.
    pub async fn evict(&self, pod: &Identity) -> Result<()> {
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": pod.name},
            "deleteOptions": {"preconditions": {"uid": pod.uid}},
        });
        let (params, body) = (PostParams::default(), eviction.to_string().into_bytes());
        let build = |to: Request| to.create_subresource("eviction", &pod.name, &params, body);
        self.send("evict", POD, &pod.name, build).await.map(drop)
    }

    async fn send(
        &self,
        verb: &str,
        kind: Kind<'_>,
        name: &str,
        build: impl FnOnce(Request) -> Result<hyper::Request<Vec<u8>>, request::Error>,
    ) -> Result<Value> {
        let what = format!("{verb} the {} {name}", kind.1);
        let path = DynamicObject::url_path(&kind.resource(), Some(&self.namespace));
        let request = build(Request::new(path))
            .map_err(|error| Error::Other(format!("Cannot {what}: {error}.")))?;
        match tokio::time::timeout(REQUEST_LIMIT, self.client.request(request)).await {
            Ok(result) => result.map(Value::Object).map_err(|error| Error::kube(what, error)),
            Err(_) => {
                let cause = format!("the API server did not answer within {REQUEST_LIMIT:?}");
                Err(Error::Unanswered { what, cause })
            }
        }
    }
}
