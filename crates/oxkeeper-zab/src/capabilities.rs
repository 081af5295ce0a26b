//! The protocol extensions that a peer supports, and how it announces them.
//!
//! Apache ZooKeeper announces none of them, and earlier releases of Oxkeeper announce some. Each
//! announcement uses a field or a packet type that the other servers ignore. Announce a new
//! capability by another marker in the `auth` field of UPTODATE or of its ACK. The data of those
//! packets must not change, because earlier releases compare it.
//! Source: `docs/spec/quorum-protocol.md` 11.4, `docs/spec/failover.md`.

use bytes::Bytes;
use oxkeeper_proto::client::Id;
use oxkeeper_proto::extensions::PROTECTS_SESSIONS;
use oxkeeper_proto::failover::{Heartbeat, hides_ending_sessions_marker};
use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::keeper::serves_writes_marker;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, Zxid};

use crate::Config;

/// The data of UPTODATE and of its ACK between Oxkeeper servers. Apache ZooKeeper sends none.
const OXKEEPER: &[u8] = b"+";
/// The scheme of the marker that carries [`LeaderCapabilities::old_link_ends_at`].
const OLD_LINK_SCHEME: &str = "oxkeeper-old-link";
/// The length of the fields of FOLLOWERINFO and OBSERVERINFO that Apache ZooKeeper defines.
const LEARNER_INFO_LEN: usize = 20;

/// The extensions that the learner on one link has announced so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct LearnerCapabilities {
    /// The learner exchanges IDENTITY packets, and accepts HEARTBEAT without logging a warning.
    pub ensemble_ids: bool,
    /// One ACK or COMMIT also covers all earlier proposals.
    pub cumulative_acks: bool,
    /// The learner can answer a PING without reporting its sessions.
    pub confirmation_pings: bool,
    /// The learner understands TURNED, which lists sessions that have moved to other servers.
    pub moved_sessions: bool,
    /// The learner hides a closed session's ephemerals while they are being deleted in steps.
    pub ending_sessions: bool,
    /// The learner answers heartbeats.
    pub heartbeats: bool,
    /// The learner implements the session lease and the expiry delay, which a quick failover needs.
    pub protects_sessions: bool,
    /// The learner follows the server that a HANDOVER names. Unknown until a transfer begins.
    pub handover: bool,
    /// The learner has kept its clients connected since its last role, and could go on serving them.
    pub holds_clients: bool,
}

impl LearnerCapabilities {
    /// Reads FOLLOWERINFO or OBSERVERINFO, and returns the identity that the learner has appended.
    pub(crate) fn read_info(&mut self, packet: &Packet) -> Option<Identity> {
        let identity = Identity::decode(packet.data.as_deref()?.get(LEARNER_INFO_LEN..)?);
        self.ensemble_ids = identity.is_some();
        identity
    }

    pub(crate) fn read_ack_epoch(&mut self, packet: &Packet) {
        self.holds_clients = has_marker(packet, &holds_clients_marker());
    }

    /// Reads any ACK. Only the ACK of UPTODATE has data, and only if it comes from Oxkeeper.
    pub(crate) fn read_ack(&mut self, packet: &Packet) {
        let Some(data) = packet.data.as_deref().filter(|data| !data.is_empty()) else { return };
        self.cumulative_acks |= data == OXKEEPER;
        self.confirmation_pings |= data == OXKEEPER;
        self.moved_sessions = true;
        self.ending_sessions |= has_marker(packet, &hides_ending_sessions_marker());
    }

    pub(crate) fn read_heartbeat(&mut self, packet: &Packet) {
        self.heartbeats |= Heartbeat::of(packet).is_some();
        self.protects_sessions |= packet.zxid == PROTECTS_SESSIONS;
    }

    /// Records that the learner has answered the empty HANDOVER with which a transfer begins.
    pub(crate) fn read_handover(&mut self) {
        self.handover = true;
    }
}

/// The protocol extensions that a leader supports, as announced by it or by an observer master.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct LeaderCapabilities {
    /// One ACK or COMMIT also covers all earlier proposals.
    pub cumulative_acks: bool,
    /// The leader reads a learner's capabilities from the ACK of UPTODATE.
    pub reads_capabilities: bool,
    /// The leader serves ClickHouse Keeper's writes.
    pub keeper_writes: bool,
    /// The leader finishes closing sessions whose ephemerals are being deleted in steps. Apache
    /// ZooKeeper and earlier releases mistake such sessions for live ones.
    pub ending_sessions: bool,
    /// The leader logs a move record when a session changes its server.
    pub move_records: bool,
    /// The leader also logs the moves between an observer master and its observers.
    pub all_moves: bool,
    /// Set if this learner has returned to the same leader with its clients. No request from its old
    /// link has been or will be proposed after this zxid.
    pub old_link_ends_at: Option<Zxid>,
}

