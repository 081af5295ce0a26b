//! Protocol errors of peers, and the reasons for which links and roles end.

use oxkeeper_proto::identity::EnsembleId;
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use crate::history::HistorySummary;

/// A peer broke the protocol or cannot work with this server, so its connection is closed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[allow(missing_docs)]
pub enum Misbehaved {
    #[error("received an unexpected {got} while {phase}")]
    Unexpected { phase: &'static str, got: String },
    #[error("received a malformed {packet} packet: {error}")]
    Malformed { packet: &'static str, error: oxkeeper_proto::DecodeError },
    #[error("received proposal {got}, which does not directly follow zxid {previous}")]
    Gap { previous: Zxid, got: Zxid },
    #[error("received a packet with zxid {packet} that contains transaction {payload}")]
    WrongZxid { packet: Zxid, payload: Zxid },
    #[error("received zxid {got}, which is beyond the leader's epoch {epoch:#x}")]
    BeyondEpoch { epoch: Epoch, got: Zxid },
    #[error("received a COMMIT of zxid {got}, but the oldest pending proposal is {oldest:?}")]
    CommitOutOfOrder { oldest: Option<Zxid>, got: Zxid },
    #[error("received an ACK of zxid {got}, but the last proposal is {proposed}")]
    AckOfUnproposed { proposed: Zxid, got: Zxid },
    #[error("its epoch {got:#x} is older than epoch {accepted:#x}, which this server has accepted")]
    OldEpoch { accepted: Epoch, got: Epoch },
    #[error(
        "it was elected with zxid {theirs} in epoch {epoch:#x}, but this server has the newer zxid \
         {ours} and refuses to follow it"
    )]
    BehindLearner { epoch: Epoch, theirs: Zxid, ours: Zxid },
    #[error("it acknowledged epoch {got:#x}, although it had already accepted epoch {promised:#x}")]
    BrokenPromise { promised: Epoch, got: Epoch },
    #[error(
        "transaction {0} is a check outside a multi, which no server could replay from its log"
    )]
    TopLevelCheck(Zxid),
    #[error("the membership configuration in zxid {0} cannot be parsed")]
    UnreadableMembers(Zxid),
    #[error("server {server} has a newer history ({theirs}) than this leader ({ours})")]
    NewerThanLeader { server: ServerId, theirs: HistorySummary, ours: HistorySummary },
    #[error(
        "server {server} has configuration version {theirs:#x}, which is newer than this leader's \
         version {ours:#x}"
    )]
    NewerConfig { server: ServerId, theirs: i64, ours: i64 },
    #[error("it has more than {0} sync requests waiting for an answer")]
    TooManySyncs(usize),
    #[error(
        "nothing was received from it for {0} ms. Check that server and the network, or raise \
         syncLimit and initLimit"
    )]
    Silent(u64),
    #[error(
        "it did not acknowledge a proposal within {0} ms. Check the disk of that server, or raise \
         syncLimit"
    )]
    Slow(u64),
    #[error("it belongs to ensemble {theirs}, but this server belongs to ensemble {ours}")]
    ForeignEnsemble { theirs: EnsembleId, ours: EnsembleId },
    #[error("it has no confirmed ensemble id, which a recovery requires")]
    NoEnsembleId,
}

impl Misbehaved {
    /// Returns true if the peer broke the protocol. Returns false if it is only silent or slow, or
    /// has a conflicting history, epoch or configuration, which an election can resolve.
    pub fn breaks_protocol(&self) -> bool {
        match self {
            Misbehaved::Unexpected { .. }
            | Misbehaved::Malformed { .. }
            | Misbehaved::Gap { .. }
            | Misbehaved::WrongZxid { .. }
            | Misbehaved::BeyondEpoch { .. }
            | Misbehaved::CommitOutOfOrder { .. }
            | Misbehaved::AckOfUnproposed { .. }
            | Misbehaved::BrokenPromise { .. }
            | Misbehaved::UnreadableMembers(_)
            | Misbehaved::TopLevelCheck(_) => true,
            Misbehaved::OldEpoch { .. }
            | Misbehaved::BehindLearner { .. }
            | Misbehaved::NewerThanLeader { .. }
            | Misbehaved::NewerConfig { .. }
            | Misbehaved::ForeignEnsemble { .. }
            | Misbehaved::NoEnsembleId
            | Misbehaved::TooManySyncs(_)
            | Misbehaved::Silent(_)
            | Misbehaved::Slow(_) => false,
        }
    }
}

