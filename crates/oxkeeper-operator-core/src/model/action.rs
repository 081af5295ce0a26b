//! What the operator does to one cluster.

use super::{Check, Identity, Ordinal, Record, Seconds, Shape};
use crate::api::TaskStatus;

/// An action must be sent within this time after its observation began. Otherwise it is dropped.
pub const OBSERVATION_LIMIT: Seconds = 10;
/// The time after which an action that was sent is assumed to have taken effect or failed.
pub const ACTION_LIMIT: Seconds = 15;
/// The time for which an action locks its cluster. It includes a margin for differing clocks.
pub const LOCK_TIME: Seconds = OBSERVATION_LIMIT + ACTION_LIMIT + 5;

/// The next step for one cluster. Its parts are carried out in the order of the fields.
///
/// A plan with an action always has a record that holds a lock. The record was read before all
/// else, so a write without a conflict proves that no other operator has acted since. The lock is
/// released after the action. If the outcome of the action is unknown, the lock is left to expire.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The new members file. If the stored one has changed, the whole plan is dropped.
    pub record: Option<Record>,
    /// New statuses of tasks. Each is dropped if its task has changed.
    pub tasks: Vec<(Identity, TaskStatus)>,
    /// The shape for which the Services and the other supporting objects are applied, if they are.
    pub objects: Option<Shape>,
    /// The claims to expand, with their new sizes in bytes.
    pub expansions: Vec<(Identity, u64)>,
    /// The one action that may disrupt the ensemble.
    pub action: Option<Action>,
    /// What the operator does or waits for. It passes if nothing remains to be done. If there is an
    /// action, this is also the reason and the message of its event.
    pub progress: Check,
}

/// A change that may disrupt an ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Takes over the StatefulSet, its claims and its supporting objects, and restarts no pod.
    Adopt(Identity),
    /// Creates the StatefulSet.
    CreateSet(Shape),
    /// Replaces the StatefulSet's spec, unless the object has changed.
    UpdateSet(Identity, Shape),
    /// Deletes the StatefulSet and keeps its pods, provided that a dry run accepts its successor.
    OrphanSet(Identity, Shape),
    /// Deletes a pod that does not serve, unless the object has changed.
    DeletePod(Identity),
    /// Evicts the pod with this UID, if the disruption budget allows it.
    EvictPod(Identity),
    /// Deletes the claims with these UIDs.
    DeleteClaims(Vec<Identity>),
    /// Runs `oxkeeper members scale`.
    Scale {
        /// The pod that runs the command.
        pod: Ordinal,
        /// The new number of voters.
        members: u32,
    },
    /// Transfers leadership.
    TransferLeader {
        /// The pod that runs the command, and that becomes the leader.
        to: Ordinal,
    },
    /// Runs `oxkeeper members rebalance`.
    Rebalance {
        /// The pod that runs the command.
        pod: Ordinal,
        /// The new value of [`Record::rebalanced_for`].
        ready_since: Seconds,
    },
    /// Runs `oxkeeper recover`. If the command refuses, the task has failed.
    Recover {
        /// The survivor.
        pod: Ordinal,
        /// The task that asks for it.
        task: Identity,
    },
    /// Runs `oxkeeper backup now`. The command's result ends the task.
    Snapshot {
        /// The pod that runs the command.
        pod: Ordinal,
        /// The task that asks for it.
        task: Identity,
    },
}

/// The parts of a plan that could not be carried out.
#[derive(Clone, Debug, Default)]
pub struct Failures {
    /// Why the action or a supporting object failed.
    pub change: Option<Check>,
    /// Why the expansion of a claim was refused.
    pub expansion: Option<Check>,
}
