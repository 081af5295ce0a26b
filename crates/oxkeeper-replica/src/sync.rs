//! The atomics and the lock of the modules that hand data from one thread to another.
//!
//! `tests/loom/main.rs` compiles those modules again with loom's types in place of these, and so
//! checks them under the weak memory ordering of processors such as ARM.

pub(crate) use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU64, AtomicUsize};

pub(crate) use parking_lot::Mutex;
