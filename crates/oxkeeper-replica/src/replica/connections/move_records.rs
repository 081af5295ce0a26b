//! Tracks move records: the transactions that log a session's move to another server.
//!
//! A TURNED packet can be lost when its leader fails. The server that missed it would then send a
//! write of the abandoned connection to the next leader, although the client has already concluded
//! that the write failed. A move record is committed before any write or sync of the new connection
//! completes, so every later history has it. Source: `docs/spec/failover.md` 4.

use oxkeeper_proto::{SessionId, Zxid};

use crate::Map;

/// The move records of one role.
#[derive(Debug, Default)]
pub struct MoveRecords {
    /// The sessions that were resumed here, with the zxid of the leader's newest move record at
    /// that time. A record up to that zxid does not mean that the session has left again.
    resumed: Map<SessionId, Zxid>,
    /// The highest zxid in `resumed`.
    awaited: Zxid,
}

impl MoveRecords {
    /// A session was resumed here when `last_move` was the leader's newest move record.
    pub fn resumed(&mut self, session: SessionId, last_move: Option<Zxid>) {
        if let Some(zxid) = last_move {
            self.resumed.insert(session, zxid);
            self.awaited = self.awaited.max(zxid);
        }
    }

    /// The sessions whose move to this server may be missing from the next leader's history.
    pub fn unconfirmed(&self, last_applied: Zxid) -> impl Iterator<Item = SessionId> {
        self.resumed.iter().filter(move |(_, zxid)| last_applied < **zxid).map(|(id, _)| *id)
    }

    /// A move record was applied. Returns whether it is newer than the session's connection here.
    pub fn apply(&mut self, session: SessionId, zxid: Zxid) -> bool {
        let is_newer = self.resumed.get(&session).is_none_or(|own| *own < zxid);
        if self.awaited <= zxid {
            self.resumed = Map::default();
        }
        is_newer
    }
}
