//! Shows the state of the continuous backup as metrics and in the answer to `oxst`.

use std::time::Duration;

use oxkeeper_api::report::{BackupReport, HexZxid};
use oxkeeper_backup::health::{Problem, Problems};
use oxkeeper_backup::upload::{Role, Status};
use oxkeeper_backup_store::{Monitor, wall_ms};

use crate::monitor::metrics::Metric;

/// Returns the metrics of a backup in this state.
pub fn backup_metrics(status: &Status) -> Vec<Metric> {
    let seconds = |name, ms: Option<i64>| Metric::integer(name, ms.unwrap_or(0) / 1000);
    let gauge = |name, value: u64| Metric::integer(name, value.try_into().unwrap_or(i64::MAX));
    vec![
        seconds("backup_last_upload_timestamp_seconds", status.complete_ms),
        seconds("backup_last_snapshot_timestamp_seconds", status.snapshot_ms),
        seconds("backup_last_verification_timestamp_seconds", status.verified_ms),
        seconds("backup_last_gap_timestamp_seconds", status.gap_ms),
        gauge("backup_damaged_chains", status.damaged_chains as u64),
        gauge("backup_uploading", (status.role == Role::Uploading).into()),
        gauge("backup_timeline", status.timeline.unwrap_or(0).into()),
        gauge("backup_stored_bytes", status.stored_bytes),
        Metric::counter("backup_uploaded_bytes_total", status.uploaded_bytes),
        Metric::counter("backup_failures_total", status.failures),
    ]
}

/// Returns the metrics that say whether a backup needs attention. Every kind of problem always has
/// a series, so that an alert can tell a healthy process from one that reports nothing.
pub fn backup_health_metrics(status: &Status, problems: &Problems) -> Vec<Metric> {
    let flag = |name, is_set: bool| Metric::integer(name, is_set.into());
    let problem =
        |kind| flag("backup_problem", problems.contains_key(&kind)).of(Problem::name(kind));
    let waiting = flag("backup_waiting", status.role == Role::Waiting);
    Problem::ALL.into_iter().map(problem).chain([waiting]).collect()
}

/// Describes the backup without its URL and its errors, because anyone may read the report.
pub(super) fn report(monitor: &Monitor) -> BackupReport {
    let (status, config, now_ms) = (monitor.status(), monitor.config(), wall_ms());
    let age = |ms: Option<i64>| ms.map(|ms| now_ms.saturating_sub(ms).max(0).unsigned_abs());
    let ms = |time: Duration| time.as_millis() as u64;
    BackupReport {
        uploading: status.role == Role::Uploading,
        failing: status.error.is_some(),
        timeline: status.timeline,
        zxid: status.zxid.map(HexZxid),
        upload_age_ms: age(status.complete_ms),
        snapshot_age_ms: age(status.snapshot_ms),
        verification_age_ms: age(status.verified_ms),
        gap_age_ms: age(status.gap_ms),
        damaged_chains: status.damaged_chains as u64,
        stored_bytes: status.stored_bytes,
        uptime_ms: ms(monitor.uptime()),
        interval_ms: ms(config.interval),
        verify_interval_ms: monitor.verifies().then(|| ms(config.verify_interval)),
    }
}
