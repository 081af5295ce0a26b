//! `process_*`, and those of `jvm_*` that mean something without a Java machine
//! (`docs/spec/operations.md` 4.3).

use std::fs;

use crate::monitor::four_letter::MemoryLimit;
use crate::monitor::metrics::Family;
use crate::monitor::view::Descriptors;

/// Ticks a second in `/proc/self/stat` and `/proc/stat`: part of the kernel's interface.
const TICKS: f64 = 100.0;

/// Name, type and meaning of the metrics that dashboards look for and only a JVM has.
#[rustfmt::skip]
const NO_JAVA: &[(&str, &str, &str)] = &[
    ("jvm_buffer_pool_capacity_bytes", "gauge", "Capacity of the JVM's buffer pools in bytes"),
    ("jvm_buffer_pool_used_buffers", "gauge", "Buffers in use in the JVM's buffer pools"),
    ("jvm_buffer_pool_used_bytes", "gauge", "Bytes in use in the JVM's buffer pools"),
    ("jvm_classes_loaded", "gauge", "Classes currently loaded in the JVM"),
    ("jvm_classes_loaded_total", "counter", "Classes loaded since the JVM started"),
    ("jvm_classes_unloaded_total", "counter", "Classes unloaded since the JVM started"),
    ("jvm_gc_collection_seconds", "summary", "Time spent in garbage collection in seconds"),
    ("jvm_info", "gauge", "Version information of the JVM"),
    ("jvm_memory_bytes_committed", "gauge", "Committed size of the JVM's memory in bytes"),
    ("jvm_memory_bytes_init", "gauge", "Initial size of the JVM's memory in bytes"),
    ("jvm_memory_pool_allocated_bytes_total", "counter", "Bytes ever allocated in the JVM's memory pools"),
    ("jvm_memory_pool_bytes_committed", "gauge", "Committed size of the JVM's memory pools in bytes"),
    ("jvm_memory_pool_bytes_init", "gauge", "Initial size of the JVM's memory pools in bytes"),
    ("jvm_memory_pool_bytes_max", "gauge", "Maximum size of the JVM's memory pools in bytes"),
    ("jvm_memory_pool_bytes_used", "gauge", "Bytes in use in the JVM's memory pools"),
    ("jvm_threads_daemon", "gauge", "Daemon threads of the JVM"),
    ("jvm_threads_deadlocked", "gauge", "JVM threads deadlocked on monitors or locks"),
    ("jvm_threads_deadlocked_monitor", "gauge", "JVM threads deadlocked on monitors"),
    ("jvm_threads_peak", "gauge", "Highest number of JVM threads"),
    ("jvm_threads_started_total", "counter", "Threads started by the JVM"),
    ("jvm_threads_state", "gauge", "JVM threads by state"),
];

/// What `/proc` says; what it does not say is left out.
pub(super) fn families() -> Vec<Family> {
    let mut families = Vec::new();
    let mut add = |name: &str, help: &str, kind, value: Option<f64>| {
        families
            .extend(value.map(|value| Family::new(name, help, kind).with("", Vec::new(), value)));
    };
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let field = |name: &str| status.lines().find_map(|line| first_number(line.strip_prefix(name)?));
    let bytes = |name: &str| field(name).map(|kib| kib * 1024.0);
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The command's name, in brackets, may hold blanks.
    let stat = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks = |at: usize| stat.split_whitespace().nth(at)?.parse::<f64>().ok();
    let machine = fs::read_to_string("/proc/stat").unwrap_or_default();
    let boot = machine.lines().find_map(|line| first_number(line.strip_prefix("btime ")?));
    let Descriptors { open, limit } = Descriptors::look();

    let used = "Total user and system CPU time spent in seconds.";
    let cpu = ticks(11).zip(ticks(12)).map(|(user, system)| (user + system) / TICKS);
    add("process_cpu_seconds_total", used, "counter", cpu);
    let started = "Start time of the process since unix epoch in seconds.";
    let start = boot.zip(ticks(19)).map(|(boot, ticks)| boot + ticks / TICKS);
    add("process_start_time_seconds", started, "gauge", start);
    let of_open = "Number of open file descriptors.";
    add("process_open_fds", of_open, "gauge", Some(open as f64));
    let of_limit = "Maximum number of open file descriptors.";
    add("process_max_fds", of_limit, "gauge", Some(limit as f64));
    let of_virtual = "Virtual memory size in bytes.";
    add("process_virtual_memory_bytes", of_virtual, "gauge", bytes("VmSize:"));
    let of_resident = "Resident memory size in bytes.";
    add("process_resident_memory_bytes", of_resident, "gauge", bytes("VmRSS:"));
    add("jvm_threads_current", "Current thread count of the process.", "gauge", field("Threads:"));
    let limit = MemoryLimit::look();
    let max = limit.bytes.map(|bytes| bytes as f64);
    let max_help = match max {
        Some(_) if limit.of_group => "Memory limit of the control group in bytes.",
        _ => "Memory of the machine in bytes; the control group has no limit.",
    };
    let heap = |name: &str, help: &str, value: Option<f64>| {
        let area = vec![("area", "heap".to_owned())];
        value.map(|value| Family::new(name, help, "gauge").with("", area, value))
    };
    let used_help = "Resident memory of the process in bytes.";
    families.extend(heap("jvm_memory_bytes_used", used_help, bytes("VmRSS:")));
    families.extend(heap("jvm_memory_bytes_max", max_help, max));
    families.extend(NO_JAVA.iter().map(|(name, kind, meaning)| {
        let help = format!("{meaning}. Always 0: Oxkeeper does not run on Java.");
        let family = Family::new(*name, help, kind);
        match *kind {
            "summary" => family.with("_count", Vec::new(), 0.0).with("_sum", Vec::new(), 0.0),
            _ => family.with("", Vec::new(), 0.0),
        }
    }));
    families
}

fn first_number(text: &str) -> Option<f64> {
    text.split_whitespace().next()?.parse().ok()
}
