//! Encodes the data of a DEADLINES packet. Source: `docs/spec/failover.md` 1.

use crate::{Encode, Reader, ServerId, SessionId};

/// A former leader's deadlines for some sessions. All times are distances from the present, in ms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// The rest of the former leader's own expiry delay.
    pub expiry_delay_ms: u64,
    /// The time since a quorum last followed the former leader.
    pub unconfirmed_ms: u64,
    /// The other members that served clients then.
    pub members: Vec<ServerId>,
    /// The sessions that this packet covers.
    pub sessions: Vec<SessionDeadline>,
}

/// One session in [`Deadlines`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionDeadline {
    /// The session's id.
    pub session: SessionId,
    /// The session's timeout.
    pub timeout_ms: u64,
    /// The time since the session's last heartbeat.
    pub silent_ms: u64,
    /// The time until the session expires.
    pub remaining_ms: u64,
}

impl SessionDeadline {
    /// The encoded size.
    pub const BYTES: usize = 20;
}

fn put_duration(data: &mut Vec<u8>, ms: u64) {
    i32::try_from(ms).unwrap_or(i32::MAX).encode(data);
}

fn read_duration(reader: &mut Reader<'_>) -> Option<u64> {
    reader.int().ok()?.try_into().ok()
}

impl Deadlines {
    /// Encodes the packet's data.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut data = Vec::new();
        put_duration(&mut data, self.expiry_delay_ms);
        put_duration(&mut data, self.unconfirmed_ms);
        (self.members.len() as i32).encode(&mut data);
        self.members.iter().for_each(|member| member.encode(&mut data));
        for deadline in &self.sessions {
            deadline.session.encode(&mut data);
            for ms in [deadline.timeout_ms, deadline.silent_ms, deadline.remaining_ms] {
                put_duration(&mut data, ms);
            }
        }
        data
    }

    /// Decodes a packet's data. Returns `None` if it is malformed.
    pub fn of(data: &[u8]) -> Option<Deadlines> {
        let reader = &mut Reader::new(data);
        let expiry_delay_ms = read_duration(reader)?;
        let unconfirmed_ms = read_duration(reader)?;
        let members = (0..reader.int().ok()?).map(|_| reader.long().ok()).collect::<Option<_>>()?;
        let mut sessions = Vec::new();
        while let Ok(session) = reader.long() {
            sessions.push(SessionDeadline {
                session,
                timeout_ms: read_duration(reader)?,
                silent_ms: read_duration(reader)?,
                remaining_ms: read_duration(reader)?,
            });
        }
        Some(Deadlines { expiry_delay_ms, unconfirmed_ms, members, sessions })
    }
}
