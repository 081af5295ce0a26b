//! Keeps the Services, the password and the other supporting objects of a cluster in place.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use hyper::StatusCode;
use oxkeeper_operator_core::api::Cluster;
use oxkeeper_operator_core::model::{Check, Shape};
use oxkeeper_operator_core::render::{self, Names};
use serde_json::{Value, json};

use super::observe::Pass;
use super::worker::Worker;
use crate::context::EventType;
use crate::error::{Error, Result};
use crate::objects::{Kind, Objects, SECRET, fingerprint, name_of, only, text};
use crate::ownership::{Ownership, take_back};

/// The time after which the objects are read again, to find changes by others.
pub const CHECK_PERIOD: Duration = Duration::from_secs(60);
/// The time after which a failure is retried.
const RETRY_PERIOD: Duration = Duration::from_secs(15);

/// The result of the last check of the supporting objects.
#[derive(Default)]
pub struct Applied {
    /// The generation, [`Cluster::has_unlabeled_member`] and the shape that were applied, and when.
    last: Option<((i64, bool), Shape, Instant)>,
    /// The [`state`] of each object after it was applied.
    states: HashSet<u64>,
    pub failure: Option<Check>,
}

impl Worker {
    /// Applies what has changed, and deletes what the spec has turned off. A failure does not stop
    /// the other objects, and is kept in [`Applied::failure`].
    pub async fn support(&mut self, pass: &Pass, shape: &Shape) {
        let (cluster, objects, applied) = (&pass.cluster, &self.objects, &self.memory.supporting);
        let inputs = (cluster.generation, cluster.has_unlabeled_member);
        let is_broken = applied.failure.is_some() || pass.seen.services.is_some();
        let period = if is_broken { RETRY_PERIOD } else { CHECK_PERIOD };
        if let Some((old_inputs, old, time)) = &applied.last
            && (*old_inputs, old) == (inputs, shape)
            && time.elapsed() < period
        {
            return;
        }
        let mut errors = Vec::from_iter(create_password(objects, cluster).await.err());
        let wanted = render::supporting(cluster, shape, &self.context.namespace);
        let optional = render::optional(cluster);
        let states =
            synchronize(objects, cluster, &wanted, &optional, &applied.states, &mut errors).await;
        let is_complete = errors.extract_if(.., |error| error.is_stale()).count() == 0;
        let messages: Vec<_> = errors.iter().map(Error::to_string).collect();
        let failure = (!errors.is_empty()).then(|| Check::fail("ApplyFailed", messages.join(" ")));
        if let Some(check) = failure.as_ref().filter(|_| failure != applied.failure) {
            self.context
                .event(&pass.object, EventType::Warning, check.reason, &check.message)
                .await;
        }
        self.metrics.errors += i64::from(failure.is_some());
        let last = is_complete.then(|| (inputs, shape.clone(), Instant::now()));
        self.memory.supporting = Applied { last, states, failure };
    }
}

/// Applies the `wanted` objects, and deletes the `optional` ones that are not among them.
///
/// Returns the [`state`] of each applied object, which the next call takes as `known`. A failure is
/// added to `errors`, and does not stop the other objects.
pub async fn synchronize(
    objects: &Objects,
    cluster: &Cluster,
    wanted: &[Value],
    optional: &[(&'static str, &'static str, String)],
    known: &HashSet<u64>,
    errors: &mut Vec<Error>,
) -> HashSet<u64> {
    let mut states = HashSet::new();
    for object in wanted {
        let mut result = apply(objects, cluster, object, known).await;
        if result.as_ref().is_err_and(Error::is_stale) {
            result = apply(objects, cluster, object, known).await;
        }
        match result {
            Ok(state) => states.extend([state]),
            Err(error) => errors.push(error),
        }
    }
    for (api_version, kind, name) in optional {
        let kind = Kind(api_version, kind);
        if !wanted.iter().any(|object| Kind::of(object) == kind && name_of(object) == name) {
            errors.extend(prune(objects, cluster, kind, name).await.err());
        }
    }
    states
}

