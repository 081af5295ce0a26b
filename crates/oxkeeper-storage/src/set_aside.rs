//! Preserves ("sets aside") the logs and snapshots that a TRUNC or SNAP replaces, because they may
//! hold the last copy of committed writes. Source: `docs/spec/storage-formats.md` 10.9.
//!
//! ```text
//! set-aside.<n>.note             why and when; the entry exists once this file does
//! set-aside.<n>.snapshot.<zxid>  in the snapshot directory
//! set-aside.<n>.log.<zxid>       in the log directory
//! set-aside.<n>.incomplete       the note, while the entry is being made or removed
//! ```
//!
//! The files are hard links, so an entry needs no free space. An entry is complete and durable
//! before any live file is changed. No server, purge or tool mistakes these files for logs or
//! snapshots. [`extract`] turns an entry into a data directory.
//!
//! The uncommitted tail of a member of the same ensemble is copied instead; see `tail`. The entry
//! of a damaged directory also has its small files; see `damaged`.

pub(crate) mod damaged;
mod evidence;
mod note;
mod tail;

use std::collections::BTreeSet;
use std::path::Path;

use oxkeeper_proto::Zxid;

pub(crate) use self::evidence::Replacement;
use self::evidence::Survey;
use self::note::Note;
pub use self::note::{Cause, Evidence};
pub(crate) use self::tail::{Place, RoutineTail};
use crate::HistoryRelation;
use crate::disk::{
    Dir, Disk, DiskError, DiskFile, copy_bytes, ignore_missing, remove_durably, sync_both,
};
use crate::error::StorageError;
use crate::log_reader::{files_from, log_files};
use crate::names::{self, SET_ASIDE, TEMPORARY, dir_of};
use crate::real_disk::RealDisk;
use crate::snapshot_reader::{looks_valid, snapshot_files};

const NOTE: &str = "note";
const TAIL: &str = "tail";
const INCOMPLETE: &str = "incomplete";
/// Maximum number of TRUNC entries with no sign of lost writes.
const MAX_ROUTINE_TRUNCS: usize = 2;
/// Maximum number of SNAP entries with no sign of lost writes. Each holds a whole tree.
const MAX_ROUTINE_SNAPS: usize = 1;
/// Pruning keeps the oldest N and the newest N entries that show signs of lost writes.
const MAX_ATTENTION_AT_EACH_END: usize = 4;
/// Snapshots per entry with no sign of lost writes: the newest, and a fallback in case of damage.
const ROUTINE_SNAPSHOTS: usize = 2;

/// The logs and snapshots that were preserved before one TRUNC or SNAP.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry {
    /// Identifies the entry in its directory. A later entry has a higher number.
    pub number: u64,
    /// Path of the file with the entry's note.
    pub path: String,
    /// Zxid of the oldest snapshot in the entry, or the zxid that a tail follows.
    pub first: Zxid,
    /// Last zxid of the history. The entry holds the effect of every write up to it.
    pub last: Zxid,
    /// Total length of the files. Some may be shared with the live history or other entries.
    pub bytes: u64,
    /// When the entry was made, in milliseconds since 1970, if the disk has a clock.
    pub time_ms: Option<i64>,
    /// The operation that replaced the history; `None` if the note is unreadable.
    pub cause: Option<Cause>,
    /// The zxid of the leader's snapshot (SNAP), or the zxid that the log was truncated to (TRUNC).
    pub replaced_by: Zxid,
    /// How this history was related to the one that replaced it.
    pub relation: HistoryRelation,
    /// Why the new history probably lacks committed writes, or `None` if nothing suggests that.
    pub evidence: Option<Evidence>,
    /// Whether the entry has only the transactions after `replaced_by`.
    pub is_tail: bool,
    /// A checksum of the history, so that a retried TRUNC or SNAP does not create a second entry.
    fingerprint: u32,
}

