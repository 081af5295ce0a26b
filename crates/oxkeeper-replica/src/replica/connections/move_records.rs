//! Tracks move records: the transactions that log a session's move to another server.
//!
//! The TURNED packet, which notifies the old server, can be lost when the leader fails. The old
//! server would then send a write of the abandoned connection to the next leader, although the
//! client has already concluded that the write failed. A move record is committed before any write
//! or sync of the new connection completes, so every later history contains the record. Source:
//! `docs/spec/failover.md` 4.

use oxkeeper_proto::{SessionId, Zxid};

use crate::Map;

/// Tracks, during one role, which logged session moves predate this server's connections.
#[derive(Debug, Default)]
pub struct MoveRecords {
    /// For each session resumed on this server, the zxid of the leader's newest move record at that
    /// time. Only a later record means that the session has left this server again.
    resumed: Map<SessionId, Zxid>,
    /// The highest zxid in `resumed`.
    awaited: Zxid,
}

impl MoveRecords {
    /// Records that `session` resumed here. `last_move` is the leader's newest move record, if any.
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

    /// Handles an applied move record. Returns true if the session moved after connecting here.
    pub fn apply(&mut self, session: SessionId, zxid: Zxid) -> bool {
        let is_newer = self.resumed.get(&session).is_none_or(|own| *own < zxid);
        if self.awaited <= zxid {
            self.resumed = Map::default();
        }
        is_newer
    }
}
