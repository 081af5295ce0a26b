//! The actions that Zab requests, grouped by the component that performs them.

use bytes::Bytes;
use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{Notification, Packet};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use crate::{CloseReason, Forwarded, HistoryRelation, Hold, LinkId, Membership, Proposal};

/// An action for the driver or the replica. Outputs must be performed in order.
#[derive(Clone, Debug)]
pub enum Output {
    /// A request to the election port.
    Election(ElectionRequest),
    /// A request to the quorum port.
    Port(PortRequest),
    /// A request to the disk, which carries out its requests in order.
    Disk(DiskRequest),
    /// Read the log, outside the disk's queue. Answer: [`Input::LogRead`](crate::Input::LogRead).
    ReadLog(LogRead),
    /// An effect on the tree or the clients.
    Replica(Effect),
    /// The membership has changed. Pass it to every component that depends on it.
    Members(Box<Membership>),
}

impl Output {
    pub(crate) fn to_leader(packet: Packet) -> Output {
        Output::Port(PortRequest::ToLeader(packet))
    }

    pub(crate) fn to_learner(link: LinkId, packet: Packet) -> Output {
        Output::Port(PortRequest::ToLearner(link, packet))
    }

    pub(crate) fn proposal(link: LinkId, proposal: Proposal) -> Output {
        Output::Port(PortRequest::ProposalToLearner { link, proposal })
    }

    /// Sends one INFORM to all of `links`, unless there are none.
    pub(crate) fn inform(links: Vec<LinkId>, proposal: &Proposal, out: &mut Vec<Output>) {
        if !links.is_empty() {
            out.push(Output::Port(PortRequest::Inform { links, proposal: proposal.clone() }));
        }
    }
}

/// A request to the election port.
#[derive(Clone, Debug)]
pub enum ElectionRequest {
    /// Send a notification, and connect first if necessary. Only the newest one for each peer is
    /// kept, and it is sent again on a new connection.
    Notify {
        /// The receiving server.
        to: ServerId,
        /// This server's state and vote.
        notification: Notification,
    },
    /// Try to connect to every member that has no election connection.
    Connect,
}

/// A request to the quorum port.
#[derive(Clone, Debug)]
pub enum PortRequest {
    // ---- as a learner
    /// Connect to this member's quorum port; a refused connection is tried again for a while.
    ConnectLeader(ServerId),
    /// Connect to this member's observer master port, and treat that as the link to the leader.
    ConnectMaster(ServerId),
    /// Close the connection to the leader, or stop trying to connect.
    CloseLeader,
    /// Send a packet to the leader.
    ToLeader(Packet),

    // ---- as the leader or an observer master
    /// Accept learners on the quorum port.
    Listen,
    /// Accept observers on the observer master port, and stay connected to the leader.
    ListenForObservers,
    /// Stop accepting and close all learner links.
    StopListening,
    /// Send a packet to a learner.
    ToLearner(LinkId, Packet),
    /// Send a PROPOSAL packet to a follower.
    ProposalToLearner {
        /// The learner's link.
        link: LinkId,
        /// The proposal, whose payload all receivers share.
        proposal: Proposal,
    },
    /// Send an INFORM packet to observers.
    Inform {
        /// The observers' links, in ascending order.
        links: Vec<LinkId>,
        /// The proposal, whose payload all receivers share.
        proposal: Proposal,
    },
    /// Stream the tree to a learner, in its current state or a later one. Later packets to that
    /// learner wait for the end of the stream.
    SnapshotToLearner(LinkId),
    /// Close a learner's link.
    CloseLearner {
        /// The learner's link.
        link: LinkId,
        /// The reason, for the log.
        reason: CloseReason,
    },
}

/// A request to the disk, which carries out its requests in order.
#[derive(Clone)]
pub enum DiskRequest {
    /// Append to the log. Answer: [`Flushed`](crate::Input::Flushed) with this or a later zxid.
    Append(Proposal),
    /// Write acceptedEpoch. Answer: [`AcceptedEpochSaved`](crate::Input::AcceptedEpochSaved).
    SaveAcceptedEpoch(Epoch),
    /// Write `currentEpoch.tmp` before transactions of this epoch are written. No answer.
    PrepareCurrentEpoch(Epoch),
    /// Write currentEpoch. Answer: [`Input::CurrentEpochSaved`](crate::Input::CurrentEpochSaved).
    SaveCurrentEpoch(Epoch),
    /// Write and sync a snapshot of the tree as it is now; it replaces the log's history. Answer:
    /// [`Input::SnapshotSaved`](crate::Input::SnapshotSaved).
    SaveSnapshot,
    /// Set all damaged files aside. Replace them by a snapshot of the tree as it is now, by the last
    /// saved identity, and by this epoch as acceptedEpoch and currentEpoch. Answer:
    /// [`Input::DamagedReplaced`](crate::Input::DamagedReplaced) or
    /// [`Input::NoRoomToReplace`](crate::Input::NoRoomToReplace).
    ReplaceDamaged(Epoch),
    /// Drop the tree, truncate the log after this zxid, and reload. Answer:
    /// [`Input::Reloaded`](crate::Input::Reloaded), or
    /// [`Input::TruncateFailed`](crate::Input::TruncateFailed).
    Truncate(Zxid),
    /// The replica sends this in place of `Truncate` if no later transaction has reached its tree,
    /// which it then keeps. Answer: [`Input::LogTruncated`](crate::Input::LogTruncated), or
    /// [`Input::Reloaded`](crate::Input::Reloaded) if more than truncating the log is needed.
    TruncateLog(Zxid),
    /// Drop the tree and load it again. Answer: [`Input::Reloaded`](crate::Input::Reloaded).
    Reload,
    /// Write the identity. Answer: [`Input::IdentitySaved`](crate::Input::IdentitySaved). A damaged
    /// directory answers at once, and writes it with [`DiskRequest::ReplaceDamaged`].
    SaveIdentity(Identity),
    /// The history is about to be truncated or replaced, so snapshots in progress are useless. The
    /// [`HistoryRelation`] decides which of the old files are kept as a copy. No answer.
    Replacing(HistoryRelation),
    /// Remove the request of `oxkeeper recover`. No answer.
    EndRecovery,
}

