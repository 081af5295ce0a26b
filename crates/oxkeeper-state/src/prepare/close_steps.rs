//! The transactions that end a large session in steps, and the writes that must wait for them.
//!
//! The first transaction makes the session [ending](crate::ending), so that no later leader can
//! take it for a live one. Multis of deletes follow, between the writes of other clients, and an
//! ordinary closeSession comes last. Source: `docs/spec/large-sessions.md`.

use std::borrow::Cow;

use bytes::Bytes;
use oxkeeper_proto::failover::SERVER_CXID;
use oxkeeper_proto::keeper::KeeperWrite;
use oxkeeper_proto::txn::Txn;
use oxkeeper_proto::{OpCode, SessionId, Zxid};

use super::attempt::Attempt;
use super::close::{Deleted, delete_bytes};
use super::parse::{Operation, parse};
use super::size::{self, Size};
use super::{Prepare, SessionCheck, WriteRequest};
use crate::ending::{ENDING_TIMEOUT_MS, Scope};
use crate::tree::PathBuffer;
use crate::{NodeId, State, path};

/// Maximum bytes of one multi of deletes, so that long paths do not make a step long. A single
/// delete may be longer.
const MAX_STEP_BYTES: usize = 256 << 10;

/// How far the deletes of one ending session have been proposed. The default is the beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CloseCursor {
    next_slot: u32,
}

fn own_request(session: SessionId, op: OpCode, zxid: Zxid, time_ms: i64) -> WriteRequest<'static> {
    WriteRequest {
        session,
        cxid: SERVER_CXID,
        op: op.code(),
        body: &[],
        ids: &[],
        zxid,
        time_ms,
        reads_root_checks: true,
    }
}

impl Prepare {
    /// Whether a closeSession of this session is proposed and not applied.
    pub fn is_closing(&self, session: SessionId) -> bool {
        self.overlay.is_closing(session)
    }

    /// Returns the transaction `zxid` that makes `session` ending. It must be proposed.
    pub fn begin_close(
        &mut self,
        state: &State,
        session: SessionId,
        zxid: Zxid,
        time_ms: i64,
    ) -> Bytes {
        let request = own_request(session, OpCode::CreateSession, zxid, time_ms);
        let mut size = self.attempt(state, &request, SessionCheck::LIVE).size;
        size.try_reserve(size::INT);
        self.payload(state, &request, Txn::CreateSession { timeout_ms: ENDING_TIMEOUT_MS }, &size)
    }

    /// Returns the transaction `zxid` that deletes up to `max_znodes` more ephemerals of `session`.
    /// It must be proposed. `None` means that only the closeSession is left, and uses no zxid.
    ///
    /// The caller must prepare neither the closeSession before all of these transactions are
    /// applied, nor any write for which [`Self::write_sees_ending`] is true.
    ///
    /// # Panics
    /// If the session is not ending in `state`.
    pub fn continue_close(
        &mut self,
        state: &State,
        (session, cursor): (SessionId, &mut CloseCursor),
        max_znodes: usize,
        zxid: Zxid,
        time_ms: i64,
    ) -> Option<Bytes> {
        assert!(state.is_ending(session), "deletes begin after the session's end is applied");
        let request = own_request(session, OpCode::Multi, zxid, time_ms);
        let mut attempt = self.attempt(state, &request, SessionCheck::LIVE);
        let deletes = attempt.delete_ephemerals(cursor, max_znodes);
        let size = attempt.size;
        (!deletes.is_empty()).then(|| self.payload(state, &request, Txn::Multi(deletes), &size))
    }

    /// Whether the result of a write may depend on an ephemeral of an ending session.
    pub fn write_sees_ending(&self, state: &State, op: i32, body: &[u8]) -> bool {
        state.has_ending_sessions() && parse(op, body).is_ok_and(|it| self.sees_ending(state, &it))
    }

    fn sees_ending(&self, state: &State, operation: &Operation<'_>) -> bool {
        // Whether the parent exists decides which error the client gets.
        let sees = |path: &str, scope| {
            state.sees_ending(path, scope)
                || path::parent(path).is_some_and(|parent| state.sees_ending(parent, Scope::Znode))
        };
        let fills_quota = |path: &str| {
            self.settings.enforce_quota
                && state.quota_of(path).is_some_and(|top| state.sees_ending(top, Scope::Subtree))
        };
        let creates = |path: &str| sees(path, Scope::Znode) || fills_quota(path);
        match operation {
            Operation::Multi(parts) => parts.iter().any(|part| self.sees_ending(state, part)),
            Operation::Create(create) => create.path.as_deref().is_some_and(creates),
            Operation::SetData { path: Some(path), .. } => {
                sees(path, Scope::Children) || fills_quota(path)
            }
            Operation::Delete { path: Some(path), .. } | Operation::SetAcl { path, .. } => {
                sees(path, Scope::Children)
            }
            Operation::Check { path: Some(path), .. } => sees(path, Scope::Znode),
            Operation::Keeper(write) => match write {
                KeeperWrite::CheckNotExists(check) => sees(&check.path, Scope::Znode),
                KeeperWrite::CreateIfNotExists(create) => creates(&create.path),
                KeeperWrite::RemoveRecursive { path, .. } => sees(path, Scope::Subtree),
                KeeperWrite::CheckStat(check, _) => sees(&check.path, Scope::Children),
                KeeperWrite::TryRemove(delete) => sees(&delete.path, Scope::Children),
            },
            Operation::SetData { path: None, .. }
            | Operation::Delete { path: None, .. }
            | Operation::Check { path: None, .. }
            | Operation::DeleteContainer { .. }
            | Operation::BadMulti
            | Operation::Reconfig
            | Operation::CreateSession { .. }
            | Operation::CloseSession => false,
        }
    }
}

impl Attempt<'_> {
    /// Deletes the next ephemerals of the requester's session in the overlay, and returns the
    /// records.
    fn delete_ephemerals(
        &mut self,
        cursor: &mut CloseCursor,
        max_znodes: usize,
    ) -> Vec<Txn<'static>> {
        let (state, session) = (self.state, self.request.session);
        let Some(slots) = state.ephemerals.get(&session) else { return Vec::new() };
        let longest = Size::new(self.settings.max_txn_bytes).left() - size::INT;
        self.size.try_reserve(size::INT);
        let (mut deleted, mut paths) = (Deleted::with_capacity(0), PathBuffer::default());
        for slot in slots.range(cursor.next_slot..) {
            let node = NodeId::from_slot(*slot);
            let path = paths.path(&state.tree, node);
            // The closeSession deletes what is left out here: a path from a time with a higher
            // limit that does not fit, and a znode that a pending proposal changes.
            if delete_bytes(path) <= longest && !self.overlay.has_changed(path) {
                if !self.size.try_reserve(delete_bytes(path)) {
                    break;
                }
                self.overlay.delete_ending(state, node, path);
                deleted.add(&state.tree, Some(node), path, &state.tree.persisted(node));
            }
            cursor.next_slot = slot + 1;
            if max_znodes.max(1) <= deleted.len() || MAX_STEP_BYTES <= self.size.used() {
                break;
            }
        }
        self.shrink_parents(&deleted);
        let delete = |path| Txn::Delete { op: OpCode::Delete, path: Cow::Owned(path) };
        deleted.into_paths(&state.tree).map(delete).collect()
    }
}
