//! The encodings of a probe and of its answers. Source: `docs/spec/failover.md` 1.

use oxkeeper_proto::quorum::{Notification, RevalidateReply, RevalidateRequest};
use oxkeeper_proto::{Decode, Encode, Epoch, Reader, ServerId, SessionId, Zxid};

/// The session id in a probe. No server gives it to a client.
pub const PROBE_SESSION: SessionId = i64::MIN;
/// The state of a notification that carries a [`Grant`]. Other servers ignore unknown states.
const GRANTING: i32 = 101;

/// A learner's request to confirm that its earlier packets have reached a leader with a quorum.
#[derive(Clone, Copy, Debug)]
pub struct Probe {
    /// The learner.
    pub server: ServerId,
    /// When it sent the probe, in ms on its own clock.
    pub sent_ms: u64,
    /// The newest [`Grant::leader_ms`] that it has received in this role, or 0.
    pub leader_ms: u64,
    /// Whether it is connected to the leader itself, and not to an observer master.
    pub is_direct: bool,
    /// Whether an earlier probe is unanswered. The leader then also sends a [`Grant`].
    pub is_lagging: bool,
}

impl Probe {
    /// The data of the REVALIDATE.
    pub fn to_bytes(self) -> Vec<u8> {
        let mut data = RevalidateRequest { session: PROBE_SESSION, timeout_ms: 0 }.to_bytes();
        for number in [self.server, self.sent_ms.cast_signed(), self.leader_ms.cast_signed()] {
            number.encode(&mut data);
        }
        data.extend([self.is_direct, self.is_lagging].map(u8::from));
        data
    }

    /// Decodes a probe. Returns `None` for an ordinary REVALIDATE, which Apache ZooKeeper sends if
    /// a client tries to resume [`PROBE_SESSION`].
    pub fn of(data: &[u8]) -> Option<Probe> {
        let mut reader = Reader::new(data);
        RevalidateRequest::decode(&mut reader).ok()?;
        Some(Probe {
            server: reader.long().ok()?,
            sent_ms: reader.long().ok()?.cast_unsigned(),
            leader_ms: reader.long().ok()?.cast_unsigned(),
            is_direct: bool::decode(&mut reader).ok()?,
            is_lagging: bool::decode(&mut reader).ok()?,
        })
    }
}

/// Encodes the answer to a probe. A quorum followed the leader `age_ms` before the probe arrived.
pub fn probe_reply(age_ms: u64) -> Vec<u8> {
    let mut data = RevalidateReply { session: PROBE_SESSION, valid: false }.to_bytes();
    // Other REVALIDATE replies have the zxid of a move record in this position.
    0i64.encode(&mut data);
    age_ms.cast_signed().encode(&mut data);
    data
}

/// Reads the age in a [`probe_reply`]. Apache ZooKeeper and Oxkeeper 0.2.0 send none.
pub fn quorum_age_of(data: &[u8]) -> Option<u64> {
    let mut reader = Reader::new(data);
    RevalidateReply::decode(&mut reader).ok()?;
    reader.long().and_then(|_| reader.long()).ok().map(i64::cast_unsigned)
}

/// The answer to a probe on the election port, where it does not wait behind proposals.
#[derive(Clone, Copy, Debug)]
pub struct Grant {
    /// The leader's epoch.
    pub epoch: Epoch,
    /// The [`Probe::sent_ms`] of the probe that it answers.
    pub probe_ms: u64,
    /// The same age as in [`probe_reply`].
    pub age_ms: u64,
    /// When the leader sent it, in ms on the leader's clock.
    pub leader_ms: u64,
}

impl Grant {
    /// The notification that carries the grant.
    pub fn notification(self) -> Notification {
        Notification {
            state: GRANTING,
            leader: self.age_ms.cast_signed(),
            zxid: Zxid(self.probe_ms.cast_signed()),
            election_epoch: self.leader_ms.cast_signed(),
            peer_epoch: self.epoch.into(),
            // Version 1 has no configuration text.
            version: 1,
            config: None,
            identity: None,
        }
    }

    /// Decodes a grant. Returns `None` for any other notification.
    pub fn of(notification: &Notification) -> Option<Grant> {
        (notification.state == GRANTING).then_some(Grant {
            epoch: notification.peer_epoch.try_into().ok()?,
            probe_ms: notification.zxid.0.cast_unsigned(),
            age_ms: notification.leader.cast_unsigned(),
            leader_ms: notification.election_epoch.cast_unsigned(),
        })
    }
}
