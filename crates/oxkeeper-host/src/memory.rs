//! Reads how much memory this process may use, and whether much of it is still free.

use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::{control_group, machine, process};

/// A measurement of the memory in use is reused for this long.
const MEASUREMENT_LIFETIME: Duration = Duration::from_millis(5);

/// The memory limit of this process, or else the machine's memory. It is read once, so that the
/// limits of all parts of a server fit together.
pub static MEMORY: LazyLock<Option<u64>> = LazyLock::new(|| {
    let limit = control_group::own_memory().map(|group| group.limit);
    limit.into_iter().chain(machine::total_memory()).min()
});

/// Whether this process uses less than two thirds of [`MEMORY`]. This covers the tree and all
/// queues, however many members are slow. It reads from /proc, so call it only for a long queue.
pub fn has_spare_memory() -> bool {
    static LAST: Mutex<Option<(Instant, bool)>> = Mutex::new(None);
    let measure = || {
        let usage = process::resident_bytes("self").zip(*MEMORY);
        (Instant::now(), usage.is_some_and(|(used, limit)| used < limit / 3 * 2))
    };
    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    last.take_if(|(at, _)| MEASUREMENT_LIFETIME <= at.elapsed());
    last.get_or_insert_with(measure).1
}
