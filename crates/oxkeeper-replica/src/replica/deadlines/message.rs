//! Encodes the DEADLINES packet. Source: `docs/spec/failover.md` 1.

use oxkeeper_proto::{Encode, Reader, ServerId};

use crate::session::Due;

/// The encoded size of a session's id, timeout, silence and remaining time.
pub const ENTRY_BYTES: usize = 20;

/// A former leader's deadlines for some sessions. Times are in ms on this server's clock. The
/// packet has them as distances from the present.
#[derive(Debug)]
pub struct Deadlines {
    /// When the packet was sent or received.
    pub now_ms: u64,
    /// The end of the former leader's own expiry delay.
    pub expiry_start_ms: u64,
    /// When a quorum last followed the former leader.
    pub confirmed_ms: u64,
    /// The other members that served clients then.
    pub members: Vec<ServerId>,
    /// Each session with the time at which it expires.
    pub sessions: Vec<(Due, u64)>,
}

fn put_duration(data: &mut Vec<u8>, from_ms: u64, to_ms: u64) {
    i32::try_from(to_ms.saturating_sub(from_ms)).unwrap_or(i32::MAX).encode(data);
}

fn read_duration(reader: &mut Reader<'_>) -> Option<u64> {
    reader.int().ok()?.try_into().ok()
}

impl Deadlines {
    pub fn to_bytes(&self) -> Vec<u8> {
        let (mut data, now_ms) = (Vec::new(), self.now_ms);
        put_duration(&mut data, now_ms, self.expiry_start_ms);
        put_duration(&mut data, self.confirmed_ms, now_ms);
        (self.members.len() as i32).encode(&mut data);
        self.members.iter().for_each(|member| member.encode(&mut data));
        for (due, deadline_ms) in &self.sessions {
            due.session.encode(&mut data);
            put_duration(&mut data, 0, due.timeout_ms);
            put_duration(&mut data, due.touched_ms, now_ms);
            put_duration(&mut data, now_ms, *deadline_ms);
        }
        data
    }

    /// Decodes a packet. Returns `None` if it is malformed.
    pub fn of(data: &[u8], now_ms: u64) -> Option<Deadlines> {
        let reader = &mut Reader::new(data);
        let expiry_start_ms = now_ms + read_duration(reader)?;
        let confirmed_ms = now_ms.saturating_sub(read_duration(reader)?);
        let members = (0..reader.int().ok()?).map(|_| reader.long().ok()).collect::<Option<_>>()?;
        let mut sessions = Vec::new();
        while let Ok(session) = reader.long() {
            let timeout_ms = read_duration(reader)?;
            let touched_ms = now_ms.saturating_sub(read_duration(reader)?);
            let due = Due { session, owner: None, timeout_ms, touched_ms };
            sessions.push((due, now_ms + read_duration(reader)?));
        }
        Some(Deadlines { now_ms, expiry_start_ms, confirmed_ms, members, sessions })
    }
}