impl LeaderCapabilities {
    /// The capabilities of this server when it leads.
    pub(crate) fn own(config: &Config) -> LeaderCapabilities {
        LeaderCapabilities {
            cumulative_acks: true,
            reads_capabilities: true,
            keeper_writes: config.keeper_writes,
            ending_sessions: true,
            move_records: config.failover.hold_ms > 0,
            all_moves: config.failover.hold_ms > 0 && config.observers.masters,
            old_link_ends_at: None,
        }
    }

    /// Builds UPTODATE. On an observer master, the markers for writes and sessions describe the
    /// leader. The markers that concern only the link describe the observer master itself.
    pub(crate) fn up_to_date(self, expiry_delay: Option<Id>) -> Packet {
        let markers = [
            self.keeper_writes.then(serves_writes_marker),
            self.ending_sessions.then(hides_ending_sessions_marker),
            Some(announced_refusals_marker()),
            self.all_moves.then(all_moves_marker),
            self.old_link_ends_at.map(|zxid| Id::new(OLD_LINK_SCHEME, zxid.0.to_string())),
            expiry_delay,
            Some(unsolicited_reports_marker()),
        ];
        let auth = Some(markers.into_iter().flatten().collect::<Vec<_>>().into());
        Packet { auth, ..Packet::with(PacketKind::UpToDate, Zxid(-1), OXKEEPER) }
    }

    pub(crate) fn read_up_to_date(&mut self, packet: &Packet) {
        let is_oxkeeper = packet.data.as_deref() == Some(OXKEEPER);
        let all_moves = has_marker(packet, &all_moves_marker());
        *self = LeaderCapabilities {
            cumulative_acks: is_oxkeeper,
            reads_capabilities: is_oxkeeper,
            keeper_writes: has_marker(packet, &serves_writes_marker()),
            ending_sessions: has_marker(packet, &hides_ending_sessions_marker()),
            // An observer master sends no heartbeats, which announce the move records otherwise.
            move_records: self.move_records || all_moves,
            all_moves,
            old_link_ends_at: marker_value(packet, OLD_LINK_SCHEME).map(Zxid),
        };
    }

    pub(crate) fn read_heartbeat(&mut self, heartbeat: Heartbeat) {
        self.move_records = heartbeat.logs_moves;
    }

    /// Builds the ACK of UPTODATE, with this learner's capabilities if the leader reads them.
    pub(crate) fn ack_up_to_date(self, epoch: Epoch) -> Packet {
        Packet {
            data: self.reads_capabilities.then_some(Bytes::from_static(OXKEEPER)),
            auth: self.reads_capabilities.then(|| vec![hides_ending_sessions_marker()].into()),
            ..Packet::bare(PacketKind::Ack, Zxid::new(epoch, 0))
        }
    }
}

/// Builds a learner's answer to a HEARTBEAT.
pub fn heartbeat_answer(heartbeat: Heartbeat) -> Packet {
    Packet { zxid: PROTECTS_SESSIONS, ..heartbeat.packet() }
}

/// Release 0.6.0 sends no unsolicited reports to a leader without this marker.
fn unsolicited_reports_marker() -> Id {
    Id::new("oxkeeper", "unsolicited-reports")
}

/// Release 0.6.0 relies on a leader's move records only if it has sent this marker.
fn announced_refusals_marker() -> Id {
    Id::new("oxkeeper", "announced-refusals")
}

fn all_moves_marker() -> Id {
    Id::new("oxkeeper", "all-moves")
}

/// The marker in ACKEPOCH that announces [`LearnerCapabilities::holds_clients`].
pub fn holds_clients_marker() -> Id {
    Id::new("oxkeeper", "holds-clients")
}

/// Parses the id of the marker that has this scheme.
pub fn marker_value<T: std::str::FromStr>(packet: &Packet, scheme: &str) -> Option<T> {
    packet.auth.as_ref()?.iter().find(|id| id.scheme == scheme)?.id.parse().ok()
}

fn has_marker(packet: &Packet, marker: &Id) -> bool {
    packet.auth.as_ref().is_some_and(|ids| ids.contains(marker))
}
