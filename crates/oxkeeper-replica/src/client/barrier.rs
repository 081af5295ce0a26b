//! Holds back the requests of a resumed session until its earlier writes are applied here.
//!
//! The replica finds out by sending a sync of its own, called the *barrier*. Source:
//! `docs/spec/client-protocol.md` 3.3.

use oxkeeper_proto::OpCode;

use super::Client;

/// Whether `op` is answered without waiting for the resumed session's earlier writes. These
/// operations do not use the tree, and the client would give up the connection without a reply.
pub(super) fn is_exempt(op: i32) -> bool {
    matches!(OpCode::from_code(op), Some(OpCode::Ping | OpCode::Auth | OpCode::Sasl))
}

impl Client {
    /// Whether the connection's requests wait for the writes of the session's earlier connections.
    pub(crate) fn awaits_barrier(&self) -> bool {
        self.inner.lock().awaits_barrier
    }

    /// Sets [`Self::awaits_barrier`]. After clearing it, the caller must wake the connection.
    pub(crate) fn set_awaits_barrier(&self, awaits: bool) {
        self.inner.lock().awaits_barrier = awaits;
    }
}
