//! The controller of clusters and their tasks.
//!
//! Each cluster has a worker of its own, and watches only wake it. A worker reads everything again
//! from the API server, so nothing is cached, and a task is answered even if its cluster is missing.
//!
//! | module | job |
//! |---|---|
//! | [`worker`] | repeats observation, plan and status for one cluster |
//! | [`observe`], [`members`], [`edits`], [`services`], [`certificate`], [`backup`], [`timelines`] | build the observation |
//! | [`execute`] | carries out a plan under the lock in the members file |
//! | [`stateful_set`], [`supporting`], [`metadata`], [`commands`], [`tasks`] | make the changes |
//! | [`console`] | keeps the web console in place, after the ensemble's work is done |

mod backup;
mod certificate;
mod commands;
mod console;
mod edits;
mod execute;
mod members;
mod metadata;
mod observe;
mod outlook;
mod services;
mod stateful_set;
mod supporting;
mod tasks;
mod timelines;
mod worker;

use std::collections::HashMap;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::stream::{BoxStream, StreamExt, select_all};
use kube::ResourceExt;
use kube::api::{DynamicObject, PartialObjectMeta};
use kube::runtime::{WatchStreamExt, watcher};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::worker::Worker;
use crate::context::Context;
use crate::objects::{CLUSTER, Kind, MANAGER, POD, STATEFUL_SET, TASK, fingerprint};

/// Identifies a cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    pub namespace: String,
    pub name: String,
}

/// A reason to examine a cluster.
enum Trigger {
    /// The resource was written. The number differs only if more than its status has changed.
    Cluster(u64),
    /// The resource was deleted, or one of its tasks has changed.
    Request,
    /// A pod or a StatefulSet has changed. It need not belong to any cluster.
    Workload,
}

/// The controller's handle on a running worker.
struct Handle {
    wake: mpsc::Sender<()>,
    /// The number of the last [`Trigger::Cluster`].
    seen: Option<u64>,
}

/// Manages the clusters of one namespace, or of all. Dropping the future stops the workers.
pub async fn controller(context: Arc<Context>, namespace: Option<String>) {
    let namespace = namespace.as_deref();
    let managed = format!("app.kubernetes.io/managed-by={MANAGER}");
    let mut triggers = select_all([
        watch(&context, namespace, CLUSTER, "", |cluster: &Metadata, is_deleted| {
            let state = (cluster.uid(), cluster.metadata.generation, cluster.annotations());
            let written = Trigger::Cluster(fingerprint(&state));
            Some((cluster.name_any(), if is_deleted { Trigger::Request } else { written }))
        }),
        watch(&context, namespace, TASK, "", |task: &DynamicObject, _| {
            let cluster = task.data["spec"]["cluster"].as_str()?;
            tasks::is_open(&task.data).then(|| (cluster.to_owned(), Trigger::Request))
        }),
        watch(&context, namespace, STATEFUL_SET, &managed, |set: &Metadata, _| {
            Some((set.name_any(), Trigger::Workload))
        }),
        // An adopted pod has none of the operator's labels.
        watch(
            &context,
            namespace,
            POD,
            "statefulset.kubernetes.io/pod-name",
            |pod: &Metadata, _| {
                Some((pod.name_any().rsplit_once('-')?.0.to_owned(), Trigger::Workload))
            },
        ),
    ]);
    let mut handles: HashMap<Key, Handle> = HashMap::new();
    let mut workers = JoinSet::new();
    let work = |key: Key, mut woken: mpsc::Receiver<()>| {
        let worker = Worker::new(context.clone(), key.clone());
        async move {
            worker.run(&mut woken).await;
            (key, woken)
        }
    };
    loop {
        tokio::select! {
            Some((key, trigger)) = triggers.next() => {
                if matches!(trigger, Trigger::Workload) && !handles.contains_key(&key) {
                    continue;
                }
                let handle = handles.entry(key.clone()).or_insert_with(|| {
                    let (wake, woken) = mpsc::channel(1);
                    workers.spawn(work(key, woken));
                    Handle { wake, seen: None }
                });
                if !matches!(trigger, Trigger::Cluster(new) if handle.seen.replace(new) == Some(new)) {
                    // If the channel is full, the worker will look again anyway.
                    let _ = handle.wake.try_send(());
                }
            }
            Some(ended) = workers.join_next() => match ended {
                Ok((key, woken)) if woken.is_empty() => drop(handles.remove(&key)),
                // The cluster may have been created while its worker ended.
                Ok((key, woken)) => drop(workers.spawn(work(key, woken))),
                Err(_) => return,
            },
            else => return,
        }
    }
}

/// An object of which the API server sends only the metadata.
type Metadata = PartialObjectMeta<DynamicObject>;

/// Watches one kind. `concerns` gets each object and whether it was deleted, and names its cluster.
fn watch<K>(
    context: &Arc<Context>,
    namespace: Option<&str>,
    kind: Kind<'static>,
    labels: &str,
    concerns: fn(&K, bool) -> Option<(String, Trigger)>,
) -> BoxStream<'static, (Key, Trigger)>
where
    K: kube::Resource<
            DynamicType = kube::api::ApiResource,
            Scope = kube::core::DynamicResourceScope,
        >,
    K: Clone + serde::de::DeserializeOwned + std::fmt::Debug + Send + 'static,
{
    let config = watcher::Config::default().labels(labels).page_size(25);
    let events = watcher(kind.api::<K>(&context.client, namespace), config).default_backoff();
    let context = context.clone();
    let translate = move |event| {
        let (object, is_deleted): (K, _) = match event {
            Ok(watcher::Event::Apply(object) | watcher::Event::InitApply(object)) => {
                (object, false)
            }
            Ok(watcher::Event::Delete(object)) => (object, true),
            Ok(_) => return None,
            // An expired watch is routine. The watcher then lists the objects again.
            Err(watcher::Error::WatchError(status)) if status.code == 410 => return None,
            Err(error) => {
                context.metrics.watch_errors.fetch_add(1, Relaxed);
                tracing::warn!(
                    "Cannot watch the kind {}. If this lasts, check the operator's Role and its \
                     CustomResourceDefinitions: {error}",
                    kind.1
                );
                return None;
            }
        };
        let (name, trigger) = concerns(&object, is_deleted)?;
        Some((Key { namespace: object.namespace()?, name }, trigger))
    };
    events.map(translate).filter_map(ready).boxed()
}
