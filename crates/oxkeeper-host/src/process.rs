//! Reads facts about a running process from /proc.

use std::fmt::Display;

use oxkeeper_files::bounded;

/// Returns the resident memory of a process. `process` is its id, or `"self"`.
pub fn resident_bytes(process: impl Display) -> Option<u64> {
    let status = bounded::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.trim().strip_suffix(" kB")?.trim().parse::<u64>().ok()? * 1024)
}
