//! Zab without I/O: leader election and the roles of an ensemble member.
//!
//! [`Zab`] is one server's protocol state as a value. It is told what happened ([`Input`]) and the
//! time, and answers with what must be done ([`Output`]), in order. It never sees a socket, a file,
//! a clock or a thread. It checks that each received transaction decodes ([`Proposal::from_wire`]),
//! so that later code can rely on that. The only transaction that it interprets is a reconfig.
//!
//! Durability is an input: a proposal is acknowledged only after [`Input::Flushed`], and an epoch
//! only after [`Input::AcceptedEpochSaved`].
//!
//! **Duties of the driver.** Perform outputs in the order given. Carry out all [`DiskRequest`]s in
//! order, in one queue, and answer each with the input that its documentation names, if any.
//! Packets to one link keep their order, and follow a snapshot stream requested before them. Inputs
//! of one link keep their order. A link that was closed by an output delivers nothing more.
//!
//! Source: `docs/spec/quorum-protocol.md`.
//!
//! This crate is internal. Only the types that the API of `oxkeeper-server` names are stable.

mod capabilities;
mod clients;
mod core;
mod damaged;
mod election;
mod error;
mod failover;
mod forwarded;
mod founding;
mod history;
mod identity;
mod leader;
mod learner;
mod links;
mod membership;
mod observer_master;
mod output;
mod proposal;
mod queue;
mod uplink;
mod voted;
mod watermarks;
mod zab;

pub use capabilities::{LeaderCapabilities, LearnerCapabilities};
pub use clients::Hold;
pub use election::Vote;
pub use error::{CloseReason, Lost, Misbehaved};
pub use failover::Failover;
pub use forwarded::Forwarded;
pub use history::HistorySummary;
pub use identity::{HistoryRelation, IdentityAtStart, RECOVERY_EPOCH_GAP};
pub use learner::SyncKind;
pub use links::{LearnerStatus, SyncCounts};
pub use membership::Membership;
pub use output::{DiskRequest, Effect, ElectionRequest, LogRead, Output, PortRequest};
pub use proposal::Proposal;
pub use queue::MAX_QUEUED_BYTES;
pub use uplink::is_receipt;
pub use voted::Voted;
pub use zab::Zab;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Notification, Packet};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

/// One connection accepted on this server's quorum port. Never reused within a process.
pub type LinkId = u64;

/// The settings of one ensemble member.
#[derive(Clone, Debug, Hash)]
pub struct Config {
    /// This server's id.
    pub me: ServerId,
    /// The membership at startup. [`Zab::members`] returns the current one.
    pub members: Membership,
    /// `tickTime`, the unit of `init_limit` and `sync_limit`.
    pub tick_ms: u64,
    /// Ticks a learner may take to connect and synchronize.
    pub init_limit: u64,
    /// Ticks of silence after which a leader or learner is given up.
    pub sync_limit: u64,
    /// Committed proposals kept in memory for DIFF (`commitLogCount`, at least 500).
    pub commit_log_count: usize,
    /// Always synchronize by SNAP.
    pub force_snapshot_sync: bool,
    /// Ends an election as soon as all connected voters agree, without the 200 ms quiet period.
    pub fast_election: bool,
    /// The settings for observers and observer masters.
    pub observers: ObserverRules,
    /// Limits on queued bytes and on the zxid counter.
    pub limits: Limits,
    /// How this server behaves when a leader fails.
    pub failover: Failover,
    /// Whether this server serves ClickHouse Keeper's writes when it leads.
    pub keeper_writes: bool,
}

/// The settings for observers and observer masters.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct ObserverRules {
    /// Whether `observerMasterPort` is set, so that observers connect to followers.
    pub masters: bool,
    /// `syncEnabled=false`: an observer keeps its history in memory alone.
    pub in_memory: bool,
    /// A per-server seed for an observer's choice of observer master and for its reconnect delays.
    pub seed: u64,
    /// `observer.election.DelayMs`: the maximum delay before an observer looks for a new leader.
    pub election_delay_ms: u64,
    /// `observer.reconnectDelayMs`: the maximum extra delay if no untried observer master is left.
    pub reconnect_delay_ms: u64,
}

