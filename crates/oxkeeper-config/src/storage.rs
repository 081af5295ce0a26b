//! The settings of the transaction log, snapshots and purging.
//!
//! Source: `docs/spec/operations.md` 1.5.

use std::time::Duration;

use oxkeeper_host::units::{DAY_MS, parse_duration};
use oxkeeper_storage::Compression;

use super::numbers::Reading;
use super::settings::{Settings, default};
use super::{LoadError, Warning};

/// The settings of the transaction log, snapshots and purging.
#[derive(Clone, Debug, PartialEq)]
pub struct StorageConfig {
    /// `preAllocSize` in KiB.
    pub preallocate_kib: i64,
    /// `forceSync`.
    pub force_sync: bool,
    /// `fsync.warningthresholdms`.
    pub fsync_warning_ms: u64,
    /// `snapCount`, at least 2.
    pub snap_count: u64,
    /// `snapSizeLimitInKb`; none: off.
    pub snap_size_limit_kib: Option<u64>,
    /// `txnLogSizeLimitInKb`; none: off.
    pub log_size_limit_kib: Option<u64>,
    /// `commitLogCount`, at least 500.
    pub commit_log_count: usize,
    /// `snapshotSizeFactor`; negative: no synchronization from the log.
    pub snapshot_size_factor: f64,
    /// `snapshot.compression.method`.
    pub compression: Compression,
    /// `serializeLastProcessedZxid.enabled`: whether snapshots record the last zxid.
    pub last_zxid_section: bool,
    /// `snapshot.trust.empty`.
    pub trust_empty_snapshot: bool,
    /// `oxkeeper.skipLoneChecks`, a rescue setting: skips log records that hold a check operation
    /// outside a multi.
    pub skip_lone_checks: bool,
    /// `oxkeeper.acceptLostTail`, a rescue setting: the server starts although transactions at the
    /// end of its log are known to be lost.
    pub accept_lost_tail: bool,
    /// `digest.enabled`.
    pub digests: bool,
    /// `autopurge.snapRetainCount`, at least 3.
    pub purge_retain: usize,
    /// `autopurge.purgeInterval`; 0: off.
    pub purge_interval: Duration,
}

impl crate::ServerConfig {
    /// Whether `snapCount` is set. If not, snapshots also follow the size of the tree.
    pub fn sets_snap_count(&self) -> bool {
        // A program that embeds the server may have changed the field instead.
        self.storage.snap_count != DEFAULT_SNAP_COUNT
            || self.properties.get("zookeeper.snapCount").is_some_and(|text| !text.is_empty())
    }
}

/// The default of `snapCount`.
const DEFAULT_SNAP_COUNT: u64 = 100_000;

/// Settings of the log and the snapshots.
pub(super) fn read(settings: &Settings) -> Result<StorageConfig, LoadError> {
    let positive = |key| u64::try_from(settings.long::<i64>(key)).ok();
    let mut snap_count = settings.integer::<i64>("snapCount");
    if snap_count < 2 {
        settings.warn(Warning::warn("snapCount should be 2 or more. Using 2 instead"));
        snap_count = 2;
    }
    let mut purge_retain = settings.number::<i32>("autopurge.snapRetainCount")?;
    if purge_retain < 3 {
        settings.warn(Warning::warn(format!(
            "Invalid autopurge.snapRetainCount: {purge_retain}. Defaulting to 3, which is the \
             minimum"
        )));
        purge_retain = 3;
    }
    let mut factor = settings.real("snapshotSizeFactor");
    if factor > 1.0 || factor.is_nan() {
        settings.warn(Warning::warn(format!(
            "snapshotSizeFactor {factor} is above 1, which is the maximum. Using 0.33 instead"
        )));
        factor = 0.33;
    }
    Ok(StorageConfig {
        preallocate_kib: settings.decimal("preAllocSize"),
        force_sync: settings.unless_no("forceSync"),
        fsync_warning_ms: read_fsync_warning(settings),
        snap_count: snap_count.unsigned_abs(),
        snap_size_limit_kib: positive("snapSizeLimitInKb").filter(|kib| *kib > 0),
        log_size_limit_kib: positive("txnLogSizeLimitInKb").filter(|kib| *kib > 0),
        commit_log_count: settings.decimal::<usize>("commitLogCount").max(500),
        snapshot_size_factor: factor,
        compression: read_compression(settings),
        last_zxid_section: settings.flag("serializeLastProcessedZxid.enabled"),
        trust_empty_snapshot: settings.flag("snapshot.trust.empty"),
        skip_lone_checks: settings.rescue(
            "oxkeeper.skipLoneChecks",
            "transaction log records that hold a check outside a multi are skipped",
        ),
        accept_lost_tail: settings.rescue(
            "oxkeeper.acceptLostTail",
            "the server starts even if the end of its transaction log is missing, and \
             acknowledged writes in that part may be lost",
        ),
        digests: settings.flag("digest.enabled"),
        purge_retain: purge_retain.unsigned_abs() as usize,
        purge_interval: read_purge_interval(settings)?,
    })
}

/// Reads `autopurge.purgeInterval`: a number of hours, or a duration with a unit as in Apache
/// ZooKeeper 3.10 (ZOOKEEPER-4829).
fn read_purge_interval(settings: &Settings) -> Result<Duration, LoadError> {
    const KEY: &str = "autopurge.purgeInterval";
    const MAX_MS: u64 = u32::MAX as u64 * DAY_MS;
    if let Some(Ok(interval)) = settings.get(KEY).map(|it| parse_duration(&it.text, MAX_MS)) {
        return Ok(interval);
    }
    let hours = settings.number::<i32>(KEY)?.max(0).unsigned_abs();
    Ok(Duration::from_secs(u64::from(hours) * 3600))
}

/// Reads `fsync.warningthresholdms`. Unlike other numbers, its flag works both with and without the
/// prefix `zookeeper.`. The flag with the prefix wins.
fn read_fsync_warning(settings: &Settings) -> u64 {
    const KEY: &str = "fsync.warningthresholdms";
    let setting = settings.property(KEY).or_else(|| settings.process(KEY));
    settings.lenient(setting, KEY, default(KEY), Reading::Long)
}

fn read_compression(settings: &Settings) -> Compression {
    let Some(setting) = settings.property("snapshot.compression.method") else {
        return Compression::None;
    };
    Compression::of_setting(&setting.text).unwrap_or_else(|| {
        settings.warn(Warning::warn(format!(
            "{}: unknown snapshot.compression.method \"{}\", so snapshots are not compressed. Use \
             gz or snappy",
            setting.place, setting.text
        )));
        Compression::None
    })
}
