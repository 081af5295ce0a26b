//! Finds out how much memory this process can use without being killed.

use oxkeeper_files::bounded;
use oxkeeper_host::control_group;
use rustix::process::{Resource, getrlimit};

/// The memory that is assumed if the operating system does not tell, in bytes.
const FALLBACK_BYTES: u64 = 4 << 30;

/// The lowest of the host's available memory, the container's limit and `ulimit -v`, in bytes.
pub fn available() -> u64 {
    let host = bounded::read_to_string("/proc/meminfo").ok().and_then(|text| available_in(&text));
    let container = control_group::own_memory().map(|memory| memory.limit);
    // Buffers that grow reserve more address space than they use.
    let address_space = getrlimit(Resource::As).current.map(|bytes| bytes / 2);
    [container, address_space].into_iter().flatten().fold(host.unwrap_or(FALLBACK_BYTES), u64::min)
}

fn available_in(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_available_memory_is_read_in_bytes() {
        assert_eq!(available_in("MemFree:  1 kB\nMemAvailable:    20 kB\n"), Some(20_480));
        assert_eq!(available_in("MemFree:  1 kB\n"), None);
    }
}