/// Limits on memory and on zxids.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Limits {
    /// The maximum number of bytes in any one queue of proposals. Exceeding it ends the role.
    pub queued_bytes: usize,
    /// The maximum number of bytes of committed proposals that are cached for learners.
    pub cached_bytes: usize,
    /// The highest zxid counter that a leader uses. Only tests lower it.
    pub last_counter: u32,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            queued_bytes: MAX_QUEUED_BYTES,
            cached_bytes: MAX_QUEUED_BYTES / 16,
            last_counter: Zxid::COUNTER_END - 1,
        }
    }
}

/// The history on disk at startup, or after [`DiskRequest::Truncate`] or [`DiskRequest::Reload`].
#[derive(Clone, Debug, Default, Hash)]
pub struct History {
    /// The zxid of the last logged transaction, or -1 if the database is empty and not trusted. All
    /// logged transactions are applied to the tree.
    pub last_zxid: Zxid,
    /// The newest logged proposals up to `last_zxid`, ascending. Zab caches at most
    /// [`Config::commit_log_count`] of them.
    pub recent: Vec<Proposal>,
    /// The last zxid that this server has acknowledged, if its log has lost that transaction. If
    /// that zxid is unknown, it is the highest possible one of the epoch.
    ///
    /// Such a member neither votes nor acknowledges until a leader has brought it up to date; see
    /// [`Zab::lost_tail`] and `docs/spec/quorum-protocol.md` 4.1.
    pub lost_tail: Option<Zxid>,
    /// Set if the files could not be loaded. The history is then empty, and `lost_tail` is set. Zab
    /// writes nothing before [`DiskRequest::ReplaceDamaged`].
    pub damage: Option<Damage>,
}

/// The part of its files that a damaged member has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Damage {
    /// The logs or snapshots are damaged, but acceptedEpoch is known.
    History,
    /// acceptedEpoch is lost too, so the member may have promised any epoch.
    HistoryAndPromise,
}

/// An event that the driver or the replica reports to [`Zab::handle`].
#[derive(Clone, Debug, Hash)]
pub enum Input {
    // ---- election port
    /// `from` sent a notification.
    Notified {
        /// The sender.
        from: ServerId,
        /// The sender's state and vote.
        notification: Notification,
    },
    /// The election connection to `peer` is up or down (a link that was never up is down).
    ElectionLink {
        /// The server at the other end of the connection.
        peer: ServerId,
        /// Whether the connection is open.
        up: bool,
    },

    // ---- quorum port, as a learner
    /// The connection that [`PortRequest::ConnectLeader`] requested is open.
    LeaderConnected,
    /// The connection to the leader could not be opened, broke, or delivered invalid data.
    LeaderClosed,
    /// A packet from the leader.
    FromLeader(Packet),
    /// More of a snapshot or a large transaction has arrived. This restarts the leader's timeouts.
    SnapshotProgress,
    /// The snapshot after SNAP is complete and has a valid signature. The driver holds the new tree
    /// ready for [`Effect::InstallSnapshot`].
    SnapshotReceived,
    /// The received snapshot cannot stem from this server's history, so the driver discarded it.
    /// Sent in place of [`Input::SnapshotReceived`], and only if [`Zab::doubts_leader`] is true.
    SnapshotUnrelated,

    // ---- quorum port, as the leader, or observer master port
    /// A learner has connected, after [`PortRequest::Listen`] or `ListenForObservers`.
    LearnerConnected(LinkId),
    /// A learner's link broke or delivered invalid data.
    LearnerClosed(LinkId),
    /// A packet from a learner.
    FromLearner(LinkId, Packet),
    /// The same as [`Input::FromLearner`], for a REQUEST packet that the caller has decoded.
    Request(Forwarded),
    /// Reports periodically how the bytes up to NEWLEADER or UPTODATE leave: a snapshot, a DIFF or
    /// a backlog. Progress extends the learner's deadline, and the last report adds time to save
    /// the history. Without reports, `initLimit` covers everything (`docs/spec/quorum-protocol.md`
    /// 12).
    SnapshotStreamed {
        /// The learner's link.
        link: LinkId,
        /// The bytes that have left so far.
        bytes: u64,
        /// Whether the stream is complete.
        ended: bool,
    },

