//! Passes the memory's measurements to the guard, and returns unused memory to the system.
//!
//! Source: `docs/spec/guard.md` 2.

use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_api::settings::GuardMode;
use oxkeeper_host::heap;
use oxkeeper_replica::{Input, Shared};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::task::Event;
use crate::base::mailbox::Mailbox;
use crate::base::memory::{MemoryMeter, resident};

/// The time between two measurements, and between two readings of the limit.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time between two measurements while more than a quarter of the memory is in use.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);
/// Reclaiming delays other threads, so it is followed by a pause of this many times its duration.
const PAUSE_FACTOR: u32 = 100;
/// With fewer bytes than this beside the data, large buffers are no longer kept for reuse. That is
/// slower, but the heaps of all threads would otherwise keep tens of MiB.
const SMALL_REST: i64 = 256 << 20;
/// Maximum number of steps by which one reclaim continues the compaction of the tree.
const COMPACTION_STEPS: usize = 256;

/// Passes measurements to the replica for as long as the server runs. It calls
/// `resize` with each one, for the buffers that the replica does not know.
pub async fn measure(
    meter: Arc<MemoryMeter>,
    shared: Arc<Shared>,
    mailbox: Arc<Mailbox<Event>>,
    resize: impl Fn(&Shared),
) {
    let Some(mut last) = meter.sample() else { return };
    let (mut limit_read_at, mut pause_until) = (Instant::now(), Instant::now());
    // The lowest overhead since memory was last reclaimed.
    let mut remaining = 0;
    let mut unmaps = false;
    loop {
        sleep(if last.resident < last.for_buffers().limit / 4 { INTERVAL } else { SHORT_INTERVAL })
            .await;
        if INTERVAL <= limit_read_at.elapsed() {
            meter.read_limits();
            limit_read_at = Instant::now();
        }
        last = meter.sample().unwrap_or(last);
        let (live, limit) = (shared.guard.status().used.live(), last.for_buffers().limit);
        if !unmaps && limit - live < live.min(SMALL_REST) {
            unmaps = true;
            heap::unmap_blocks_from(128 << 10);
        }
        let overhead = last.for_buffers().overhead(live);
        remaining = overhead.min(remaining);
        let is_urgent = limit / 3 * 2 < last.resident && remaining + limit / 32 < overhead;
        let is_due = overhead > 0 && limit / 3 < last.resident && pause_until <= Instant::now();
        if (is_urgent || is_due) && shared.guard.mode() != GuardMode::Off {
            let (started, shared) = (Instant::now(), shared.clone());
            let _ = spawn_blocking(move || reclaim(&shared)).await;
            pause_until = Instant::now() + INTERVAL.max(started.elapsed() * PAUSE_FACTOR);
            last.resident = resident();
            remaining = last.for_buffers().overhead(live);
        }
        mailbox.push(Event::input(Input::Memory(last)));
        resize(&shared);
    }
}

/// Frees sparse pages, the slots of deleted znodes and watches, and the allocator's unused pages.
fn reclaim(shared: &Shared) {
    for _ in 0..COMPACTION_STEPS {
        if !shared.state.write().tree.continue_compaction() {
            break;
        }
        std::thread::yield_now();
    }
    shared.state.write().tree.shrink();
    shared.watches.lock().shrink();
    heap::give_back_free_memory();
}