/// Applies one object unless its state is `known`. Returns its new state.
async fn apply(
    objects: &Objects,
    cluster: &Cluster,
    wanted: &Value,
    known: &HashSet<u64>,
) -> Result<u64> {
    let (kind, name) = (Kind::of(wanted), name_of(wanted));
    let live = objects.get(kind, name).await?;
    let (exists, mut change) = (live.is_some(), wanted.clone());
    if let Some(live) = live {
        if !may_change(cluster, &live) {
            return Err(Error::Other(format!(
                "The {} {name} exists, and does not belong to this cluster. Delete it, or set \
                 spec.adopt to take it over.",
                kind.1
            )));
        }
        let live = take_back(objects, live, &render::owner_reference(cluster)).await?;
        change["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
        if let Some(state) = known.get(&state(wanted, live)) {
            return Ok(*state);
        }
    }
    let stored = match objects.apply(&change).await {
        // Applying merges lists, so a port that another tool has set may clash with ours by name.
        Err(error) if exists && error.is(StatusCode::UNPROCESSABLE_ENTITY) => {
            let patch = json!({"spec": wanted["spec"]});
            let patched = objects.patch(kind, name, &patch).await.map_err(|_| error)?;
            change["metadata"]["resourceVersion"] = patched["metadata"]["resourceVersion"].clone();
            objects.apply(&change).await?
        }
        Err(error) if error.is(StatusCode::NOT_FOUND) => {
            let Kind(api_version, kind) = kind;
            return Err(Error::Other(format!(
                "Kubernetes does not know the kind {kind} of {api_version}. Install its \
                 CustomResourceDefinition, or remove the setting that needs it from the spec."
            )));
        }
        result => result?,
    };
    Ok(state(wanted, stored))
}

/// Returns a number that changes with the wanted or the stored object, but not with its status.
fn state(wanted: &Value, mut stored: Value) -> u64 {
    stored["status"].take();
    stored["metadata"]["resourceVersion"].take();
    stored["metadata"]["managedFields"].take();
    fingerprint(&(wanted, stored))
}

/// Whether an object is this cluster's, is left from a deleted one, or may be adopted.
fn may_change(cluster: &Cluster, object: &Value) -> bool {
    match Ownership::of(object, &render::owner_reference(cluster)) {
        Ownership::Own | Ownership::Stale | Ownership::Orphaned => true,
        Ownership::Foreign => cluster.spec.adopt,
        Ownership::Taken => false,
    }
}

/// Deletes an object of the cluster. One without an owner stays, because it may be a user's copy.
async fn prune(objects: &Objects, cluster: &Cluster, kind: Kind<'_>, name: &str) -> Result<()> {
    let owner = render::owner_reference(cluster);
    let is_own =
        |it: &Value| matches!(Ownership::of(it, &owner), Ownership::Own | Ownership::Stale);
    match objects.get(kind, name).await?.filter(is_own) {
        Some(object) => {
            objects.delete(kind, name, &only(text(&object["metadata"]["uid"]), None)).await
        }
        None => Ok(()),
    }
}

/// Generates the super user's password. Like the data, its Secret outlives the cluster.
async fn create_password(objects: &Objects, cluster: &Cluster) -> Result<()> {
    let name = Names::of(cluster).password_secret;
    let is_provided = !cluster.spec.layout.password_secret.is_empty();
    if is_provided || objects.get(SECRET, &name).await?.is_some() {
        return Ok(());
    }
    let mut bytes = [0; 24];
    (rustls::crypto::aws_lc_rs::default_provider().secure_random.fill(&mut bytes))
        .map_err(|_| Error::Other("The system gives no random bytes for a password.".to_owned()))?;
    let secret = render::password_secret(cluster, &BASE64_URL_SAFE_NO_PAD.encode(bytes));
    objects.create(&secret).await.map(drop)
}
