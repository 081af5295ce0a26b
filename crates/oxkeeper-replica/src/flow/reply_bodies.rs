//! Stores the body of an outgrown reply once for all the connections that get it.
//!
//! A read before a write of its session cannot wait for memory, and another session may have grown
//! its znode since the reservation was made. Thousands of reads of that znode would take gigabytes,
//! but their bodies are equal.

use std::hash::BuildHasher;
use std::sync::{Arc, Weak};

use foldhash::fast::FixedState;
use parking_lot::Mutex;

use super::admission::Grant;
use crate::Map;

/// The body of a reply. It counts towards the budget until the last connection has taken it.
#[derive(Debug)]
pub(crate) struct ReplyBody {
    pub bytes: Box<[u8]>,
    _reservation: Grant,
}

/// The stored bodies by their hashes. A collision costs only a second copy.
#[derive(Default)]
pub(crate) struct ReplyBodies(Mutex<Map<u64, Weak<ReplyBody>>>);

impl ReplyBodies {
    /// Returns the stored body that equals `bytes`. Otherwise stores one if `reserve` allows it.
    pub fn share(
        &self,
        bytes: &[u8],
        reserve: impl FnOnce() -> Option<Grant>,
    ) -> Option<Arc<ReplyBody>> {
        let hash = FixedState::default().hash_one(bytes);
        let stored = self.0.lock().get(&hash).and_then(Weak::upgrade);
        if let Some(stored) = stored.filter(|it| *it.bytes == *bytes) {
            return Some(stored);
        }
        let body = Arc::new(ReplyBody { _reservation: reserve()?, bytes: bytes.into() });
        let mut bodies = self.0.lock();
        if bodies.len() == bodies.capacity() {
            bodies.retain(|_, body| 0 < body.strong_count());
            // The spare capacity keeps the next scan far away.
            let live = bodies.len();
            bodies.shrink_to(2 * live);
            bodies.reserve(live);
        }
        bodies.insert(hash, Arc::downgrade(&body));
        Some(body)
    }
}
