//! `OxkeeperTask`: an operation that runs once.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An operation that runs once. It cannot be changed, and has exactly one of the five operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TaskSpec {
    /// The name of the OxkeeperCluster, in the same namespace.
    pub cluster: String,
    /// Replaces all pods one at a time, and the leader last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<NoOptions>,
    /// Uploads a snapshot to the cluster's backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<NoOptions>,
    /// Deletes the claims of one member while the others serve. The member then copies the data from the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace_volume: Option<ReplaceVolume>,
    /// Continues from one member after a majority has lost its data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recover: Option<Recover>,
    /// Starts a new ensemble after all members have lost their data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
}

/// An operation without options.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NoOptions {}

/// The member whose volumes are replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplaceVolume {
    /// The name of the member's pod.
    pub member: String,
    /// The member's claimUid from the cluster's status. The task is rejected if it differs.
    pub claim_uid: String,
    /// Permits deleting data that the ensemble may lack. A task without it tells you the value, if one is needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discard_history: Option<String>,
}

/// The member from which an ensemble continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Recover {
    /// The name of a pod that still has its data.
    pub survivor: String,
    /// The survivor's zxid from the cluster's status, in quotes. The task is rejected if it differs.
    pub zxid: String,
}

/// The ensemble that is replaced, and the data of the new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restore {
    /// The ensembleId from the cluster's status, in quotes. The task is rejected if it differs.
    pub ensemble_id: String,
    /// Starts without any data, instead of restoring a timeline.
    #[serde(default)]
    pub empty: bool,
    /// The point to restore.
    #[serde(flatten)]
    pub point: RestorePoint,
}

/// A point in a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RestorePoint {
    /// A timeline from the cluster's status or from `oxkeeper backup list`. 0 restores nothing.
    pub timeline: u32,
    /// A time with its offset, such as "2026-03-01T09:30:00Z". The default is the latest point.
    pub time: String,
    /// Instead of time, a zxid in quotes, such as "0x200000a3c".
    pub zxid: String,
    /// The backup to restore, if it is not the one in backup.url. It must be in the same store.
    pub url: String,
    /// Consents to restore a timeline that a later one has replaced. The refusal in the log of the
    /// container `restore` names the number. 0 gives no consent.
    pub epoch: u32,
}

/// The progress of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TaskStatus {
    /// Pending, Running, Succeeded, Rejected or Failed. The last three are final.
    pub phase: Phase,
    /// What the task waits for, or its result.
    pub message: String,
    /// The UIDs of the claims that a replaceVolume task deletes.
    pub claim_uids: Vec<String>,
}

/// The phase of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Phase {
    /// The task's expectations have not been checked yet.
    #[default]
    Pending,
    /// The task was accepted.
    Running,
    /// The task is complete.
    Succeeded,
    /// The task does not fit the cluster, and has changed nothing.
    Rejected,
    /// The task was accepted, but could not be completed.
    Failed,
}

impl Phase {
    /// Whether the task has ended.
    pub fn is_final(self) -> bool {
        !matches!(self, Phase::Pending | Phase::Running)
    }
}
