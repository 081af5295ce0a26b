//! Limits how many large requests one host may have in the server's memory while that is short.
//!
//! A request can wait for long after it has arrived, for example under a rate limit. The further
//! ones of that host then stay in their sockets. Source: `docs/spec/guard.md` 2.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A request of more bytes than this needs a slot.
pub(super) const LARGE_REQUEST: usize = 128 << 10;
/// The number of large requests that one host can send at the same time.
const SLOTS_PER_HOST: usize = 4;

/// The right to receive one large request. Dropping it frees the slot.
pub(super) type Slot = OwnedSemaphorePermit;

/// The slots of the hosts that are sending large requests.
#[derive(Default)]
pub(super) struct UploadSlots(Mutex<HashMap<IpAddr, Weak<Semaphore>>>);

impl UploadSlots {
    /// Waits for a slot. The connections of a host get them in the order of their calls.
    pub async fn take(&self, host: IpAddr) -> Slot {
        self.of(host).acquire_owned().await.expect("the semaphores are never closed")
    }

    fn of(&self, host: IpAddr) -> Arc<Semaphore> {
        let mut hosts = self.0.lock();
        hosts.get(&host).and_then(Weak::upgrade).unwrap_or_else(|| {
            hosts.retain(|_, slots| slots.strong_count() > 0);
            let slots = Arc::new(Semaphore::new(SLOTS_PER_HOST));
            hosts.insert(host, Arc::downgrade(&slots));
            slots
        })
    }
}
