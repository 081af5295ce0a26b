//! Checks the hand-overs between threads with `loom`. It tries the interleavings of the threads,
//! and also the stale values that a processor with weak memory ordering may read.
//!
//! The modules with a `path` are the server's own. Here they find loom's types in `crate::sync`.
#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]
#![allow(dead_code, reason = "the tests use only a part of the server's modules")]

#[path = "../../src/flow/admission.rs"]
mod admission;
#[path = "../../src/lease.rs"]
mod lease;
#[path = "../../src/client/session_slot.rs"]
mod session_slot;

mod atomics;
mod sync;
mod wake;

mod connection {
    pub use oxkeeper_replica::Connection;
}
