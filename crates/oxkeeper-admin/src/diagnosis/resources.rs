//! Findings about the memory and the disks of one server.

use oxkeeper_api::report::{DataFiles, Usage};
use oxkeeper_host::units::{duration, size};

use super::waits;
use crate::ensemble::{Server, Tracked};
use crate::problem::{Kind, Problem, Severity};
use crate::thresholds::{
    DISK_AMPLE_BYTES, DISK_AMPLE_PERCENT, DISK_FULL_BYTES, DISK_FULL_PERCENT, DISK_LOW_PERCENT,
    FREE_INODES, MEMORY_PERCENT, MIN_FSYNCS, MIN_FSYNCS_FOR_P99, SLOW_FSYNC_MS, STALLED_DISK_S,
    VERY_SLOW_FSYNC_MS,
};

/// A warning says for this long that deleted files were saved again, because a daily clean-up job
/// will delete them again.
const SAVED_AGAIN_MS: u64 = 24 * 60 * 60 * 1000;

/// The server cannot tell an accident from a restore, so the operator must choose.
const SAVE_OR_RESTART: &str = "Keep it running, and run `oxkeeper save` on its host. If you are \
                               restoring files or have mounted a volume late, restart it instead. \
                               Writes are refused while no quorum has an intact open log";

/// Reports memory and disks that are nearly full, a disk that does not answer, and deleted files.
pub(super) fn problems(server: &Server) -> Vec<Problem> {
    let mut found = Vec::from_iter(stalled_disk(server));
    found.extend(data_files(server));
    found.extend(memory(server));
    found.extend(inodes(server));
    let [data, log] = disks(server);
    let on = |name, usage: Option<Usage>| space(server, name, usage?);
    // Both directories are usually on one disk.
    if on("disk", data) == on("disk", log) {
        found.extend(on("disk", data));
    } else {
        found.extend(on("data disk", data).into_iter().chain(on("log disk", log)));
    }
    found
}

fn data_files(server: &Server) -> Option<Problem> {
    let evidence = server.evidence()?;
    let Some(reason) = evidence.data_files else {
        let age_ms = evidence.data_files_saved_again_ms.filter(|ms| *ms < SAVED_AGAIN_MS)?;
        let text = format!(
            "its data files were deleted or replaced, and have been complete again for {}",
            duration(age_ms)
        );
        let advice = "Find the program that changes files in dataDir or dataLogDir";
        return Some(
            Problem::of(server, Kind::DataFilesMissing, text)
                .advise(advice)
                .rated(Severity::Warning),
        );
    };
    let (cause, remedy) = match reason {
        DataFiles::Deleted => ("its data files were deleted", SAVE_OR_RESTART),
        DataFiles::Replaced => ("its data files were moved or replaced", SAVE_OR_RESTART),
        DataFiles::MissingDirectory => (
            "a version-2 directory of its dataDir or dataLogDir is missing",
            "Keep it running. Mount its volume again or create the directory. If this finding \
             stays, run `oxkeeper save` on its host",
        ),
        DataFiles::NoAccess => (
            "it may not write its dataDir or dataLogDir, or read a file there",
            "Keep it running. Correct the owner, the permissions or the mount",
        ),
        _ => ("it cannot use its data files", "Keep it running. Its log names the cause"),
    };
    let text = format!("{cause}, so a restart would fail or lose its data");
    Some(Problem::of(server, Kind::DataFilesMissing, text).advise(remedy))
}

fn memory(server: &Server) -> Option<Problem> {
    let usage = server.evidence()?.memory.filter(|it| it.used_percent >= MEMORY_PERCENT)?;
    let effect = match super::guard::is_enforced(server) {
        true => "Shortly before the limit, the guard refuses growth",
        false => "At the limit, the process is killed",
    };
    let text = format!("its memory is nearly full: {}", figures(usage));
    let advice = format!(
        "{effect}. Raise the limit, or find what grows with `oxkeeper sizes` and `oxkeeper \
         watches`"
    );
    Some(Problem::of(server, Kind::MemoryFull, text).advise(advice))
}

fn inodes(server: &Server) -> Option<Problem> {
    server.evidence()?.free_inodes.filter(|free| *free < FREE_INODES)?;
    let text =
        format!("its disk is nearly full: fewer than {FREE_INODES} inodes are free (`df -i`)");
    let advice = "A server exits if it cannot create a file. Remove files that are not needed";
    Some(Problem::of(server, Kind::DiskFull, text).advise(advice))
}

fn space(server: &Server, disk: &str, usage: Usage) -> Option<Problem> {
    let Usage { used_percent, free_bytes, .. } = usage;
    let is_full = used_percent >= DISK_FULL_PERCENT || free_bytes < DISK_FULL_BYTES;
    if !is_full && used_percent < DISK_LOW_PERCENT {
        return None;
    }
    let is_urgent = is_full && free_bytes < DISK_AMPLE_BYTES && used_percent >= DISK_AMPLE_PERCENT;
    let effect = match super::guard::is_enforced(server) {
        true => {
            "The guard refuses writes once no quorum has space, and a single member with a \
                 full disk exits"
        }
        false => "A server exits if it cannot write",
    };
    let text = format!(
        "its {disk} is {}: {}",
        match (is_urgent, used_percent < DISK_AMPLE_PERCENT) {
            (true, _) => "nearly full",
            (_, true) => "too small",
            _ => "low on space",
        },
        figures(usage)
    );
    let advice = format!("{effect}. Remove old files with `oxkeeper purge`, or enlarge the disk");
    let kind = if is_full { Kind::DiskFull } else { Kind::DiskLow };
    Some(Problem::of(server, kind, text).advise(advice).rated(Severity::problem_if(is_urgent)))
}