impl Entry {
    /// Whether an operator should look at the entry: it may be the last copy of committed writes.
    pub fn needs_attention(&self) -> bool {
        self.evidence.is_some()
    }

    /// Returns why the entry is kept, as a clause without a full stop.
    pub fn reason(&self) -> &'static str {
        self.evidence.map_or("nothing suggests that a committed write was lost", Evidence::explain)
    }
}

/// Lists the entries, oldest first. It reads no log or snapshot, and is safe while a server runs.
pub fn list<D: Disk>(disk: &D) -> Result<Vec<Entry>, StorageError> {
    let names = Names::read(disk)?;
    let complete = names.numbers().into_iter().filter(|number| !names.has(*number, INCOMPLETE));
    let mut entries = Vec::new();
    for number in complete {
        if names.has(number, TAIL) {
            entries.extend(tail_entry(disk, number)?);
            continue;
        }
        match Note::read(disk, &name_of(number, NOTE))? {
            Some(note) => entries.push(note.entry(number, note_path(disk, number))),
            None => entries.extend(without_note(disk, number)?),
        }
    }
    Ok(entries)
}

/// As [`list`], for the configured `dataDir` and `dataLogDir`. Takes no lock.
pub fn list_in(data_dir: &Path, log_dir: &Path) -> Result<Vec<Entry>, StorageError> {
    list(&RealDisk::open_unlocked(data_dir, log_dir)?)
}

/// Copies an entry's snapshots and logs to `target` under their original names. If `target` was
/// empty, it is then a data directory that [`load`](crate::load::load) opens.
///
/// A tail is completed from the live files. Returns false if they no longer have the history before
/// it, so that `target` has only a log.
pub fn extract<D: Disk, T: Disk>(disk: &D, number: u64, target: &T) -> Result<bool, StorageError> {
    let names = Names::read(disk)?;
    if names.has(number, TAIL) {
        let is_whole = tail::extract(disk, number, target)?;
        sync_both(target)?;
        return Ok(is_whole);
    }
    let mut files = names.data_files(number);
    if let Some(note) = Note::read(disk, &name_of(number, NOTE))? {
        // Prefer the note's list, so that a missing file causes an error.
        files = note.files.into_iter().map(|(name, _)| name).collect();
    }
    for name in files {
        let dir = dir_of(&name);
        let source = disk.open(dir, &name_of(number, &name))?;
        let temporary = format!("{TEMPORARY}{name}");
        copy_bytes(&source, &target.create(dir, &temporary)?, 0..source.len()?)?;
        target.rename(dir, &temporary, &name)?;
    }
    sync_both(target)?;
    Ok(true)
}

/// Returns the paths of the files that entry `number` should have but lacks.
pub fn missing_files<D: Disk>(disk: &D, number: u64) -> Result<Vec<String>, StorageError> {
    let names = Names::read(disk)?;
    let listed = Note::read(disk, &name_of(number, NOTE))?.map(|note| note.files);
    let missing = listed.iter().flatten().filter(|(name, _)| !names.has(number, name));
    Ok(missing.map(|(name, _)| disk.path(dir_of(name), &name_of(number, name))).collect())
}

/// Permanently removes an entry. After a crash, the entry is either complete or not listed.
pub fn remove<D: Disk>(disk: &D, number: u64) -> Result<(), StorageError> {
    if Names::read(disk)?.has(number, TAIL) {
        return Ok(remove_durably(disk, Dir::Logs, &name_of(number, TAIL))?);
    }
    let (note, incomplete) = (name_of(number, NOTE), name_of(number, INCOMPLETE));
    ignore_missing(disk.rename(Dir::Snapshots, &note, &incomplete))?;
    disk.sync_dir(Dir::Snapshots)?;
    let names = Names::read(disk)?;
    for name in names.data_files(number) {
        ignore_missing(disk.remove(dir_of(&name), &name_of(number, &name)))?;
    }
    for (dir, name) in damaged::SMALL_FILES.into_iter().filter(|(_, it)| names.has(number, it)) {
        ignore_missing(disk.remove(dir, &name_of(number, name)))?;
    }
    sync_both(disk)?;
    ignore_missing(disk.remove(Dir::Snapshots, &incomplete))?;
    Ok(disk.sync_dir(Dir::Snapshots)?)
}

