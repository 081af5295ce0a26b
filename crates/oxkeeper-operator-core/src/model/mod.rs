//! What the operator wants ([`Goal`]), what it sees ([`Observation`]) and what it does ([`Plan`]).
//!
//! Members are identified by the ordinals of their pods. The voters are always the pods from 0 up.

mod action;
mod observation;

use std::collections::{BTreeMap, BTreeSet};

pub use action::*;
pub use observation::*;
use serde::{Deserialize, Serialize};

use crate::api::{Condition, QuorumSasl, RestorePoint, TlsMode};

/// A duration, or a time since 1970.
pub type Seconds = i64;
/// The number at the end of a pod's name.
pub type Ordinal = u32;

/// The parts of an `OxkeeperCluster` on which decisions depend.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Goal {
    /// The name of the resource, which is also that of its StatefulSet.
    pub name: String,
    /// `metadata.uid`.
    pub uid: String,
    /// `metadata.generation`.
    pub generation: i64,
    /// The address of the client Service.
    pub connect_string: String,
    /// The number of members.
    pub replicas: u32,
    /// See [`Template::revision`].
    pub revision: String,
    /// `tls.mode`.
    pub tls: TlsMode,
    /// Whether the spec names a Secret or an issuer for TLS.
    pub has_certificate: bool,
    /// `sasl.quorum`.
    pub sasl: QuorumSasl,
    /// Whether the spec names a JAAS file.
    pub has_jaas: bool,
    /// The data volume, and then the log volume if there is one.
    pub volumes: Vec<VolumeGoal>,
    /// The fields by which members find their data and each other, with their effective values.
    pub layout: BTreeMap<String, String>,
    /// Whether `backup.url` is set.
    pub has_backup: bool,
    /// Whether `backup.restore` reads a location other than `backup.url`.
    pub restores_other_backup: bool,
    /// `backup.restore`, if it names a timeline.
    pub restore: Option<RestorePoint>,
    /// `minReadySeconds`.
    pub min_ready: Seconds,
    /// Whether an existing StatefulSet may be taken over.
    pub adopt: bool,
    /// Whether the operator only reports.
    pub paused: bool,
    /// `rebalanceClients`.
    pub rebalance_clients: bool,
}

impl Goal {
    /// Returns the name of a pod.
    pub fn pod_name(&self, ordinal: Ordinal) -> String {
        format!("{}-{ordinal}", self.name)
    }

    /// Returns the ordinal in the name of one of this cluster's pods.
    pub fn ordinal(&self, pod: &str) -> Option<Ordinal> {
        let ordinal = pod.rsplit_once('-')?.1.parse().ok()?;
        (self.pod_name(ordinal) == pod).then_some(ordinal)
    }
}

/// One volume of each member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeGoal {
    /// The size in bytes.
    pub size: u64,
    /// The storage class. `None` accepts any.
    pub class: Option<String>,
}

/// The values of the StatefulSet that the operator chooses. All others follow from the spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// `spec.replicas`. While the ensemble is scaled, one pod more than `members` runs.
    pub pods: u32,
    /// `--servers`: the members that a pod asks if it has no stored member list.
    pub members: u32,
    /// A pod is replaced if it differs in this.
    pub template: Template,
    /// How pods without data start a new ensemble. A serving pod is not replaced for this.
    pub bootstrap: Bootstrap,
}

/// The [`Template::revision`] of a pod that was changed by hand. No spec has this revision.
pub const EDITED: &str = "edited";

/// The properties that make a pod up to date or outdated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template {
    /// A hash of the other fields of the spec that affect pods. It does not depend on the rendered
    /// pod, so an upgrade of the operator restarts nothing.
    pub revision: String,
    /// `--tls`.
    pub tls: TlsMode,
    /// `--quorum_sasl`.
    pub sasl: QuorumSasl,
    /// `--reconfig`.
    pub reconfig: bool,
}