impl std::fmt::Debug for DiskRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            DiskRequest::Append(proposal) => write!(f, "append {}", proposal.zxid),
            DiskRequest::SaveAcceptedEpoch(epoch) => write!(f, "save acceptedEpoch {epoch}"),
            DiskRequest::PrepareCurrentEpoch(epoch) => write!(f, "announce currentEpoch {epoch}"),
            DiskRequest::SaveCurrentEpoch(epoch) => write!(f, "save currentEpoch {epoch}"),
            DiskRequest::SaveSnapshot => write!(f, "save snapshot"),
            DiskRequest::ReplaceDamaged(epoch) => write!(f, "replace the files in epoch {epoch}"),
            DiskRequest::Truncate(zxid) => write!(f, "truncate to {zxid}"),
            DiskRequest::TruncateLog(zxid) => write!(f, "truncate only the log to {zxid}"),
            DiskRequest::Reload => write!(f, "reload"),
            DiskRequest::SaveIdentity(identity) => {
                write!(f, "save ensemble id {} as {:?}", identity.id, identity.standing)
            }
            DiskRequest::Replacing(lineage) => write!(f, "expect a history of lineage {lineage:?}"),
            DiskRequest::EndRecovery => write!(f, "end the recovery"),
        }
    }
}

/// A request to read the proposals that a learner lacks from the log on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRead {
    /// The learner's link.
    pub link: LinkId,
    /// The learner's last zxid.
    pub from: Zxid,
    /// The oldest cached zxid. The log must be read at least up to it.
    pub to: Zxid,
}

/// An action of the replica on the tree, the clients or their sessions.
#[derive(Clone, Debug)]
pub enum Effect {
    // ---- the tree and the clients
    /// Replace the tree by the received one. Any earlier `Apply` belongs to the old tree.
    InstallSnapshot(Zxid),
    /// Apply a proposal to the tree. Proposals come in zxid order, once per load of the tree.
    Apply(Proposal),
    /// The role is established: serve clients. For a leader, `lastProcessedZxid` becomes
    /// `epoch << 32` first.
    StartServing {
        /// The new epoch.
        epoch: Epoch,
        /// Whether this server is the leader.
        leading: bool,
    },
    /// The role has ended: close all client connections and drop their requests. Sessions survive.
    /// `Apply` may follow for logged proposals, which the next leader commits or discards.
    StopServing,
    /// A transfer or restore begins: stop proposing. Drop forwarded requests; after a transfer, the
    /// learners send them again. Local requests wait for the next [`Effect::StartServing`] or
    /// [`Effect::StopServing`].
    Drain,
    /// Send this learner a TURNED packet listing the sessions that have moved to other servers. The
    /// learner may keep clients connected through a leadership transfer, so it needs the list both
    /// before HANDOVER and after joining a leader.
    SendMovedSessions(LinkId),
    /// Learner only: the data of a TURNED packet, which lists sessions that have moved away.
    SessionsMoved(Bytes),
    /// The role has ended in a leadership transfer, and the next leader has the whole history.
    /// Every proposed request is answered, so clients may stay connected and wait for the next
    /// role. If that role fails, [`Effect::StopServing`] follows.
    Pause,
    /// The role has ended, but clients may stay connected during the election. Proposals applied
    /// from now on count as committed only at the next [`Effect::StartServing`]. A pending write
    /// that is not applied by then was never committed. [`Effect::StopServing`] ends the wait
    /// early.
    Hold(Hold),
    /// The oldest unanswered [`Input::Sync`](crate::Input::Sync) is done. [`Effect::Apply`] has
    /// already delivered every transaction that the client must see.
    SyncDone,

    // ---- requests and sessions, at a leader or an observer master
    /// Leader only: a learner has forwarded a client's request other than a sync.
    Forwarded(Forwarded),
    /// Leader only: a learner has connected again, and has kept the clients of its old link.
    Rejoined {
        /// The closed link.
        old: LinkId,
        /// The link that owns those sessions from now on.
        new: LinkId,
    },
    /// The data of a learner's DEADLINES packet.
    Deadlines(Bytes),
    /// A learner asks with REVALIDATE whether a session is alive. Answer:
    /// [`Input::ToLearner`](crate::Input::ToLearner).
    Revalidate {
        /// The learner's link.
        link: LinkId,
        /// The encoded [`oxkeeper_proto::quorum::RevalidateRequest`].
        data: Bytes,
    },
    /// A learner reports its active sessions in a PING.
    Touched {
        /// The learner's link.
        link: LinkId,
        /// Encoded pairs of session id and timeout.
        touches: Bytes,
    },

    // ---- sessions, at a learner
    /// The leader pings. Answer: [`Input::PingReply`](crate::Input::PingReply).
    Pinged(Zxid),
    /// The leader's answer to a REVALIDATE.
    Revalidated(Bytes),
}