/// Removes the entries that a crash left half made or half removed.
pub(crate) fn remove_incomplete<D: Disk>(disk: &D) -> Result<(), StorageError> {
    let names = Names::read(disk)?;
    let numbers = names.numbers().into_iter();
    numbers.filter(|number| names.has(*number, INCOMPLETE)).try_for_each(|n| remove(disk, n))
}

/// Whether a set-aside entry may hard-link the log `name`. Such a log must not change in place.
pub(crate) fn shares_log<D: Disk>(disk: &D, name: &str) -> Result<bool, DiskError> {
    Ok(disk.list(Dir::Logs)?.iter().filter_map(|file| parse(file)).any(|(_, file)| file == name))
}

/// Durably preserves the current logs and snapshots as an entry. Returns `None`, and does nothing,
/// if `replacement` is known to lose no transaction.
///
/// The caller must not append to any existing log afterwards.
pub(crate) fn keep<D: Disk>(
    disk: &D,
    replacement: &Replacement<'_>,
) -> Result<Option<Entry>, StorageError> {
    let Some(survey) = Survey::of(disk, replacement)? else { return Ok(None) };
    let Replacement { cause, zxid, relation, .. } = *replacement;
    let Survey { last, evidence, fingerprint } = survey;
    let entries = list(disk)?;
    let has_it_already = |entry: &&Entry| {
        // The leader repeats a TRUNC or SNAP if this server crashed just after making the entry.
        let repeated = (entry.last, entry.fingerprint) == (last, fingerprint);
        // A SNAP may follow a TRUNC. The TRUNC's entry already has what that SNAP replaces.
        let truncated = entry.cause == Some(Cause::Trunc) && entry.replaced_by == last;
        (repeated || truncated && cause == Cause::Snap)
            && !entry.is_tail
            && (entry.needs_attention() || evidence.is_none())
    };
    if let Some(entry) = entries.last().filter(has_it_already) {
        return Ok(Some(entry.clone()));
    }

    let files = files_to_keep(disk, evidence.is_some())?;
    let time_ms = disk.now_ms();
    let note = Note { cause, zxid, relation, evidence, last, fingerprint, time_ms, files };
    Unfinished::link(disk, note)?.complete(disk).map(Some)
}

/// An entry that is not listed yet, and that a start would remove.
struct Unfinished {
    number: u64,
    note: Note,
}

impl Unfinished {
    /// Begins the next entry, and links the files of `note` into it.
    fn link<D: Disk>(disk: &D, note: Note) -> Result<Unfinished, StorageError> {
        let number = next_number(disk)?;
        note.write(disk, &name_of(number, INCOMPLETE))?;
        disk.sync_dir(Dir::Snapshots)?;
        for (name, _) in &note.files {
            disk.link(dir_of(name), name, &name_of(number, name))?;
        }
        Ok(Unfinished { number, note })
    }

    /// Makes the entry durable, and removes the entries that then exceed the limits.
    fn complete<D: Disk>(self, disk: &D) -> Result<Entry, StorageError> {
        let Unfinished { number, note } = self;
        sync_both(disk)?;
        disk.rename(Dir::Snapshots, &name_of(number, INCOMPLETE), &name_of(number, NOTE))?;
        disk.sync_dir(Dir::Snapshots)?;
        let entry = note.entry(number, note_path(disk, number));
        log_new(disk, &entry);
        prune(disk, &list(disk)?)?;
        Ok(entry)
    }
}

fn next_number<D: Disk>(disk: &D) -> Result<u64, DiskError> {
    Ok(Names::read(disk)?.numbers().last().map_or(1, |last| last.saturating_add(1)))
}

