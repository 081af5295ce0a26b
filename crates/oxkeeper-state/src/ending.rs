//! Sessions whose ephemeral znodes are being deleted in steps, and the reads that must wait for
//! them.
//!
//! A session is *ending* from the transaction that sets its timeout to [`ENDING_TIMEOUT_MS`] until
//! its closeSession. Its remaining ephemerals are still in the tree, but no client may see them,
//! because others of them are gone already. Source: `docs/spec/large-sessions.md`.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::client::MultiHeader;
use oxkeeper_proto::keeper::KeeperRead;
use oxkeeper_proto::{Decode, OpCode, Reader, SessionId};

use crate::{NodeId, OwnerKind, State};

/// The timeout of an ending session. Any other server that loads it expires it within a tick.
pub const ENDING_TIMEOUT_MS: i32 = 0;

/// Maximum number of lookups for one path. Beyond it the path is assumed to be affected.
const MAX_LOOKUPS: usize = 64;
/// A multiRead of more bytes is assumed to be affected, because examining it would delay others.
const MAX_EXAMINED_BYTES: usize = 1 << 20;
/// The usage that the znodes below this path report includes the remaining ephemerals.
const QUOTAS: &str = "/zookeeper/quota/";

/// The ending sessions, and an index that finds the parents of any session's ephemerals.
#[derive(Debug, Default)]
pub(crate) struct Ending {
    sessions: BTreeSet<SessionId>,
    /// Whether an ephemeral of one of them may have been deleted.
    deletes_have_begun: bool,
    /// The number of ephemerals of each session below each parent, by the parent's slot.
    parents: BTreeMap<(SessionId, u32), u32>,
}

impl Ending {
    /// Notes the timeout that a transaction has given to a session.
    pub fn set_timeout(&mut self, session: SessionId, timeout_ms: i32) {
        if timeout_ms == ENDING_TIMEOUT_MS {
            self.sessions.insert(session);
        } else {
            self.closed(session);
        }
    }

    /// Notes a session of a snapshot, which does not say how far the deletes have come.
    pub fn loaded(&mut self, session: SessionId, timeout_ms: i32) {
        self.set_timeout(session, timeout_ms);
        self.deletes_have_begun = !self.sessions.is_empty();
    }

    pub fn closed(&mut self, session: SessionId) {
        self.sessions.remove(&session);
        self.deletes_have_begun &= !self.sessions.is_empty();
    }

    pub fn forget_sessions(&mut self) {
        (self.sessions, self.deletes_have_begun) = Default::default();
    }

    pub fn ephemeral_created(&mut self, session: SessionId, parent: NodeId) {
        *self.parents.entry((session, parent.slot())).or_default() += 1;
    }

    pub fn ephemeral_deleted(&mut self, session: SessionId, parent: NodeId) {
        let key = (session, parent.slot());
        let count = self.parents.get_mut(&key).expect("each ephemeral is counted at its parent");
        *count -= 1;
        if *count == 0 {
            self.parents.remove(&key);
        }
        self.deletes_have_begun |= self.sessions.contains(&session);
    }

    /// Bytes of the index's entries.
    pub fn entry_bytes(&self) -> usize {
        self.parents.len() * size_of::<((SessionId, u32), u32)>()
    }
}

/// How much of the tree around a path decides the result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The znode, without its number of children.
    Znode,
    /// The znode and its children.
    Children,
    /// The znode and all of its descendants.
    Subtree,
}

impl State {
    /// The sessions whose ephemerals are being deleted in steps, by id.
    pub fn ending_sessions(&self) -> impl Iterator<Item = SessionId> {
        self.ending.sessions.iter().copied()
    }

    /// Whether any session is ending.
    #[inline]
    pub fn has_ending_sessions(&self) -> bool {
        !self.ending.sessions.is_empty()
    }

    /// Whether this session is ending.
    pub fn is_ending(&self, session: SessionId) -> bool {
        self.ending.sessions.contains(&session)
    }

    /// Whether an ending session may have lost some of its ephemerals already.
    pub fn is_deleting_ephemerals(&self) -> bool {
        self.ending.deletes_have_begun
    }

    /// Whether the reply to a read may depend on an ephemeral of an ending session. Requests that
    /// only set watches do not count, because those watches fire when the ephemeral is deleted.
    pub fn read_sees_ending(&self, op: i32, body: &[u8]) -> bool {
        if !self.has_ending_sessions() {
            return false;
        }
        let sees = |op, path: &str| scope_of_read(op).is_some_and(|it| self.sees_ending(path, it));
        let mut r = Reader::new(body);
        if op != OpCode::MultiRead.code() {
            return Cow::<str>::decode(&mut r).is_ok_and(|path| sees(op, &path));
        }
        if MAX_EXAMINED_BYTES < body.len() {
            return true;
        }
        // A malformed request fails as a whole, and shows nothing.
        while let Ok(MultiHeader { kind, done: false, .. }) = MultiHeader::decode(&mut r)
            && let Ok(read) = KeeperRead::decode(kind, &mut r)
        {
            if sees(kind, &read.path) {
                return true;
            }
        }
        false
    }

    /// Whether an ephemeral of an ending session may be within `scope` of `path`.
    pub(crate) fn sees_ending(&self, path: &str, scope: Scope) -> bool {
        if scope != Scope::Znode && path.starts_with(QUOTAS) {
            return true;
        }
        let Some(node) = self.tree.lookup(path) else { return false };
        if matches!(self.tree.owner_kind(node), OwnerKind::Ephemeral(it) if self.is_ending(it)) {
            return true;
        }
        match scope {
            _ if self.tree.child_count(node) == 0 => false,
            Scope::Znode => false,
            Scope::Children => self.may_have_ending_child(node),
            Scope::Subtree => self.may_have_ending_descendant(node),
        }
    }

    fn may_have_ending_child(&self, node: NodeId) -> bool {
        let Ending { sessions, parents, .. } = &self.ending;
        MAX_LOOKUPS < sessions.len()
            || sessions.iter().any(|session| parents.contains_key(&(*session, node.slot())))
    }

    fn may_have_ending_descendant(&self, top: NodeId) -> bool {
        let Ending { sessions, parents, .. } = &self.ending;
        let parents = sessions.iter().flat_map(|id| parents.range((*id, 0)..=(*id, u32::MAX)));
        let ancestors = parents.flat_map(|((_, slot), _)| {
            std::iter::successors(Some(NodeId::from_slot(*slot)), |node| self.tree.parent(*node))
        });
        MAX_LOOKUPS < sessions.len()
            || ancestors.enumerate().any(|(nth, node)| node == top || nth == MAX_LOOKUPS)
    }
}

fn scope_of_read(op: i32) -> Option<Scope> {
    use OpCode as Op;
    match OpCode::from_code(op)? {
        // A stat has the number of children.
        Op::Exists | Op::GetData | Op::GetAcl => Some(Scope::Children),
        Op::GetChildren | Op::GetChildren2 | Op::FilteredList => Some(Scope::Children),
        Op::GetAllChildrenNumber | Op::ListWithData | Op::ListRecursive => Some(Scope::Subtree),
        Op::AddWatch | Op::CheckWatches | Op::RemoveWatches => None,
        Op::SetWatches | Op::SetWatches2 | Op::Ping | Op::WhoAmI => None,
        // A getEphemerals lists only those of its own session. A multiRead is checked part by part.
        Op::GetEphemerals | Op::MultiRead | crate::serve::not_a_read!() => None,
    }
}