    // ---- disk
    /// Every appended proposal up to this zxid is durable.
    Flushed(Zxid),
    /// Answer to [`DiskRequest::SaveAcceptedEpoch`].
    AcceptedEpochSaved(Epoch),
    /// Answer to [`DiskRequest::SaveCurrentEpoch`].
    CurrentEpochSaved(Epoch),
    /// Answer to [`DiskRequest::SaveIdentity`].
    IdentitySaved,
    /// Answer to [`DiskRequest::SaveSnapshot`].
    SnapshotSaved,
    /// Answer to [`DiskRequest::ReplaceDamaged`].
    DamagedReplaced(Epoch),
    /// Answer to [`DiskRequest::ReplaceDamaged`] if the snapshot does not fit. No file has changed.
    NoRoomToReplace,
    /// Answer to [`DiskRequest::Truncate`] and [`DiskRequest::Reload`]: the tree was reloaded.
    Reloaded(History),
    /// Answer to [`DiskRequest::TruncateLog`]: the log now ends at this zxid.
    LogTruncated(Zxid),
    /// Answer to [`DiskRequest::Truncate`] if that is impossible. The log is unchanged.
    TruncateFailed,
    /// Answer to [`Output::ReadLog`].
    LogRead {
        /// The learner's link.
        link: LinkId,
        /// The logged proposals in ascending order, beginning with the last one at or before
        /// [`LogRead::from`]. `None` if the log cannot supply them.
        proposals: Option<Vec<Proposal>>,
    },

    // ---- from the replica
    /// Leader only, while serving: a prepared transaction. Its zxid is [`Zab::next_zxid`].
    Propose(Proposal),
    /// Learner only, while serving: a REQUEST or REVALIDATE packet for the leader.
    Forward(Packet),
    /// While serving: the sync of a local client, as a REQUEST packet. A learner forwards it to the
    /// leader. A leader waits for the commit of its outstanding proposals.
    Sync(Packet),
    /// Learner only: the answer to [`Effect::Pinged`].
    PingReply {
        /// zxid of the ping.
        zxid: Zxid,
        /// The active sessions, as encoded pairs of session id and timeout.
        touches: Bytes,
    },
    /// Sends a packet from the replica to a learner, such as the reply to a REVALIDATE.
    ToLearner(LinkId, Packet),
    /// Leader only: stop leading (the epoch's zxids are used up).
    StepDown,
    /// Leader only: transfers leadership to the given member, or to the best one. [`Effect::Drain`]
    /// follows, unless no member can take over or nothing has been proposed in this epoch.
    Handover(Option<ServerId>),
    /// Leader only: replaces the ensemble's tree by the one that the driver holds ready. It is
    /// ignored during a transfer, if [`Zab::next_zxid`] is `None`, or if `above` is too high.
    /// Otherwise [`Effect::InstallSnapshot`] follows, unless the role ends first.
    Restore {
        /// The highest epoch of any zxid in the restored tree. The next epoch will be higher.
        above: Epoch,
    },

    // ---- from the driver
    /// The mean duration of the log's recent fsyncs, in ms. Report a change before the
    /// [`Input::Flushed`] that has caused it.
    RecentFsyncs(u64),
    /// Whether the process has memory to spare. The queues for the disk and for a synchronization
    /// may then hold twice [`Limits::queued_bytes`].
    SpareMemory(bool),
    /// Whether the memory is nearly used up. A queue may then hold a quarter of its limit.
    ScarceMemory(bool),

    // ---- from the driver of a pod without data
    /// Sets [`Membership::may_found`].
    MayFound(bool),
    /// Sends this server's vote to a peer, which need not be a member. The answer shows whether the
    /// peer has data, and which members the peer's configuration lists.
    SendVote(ServerId),

    // ---- from the operator
    /// Reports whether a request of `oxkeeper recover` is on this server's disk. `Some` holds the
    /// epoch of [`Membership::recover_above`], and `None` means no request. Repeats are harmless.
    Recovery(Option<Epoch>),
}

/// What a server is doing, for operators (`zk_peer_state`, `zabstate`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Phase {
    Election,
    Discovery,
    Synchronization,
    Broadcast,
}