/// Returns the names and lengths of the files to set aside. Unless `all` is set, these are only the
/// newest valid snapshots and the logs after them.
fn files_to_keep<D: Disk>(disk: &D, all: bool) -> Result<Vec<(String, u64)>, StorageError> {
    let (mut snapshots, mut logs) = (snapshot_files(disk)?, log_files(disk)?);
    if !all {
        let mut valid = Vec::new();
        for (zxid, name) in snapshots {
            if valid.len() < ROUTINE_SNAPSHOTS && looks_valid(disk, &name)? {
                valid.push((zxid, name));
            }
        }
        if let Some((oldest, _)) = valid.last() {
            logs = files_from(logs, Zxid(oldest.0.saturating_add(1)));
        }
        snapshots = valid;
    }
    let mut files = Vec::new();
    for (_, name) in snapshots.into_iter().rev().chain(logs) {
        let len = disk.open(dir_of(&name), &name)?.len()?;
        files.push((name, len));
    }
    Ok(files)
}

fn log_new<D: Disk>(disk: &D, entry: &Entry) {
    let Entry { number, path, last, replaced_by, .. } = entry;
    if entry.is_tail {
        return tracing::info!(
            "The leader does not have this server's transactions after {replaced_by}, up to {last}. \
             They are removed from the log and set aside as entry {number} ({path}): {}",
            entry.reason()
        );
    }
    if entry.evidence == Some(Evidence::Damaged) {
        return tracing::warn!(
            "This server's damaged files are set aside as entry {number} ({path}), and the \
             leader's data replaces them. To find the cause, see \"A member has damaged files\" \
             in the manual"
        );
    }
    let kept = format!(
        "This server's history (its logs and snapshots) up to {last} is being replaced by one \
         that ends at {replaced_by}. The old history is set aside as entry {number} ({path}): {}",
        entry.reason()
    );
    if entry.needs_attention() {
        let mut directories = oxkeeper_common::shell_word(&disk.path(Dir::Snapshots, ""));
        if !disk.one_directory() {
            directories +=
                &format!(" --log-dir {}", oxkeeper_common::shell_word(&disk.path(Dir::Logs, "")));
        }
        tracing::warn!(
            "{kept}. It may be the last copy of committed writes. To see how to open it, run \
             `oxkeeper log set-aside list {directories}`"
        );
    } else {
        tracing::info!("{kept}");
    }
}

/// Removes the entries that exceed the limits. Entries that show signs of lost writes have their
/// own limit, so routine entries never displace them.
fn prune<D: Disk>(disk: &D, entries: &[Entry]) -> Result<(), StorageError> {
    // `Unknown` means that no ensemble ids could be compared. The first such entry is exempt from
    // routine pruning, because nothing proves that the new history contains its writes.
    let first_unknown = entries.iter().find(|entry| entry.relation == HistoryRelation::Unknown);
    let is_routine = |entry: &&Entry| !entry.needs_attention() && Some(*entry) != first_unknown;
    for (cause, kept) in [(Cause::Trunc, MAX_ROUTINE_TRUNCS), (Cause::Snap, MAX_ROUTINE_SNAPS)] {
        let routine = entries.iter().filter(is_routine).filter(|entry| entry.cause == Some(cause));
        for entry in routine.rev().skip(kept) {
            match entry.is_tail {
                // Clients wait for this TRUNC, and a tail that returns after a crash does no harm.
                true => ignore_missing(disk.remove(Dir::Logs, &name_of(entry.number, TAIL)))?,
                false => remove(disk, entry.number)?,
            }
        }
    }
    let attention: Vec<&Entry> = entries.iter().filter(|entry| entry.needs_attention()).collect();
    let newest = attention.len().saturating_sub(MAX_ATTENTION_AT_EACH_END);
    for entry in attention[..newest].iter().skip(MAX_ATTENTION_AT_EACH_END) {
        tracing::warn!(
            "Removing set-aside entry {} (history up to {}) to limit the disk space used. Of the \
             entries that need attention, only the oldest {MAX_ATTENTION_AT_EACH_END} and the \
             newest {MAX_ATTENTION_AT_EACH_END} are kept",
            entry.number,
            entry.last
        );
        remove(disk, entry.number)?;
    }
    Ok(())
}

