//! Loads the newest valid snapshot and replays the log. Source: `docs/spec/storage-formats.md` 7.

use bytes::Bytes;
use oxkeeper_proto::Zxid;
pub use oxkeeper_proto::snapshot::Database;

use crate::acknowledged::{self, Found, WatermarkWriter};
use crate::continuity::{PreviousZxids, SEAMS};
use crate::damage::Damage;
use crate::disk::{Dir, Disk, DiskFile, ignore_missing, remove_durably, sync_both};
use crate::epochs::{EpochFiles, current_epoch};
use crate::error::{SnapshotProblem, StorageError};
use crate::installation::{ADOPTING, Installation};
use crate::log_file::DEFAULT_RECORD_LIMIT;
use crate::log_reader::LogReader;
use crate::lost_tail::EndOfHistory;
use crate::names;
use crate::read_only_disk::ReadOnlyDisk;
use crate::replay::{Replay, Until};
use crate::snapshot_reader::{SnapshotInfo, looks_valid, read_snapshot, snapshot_files};
use crate::verdict::{Evidence, Verdict};

/// Maximum number of snapshots that are tried, newest first.
const SNAPSHOTS_TRIED: usize = 100;

/// A transaction as it was logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedTxn {
    /// The zxid in the payload's header.
    pub zxid: Zxid,
    /// The encoded header, record and digest. The log and the wire use the same bytes.
    pub payload: Bytes,
}

/// How startup reacts if transactions that this server has acknowledged are missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnLostTail {
    /// Fails with [`StorageError::LostTail`] and leaves the log unchanged. For a single server.
    #[default]
    Refuse,
    /// Continues and sets [`Loaded::lost_tail`]. For an ensemble member, which must not vote until
    /// a leader has synchronized it. Until then, every restart reports the loss again.
    Report,
    /// Continues and forgets the missing transactions (`oxkeeper.acceptLostTail=true`).
    Accept,
}

/// How startup reacts to [damage](crate::damage).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnDamage {
    /// Fails with the error that describes the damage.
    #[default]
    Refuse,
    /// Checks the epoch files too, and sets [`Loaded::damage`] instead of failing. For a member
    /// whose peers can form a quorum without it.
    Report,
}

/// The settings of [`load`].
#[derive(Clone, Copy, Debug)]
pub struct LoadOptions {
    /// `snapshot.trust.empty`: logs without a snapshot are replayed from the beginning.
    pub trust_empty: bool,
    /// `zookeeper.db.autocreate`: an empty directory is an empty database.
    pub autocreate: bool,
    /// `oxkeeper.skipLoneChecks`: a check outside of a multi (type 13) is skipped with a warning.
    pub skip_lone_checks: bool,
    /// Longest payload, string or buffer accepted, in bytes.
    pub record_limit: usize,
    /// How many of the last transactions are kept for learners (`commitLogCount`).
    pub recent: usize,
    /// What to do when acknowledged transactions are gone.
    pub on_lost_tail: OnLostTail,
    /// What to do when the files cannot be loaded.
    pub on_damage: OnDamage,
}

impl Default for LoadOptions {
    fn default() -> Self {
        LoadOptions {
            trust_empty: false,
            autocreate: true,
            skip_lone_checks: false,
            record_limit: DEFAULT_RECORD_LIMIT,
            recent: 500,
            on_lost_tail: OnLostTail::Refuse,
            on_damage: OnDamage::Refuse,
        }
    }
}

/// The result of [`load`].
#[derive(Debug)]
pub struct Loaded<T> {
    /// The database, with the snapshot and the log applied.
    pub database: T,
    /// The snapshot that was loaded, or `None` if the directory has no complete one.
    pub snapshot: Option<SnapshotInfo>,
    /// The last zxid on disk, or -1 for an empty server, which must not vote until synchronized.
    pub last_zxid: Zxid,
    /// Whether the caller must write a snapshot now, because the database is new or was built from
    /// logs alone.
    pub needs_snapshot: bool,
    /// The last transactions, in order and with no gap. At most [`LoadOptions::recent`] are kept.
    pub recent: Vec<LoggedTxn>,
    /// The log is proven to be complete from this zxid to `last_zxid`. Pass it to
    /// [`read_range`](crate::read_range).
    pub contiguous_from: Zxid,
    /// The highest zxid that was written but is now missing. If set, this member must not vote
    /// until a leader has synchronized it. It needs [`OnLostTail::Report`], or `damage`.
    pub lost_tail: Option<Zxid>,
    /// Set if the files are damaged. The database is then empty, and the whole history counts as
    /// lost. No file may change until [`damage::replace`](crate::damage::replace) has succeeded.
    pub damage: Option<Damage>,
    /// Number of transactions replayed.
    pub replayed: u64,
    /// The total size of the replayed transactions.
    pub replayed_bytes: u64,
    /// The name of the newest log, and the offset at which its last record ends.
    pub log_tail: Option<(String, u64)>,
    /// Warnings for the operator, in full sentences.
    pub warnings: Vec<String>,
}

