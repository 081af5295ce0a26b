//! Logs that a session has moved, so that its earlier connection cannot outlive an election.
//!
//! TURNED is lost with the leader that sent it. A member that has missed it would send an abandoned
//! connection's write to the next leader, after the client has made sure that the write had failed.
//! A move record is committed before any write or sync of the new connection completes, so it is
//! in every later history. Source: `docs/spec/failover.md` 4.

use oxkeeper_proto::failover::MOVE_CXID;
use oxkeeper_proto::{ErrorCode, SessionId, Zxid};

use super::{Now, Output, Replica};
use crate::Map;
use crate::session::Owner;

/// The move records of one role.
#[derive(Debug, Default)]
pub(super) struct MoveRecords {
    /// Leader: the zxid of its newest move record.
    pub proposed: Option<Zxid>,
    /// Sessions that were resumed here, with the leader's newest move record at that time. Until
    /// that is applied, a record of the session may be this connection's own, or may get lost.
    resumed: Map<SessionId, Zxid>,
    /// The highest zxid in `resumed`.
    awaited: Zxid,
    /// The zxid of the newest move record that was applied.
    applied: Zxid,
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
    fn apply(&mut self, session: SessionId, zxid: Zxid) -> bool {
        self.applied = zxid;
        let is_newer = self.resumed.get(&session).is_none_or(|own| *own < zxid);
        if self.awaited <= self.applied {
            self.resumed = Map::default();
        }
        is_newer
    }
}

impl Replica {
    /// Leader: proposes a move record, unless the session's earlier connection is closed anyway.
    /// Returns false if this leader can propose nothing more. The session must then not be resumed.
    pub(super) fn log_move(
        &mut self,
        now: Now,
        session: SessionId,
        to: Owner,
        out: &mut Vec<Output>,
    ) -> bool {
        let from = self.tracker.owner(session);
        if !self.zab().is_some_and(|zab| zab.leader_capabilities().move_records)
            || [Some(to), Some(Owner::Local)].contains(&from)
        {
            return true;
        }
        let Some(zxid) = self.next_zxid(now, out) else { return false };
        self.moves.records.proposed = Some(zxid);
        self.propose_error(now, session, MOVE_CXID, ErrorCode::SessionMoved, out);
        self.is_serving()
    }

    /// Gives up the session's connection at this server, unless the record is that connection's own.
    pub(super) fn on_move_record(&mut self, session: SessionId, zxid: Zxid) {
        if self.moves.records.apply(session, zxid) {
            self.on_session_left(session);
        }
    }
}
