//! Zab without I/O: leader election and the roles of an ensemble member.
//!
//! [`Zab`] is one server's protocol state as a value. It is told what happened ([`Input`]) and the
//! time, and answers with what must be done ([`Output`]), in order. It never sees a socket, a file, a
//! clock or a thread. Of a transaction it knows the header, and that the whole decodes: a leader's
//! proposal is read where it arrives ([`Proposal::from_wire`]), so that nobody behind it meets one that
//! cannot be read. What a transaction means it does not know, except one that changes the members.
//!
//! Durability is an input: a proposal is acknowledged only when [`Input::Flushed`] has named it, an
//! epoch is promised only when [`Input::AcceptedEpochSaved`] has.
//!
//! **Duties of the driver.** Perform outputs in the order given. Disk outputs ([`DiskRequest::Append`],
//! [`DiskRequest::SaveAcceptedEpoch`], [`DiskRequest::SaveCurrentEpoch`], [`DiskRequest::SaveSnapshot`],
//! [`DiskRequest::Truncate`], [`DiskRequest::Reload`]) go through one queue, each is carried out after those
//! before it, and each is answered by the input named at it. Packets to one link keep their order,
//! and follow a snapshot stream requested before them. Inputs of one link keep their order. A link
//! that was closed by an output delivers nothing more.
//!
//! Source: `docs/spec/quorum-protocol.md`.
//!
//! This crate is internal. Only the types that the API of `oxkeeper-server` names are stable.

mod core;
mod election;
mod error;
mod failover;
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
mod voted;
mod watermarks;
mod zab;

pub use election::Vote;
pub use error::{CloseReason, Lost, Misbehaved};
pub use failover::{Failover, UNSOLICITED};
pub use history::HistorySummary;
pub use identity::{IdentityAtStart, Lineage, RECOVERY_EPOCH_GAP};
pub use learner::SyncKind;
pub use links::{LearnerStatus, SyncCounts};
pub use membership::Membership;
pub use output::{DiskRequest, Effect, ElectionRequest, LogRead, Output, PortRequest};
pub use proposal::Proposal;
pub use queue::MAX_QUEUED_BYTES;
pub use voted::Voted;
pub use zab::Zab;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Notification, Packet};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

/// One connection accepted on this server's quorum port. Never reused within a process.
pub type LinkId = u64;

/// What a server needs to know of itself and the ensemble.
#[derive(Clone, Debug, Hash)]
pub struct Config {
    /// This server.
    pub me: ServerId,
    /// The members as this server knows them at its start; what holds later is [`Zab::members`].
    pub members: Membership,
    /// Unit of the limits, in ms.
    pub tick_ms: u64,
    /// Ticks a learner may take to connect and synchronize.
    pub init_limit: u64,
    /// Ticks of silence after which a leader or learner is given up.
    pub sync_limit: u64,
    /// Committed proposals kept in memory for DIFF (`commitLogCount`, at least 500).
    pub commit_log_count: usize,
    /// Always synchronize by SNAP.
    pub force_snapshot_sync: bool,
    /// End an election at once when every connected voter agrees, instead of after 200 ms of quiet.
    pub fast_election: bool,
    /// Who serves observers, and how these go about it.
    pub observers: ObserverRules,
    /// What ends a role; others than the default are for tests.
    pub limits: Limits,
}

/// Who serves observers, and how these go about it.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct ObserverRules {
    /// `observerMasterPort` is set: followers serve observers, and observers turn to them instead of the leader.
    pub masters: bool,
    /// `syncEnabled=false`: an observer keeps its history in memory alone.
    pub in_memory: bool,
    /// Any number, another one on each server: observers go different ways at different times.
    pub seed: u64,
    /// `observer.election.DelayMs`: an observer whose role has ended waits up to so long before it looks for
    /// a leader.
    pub election_delay_ms: u64,
    /// `observer.reconnectDelayMs`: and up to so long in addition, if there is nobody left to try first.
    pub reconnect_delay_ms: u64,
}

/// What one role may come to.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Limits {
    /// Bytes that may wait in one place.
    pub queued_bytes: usize,
    /// Counter of the last zxid that a leader gives out.
    pub last_counter: u32,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { queued_bytes: MAX_QUEUED_BYTES, last_counter: Zxid::COUNTER_END - 1 }
    }
}

/// What the disk holds when the server starts, or after [`DiskRequest::Truncate`] / [`DiskRequest::Reload`].
#[derive(Clone, Debug, Default, Hash)]
pub struct History {
    /// zxid of the last logged transaction, all of which are applied to the tree; -1 if the database
    /// is empty and not trusted.
    pub last_zxid: Zxid,
    /// The newest logged proposals, ascending, up to `last_zxid`; at most `commit_log_count` are kept.
    pub recent: Vec<Proposal>,
    /// The zxid up to which this server had acknowledged, if its log ends before: the disk has lost
    /// what others count on. `None`: nothing is lost.
    ///
    /// Such a member neither votes nor acknowledges until a leader has brought it up to date; see
    /// [`Zab::lost_tail`] and `docs/spec/quorum-protocol.md` 4.1.
    pub lost_tail: Option<Zxid>,
}