/// Describes a tail. `None` if another process has just removed it.
fn tail_entry<D: Disk>(disk: &D, number: u64) -> Result<Option<Entry>, StorageError> {
    match tail::read_note(disk, number) {
        Ok(Some(note)) => Ok(Some(tail::entry(disk, number, &note))),
        Ok(None) => {
            let path = disk.path(Dir::Logs, &name_of(number, TAIL));
            Ok(Some(Entry { is_tail: true, ..unreadable(number, path) }))
        }
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Describes an entry whose note is missing or unreadable, from the names of its files. `None` if
/// the entry is being removed by another process.
fn without_note<D: Disk>(disk: &D, number: u64) -> Result<Option<Entry>, StorageError> {
    let names = Names::read(disk)?;
    let files = names.data_files(number);
    if files.is_empty() || names.has(number, INCOMPLETE) {
        return Ok(None);
    }
    let len = |name: &String| disk.open(dir_of(name), &name_of(number, name))?.len();
    let zxids =
        files.iter().filter_map(|name| names::snapshot_zxid(name).or(names::log_zxid(name)));
    Ok(Some(Entry {
        first: zxids.clone().min().unwrap_or_default(),
        last: zxids.max().unwrap_or_default(),
        bytes: files.iter().filter_map(|name| len(name).ok()).sum(),
        ..unreadable(number, note_path(disk, number))
    }))
}

/// An entry of which nothing is known.
fn unreadable(number: u64, path: String) -> Entry {
    Entry {
        number,
        path,
        first: Zxid::ZERO,
        last: Zxid::ZERO,
        bytes: 0,
        is_tail: false,
        time_ms: None,
        cause: None,
        replaced_by: Zxid::ZERO,
        relation: HistoryRelation::Unknown,
        evidence: Some(Evidence::UnreadableNote),
        fingerprint: 0,
    }
}

/// The files of all entries. Each `set-aside.<number>.<name>` is stored as `(number, name)`.
struct Names(BTreeSet<(u64, String)>);

impl Names {
    fn read<D: Disk>(disk: &D) -> Result<Self, DiskError> {
        let mut all = disk.list(Dir::Snapshots)?;
        if !disk.one_directory() {
            all.extend(disk.list(Dir::Logs)?);
        }
        let parsed = all.iter().filter_map(|name| parse(name));
        Ok(Names(parsed.map(|(number, name)| (number, name.to_owned())).collect()))
    }

    fn numbers(&self) -> BTreeSet<u64> {
        self.0.iter().map(|(number, _)| *number).collect()
    }

    fn has(&self, number: u64, name: &str) -> bool {
        self.0.contains(&(number, name.to_owned()))
    }

    fn data_files(&self, number: u64) -> Vec<String> {
        let files = self.0.iter().filter(|(at, name)| *at == number && is_data_file(name));
        files.map(|(_, name)| name.clone()).collect()
    }
}

fn name_of(number: u64, name: &str) -> String {
    format!("{SET_ASIDE}{number}.{name}")
}

fn note_path<D: Disk>(disk: &D, number: u64) -> String {
    disk.path(Dir::Snapshots, &name_of(number, NOTE))
}

fn parse(name: &str) -> Option<(u64, &str)> {
    let (number, name) = name.strip_prefix(SET_ASIDE)?.split_once('.')?;
    Some((number.parse().ok()?, name))
}

fn is_data_file(name: &str) -> bool {
    !name.contains('/') && names::log_zxid(name).or(names::snapshot_zxid(name)).is_some()
}
