//! The facts about a connection's session that other threads read without the connection's lock.

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

use oxkeeper_proto::SessionId;

use crate::sync::{AtomicI32, AtomicI64, AtomicU64};

/// A connection's session, its timeout, and when the client was last heard.
pub(super) struct SessionSlot {
    id: AtomicI64,
    timeout_ms: AtomicI32,
    heard_ms: AtomicU64,
}

impl SessionSlot {
    /// Creates the empty slot of a connection that was accepted at `now_ms`.
    pub fn new(now_ms: u64) -> SessionSlot {
        SessionSlot { id: 0.into(), timeout_ms: 0.into(), heard_ms: now_ms.into() }
    }

    /// Fills the slot. This counts as a heartbeat, because the client could not ping until now.
    pub fn establish(&self, id: SessionId, timeout_ms: i32, now_ms: u64) {
        self.heard_ms.fetch_max(now_ms, Relaxed);
        self.timeout_ms.store(timeout_ms, Relaxed);
        // The id comes last. A thread that saw it with a timeout of 0 would close the connection.
        self.id.store(id, Release);
    }

    /// The session, or 0. A thread that has seen the session also sees its timeout and heartbeat.
    pub fn id(&self) -> SessionId {
        self.id.load(Acquire)
    }

    pub fn timeout_ms(&self) -> i32 {
        self.timeout_ms.load(Relaxed)
    }

    pub fn heard_ms(&self) -> u64 {
        self.heard_ms.load(Relaxed)
    }

    /// Records the arrival of a request. The caller holds the connection's lock.
    pub fn record_request(&self, now_ms: u64) {
        self.heard_ms.store(now_ms, Relaxed);
    }

    /// Records a heartbeat from any thread.
    pub fn keep_alive(&self, now_ms: u64) {
        // Before a session exists, activity must not extend the deadline for the handshake.
        if self.id() != 0 {
            self.heard_ms.fetch_max(now_ms, Relaxed);
        }
    }
}
