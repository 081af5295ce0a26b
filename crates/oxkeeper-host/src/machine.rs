//! Reads the memory of the whole machine. Without `/proc`, it is unknown.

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
    crate::process::size_field("/proc/meminfo", &[key])
}
