//! The part of `oxst` that shows what has just happened to a server, and what is about to happen.
//!
//! A server reports figures. The reader decides which of them are a problem.

use std::collections::BTreeMap;

use oxkeeper_common::escape::field;
use oxkeeper_proto::ServerId;
use serde::{Deserialize, Serialize};

use super::Guard;

/// A server's resources, its recent troubles, and the settings that its ensemble should share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Evidence {
    /// The time since the server started. Only `unplanned_restarts` reaches further back.
    pub uptime_ms: u64,
    /// The memory in use, without the page cache, against the current limit of the control group.
    /// If the machine has less available, the limit is the use plus the available memory.
    pub memory: Option<Usage>,
    /// The file system of the snapshots.
    pub data_disk: Option<Usage>,
    /// The file system of the transaction log.
    pub log_disk: Option<Usage>,
    /// How many more files fit on the fuller of the two, rounded down to a power of two.
    pub free_inodes: Option<u64>,
    /// For how long a log write or a measurement of the disks has been waiting, if a second or
    /// more.
    pub disk_stalled_ms: Option<u64>,
    /// Why the next start would not find the server's data. The key is absent if it would.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_files: Option<DataFiles>,
    /// True if the start has found the log directory empty or out of date, until a leader has
    /// synchronized the member. The key is absent otherwise.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub log_directory_missing: bool,
    /// The time since deleted or replaced files last became complete again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_files_saved_again_ms: Option<u64>,
    /// The new epochs that this voter entered after it had lost its leader or its quorum without
    /// notice. Several members count the same election.
    pub unplanned_elections: Recent,
    /// The starts of this server after a run that did not end with an orderly stop.
    pub unplanned_restarts: Recent,
    /// The times that this voter dropped out of the quorum, and returned to the same leader.
    pub unplanned_rejoins: Recent,
    /// The expired sessions of the whole ensemble, and the expired local sessions of this server.
    pub expired_sessions: Recent,
    /// Those of `expired_sessions` that had ephemeral znodes.
    pub expired_owners: Recent,
    /// The connections that a limit on connections or open files, or the throttle, has refused.
    pub refused_connections: Recent,
    /// The connections that have ended without a usable session for other reasons than a limit.
    pub refusals: Refusals,
    /// The time that clients have waited, by cause. It is `None` if the release does not count it.
    pub waits: Option<Waits>,
    /// The server's Unix time in milliseconds.
    pub clock_ms: Option<i64>,
    /// The loopback address on which this member listens for its peers, although they are on other
    /// hosts. The key is absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loopback_address: Option<String>,
    /// The requests of this server's clients, without pings.
    pub requests: Recent,
    /// The requests that failed with an error other than those of `unmet_conditions`.
    pub failed_requests: Recent,
    /// The requests with an error that correct applications provoke, such as NoNode or NodeExists.
    pub unmet_conditions: Recent,
    /// The writes that a hard quota has refused.
    pub quota_refusals: Recent,
    /// The requests that were refused with the error THROTTLEDOP.
    pub throttled_requests: Recent,
    /// The requests above `jute.maxbuffer`. Each has cost its client the connection.
    pub oversized_requests: Recent,
    /// The size of the largest child list that is known to be near or above `jute.maxbuffer`, in
    /// percent of that limit.
    pub child_list_percent: Option<u64>,
    /// How many numbers the highest sequence counter has left, if it is near its end.
    pub sequence_numbers_left: Option<u32>,
    /// The other voters that this voter has repeatedly failed to reach, by id.
    pub unreachable_voters: Vec<UnreachableVoter>,
    /// The last error of each link to another member that still fails.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub link_errors: Vec<LinkError>,
    /// Why this member's last attempt to lead, follow or observe has failed, until one succeeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join_error: Option<LinkError>,
    /// Why this member has recently closed connections that came from the address of another
    /// member. Members that share an address each get an entry.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refused_members: Vec<LinkError>,
    /// Whether this member logs in to the others with SASL, or requires that of them. It is `None`
    /// from a standalone server and from release 0.6.0, whose probes do not log in.
    pub uses_logins: Option<bool>,
    /// The voters that have accepted the login of this member's last probe.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub logged_in_to: Vec<ServerId>,
    /// The state of the guard, without its `users`. It is `None` if the server has no guard.
    pub guard: Option<Guard>,
    /// Whether the server's release keeps lock-downs when it leads. Release 0.6.0 lets only the
    /// children of a marked znode inherit, and does not report this.
    pub keeps_lock_downs: bool,
    /// The effective values of the settings that should be equal on all members, by their names in
    /// `zoo.cfg`. Only a setting that two members report can be compared between them.
    pub settings: BTreeMap<String, String>,
}

