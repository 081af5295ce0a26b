//! What the operator sees of one cluster.

use super::{Bootstrap, Check, Ordinal, Record, Seconds, Shape, Template};
use crate::api::{BackupStatus, TaskSpec, TaskStatus};

/// The state of one cluster. The fields are read in the order in which they stand here, and not
/// from a cache. The spec is read directly after the record.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// The members file, if it exists.
    pub record: Option<Record>,
    /// The cluster's tasks that have not ended, with the oldest first.
    pub tasks: Vec<Task>,
    /// The StatefulSet, if it exists.
    pub set: Option<StatefulSet>,
    /// The claims, including those of removed members.
    pub claims: Vec<Claim>,
    /// The pods, in the order of their ordinals.
    pub pods: Vec<Pod>,
    /// The name of a pod that the Services select, but that does not belong to the StatefulSet.
    pub unrelated_pod: Option<String>,
    /// Why a Service does not lead to the members, if one does not.
    pub services: Option<Check>,
    /// Whether the Service that `services` names is the one for clients, and leads to no member.
    pub is_client_service_empty: bool,
    /// The state of the certificate, if the spec asks for TLS.
    pub certificate: Option<Check>,
    /// The state of the backup, if the spec asks for one.
    pub backup: Option<Check>,
    /// The problems that `oxkeeper status` would show, if any. No plan waits for them to end,
    /// because a rollout is often their cure.
    pub problems: Option<Check>,
    /// The latest point that can be restored, if a member reports one.
    pub restorable: Option<BackupStatus>,
    /// The timelines at `backup.url` in ascending order, or a sentence about why they are unknown.
    /// They are read only while a pod waits without data and no member serves.
    pub timelines: Option<Result<Vec<Timeline>, String>>,
    /// The `ensembleId` in the cluster's stored status.
    pub reported_id: Option<String>,
}

/// One history in a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// Its number.
    pub number: u32,
    /// The ensemble that has written it, if that has an id.
    pub ensemble_id: Option<String>,
    /// The timeline from which it has forked.
    pub forked_from: Option<u32>,
    /// The zxid and the time of the last point that can be restored, if there is one.
    pub end: Option<(i64, String)>,
}

/// The preconditions for a change of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.uid`.
    pub uid: String,
    /// `metadata.resourceVersion`.
    pub version: String,
}

/// An `OxkeeperTask`.
#[derive(Clone, Debug, Default)]
pub struct Task {
    /// The object.
    pub identity: Identity,
    /// When it was created, by the API server's clock.
    pub created: Seconds,
    /// Whether it was made from the stored object of another task, as by a restore of a namespace.
    pub is_copy: bool,
    /// What it asks for.
    pub spec: TaskSpec,
    /// Its stored status.
    pub status: TaskStatus,
}

/// The StatefulSet of a cluster.
#[derive(Clone, Debug, Default)]
pub struct StatefulSet {
    /// The object.
    pub identity: Identity,
    /// Whether the operator has created or adopted it.
    pub is_managed: bool,
    /// Whether it is being deleted.
    pub is_deleting: bool,
    /// Whether its controller has seen the latest spec, so that new pods get the latest template.
    pub is_observed: bool,
    /// The values that it has now.
    pub shape: Shape,
    /// How it differs from the spec, apart from its shape.
    pub difference: Difference,
}

/// How a StatefulSet differs from the spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Difference {
    /// It matches.
    #[default]
    None,
    /// It may differ in fields that can be updated.
    Mutable,
    /// It differs in the size or class of its claims, or in its pod management policy.
    Immutable,
    /// Its selector, Service or claim names are not those of `spec.layout`, so new pods would not
    /// find their data or their peers. The text is a sentence that names the field.
    Layout(String),
}

/// A PersistentVolumeClaim of a member.
#[derive(Clone, Debug, Default)]
pub struct Claim {
    /// The object.
    pub identity: Identity,
    /// The pod that it belongs to.
    pub ordinal: Ordinal,
    /// Its index in [`super::Goal::volumes`].
    pub volume: usize,
    /// Whether it is being deleted. It remains until no pod uses it.
    pub is_deleting: bool,
    /// The requested size in bytes.
    pub requested: u64,
    /// The actual size in bytes. It is `None` unless the claim is bound.
    pub capacity: Option<u64>,
    /// Its storage class.
    pub class: Option<String>,
    /// What its conditions say about an unfinished expansion.
    pub resize_message: Option<String>,
    /// Whether the storage driver has answered the requested size with an error.
    pub is_resize_refused: bool,
}

/// A pod of the StatefulSet.
#[derive(Clone, Debug)]
pub struct Pod {
    /// The object.
    pub identity: Identity,
    /// The number at the end of its name.
    pub ordinal: Ordinal,
    /// When it was created, by the API server's clock.
    pub created: Seconds,
    /// Whether it is being deleted.
    pub is_deleting: bool,
    /// Whether it has been assigned to a node.
    pub is_scheduled: bool,
    /// The template from which it was made.
    pub template: Template,
    /// How it starts if it has no data.
    pub bootstrap: Bootstrap,
    /// Why the server's container does not run, such as `CrashLoopBackOff`. `None` if it runs.
    pub stopped: Option<String>,
    /// Since when the condition `Ready` has been true.
    pub ready_since: Option<Seconds>,
    /// Since when the condition `ContainersReady` has not been true. On a node that has stopped
    /// reporting, both this and `ready_since` are `None`, and the server may still be running.
    pub unready_since: Option<Seconds>,
    /// The other container or the readiness gate that keeps the pod from being ready, although the
    /// server's container is ready. The text completes "because …".
    pub unready_cause: Option<String>,
    /// The server's answer on its client port, or why there was none.
    pub answer: Result<Answer, String>,
}

/// What a server says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// Its role.
    pub role: Role,
    /// Whether it is Apache ZooKeeper.
    pub is_apache: bool,
    /// Whether it reports that it has no data at all.
    pub is_empty: bool,
    /// Its last transaction, if it reports one.
    pub zxid: Option<i64>,
    /// The id of its ensemble, if it reports one.
    pub ensemble_id: Option<String>,
    /// The voters in its member list in ascending order, if it reports them.
    pub voters: Option<Vec<Ordinal>>,
    /// Whether a recovery from this member has been requested, and has not finished.
    pub is_recovering: bool,
    /// Whether it has set aside data that may be the last copy of committed writes.
    pub has_last_copy: bool,
    /// Whether one of its own disks is so full that its guard would refuse writes.
    pub is_disk_full: bool,
    /// A sentence about a problem with its data, such as a digest mismatch.
    pub damage: Option<String>,
}

/// The role of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// It leads a quorum that answers it, or it is a standalone server.
    Leader,
    /// It follows a leader, and has synchronized.
    Follower,
    /// It is not part of a quorum.
    #[default]
    NotServing,
}
