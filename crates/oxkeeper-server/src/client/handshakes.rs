//! Bounds the memory of unfinished TLS handshakes. Source: `docs/spec/guard.md` 2.
//!
//! When there are too many, the oldest is closed. A client finishes its handshake within a few round
//! trips, so connections that stall cannot lock it out.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The memory that one handshake may take with a large certificate chain.
const HANDSHAKE_BYTES: usize = 64 << 10;
/// All handshakes together may take the memory limit divided by this.
const MEMORY_FACTOR: usize = 4;

/// The unfinished handshakes, by the id of their connection.
#[derive(Default)]
pub(super) struct Handshakes(Mutex<BTreeMap<u64, oneshot::Sender<()>>>);

impl Handshakes {
    /// Adds a handshake on a server with `memory_bytes`. The future ends if it must give way.
    pub fn begin(&self, connection: u64, memory_bytes: usize) -> oneshot::Receiver<()> {
        let (sender, displaced) = oneshot::channel();
        let mut all = self.0.lock();
        while (memory_bytes / MEMORY_FACTOR / HANDSHAKE_BYTES).max(64) <= all.len() {
            all.pop_first();
        }
        all.insert(connection, sender);
        displaced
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
    fn only_the_oldest_unfinished_handshake_gives_way() {
        let (handshakes, memory) = (Handshakes::default(), 128 << 20);
        let mut begun = Vec::from_iter((0..512).map(|id| handshakes.begin(id, memory)));
        handshakes.end(511);
        begun.push(handshakes.begin(512, memory));
        assert_eq!(begun[0].try_recv(), Err(Empty));
        begun.push(handshakes.begin(513, memory));
        assert_eq!([begun[0].try_recv(), begun[1].try_recv()], [Err(Closed), Err(Empty)]);
    }
}