impl Evidence {
    /// Returns the error that best explains why this member does not serve, with its age.
    pub fn first_error(&self) -> Option<String> {
        let join = self.join_error.as_ref().map(|it| (it, it.of_join()));
        let (error, text) =
            join.or_else(|| self.link_errors.first().map(|it| (it, it.of_link())))?;
        Some(format!("{text} ({} s ago)", error.age_ms / 1000))
    }
}

/// The last error between two servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct LinkError {
    /// The `myid` of the other server, if it is known.
    pub server_id: Option<ServerId>,
    /// The port that was dialed: `election` or `quorum`.
    pub port: String,
    /// The address that was dialed, or from which a refused connection came. It may be empty.
    pub address: String,
    /// The error, as the log has it. It may quote the other side, so it is cleaned and shortened.
    pub error: String,
    /// The time since the first failure in a row.
    pub failing_ms: u64,
    /// The time since the last failure.
    pub age_ms: u64,
}

impl LinkError {
    /// Describes an entry of [`Evidence::link_errors`] as a clause about the reporting member.
    pub fn of_link(&self) -> String {
        self.describe(format!("it cannot reach the {} port of", self.port))
    }

    /// Describes [`Evidence::join_error`] as a clause about the reporting member.
    pub fn of_join(&self) -> String {
        match self.server_id {
            Some(_) => self.describe("it could not join its leader,".to_owned()),
            None => format!("it was elected, but could not lead: {}", field(&self.error)),
        }
    }

    /// Describes an entry of [`Evidence::refused_members`] as the predicate of a sentence.
    pub fn of_refusal(&self) -> String {
        let LinkError { port, address, error, .. } = self;
        let text = format!("closed a connection from {address} to its {port} port: {error}");
        field(&text).into_owned()
    }

    fn describe(&self, start: String) -> String {
        let at = if self.address.is_empty() { "" } else { " at " };
        let id = self.server_id.unwrap_or_default();
        field(&format!("{start} server {id}{at}{}: {}", self.address, self.error)).into_owned()
    }
}

/// The connections that a server has closed, by reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Refusals {
    /// The TLS handshake failed, the certificate was refused, or only one side used TLS.
    pub tls: Recent,
    /// A login failed, or a required one was missing.
    pub authentication: Recent,
    /// The client had seen a newer zxid than this server.
    pub newer_zxid: Recent,
}

/// The time that clients have waited, by cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Waits {
    /// The fsyncs of the log that took over 100 ms.
    pub disk: Wait,
    /// The round trips to the leader that took over 100 ms. A learner measures several each tick.
    pub network: Wait,
    /// The delays of rate limits, added up over all connections.
    pub rate_limit: Wait,
    /// The delays of the guard, added up over all connections.
    pub guard: Wait,
}

/// The recent waits for one cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Wait {
    /// Their number.
    pub count: Recent,
    /// Their whole duration in milliseconds.
    pub ms: Recent,
}

/// A reason why a running server has its data only in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DataFiles {
    /// Files were deleted.
    Deleted,
    /// A `version-2` directory does not exist.
    MissingDirectory,
    /// The server may not write a directory, or may not read one of its files.
    NoAccess,
    /// Other files have taken the place of the server's, as after a move, a restore or a late
    /// mount.
    Replaced = 4,
    /// A reason that only a later release knows.
    // Serde needs it last, and programs may rely on its number.
    #[serde(other)]
    Other = 3,
}

/// How full the memory or a disk is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Usage {
    /// The used part of the sum of used and free bytes, rounded down.
    pub used_percent: u8,
    /// The bytes that the server can still use. Unless `mntr` is allowed, the figure is rounded
    /// down to a power of two.
    pub free_bytes: u64,
    /// The bytes in use; `None` unless `mntr` is allowed.
    pub used_bytes: Option<u64>,
}

/// How often something has happened recently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Recent {
    /// The count in the last minute.
    pub last_minute: u64,
    /// The count in the last ten minutes.
    pub last_10_minutes: u64,
    /// The count in the last hour.
    pub last_hour: u64,
    /// The time since it last happened, if that was in the last hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
}

/// A voter that is down, frozen or behind a firewall, as another voter sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct UnreachableVoter {
    /// Its `myid`.
    pub server_id: ServerId,
    /// For how long its election port has not answered, so that the two cannot exchange votes.
    pub election_port_ms: Option<u64>,
    /// For how long connections to its quorum port have been neither accepted nor refused, so that
    /// the reporting member could not follow it.
    pub quorum_port_ms: Option<u64>,
}
