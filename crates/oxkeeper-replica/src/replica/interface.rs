//! The inputs, outputs and settings of a [`Replica`](super::Replica).

use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::{ServerId, SessionId};
use oxkeeper_proto::{Zxid, client::Id};
use oxkeeper_state::State;
use oxkeeper_state::prepare::PrepareSettings;
use oxkeeper_zab::{DiskRequest, ElectionRequest, History, LogRead, Membership, PortRequest};

use crate::audit::Audit;
use crate::client::Client;
use crate::guard::{Level, MemorySample};

/// An event that the driver passes to the replica.
#[derive(Debug)]
pub enum Input {
    /// An event from another server or from the disk.
    Zab(oxkeeper_zab::Input),
    /// The state and the history that were loaded for a `Truncate` or `Reload` disk request.
    Reloaded(Box<State>, History),
    /// The state that was decoded from the leader's snapshot.
    SnapshotReceived(Box<State>),
    /// Says how short this server's disks are. The level holds until the next such input.
    DiskLevel(Level),
    /// Says whether the open log was deleted or replaced. That holds until the next such input.
    OpenLogLost(bool),
    /// A measurement of this server's memory. Without one, the memory is not guarded.
    Memory(MemorySample),
    /// A client's handshake.
    Connect {
        /// The connection.
        client: Arc<Client>,
        /// The session to resume, or 0 for a new session.
        session: SessionId,
        /// The session's password, or `None` if it has the wrong length.
        password: Option<[u8; 16]>,
        /// The negotiated session timeout.
        timeout_ms: i32,
    },
    /// A client's write.
    Request {
        /// The connection.
        client: Arc<Client>,
        /// The request's number, which the reply repeats.
        xid: i32,
        /// The opcode.
        op: i32,
        /// The encoded request, without its header.
        body: Bytes,
        /// The connection's identities when the request arrived.
        ids: Arc<Vec<Id>>,
    },
    /// A client's sync.
    Sync {
        /// The connection.
        client: Arc<Client>,
        /// The request's number, which the reply repeats.
        xid: i32,
        /// The encoded path.
        body: Bytes,
    },
    /// A connection has ended.
    Disconnected(Arc<Client>),
    /// An operator's request, which waits in no queue.
    Control(Box<crate::control::Request>),
    /// Transfers leadership to the given member. `None` picks the most up-to-date member.
    Handover(Option<ServerId>),
    /// Replaces the state on all members. [`super::Replica::restored`] reports the progress.
    Restore(Box<State>),
}

/// An action for the driver, which must perform all outputs in order.
#[derive(Debug)]
pub enum Output {
    /// A request to the election port.
    Election(ElectionRequest),
    /// A request to the quorum port.
    Port(PortRequest),
    /// A request to the disk queue.
    Disk(DiskRequest),
    /// A request to read old proposals from the log, in parallel with the disk queue.
    ReadLog(LogRead),
    /// Reports the ensemble's new membership.
    Members(Box<Membership>),
    /// Wakes a connection, because it has output or may process more input.
    Wake(Arc<Client>),
    /// Wakes a connection that has watch notifications. The connections woken by [`Output::Wake`]
    /// run first.
    Notify(Arc<Client>),
    /// Reports a write that the guard has refused. The driver need not act on it.
    Refused(RefusedWrite),
}

/// A write that the guard has refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusedWrite {
    /// A client of this server has sent it, and gets an error without a transaction.
    Local {
        /// The id of the client's connection.
        connection: u64,
        /// The xid of the request.
        xid: i32,
    },
    /// A learner has forwarded it, and it is proposed as an error transaction with this zxid.
    Forwarded(Zxid),
}

/// The settings of a replica, in addition to [`crate::ClientPortSettings`].
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// The settings for turning requests into transactions: quotas, TTL znodes and digests.
    pub prepare: PrepareSettings,
    /// `znode.container.checkIntervalMs`: how often containers and TTL znodes are checked.
    pub reap_interval_ms: u64,
    /// `znode.container.maxPerMinute`: the maximum rate of deleting containers and TTL znodes.
    pub reap_per_minute: u32,
    /// `leaderServes`: whether a leader accepts clients.
    pub leader_serves: bool,
    /// Whether a standalone server waits for [`oxkeeper_zab::Input::MayFound`] before it serves.
    pub awaits_founding: bool,
    /// The settings that a standalone server does not use.
    pub ensemble: EnsembleRules,
    /// The audit log, if there is one.
    pub audit: Option<Arc<dyn Audit>>,
}

/// The settings that only an ensemble member uses. The defaults are those of Apache ZooKeeper.
#[derive(Clone, Copy, Debug)]
pub struct EnsembleRules {
    /// `localSessionsEnabled` and `localSessionsUpgradingEnabled`.
    pub new_sessions: NewSessions,
    /// `readonlymode.enabled`: whether read-only clients are served without a quorum.
    pub read_only_mode: bool,
    /// `standaloneEnabled`: whether a reconfiguration must leave at least two voters.
    pub standalone_enabled: bool,
    /// `multiAddress.enabled`: whether a member may have several addresses.
    pub multi_address: bool,
}

impl Default for EnsembleRules {
    fn default() -> EnsembleRules {
        EnsembleRules {
            new_sessions: NewSessions::Global,
            read_only_mode: false,
            standalone_enabled: true,
            multi_address: false,
        }
    }
}

/// The kind of session that a new client gets.
///
/// A local session is known only to the server that created it. It costs no transaction, owns no
/// ephemerals, and ends when the server stops serving.
/// Source: `docs/spec/client-protocol.md` 17.2, `docs/spec/quorum-protocol.md` 13.5.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NewSessions {
    /// The whole ensemble knows the session.
    #[default]
    Global,
    /// The session stays local (`localSessionsEnabled`).
    Local,
    /// The session becomes global, with the same id, when it creates its first ephemeral
    /// (`localSessionsUpgradingEnabled`).
    LocalAtFirst,
}

/// The numbers of learners that are connected to a leader or an observer master.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LearnerCounts {
    /// All learners, including those that are still synchronizing.
    pub learners: usize,
    /// Synchronized followers that vote.
    pub followers: usize,
    /// Synchronized observers.
    pub observers: usize,
    /// Synchronized followers without a vote.
    pub non_voting_followers: usize,
}
