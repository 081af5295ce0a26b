//! Gathers the `process_*` and `jvm_*` metrics of the Prometheus endpoint
//! (`docs/spec/operations.md` 4.3). Their types and HELP texts are in `metrics/catalog.rs`.

use oxkeeper_files::bounded;

use crate::monitor::four_letter::MemoryLimit;
use crate::monitor::metrics::{Family, NO_JAVA, catalog};
use crate::monitor::view::Descriptors;

/// Ticks a second in `/proc/self/stat` and `/proc/stat`: part of the kernel's interface.
const TICKS: f64 = 100.0;

/// Reads the metrics from `/proc`. A metric that is not available there is left out.
///
/// `guarded` is the guard's used bytes and its budget, which stand for the heap. The usual alert at
/// 80% then fires before the first refusal. A server that is still loading its data has neither.
pub(super) fn families(guarded: Option<[i64; 2]>) -> Vec<Family> {
    let status = bounded::read_to_string("/proc/self/status").unwrap_or_default();
    let field = |name: &str| status.lines().find_map(|line| first_number(line.strip_prefix(name)?));
    let bytes = |name: &str| field(name).map(|kib| kib * 1024.0);
    let stat = bounded::read_to_string("/proc/self/stat").unwrap_or_default();
    // The command's name, in brackets, may hold blanks.
    let stat = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks = |at: usize| stat.split_whitespace().nth(at)?.parse::<f64>().ok();
    let machine = bounded::read_to_string("/proc/stat").unwrap_or_default();
    let boot = machine.lines().find_map(|line| first_number(line.strip_prefix("btime ")?));
    let Descriptors { open, limit } = Descriptors::look();

    let cpu = ticks(11).zip(ticks(12)).map(|(user, system)| (user + system) / TICKS);
    let start = boot.zip(ticks(19)).map(|(boot, ticks)| boot + ticks / TICKS);
    let [heap_used, heap_max] = match guarded {
        Some(figures) => figures.map(|bytes| Some(bytes as f64)),
        None => [bytes("VmRSS:"), MemoryLimit::look().bytes.map(|bytes| bytes as f64)],
    };
    let heap = || vec![("area", "heap".to_owned())];
    let measured = [
        ("process_cpu_seconds_total", Vec::new(), cpu),
        ("process_start_time_seconds", Vec::new(), start),
        ("process_open_fds", Vec::new(), Some(open as f64)),
        ("process_max_fds", Vec::new(), Some(limit as f64)),
        ("process_virtual_memory_bytes", Vec::new(), bytes("VmSize:")),
        ("process_resident_memory_bytes", Vec::new(), bytes("VmRSS:")),
        ("jvm_threads_current", Vec::new(), field("Threads:")),
        ("jvm_memory_bytes_used", heap(), heap_used),
        ("jvm_memory_bytes_max", heap(), heap_max),
    ];
    let measured = measured.into_iter().filter_map(|(name, labels, value)| {
        Some(catalog::find(name)?.family().with("", labels, value?))
    });
    let zero = NO_JAVA.iter().map(|entry| match entry.kind {
        catalog::Kind::Totals => {
            entry.family().with("_count", Vec::new(), 0.0).with("_sum", Vec::new(), 0.0)
        }
        _ => entry.family().with("", Vec::new(), 0.0),
    });
    measured.chain(zero).collect()
}

fn first_number(text: &str) -> Option<f64> {
    text.split_whitespace().next()?.parse().ok()
}
