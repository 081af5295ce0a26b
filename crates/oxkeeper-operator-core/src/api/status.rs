//! The status of an `OxkeeperCluster`, and the conditions of all resources.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TaskStatus;

/// What the operator last observed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterStatus {
    /// The generation of the spec that this status describes.
    pub observed_generation: i64,
    /// A summary of the conditions: Healthy, Starting, Updating, Degraded, Unavailable, Unknown, Paused or Invalid.
    pub health: String,
    /// The number of serving members and the number of all members, such as 3/3.
    pub ready: String,
    /// The pod that leads the ensemble.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The address for clients inside the Kubernetes cluster.
    pub connect_string: String,
    /// The id of the ensemble. A pod without data starts no new ensemble once it is recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ensemble_id: Option<String>,
    /// The state of each pod.
    pub members: Vec<MemberStatus>,
    /// The latest point that can be restored. It is kept while no member reports one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// Since when the StatefulSet has lacked one of its pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_missing_since: Option<String>,
    /// Available, AllMembersReady, UpToDate and VolumesReady, and with TLS or a backup also CertificateValid or BackupReady. NoProblems and ServicesReady are listed only while they are false. Ready, Reconciling and Stalled summarize the others.
    pub conditions: Vec<Condition>,
}

/// The state of one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MemberStatus {
    /// The name of the pod.
    pub name: String,
    /// One of leader, follower, non-voter, not-serving, empty, unreachable and down.
    pub role: String,
    /// The last transaction that the member has applied. A recover task must name it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zxid: Option<String>,
    /// The UID of the member's data claim. A replaceVolume task must name it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim_uid: Option<String>,
    /// Whether the pod needs no further restart to match the spec.
    pub up_to_date: bool,
}

/// The latest point of the continuous backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BackupStatus {
    /// The timeline to which the ensemble uploads.
    pub timeline: u32,
    /// The last transaction that can be restored.
    pub zxid: String,
    /// The last moment that can be restored.
    pub last_restorable_time: String,
}

/// The progress of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TaskReport {
    /// The fields from which the conditions follow.
    #[serde(flatten)]
    pub status: TaskStatus,
    /// The generation of the spec that this status describes.
    pub observed_generation: i64,
    /// Ready is true once the task has succeeded. Reconciling is listed until it ends, and Stalled if it was rejected or has failed.
    pub conditions: Vec<Condition>,
}

/// One aspect of a resource's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The name of the condition.
    #[serde(rename = "type")]
    pub kind: String,
    /// True, False or Unknown.
    pub status: String,
    /// The cause, as one word.
    pub reason: String,
    /// What is wrong, and what to do.
    pub message: String,
    /// The generation of the spec that the condition describes.
    pub observed_generation: i64,
    /// When the status last changed.
    pub last_transition_time: String,
}
