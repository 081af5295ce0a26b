//! The state of the guard, which refuses growth shortly before the memory or the disk ends.
//!
//! Source: `docs/spec/guard.md`.

use oxkeeper_proto::ServerId;
use serde::{Deserialize, Serialize};

use super::Recent;

/// The guard of one server. `oxst` shows it without `users`, and the command `guard` shows all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Guard {
    /// `oxkeeper.guard`: `enforce`, `warn` or `off`.
    pub mode: String,
    /// How short the memory is.
    pub memory: GuardResource,
    /// How short the disks are.
    pub disk: GuardResource,
    /// Whether a control group or `oxkeeper.memoryLimit` limits the memory. Otherwise the budget
    /// follows from what other processes leave of the machine's memory.
    pub has_memory_limit: bool,
    /// The used part of this server's budget, which may exceed 100. It is `None` if the size of the
    /// memory is unknown, so that the memory is not guarded.
    pub used_percent: Option<u64>,
    /// The part of its control group's or machine's memory that other programs use. It is `None`
    /// unless they lower this server's budget by more than a sixteenth.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_programs_percent: Option<u64>,
    /// Whether the level of the memory follows from what other programs leave to a quorum, and not
    /// from a configured limit.
    pub machines_decide: bool,
    /// This server's budget and its use; `None` unless `mntr` is allowed or the caller is
    /// authorized.
    pub bytes: Option<GuardMemory>,
    /// The writes that this server has refused, or with `warn` would have refused.
    pub refused_writes: Recent,
    /// Like `refused_writes`, for requests that set watches or add identities.
    pub refused_watches: Recent,
    /// Like `refused_writes`, for new sessions.
    pub refused_sessions: Recent,
    /// The subtrees, sessions and hosts that have grown most since the memory became low, largest
    /// first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<GuardUser>,
}

/// How short the memory or the disks are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct GuardResource {
    /// The level by which this server treats writes. For memory limits, it is the worst of its own
    /// and those of the voters. For machines and disks, it is the best that a quorum has.
    pub level: GuardLevel,
    /// The level of this server alone.
    pub own_level: GuardLevel,
    /// The member that causes `level`; `None` at the normal level and on a standalone server.
    pub member: Option<ServerId>,
}

/// How close a resource is to its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum GuardLevel {
    /// There is enough.
    #[default]
    Normal,
    /// The server warns, and refuses nothing.
    Low,
    /// The sessions that have grown or logged much are refused.
    Short,
    /// Memory: only allowances are left. Disk: only deletes and sessions pass.
    Full,
}

/// The memory of one server, in bytes. All kinds of use share one budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct GuardMemory {
    /// The least that the control groups, `oxkeeper.memoryLimit` and the machine leave to the server.
    pub limit: u64,
    /// The limit without the reserve for the program and its buffers.
    pub budget: u64,
    /// The use at which the level becomes short.
    pub short_at: u64,
    /// The sum of the following kinds.
    pub used: u64,
    /// The znodes with their names, data and indexes.
    pub znodes: u64,
    /// The distinct ACLs.
    pub acls: u64,
    /// The sessions.
    pub sessions: u64,
    /// The watches of this server's clients.
    pub watches: u64,
    /// The connections of this server's clients, with their identities.
    pub connections: u64,
    /// The buffers and the allocator's unused memory, as far as they exceed the reserve.
    pub overhead: u64,
    /// The bytes behind [`Guard::other_programs_percent`], or 0. They are not a part of `used`.
    pub other_programs: u64,
}

/// A subtree, session or host that has grown since the memory became low.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct GuardUser {
    /// `subtree`, `writer` (the znodes of a session), `watcher` (its watches and identities), or
    /// `host` (its new sessions).
    pub kind: String,
    /// The deepest path that explains a subtree's growth; `/` stands for all new top-level znodes.
    /// A client has chosen it, so it may contain any character.
    pub path: Option<String>,
    /// The session of a writer or watcher, such as `0x100000a3b2c0001`.
    pub session: Option<String>,
    /// The IP address of a host, or that of a session that is connected to this server.
    pub host: Option<String>,
    /// The growth since the memory became low.
    pub grown_bytes: u64,
    /// Whether its growth is refused now, or with `warn` would be.
    pub is_refused: bool,
}