/// Loads a snapshot and the log from `disk`. `make` creates a database for each snapshot tried.
///
/// Afterwards, everything that was loaded is durable, even if the previous process had not synced
/// it. Temporary files, an unfinished snapshot installation and an empty or torn newest log are
/// cleaned up. Ensemble members read their [epochs](crate::ClosedDirectory::load_epochs) next.
///
/// Damage, such as a gap in the middle of the history, is handled according to
/// [`LoadOptions::on_damage`], and nothing is cleaned up then. A detectable loss at the end of the
/// history is handled according to [`LoadOptions::on_lost_tail`].
pub fn load<D: Disk, T: Database>(
    disk: &D,
    options: &LoadOptions,
    mut make: impl FnMut() -> T,
) -> Result<Loaded<T>, StorageError> {
    let error = match load_intact(disk, options, &mut make) {
        Err(error) if options.on_damage == OnDamage::Report => error,
        result => return result,
    };
    let damage = Damage::of(disk, &error)?.ok_or(error)?;
    Ok(Loaded {
        database: empty_database(disk, Zxid::ZERO, make())?,
        snapshot: None,
        last_zxid: Zxid::ZERO,
        needs_snapshot: false,
        recent: Vec::new(),
        contiguous_from: Zxid::ZERO,
        lost_tail: Some(Zxid::new(damage.epochs.current, Zxid::COUNTER_END)),
        damage: Some(damage),
        replayed: 0,
        replayed_bytes: 0,
        log_tail: None,
        warnings: Vec::new(),
    })
}

/// As [`load`], but damage is always an error.
fn load_intact<D: Disk, T: Database>(
    disk: &D,
    options: &LoadOptions,
    make: &mut impl FnMut() -> T,
) -> Result<Loaded<T>, StorageError> {
    check_directories(disk)?;
    // The previous process may have renamed a file without syncing the directory. This process
    // relies on the new file, so a power loss must not bring the old one back.
    sync_both(disk)?;
    check_epochs(disk, options, Zxid::ZERO)?;
    let mut warnings = Vec::new();
    let mut base = find_base(disk, options, make, &mut warnings)?;
    let mut unbounded = Until::new(Zxid(i64::MAX));
    let evidence = Evidence::read(disk, options.record_limit)?;
    let (mut replay, end) = base.replay(disk, options, evidence, &mut unbounded, &mut warnings)?;
    check_epochs(disk, options, replay.last)?;
    remove_leftovers(disk, &evidence)?;
    let lost_tail = match end.recover(&mut warnings)? {
        Verdict::Lost { to, .. } if options.on_lost_tail == OnLostTail::Report => Some(to),
        _ => None,
    };
    Ok(Loaded {
        database: base.database,
        snapshot: base.snapshot,
        last_zxid: replay.last,
        needs_snapshot: base.needs_snapshot,
        recent: replay.take_recent(),
        contiguous_from: replay.contiguous_from,
        lost_tail,
        damage: None,
        replayed: replay.replayed,
        replayed_bytes: replay.replayed_bytes,
        log_tail: end.reader.newest_end().cloned(),
        warnings,
    })
}