/// Why a role has ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[allow(missing_docs)]
pub enum Lost {
    #[error(
        "no quorum was reached in time while {waiting}. Check that the members can reach this \
         server's quorum port, and that initLimit is long enough"
    )]
    NoQuorumInTime { waiting: &'static str },
    #[error(
        "this leader has lost its quorum: too few voting members are connected. Check the other \
         members and the network"
    )]
    NoQuorum,
    #[error(
        "server {server} has accepted epoch {theirs:#x}, which is newer than this leader's epoch \
         {ours:#x}"
    )]
    PromisedNewer { server: ServerId, theirs: Epoch, ours: Epoch },
    #[error("leadership was transferred to server {0}")]
    HandedOver(ServerId),
    #[error("this leader stepped down so that another member can be elected")]
    SteppedDown,
    #[error("a reconfig has changed the leader, its address or the role of this server")]
    MembersChanged,
    #[error(
        "this leader has restored a snapshot, and the other members must synchronize with it again"
    )]
    Restored,
    #[error(
        "the zxid counter of this epoch is exhausted, so a new epoch must begin. No action is \
         needed"
    )]
    ZxidsUsedUp,
    #[error("the disk has not flushed zxid {oldest} within {ms} ms. Check this server's disks")]
    DiskHangs { oldest: Zxid, ms: u64 },
    #[error(
        "the disk is too slow: {bytes} bytes are waiting to be written to the transaction log. \
         Check this server's disks"
    )]
    DiskTooSlow { bytes: usize },
    #[error(
        "the followers are too slow: {bytes} bytes of proposals are waiting for a quorum of \
         acknowledgements. Check their disks and the network"
    )]
    QuorumTooSlow { bytes: usize },
    #[error(
        "too much data from leader {leader} is queued: {bytes} bytes are waiting to be committed, \
         or for the synchronization to end"
    )]
    TooMuchQueued { leader: ServerId, bytes: usize },
    #[error("the connection to leader {0} was closed or could not be opened")]
    LeaderClosed(ServerId),
    #[error("server {0} was elected, but other members have voted again since")]
    Superseded(ServerId),
    #[error(
        "leader {leader} has been silent for {ms} ms, and a majority of the members has lost it. \
         Check that server and the network, or raise oxkeeper.leaderTimeout"
    )]
    LeaderSilent { leader: ServerId, ms: u64 },
    #[error("leader {leader}: {error}")]
    Leader { leader: ServerId, error: Misbehaved },
    #[error(
        "the transaction log cannot be truncated at the zxid that leader {0} asked for, so this \
         server will ask for a snapshot"
    )]
    TruncateFailed(ServerId),
    #[error("the disk has no room for the leader's snapshot next to the damaged files")]
    NoRoomToReplace,
    #[error("an operator has requested a recovery of this ensemble")]
    Recovering,
    #[error("a recovery on another member has overruled this server's history")]
    Overruled,
}

impl Lost {
    /// See [`Misbehaved::breaks_protocol`].
    pub fn breaks_protocol(&self) -> bool {
        matches!(self, Lost::Leader { error, .. } if error.breaks_protocol())
    }
}

/// Why a leader closes a learner's link.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)]
pub enum CloseReason {
    #[error("learner {}: {error}", server.map_or("unknown".to_owned(), |id| id.to_string()))]
    Misbehaved { server: Option<ServerId>, error: Misbehaved },
    #[error("the leader is restoring a snapshot")]
    Restoring,
    #[error("the limit of {0} connected learners is reached")]
    TooMany(usize),
    #[error("server {0} has opened a newer connection")]
    ConnectedAgain(ServerId),
}

impl CloseReason {
    /// See [`Misbehaved::breaks_protocol`].
    pub fn breaks_protocol(&self) -> bool {
        matches!(self, CloseReason::Misbehaved { error, .. } if error.breaks_protocol())
    }
}

/// An error that a learner's packet causes. It ends either that link or the leader's role.
#[derive(Debug)]
pub(crate) enum Fault {
    Link(Misbehaved),
    Role(Lost),
}

impl From<Misbehaved> for Fault {
    fn from(error: Misbehaved) -> Fault {
        Fault::Link(error)
    }
}

impl From<Lost> for Fault {
    fn from(lost: Lost) -> Fault {
        Fault::Role(lost)
    }
}
