//! Finds out how much memory this process can use without being killed.

use oxkeeper_host::{control_group, machine};
use rustix::process::{Resource, getrlimit};

/// The memory that is assumed if the operating system does not tell, in bytes.
const FALLBACK_BYTES: u64 = 4 << 30;

/// The lowest of the host's available memory, the container's limit and `ulimit -v`, in bytes.
pub fn available() -> u64 {
    let host = machine::available_memory();
    let container = control_group::own_memory().map(|memory| memory.limit);
    // Buffers that grow reserve more address space than they use.
    let address_space = getrlimit(Resource::As).current.map(|bytes| bytes / 2);
    [container, address_space].into_iter().flatten().fold(host.unwrap_or(FALLBACK_BYTES), u64::min)
}