/// Loads the file `snapshot` into `database`, and replays the log up to `until`, or slightly beyond
/// (see [`Until::overshot`]). `skipped` names the newer snapshots that are not used, newest first.
///
/// Gaps are detected as in [`load`], and the log must reach the skipped snapshots. If the replay
/// reads to the end of the log, transactions missing there are an error, regardless of
/// [`LoadOptions::on_lost_tail`]. An interrupted snapshot installation is ignored.
pub fn load_until(
    disk: &ReadOnlyDisk,
    options: &LoadOptions,
    snapshot: &str,
    skipped: &[String],
    until: &mut Until,
    database: impl Database,
) -> Result<(), StorageError> {
    // A tool may name logs that were copied out of their directory, so the markers do not apply.
    let evidence = Evidence::without_markers(disk)?;
    let skipped = skipped.iter().filter_map(|name| {
        let (zxid, path) = (names::snapshot_zxid(name)?, disk.path(Dir::Snapshots, name));
        Some(Skipped { zxid, path, why: "it was skipped".to_owned(), tried: false })
    });
    let mut base = try_snapshot(disk, options, snapshot, database)?;
    base.skipped = skipped.collect();
    let (replay, end) = base.replay(disk, options, evidence, until, &mut Vec::new())?;
    if replay.stopped { Ok(()) } else { end.check() }
}

/// Reads the file `seams`. Ignores it if another program used the directory after Oxkeeper: it may
/// have legitimately truncated the log or reused a log's name.
fn read_previous_zxids<D: Disk>(
    disk: &D,
    evidence: &Evidence,
    warnings: &mut Vec<String>,
) -> Result<PreviousZxids, StorageError> {
    match evidence.watermark {
        // Sync the watermark before relying on it: the previous process may have skipped that.
        Found::Intact(_) => _ = disk.open(Dir::Logs, acknowledged::ACKNOWLEDGED)?.sync()?,
        Found::Damaged => warnings.push(format!(
            "{} is damaged, so this start cannot detect transactions that are missing from the \
             end of the log.",
            disk.path(Dir::Logs, acknowledged::ACKNOWLEDGED)
        )),
        Found::Missing => {}
    }
    let is_valid = evidence.valid_watermark().is_some();
    let previous_zxids = PreviousZxids::read(disk)?;
    if previous_zxids.is_none() {
        warnings.push(format!(
            "{} is damaged. No data is lost, but while this server leads, members that are far \
             behind may be synchronized with a snapshot instead of the log.",
            disk.path(Dir::Logs, SEAMS)
        ));
    }
    Ok(previous_zxids.filter(|_| is_valid).unwrap_or_default())
}

/// Removes the files that a successful load has used up or ignored.
fn remove_leftovers<D: Disk>(disk: &D, evidence: &Evidence) -> Result<(), StorageError> {
    disk.take_initialize()?;
    remove_temporary(disk)?;
    remove_durably(disk, Dir::Snapshots, ADOPTING)?;
    let is_valid = evidence.valid_watermark().is_some();
    if !is_valid || PreviousZxids::read(disk)?.is_none() {
        remove_durably(disk, Dir::Logs, SEAMS)?;
    }
    if !is_valid && evidence.watermark != Found::Missing {
        remove_durably(disk, Dir::Logs, acknowledged::ACKNOWLEDGED)?;
    }
    Ok(())
}

/// Fails if a log is in the snapshot directory or vice versa, as after a change of the settings.
fn check_directories<D: Disk>(disk: &D) -> Result<(), StorageError> {
    if disk.one_directory() {
        return Ok(());
    }
    let misplaced = |dir, prefix: &str, other: &str| -> Result<(), StorageError> {
        match disk.list(dir)?.into_iter().find(|name| name.starts_with(prefix)) {
            None => Ok(()),
            Some(name) => Err(StorageError::Directory {
                path: disk.path(dir, &name),
                reason: format!(
                    "the file is in the wrong directory: it belongs in {other}. This happens when \
                     dataDir or dataLogDir is changed. Move all such files to the version-2 \
                     directory in {other}, or change the setting back"
                ),
            }),
        }
    };
    misplaced(Dir::Logs, "snapshot.", "dataDir")?;
    misplaced(Dir::Snapshots, "log.", "dataLogDir")
}

/// Removes the unfinished files of an earlier process.
pub(crate) fn remove_temporary<D: Disk>(disk: &D) -> Result<(), StorageError> {
    for dir in [Dir::Snapshots, Dir::Logs] {
        for name in disk.list(dir)? {
            if name.starts_with(names::TEMPORARY) {
                // In a running server, the file's writer may have renamed or removed it by now.
                ignore_missing(disk.remove(dir, &name))?;
            }
        }
    }
    Ok(())
}

