//! Counts the memory of the state, for the guard.
//!
//! The counts are *live* bytes: those that a cleanup frees. They leave out free slots and other
//! slack, which the server measures as resident memory. Source: `docs/spec/guard.md` 2.

mod ledger;
pub mod rules;
mod thresholds;

use oxkeeper_proto::Acl;
use oxkeeper_proto::client::Id;

use crate::{State, Tree};
pub use ledger::{Ledger, NEW_SUBTREES};
pub use thresholds::{Level, Thresholds};

/// The bytes of a session without a connection, on the leader.
pub const SESSION_BYTES: usize = 256;
/// The bytes of an idle connection, with its task and its socket in the kernel.
pub const CONNECTION_BYTES: usize = 8 << 10;
/// The bytes of an ephemeral, container or TTL znode in the index of such znodes.
const OWNED_BYTES: usize = 12;
/// The bytes of the index of one session's ephemerals, without its entries.
const OWNER_BYTES: usize = 128;
/// The bytes of a distinct ACL in the three maps of the ACL table.
const ACL_BYTES: usize = 160;

/// The bytes that the allocator takes for a text of an identity. A short one is stored inline.
fn heap_bytes(len: usize) -> usize {
    if len <= size_of::<String>() { 0 } else { (len + 8).next_multiple_of(16) }
}

/// The bytes of an identity in a list.
pub fn identity_bytes(id: &Id) -> usize {
    size_of::<Acl>() + heap_bytes(id.scheme.len()) + heap_bytes(id.id.len())
}

/// The bytes of an entry of the ACL table.
pub(crate) fn acl_bytes(list: &[Acl]) -> usize {
    ACL_BYTES + list.iter().map(|entry| identity_bytes(&entry.id)).sum::<usize>()
}

impl State {
    /// The live bytes of the znodes, the ACLs and the sessions.
    pub fn live_bytes(&self) -> i64 {
        (self.znode_bytes() + self.acls.live_bytes() + self.sessions.len() * SESSION_BYTES) as i64
    }

    /// The live bytes of the znodes, with their names, data and indexes.
    pub fn znode_bytes(&self) -> usize {
        let owned = self.ephemerals_count + self.containers.len() + self.ttls.len();
        self.tree.live_bytes() + owned * OWNED_BYTES + self.ephemerals.len() * OWNER_BYTES
    }

    /// The growth since [`Self::keep_ledger`] turned the ledger on.
    pub fn ledger(&self) -> Option<&Ledger> {
        self.ledger.as_deref()
    }

    /// Turns the ledger on or off, and returns it. It has no effect on any transaction.
    pub fn keep_ledger(&mut self, keep: bool) -> Option<&mut Ledger> {
        let new = || Box::new(Ledger::new(self.last_zxid));
        self.ledger = keep.then(|| self.ledger.take().unwrap_or_else(new));
        self.ledger.as_deref_mut()
    }

    /// The live bytes before a change, if [`Self::record_growth`] must follow it.
    #[inline]
    pub(crate) fn bytes_before_change(&self) -> Option<i64> {
        self.ledger.is_some().then(|| self.live_bytes())
    }

    /// Attributes the change of the live bytes since `before` to the znode at `path`, whose data
    /// or children have changed. `parent` is the parent of the znode that was written or deleted.
    #[cold]
    pub(crate) fn record_growth(&mut self, before: i64, path: &str, parent: &str) {
        let bytes = self.live_bytes() - before;
        let top = self.tree.child(Tree::ROOT, subtree_of(path));
        let czxid = top.map(|top| self.tree.persisted(top).czxid);
        if let Some(ledger) = self.ledger.as_mut().filter(|_| bytes != 0) {
            ledger.record(path, parent, czxid, bytes);
        }
    }
}

/// The name of the top-level znode to which a change of the znode at `path` is attributed.
pub(crate) fn subtree_of(path: &str) -> &str {
    path.split('/').nth(1).unwrap_or(NEW_SUBTREES)
}

/// The path to which a create or a delete is attributed. It is empty for the root.
pub(crate) fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}
