//! Encodes lease renewal requests (probes) and their answers. Source: `docs/spec/failover.md` 1.

use super::{GRANTING, PROBE_SESSION};
use crate::quorum::{Notification, RevalidateReply, RevalidateRequest};
use crate::{Decode, Encode, Epoch, Reader, ServerId, Zxid};

/// A learner's request to confirm that its earlier packets have reached a leader with a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The learner that sent the probe.
    pub server: ServerId,
    /// When the learner sent the probe, in ms on its own clock.
    pub sent_ms: u64,
    /// The newest [`Grant::leader_ms`] that the learner has received in this role, or 0.
    pub leader_ms: u64,
    /// Whether the learner is connected to the leader itself, and not to an observer master.
    pub is_direct: bool,
    /// Whether an earlier probe is unanswered. The leader then also sends a [`Grant`].
    pub is_lagging: bool,
}

impl Probe {
    /// Encodes the probe as the data of a REVALIDATE packet.
    pub fn to_bytes(self) -> Vec<u8> {
        let mut data = RevalidateRequest { session: PROBE_SESSION, timeout_ms: 0 }.to_bytes();
        for number in [self.server, self.sent_ms.cast_signed(), self.leader_ms.cast_signed()] {
            number.encode(&mut data);
        }
        data.extend([self.is_direct, self.is_lagging].map(u8::from));
        data
    }

    /// Decodes a probe, and returns it with the bytes that follow. Returns `None` for an ordinary
    /// REVALIDATE, which Apache ZooKeeper sends if a client tries to resume [`PROBE_SESSION`].
    pub fn of(data: &[u8]) -> Option<(Probe, &[u8])> {
        let mut reader = Reader::new(data);
        RevalidateRequest::decode(&mut reader).ok()?;
        let probe = Probe {
            server: reader.long().ok()?,
            sent_ms: reader.long().ok()?.cast_unsigned(),
            leader_ms: reader.long().ok()?.cast_unsigned(),
            is_direct: bool::decode(&mut reader).ok()?,
            is_lagging: bool::decode(&mut reader).ok()?,
        };
        Some((probe, reader.rest()))
    }
}

/// The leader's answer to a [`Probe`] on the quorum port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbeReply {
    /// The time from the leader's last confirmed contact with a quorum to the probe's arrival.
    pub age_ms: u64,
}

impl ProbeReply {
    /// Encodes the reply as the data of a REVALIDATE packet.
    pub fn to_bytes(self) -> Vec<u8> {
        let mut data = RevalidateReply { session: PROBE_SESSION, valid: false }.to_bytes();
        // Other REVALIDATE replies have the zxid of a move record in this position.
        0i64.encode(&mut data);
        self.age_ms.cast_signed().encode(&mut data);
        data
    }

    /// Decodes a reply, and returns it with the bytes that follow. Returns `None` for the replies of
    /// Apache ZooKeeper and Oxkeeper 0.2.0.
    pub fn of(data: &[u8]) -> Option<(ProbeReply, &[u8])> {
        let mut reader = Reader::new(data);
        RevalidateReply::decode(&mut reader).ok()?;
        let age_ms = reader.long().and_then(|_| reader.long()).ok()?.cast_unsigned();
        Some((ProbeReply { age_ms }, reader.rest()))
    }
}

/// The leader's answer to a [`Probe`], sent on the election port to avoid waiting behind proposals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The leader's epoch.
    pub epoch: Epoch,
    /// The [`Probe::sent_ms`] of the probe that this grant answers.
    pub probe_ms: u64,
    /// The time from the leader's last confirmed contact with a quorum to the probe's arrival.
    pub age_ms: u64,
    /// When the leader sent this grant, in ms on the leader's clock.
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