/// What happened.
#[derive(Clone, Debug, Hash)]
pub enum Input {
    // ---- election port
    /// `from` sent a notification.
    Notified {
        /// The sender.
        from: ServerId,
        /// Its vote.
        notification: Notification,
    },
    /// The election connection to `peer` is up or down (a link that was never up is down).
    ElectionLink {
        /// The other end.
        peer: ServerId,
        /// Connected?
        up: bool,
    },

    // ---- quorum port, as a learner
    /// The connection asked for by [`PortRequest::ConnectLeader`] stands.
    LeaderConnected,
    /// It cannot be made, or broke, or sent garbage.
    LeaderClosed,
    /// A packet from the leader.
    FromLeader(Packet),
    /// The snapshot stream behind a SNAP packet is arriving (counts as a sign of life).
    SnapshotProgress,
    /// The snapshot stream behind a SNAP packet has been read completely, its signature is right; the
    /// driver holds the new tree ready for [`Effect::AdoptSnapshot`].
    SnapshotReceived,
    /// Replaces [`Input::SnapshotReceived`] if [`Zab::doubts_leader`] holds, and the received tree
    /// cannot stem from this server's history. The driver has discarded it.
    SnapshotUnrelated,

    // ---- quorum port, as the leader, or observer master port
    /// A learner connected (only after [`PortRequest::Listen`] or [`PortRequest::ListenForObservers`]).
    LearnerConnected(LinkId),
    /// The link broke or sent garbage.
    LearnerClosed(LinkId),
    /// A packet from a learner.
    FromLearner(LinkId, Packet),
    /// The stream behind [`PortRequest::SnapshotToLearner`] goes on. As long as it does, the learner has no
    /// deadline; after its end it has time to read and write it, see `docs/spec/quorum-protocol.md` 12.
    /// To be told every second or so; a driver that never does leaves the learner initLimit for all of it.
    SnapshotStreamed {
        /// To which learner.
        link: LinkId,
        /// Bytes taken by the socket since the stream began.
        bytes: u64,
        /// Was that the last of it?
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
    /// Answer to [`DiskRequest::Truncate`] and [`DiskRequest::Reload`]: the tree was loaded anew.
    Reloaded(History),
    /// Answer to [`DiskRequest::Truncate`] if the log cannot be cut there; nothing was changed.
    TruncateFailed,
    /// Answer to [`Output::ReadLog`]: logged proposals from the first with zxid > `from` (preceded by
    /// the last one with zxid <= `from`, see there), ascending, or `None` if the log cannot serve.
    LogRead {
        /// For which learner.
        link: LinkId,
        /// The proposals.
        proposals: Option<Vec<Proposal>>,
    },

    // ---- from the replica
    /// Leader only, while serving: a prepared transaction. Its zxid is [`Zab::next_zxid`].
    Propose(Proposal),
    /// Learner only, while serving: a REQUEST packet for the leader.
    Forward(Packet),
    /// While serving: a sync of a local client. A learner sends `request` (a REQUEST packet with
    /// operation 9) to the leader; a leader waits for what it has proposed so far.
    Sync(Packet),
    /// Learner only: the answer to [`Effect::Pinged`], (session, timeout)* as in a PING reply.
    PingReply {
        /// zxid of the ping.
        zxid: Zxid,
        /// Touched sessions.
        touches: Bytes,
    },
    /// A packet for a learner that the replica made (REVALIDATE reply).
    ToLearner(LinkId, Packet),
    /// Leader only: stop leading (the epoch's zxids are used up).
    StepDown,
    /// Leader only: let another member lead, this one or the best. [`Effect::Drain`] follows, unless
    /// none can, or nothing has been proposed in this epoch.
    Handover(Option<ServerId>),
    /// Leader only: the driver holds a tree ready, as behind [`Input::SnapshotReceived`], that is to be the
    /// ensemble's. [`Effect::AdoptSnapshot`] follows, unless the role ends before or gives way.
    Restore,
    /// As [`Input::Restore`], for a tree with zxids up to this epoch. The ensemble goes on in a
    /// higher one.
    RestoreAbove(Epoch),

    // ---- from the driver of a pod without data
    /// Sets [`Membership::may_found`].
    MayFound(bool),
    /// Sends this server's vote to a peer, which need not be a member. The peer's answer shows
    /// whether it has data, and names its members.
    SendVote(ServerId),

    // ---- from the operator
    /// The request that `oxkeeper recover` has left on this server's disk, as in
    /// [`Membership::recover_above`]. It may be repeated.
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
