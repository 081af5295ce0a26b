//! Bounds the memory of unfinished TLS handshakes. Source: `docs/spec/guard.md` 2.
//!
//! When there are too many, one that has stalled is closed. If none has, the new connection is
//! closed instead, so that the others can finish.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The memory that one handshake may take with a large certificate chain.
const HANDSHAKE_BYTES: usize = 64 << 10;
/// All handshakes together may take the memory limit divided by this.
const MEMORY_FACTOR: usize = 4;
/// A handshake has stalled after this many ms, because it needs only a few round trips.
const STALLED_MS: u64 = 2_000;

/// The unfinished handshakes, by the id of their connection, each with its beginning in ms.
#[derive(Default)]
pub(super) struct Handshakes(Mutex<BTreeMap<u64, (u64, oneshot::Sender<()>)>>);

impl Handshakes {
    /// Adds a handshake on a server with `memory_bytes`, unless there is no room for it. The future
    /// ends if the handshake must be closed for a newer one.
    pub fn begin(
        &self,
        connection: u64,
        memory_bytes: usize,
        now_ms: u64,
    ) -> Option<oneshot::Receiver<()>> {
        let mut all = self.0.lock();
        while (memory_bytes / MEMORY_FACTOR / HANDSHAKE_BYTES).max(64) <= all.len() {
            all.first_entry().filter(|oldest| oldest.get().0 + STALLED_MS <= now_ms)?.remove();
        }
        let (sender, displaced) = oneshot::channel();
        all.insert(connection, (now_ms, sender));
        Some(displaced)
    }

    /// Removes a handshake that has ended.
    pub fn end(&self, connection: u64) {
        self.0.lock().remove(&connection);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError::{Closed, Empty};

    use super::*;

    #[test]
    fn only_a_stalled_handshake_is_closed_for_a_new_one() {
        let handshakes = Handshakes::default();
        let begin = |id, now_ms| handshakes.begin(id, 128 << 20, now_ms);
        let mut begun = Vec::from_iter((0..512).map(|id| begin(id, 0).unwrap()));
        assert!(begin(512, STALLED_MS - 1).is_none());
        handshakes.end(511);
        assert!(begin(513, STALLED_MS).is_some());
        assert_eq!(begun[0].try_recv(), Err(Empty));
        assert!(begin(514, STALLED_MS).is_some());
        assert_eq!([begun[0].try_recv(), begun[1].try_recv()], [Err(Closed), Err(Empty)]);
    }
}