/// Leaves out the free space if the server has rounded it.
fn figures(usage: Usage) -> String {
    let free = usage.used_bytes.map(|_| format!(", and {} are free", size(usage.free_bytes)));
    format!("{}% is used{}", usage.used_percent, free.unwrap_or_default())
}

/// Returns the usage of the data disk and the log disk. The metrics come first, because they are
/// never rounded, and release 0.3.0 has nothing else.
fn disks(server: &Server) -> [Option<Usage>; 2] {
    let measured = |disk: &str| {
        let read = |name: &str| {
            let names = [format!("{disk}_{name}"), format!("{name}{{key=\"{disk}\"}}")];
            names.iter().find_map(|name| server.metrics.count(name))
        };
        let (free, used) = (read("disk_free_bytes")?, read("disk_used_bytes")?);
        let percent = used.saturating_mul(100).checked_div(used.saturating_add(free))?;
        let mut usage = Usage::default();
        (usage.used_percent, usage.free_bytes, usage.used_bytes) =
            (percent as u8, free, Some(used));
        Some(usage)
    };
    [
        measured("data").or_else(|| server.evidence()?.data_disk),
        measured("log").or_else(|| server.evidence()?.log_disk),
    ]
}

/// Returns the free space of the fuller of a server's disks, if it is known exactly.
pub fn free_disk_bytes(server: &Server) -> Option<u64> {
    let exact = disks(server).into_iter().flatten().filter(|it| it.used_bytes.is_some());
    exact.max_by_key(|it| it.used_percent).map(|it| it.free_bytes)
}

/// Returns how full the fuller of a server's disks is, in percent, if that is known exactly.
pub fn disk_percent(server: &Server) -> Option<f64> {
    let percent = |it: Usage| {
        let used = it.used_bytes? as f64;
        Some(100.0 * used / (used + it.free_bytes as f64).max(1.0))
    };
    disks(server).into_iter().flatten().filter_map(percent).reduce(f64::max)
}

/// Finds an fsync that does not return, which is in no latency figure.
fn stalled_disk(server: &Server) -> Option<Problem> {
    let waits = ["log_thread_hold_seconds_max", "disk_probe_pending_seconds"];
    let reported = server.evidence().and_then(|it| it.disk_stalled_ms).map(|ms| ms as f64 / 1000.0);
    let waits = waits.into_iter().filter_map(|name| server.metrics.number(name)).chain(reported);
    let seconds = waits.reduce(f64::max).filter(|seconds| STALLED_DISK_S < *seconds)?;
    let text = format!("its disk has stalled for {seconds:.0} s within the last minute");
    let advice = "See \"Writes are slow\" in the manual";
    let is_over = server.evidence().is_some() && reported.is_none();
    Some(
        Problem::of(server, Kind::StalledDisk, text)
            .advise(advice)
            .rated(Severity::problem_if(!is_over)),
    )
}

/// Judges the fsync latency. The p99 may cover all the time since the start, and on an idle member
/// it never falls. The disk is therefore a problem only while several recent fsyncs are slow.
pub(super) fn slow_disk(server: &Server) -> Option<Problem> {
    let Tracked { fsyncs, mean_fsync_ms: recent, .. } = server.tracked;
    let slow_now = recent.filter(|ms| {
        *ms > SLOW_FSYNC_MS
            && (fsyncs >= MIN_FSYNCS || *ms >= VERY_SLOW_FSYNC_MS && had_slow_fsyncs(server))
    });
    let p99 = fsync_p99(server).filter(|ms| SLOW_FSYNC_MS < *ms && had_slow_fsyncs(server));
    let (finding, is_urgent) = match (slow_now, waits::of_disk(server), p99) {
        (Some(_), _, Some(p99)) => (format!("is slow: the p99 fsync latency is {p99:.0} ms"), true),
        (Some(ms), ..) => (format!("is slow: an fsync now takes {ms:.0} ms on average"), true),
        (None, Some((waits, true)), _) if fsyncs < MIN_FSYNCS => {
            (format!("is slow: {waits}"), true)
        }
        (None, Some((waits, _)), _) => (format!("has been slow: {waits}"), false),
        (None, None, Some(p99)) => {
            let mean =
                recent.map(|ms| format!(", and the recent mean {ms:.0} ms")).unwrap_or_default();
            (format!("has been slow: the p99 fsync latency is {p99:.0} ms{mean}"), false)
        }
        (None, None, None) => return None,
    };
    let text = format!("its disk {finding}");
    let advice = "Give the transaction log (dataLogDir) a faster or dedicated disk";
    Some(
        Problem::of(server, Kind::SlowDisk, text)
            .advise(advice)
            .rated(Severity::problem_if(is_urgent)),
    )
}

/// Whether more than one or two fsyncs can explain a high figure.
fn had_slow_fsyncs(server: &Server) -> bool {
    if let Some(waits) = server.evidence().and_then(|it| it.waits) {
        return waits.disk.count.last_10_minutes >= MIN_FSYNCS;
    }
    let count = server.metrics.seen("fsynctime").unwrap_or(u64::MAX);
    let is_mostly_slow = server.metrics.number("avg_fsynctime").is_none_or(|ms| ms > SLOW_FSYNC_MS);
    count >= MIN_FSYNCS_FOR_P99 || count >= MIN_FSYNCS && is_mostly_slow
}

/// Returns the p99 fsync latency of the transaction log, in ms.
pub fn fsync_p99(server: &Server) -> Option<f64> {
    let p99 = |summary| server.metrics.p99(summary);
    p99("fsynctime").or_else(|| p99("sync_processor_queue_flush_time_ms"))
}
