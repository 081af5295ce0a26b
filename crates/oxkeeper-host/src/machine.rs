//! Reads the memory of the whole machine. Without `/proc`, it is unknown.

use oxkeeper_files::bounded;

/// Returns the installed memory in bytes.
pub fn total_memory() -> Option<u64> {
    meminfo("MemTotal:")
}

/// Returns the memory in bytes that programs can still use without swapping.
pub fn available_memory() -> Option<u64> {
    meminfo("MemAvailable:")
}

/// Returns the unused swap space in bytes.
pub fn free_swap() -> Option<u64> {
    meminfo("SwapFree:")
}

fn meminfo(key: &str) -> Option<u64> {
    let text = bounded::read_to_string("/proc/meminfo").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}