/// A snapshot that cannot be used.
struct Skipped {
    zxid: Zxid,
    path: String,
    why: String,
    /// Whether the file looked complete and was therefore read.
    tried: bool,
}

/// The state from which a replay begins.
struct Base<T> {
    database: T,
    snapshot: Option<SnapshotInfo>,
    zxid: Zxid,
    needs_snapshot: bool,
    /// Newer snapshots that cannot be used, newest first.
    skipped: Vec<Skipped>,
}

impl<T: Database> Base<T> {
    /// Applies the log to the database. The caller must check the returned [`EndOfHistory`].
    fn replay<'a, D: Disk>(
        &mut self,
        disk: &'a D,
        options: &'a LoadOptions,
        evidence: Evidence,
        until: &mut Until,
        warnings: &mut Vec<String>,
    ) -> Result<(Replay<'a>, EndOfHistory<'a, D>), StorageError> {
        let previous_zxids = read_previous_zxids(disk, &evidence, warnings)?;
        let skipped = self.skipped.iter().map(|skip| skip.zxid).collect();
        let limit = options.record_limit;
        let mut reader =
            LogReader::after_snapshot(disk.clone(), self.zxid, &previous_zxids, limit)?;
        let mut replay = Replay::new(options, previous_zxids, self.zxid, skipped);
        let replayed = replay.run(disk, &mut reader, &mut self.database, until);
        self.check_skipped(&replay, replayed)?;
        warnings.append(&mut replay.warnings);
        let end = EndOfHistory {
            disk,
            options,
            reader,
            evidence,
            has_snapshot: self.snapshot.is_some(),
            last: replay.last,
        };
        Ok((replay, end))
    }

    /// Fails if the log ends, or may have a gap, before the newest skipped snapshot. Otherwise it
    /// returns `replayed`.
    fn check_skipped(
        &self,
        replay: &Replay<'_>,
        replayed: Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let Some(newest) = self.skipped.first() else { return replayed };
        let (reached, next) = match (&replayed, replay.unproven) {
            (_, Some(change)) if change.before < newest.zxid => (change.before, Some(change.after)),
            (Err(StorageError::Hole { previous, found, .. }), _) if *previous < newest.zxid => {
                (*previous, Some(*found))
            }
            (Ok(()), _) if !replay.stopped && replay.last < newest.zxid => (replay.last, None),
            _ => return replayed,
        };
        Err(StorageError::Unbridged {
            snapshot: newest.path.clone(),
            why: newest.why.clone(),
            zxid: newest.zxid,
            base: self.zxid,
            reached,
            next,
        })
    }
}

fn find_base<D: Disk, T: Database>(
    disk: &D,
    options: &LoadOptions,
    make: &mut impl FnMut() -> T,
    warnings: &mut Vec<String>,
) -> Result<Base<T>, StorageError> {
    if let Some(base) = finish_installation(disk, options, make, warnings)? {
        return Ok(base);
    }
    let mut skipped = Vec::new();
    let found = newest_snapshot(disk, options, make, &mut skipped)?;
    let skips = skipped.iter().map(|skip| format!("Skipped a snapshot: {}.", skip.why));
    warnings.extend(skips);
    if let Some(base) = found {
        return Ok(Base { skipped, ..base });
    }
    if skipped.iter().any(|skip| skip.tried) {
        let problems = skipped.into_iter().filter(|skip| skip.tried).map(|skip| skip.why).collect();
        let directory = disk.path(Dir::Snapshots, "");
        return Err(StorageError::AllSnapshotsBad { directory, problems });
    }
    let zxid = start_without_snapshot(disk, options)?;
    let database = empty_database(disk, zxid, make())?;
    let needs_snapshot = Zxid::ZERO <= zxid;
    Ok(Base { database, snapshot: None, zxid, needs_snapshot, skipped })
}

/// Completes a new `database` that has no snapshot.
fn empty_database<D: Disk, T: Database>(
    disk: &D,
    zxid: Zxid,
    mut database: T,
) -> Result<T, StorageError> {
    let path = disk.path(Dir::Snapshots, "");
    database
        .snapshot_loaded(zxid, None)
        .map_err(|reason| StorageError::Directory { path, reason })?;
    Ok(database)
}