/// How pods without data start a new ensemble.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Bootstrap {
    /// The point that an init container restores.
    pub restore: Option<RestorePoint>,
    /// The id of a recorded ensemble that the pods may replace.
    pub replaces: Option<String>,
}

/// The members file. It is kept in a ConfigMap that the pods mount and that outlives the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// The number of voters that a leader last reported, including one that is being added.
    pub members: u32,
    /// The id of the ensemble, once it has formed.
    pub ensemble_id: Option<String>,
    /// Whether reconfiguration is enabled. It is never turned off again.
    pub reconfig: bool,
    /// The [`Goal::layout`] with which the data was written.
    #[serde(default)]
    pub layout: BTreeMap<String, String>,
    /// When the newest member had become ready, at the last attempt to spread the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebalanced_for: Option<Seconds>,
    /// The time until which an operator may be carrying out an action. See [`Plan`].
    pub locked_until: Option<Seconds>,
    /// The UID of the cluster for which the file was written. Release 0.3.0 did not store it.
    pub cluster_uid: Option<String>,
    /// Set while no id is recorded, and an earlier ensemble has not been ruled out.
    pub search: Option<Search>,
    /// When the operator found that the ensemble is older than its resource or its members file.
    pub rebuilt_at: Option<Seconds>,
    /// The UIDs of the claims that are known to hold no write that the ensemble lacks.
    #[serde(default)]
    pub compared_claims: BTreeSet<String>,
}

impl Record {
    /// Returns the id that keeps empty pods from founding an ensemble. A restore must name it.
    pub fn guarding_id(&self) -> Option<&String> {
        self.ensemble_id.as_ref().or(self.search.as_ref().map(|search| &search.placeholder))
    }
}

/// The beginning of every [`Search::placeholder`]. A real id has only hexadecimal digits.
pub const PLACEHOLDER_PREFIX: &str = "unknown-";

/// The search for an earlier ensemble, which precedes the founding of a new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Search {
    /// The id that pods read in place of the unknown one. No two searches have the same.
    pub placeholder: String,
    /// The UIDs of the claims that existed when the search began.
    pub claims: BTreeSet<String>,
    /// The value of `backup.restore`, once nothing was found that it would leave behind.
    pub restore: Option<RestorePoint>,
}

/// The result of examining one aspect of a resource, from which a condition is made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// Whether all is well. `None` means that this is unknown.
    pub passed: Option<bool>,
    /// The cause, as one word in camel case.
    pub reason: &'static str,
    /// Whole sentences that say what is wrong, and what to do.
    pub message: String,
}

impl Check {
    /// Returns a check that has passed.
    pub fn pass(reason: &'static str, message: impl Into<String>) -> Check {
        Check { passed: Some(true), reason, message: message.into() }
    }

    /// Returns a check that has failed.
    pub fn fail(reason: &'static str, message: impl Into<String>) -> Check {
        Check { passed: Some(false), reason, message: message.into() }
    }

    /// Returns a check without a result.
    pub fn unknown(reason: &'static str, message: impl Into<String>) -> Check {
        Check { passed: None, reason, message: message.into() }
    }

    /// Returns the condition `kind`. It keeps its time from `previous` unless its status changes.
    pub fn condition(
        self,
        kind: &str,
        generation: i64,
        previous: &[Condition],
        now: Seconds,
    ) -> Condition {
        let status = self.passed.map_or("Unknown", |passed| if passed { "True" } else { "False" });
        let unchanged = previous.iter().find(|old| old.kind == kind && old.status == status);
        Condition {
            kind: kind.to_owned(),
            status: status.to_owned(),
            reason: self.reason.to_owned(),
            message: self.message,
            observed_generation: generation,
            last_transition_time: unchanged
                .map_or_else(|| timestamp(now), |old| old.last_transition_time.clone()),
        }
    }
}

/// Formats a time as Kubernetes does, such as `2026-03-01T09:30:00Z`.
pub fn timestamp(time: Seconds) -> String {
    jiff::Timestamp::from_second(time).unwrap_or_default().to_string()
}
