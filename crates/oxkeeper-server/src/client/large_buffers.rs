//! Frees large output buffers without delaying other clients.
//!
//! Unmapping a reply of 100 MB takes tens of milliseconds. It also locks the process's memory map,
//! for which every thread waits that grows its heap.

use tokio::runtime::Handle;

/// Maximum number of bytes that are returned to the kernel at once.
const STEP: usize = 4 << 20;

/// Frees `buffer`. A large one is freed in steps on another thread, if the caller is in a runtime.
pub fn free(mut buffer: Vec<u8>) {
    if STEP < buffer.capacity()
        && let Ok(runtime) = Handle::try_current()
    {
        runtime.spawn_blocking(move || {
            buffer.clear();
            for steps in (0..buffer.capacity() / STEP).rev() {
                buffer.shrink_to(steps * STEP);
            }
        });
    }
}