/// If the caller wants damage reported, checks the epoch files against a history that ends at `last`.
fn check_epochs<D: Disk>(disk: &D, options: &LoadOptions, last: Zxid) -> Result<(), StorageError> {
    match options.on_damage {
        OnDamage::Report => EpochFiles::new(disk.clone()).check(last).map(drop),
        OnDamage::Refuse => Ok(()),
    }
}

/// Finishes a snapshot installation that a crash interrupted, and returns the loaded snapshot.
fn finish_installation<D: Disk, T: Database>(
    disk: &D,
    options: &LoadOptions,
    make: &mut impl FnMut() -> T,
    warnings: &mut Vec<String>,
) -> Result<Option<Base<T>>, StorageError> {
    let Some(installation) = Installation::interrupted(disk)? else { return Ok(None) };
    match try_snapshot(disk, options, &installation.snapshot, make()) {
        Ok(loaded) => {
            // A damaged directory must keep all its files until a leader replaces them.
            check_epochs(disk, options, installation.zxid)?;
            let epoch = current_epoch(disk)?.unwrap_or(0);
            WatermarkWriter::open(disk, installation.zxid, epoch)?.set(installation.zxid, epoch)?;
            installation.finish(disk)?;
            let path = disk.path(Dir::Snapshots, &installation.snapshot);
            warnings.push(format!(
                "Finished installing the snapshot {path}, which the last shutdown had \
                 interrupted. It replaces the earlier logs and snapshots."
            ));
            Ok(Some(loaded))
        }
        Err(error) if is_damage(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Loads the newest intact snapshot, and adds the newer, damaged ones to `skipped`.
fn newest_snapshot<D: Disk, T: Database>(
    disk: &D,
    options: &LoadOptions,
    make: &mut impl FnMut() -> T,
    skipped: &mut Vec<Skipped>,
) -> Result<Option<Base<T>>, StorageError> {
    let mut tried = 0;
    for (zxid, name) in snapshot_files(disk)? {
        let path = disk.path(Dir::Snapshots, &name);
        if !looks_valid(disk, &name)? {
            let why = format!("{path} is not a complete snapshot");
            skipped.push(Skipped { zxid, path, why, tried: false });
            continue;
        }
        if tried == SNAPSHOTS_TRIED {
            break;
        }
        tried += 1;
        match try_snapshot(disk, options, &name, make()) {
            Ok(loaded) => return Ok(Some(loaded)),
            Err(error) if is_damage(&error) => {
                skipped.push(Skipped { zxid, path, why: error.to_string(), tried: true });
            }
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Returns true for a damaged snapshot, and false for an I/O error.
fn is_damage(error: &StorageError) -> bool {
    matches!(error, StorageError::Snapshot { .. })
}

fn try_snapshot<D: Disk, T: Database>(
    disk: &D,
    options: &LoadOptions,
    name: &str,
    mut database: T,
) -> Result<Base<T>, StorageError> {
    let info = read_snapshot(disk, name, &mut database, options.record_limit)?;
    database.snapshot_loaded(info.zxid, info.digest).map_err(|reason| StorageError::Snapshot {
        file: disk.path(Dir::Snapshots, name),
        offset: info.len,
        problem: SnapshotProblem::State(reason),
    })?;
    let (zxid, snapshot) = (info.zxid, Some(info));
    Ok(Base { database, snapshot, zxid, needs_snapshot: false, skipped: Vec::new() })
}

/// The zxid at which a history without a snapshot starts.
fn start_without_snapshot<D: Disk>(disk: &D, options: &LoadOptions) -> Result<Zxid, StorageError> {
    let mut reader = LogReader::new(disk.clone(), Zxid::ZERO, options.record_limit)?;
    match reader.next_record()? {
        Some(_) if options.trust_empty => Ok(Zxid::ZERO),
        Some(record) => Err(StorageError::NoSnapshot {
            directory: disk.path(Dir::Snapshots, ""),
            log: record.file.to_owned(),
        }),
        None if options.autocreate || disk.take_initialize()? => Ok(Zxid::ZERO),
        None => Ok(Zxid(-1)),
    }
}
