//! Finds the snapshots and changelogs of ClickHouse Keeper by their names.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::ConvertError;
use crate::files::directory_of;

/// A file with this prefix marks the file with the rest of its name as unfinished.
const MARKER: &str = "tmp_";
/// The usual names of the changelog directory, which is next to the snapshot directory.
const CHANGELOG_DIRECTORIES: [&str; 2] = ["log", "logs"];

/// The snapshot that was chosen.
#[derive(Debug)]
pub struct SnapshotFile {
    /// The file.
    pub path: PathBuf,
    /// The index of its last Raft log entry, if the file has its original name.
    pub log_index: Option<u64>,
    /// The name of a newer snapshot in the same directory, finished or not.
    pub newer: Option<String>,
}

/// Chooses a snapshot. `source` is a file, or a directory whose newest finished snapshot is taken,
/// or the parent of such a directory with the name `snapshots`.
///
/// # Errors
///
/// Fails if the file is unfinished, or the directory has no finished snapshot.
pub fn find_snapshot(source: &Path) -> Result<SnapshotFile, ConvertError> {
    let path = match fs::metadata(source).map_err(ConvertError::Io)?.is_dir() {
        true => newest_finished(source)?,
        false => source.to_owned(),
    };
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let marker = format!("{MARKER}{}", name.strip_prefix(MARKER).unwrap_or(&name));
    if path.with_file_name(&marker).exists() {
        return Err(ConvertError::Unfinished(marker));
    }
    let log_index = snapshot_index(&name);
    let newest = snapshots(directory_of(&path)).unwrap_or_default().pop();
    let newer = newest.filter(|(index, _)| log_index.is_some_and(|chosen| chosen < *index));
    Ok(SnapshotFile { log_index, newer: newer.map(|(_, name)| name), path })
}

fn newest_finished(source: &Path) -> Result<PathBuf, ConvertError> {
    let below = Some(source.join("snapshots")).filter(|below| below.is_dir());
    let directory = below.as_deref().unwrap_or(source);
    let mut names = snapshots(directory).map_err(ConvertError::Io)?.into_iter();
    let found = names.rfind(|(_, name)| !directory.join(format!("{MARKER}{name}")).exists());
    found.map(|(_, name)| directory.join(name)).ok_or(ConvertError::NoSnapshot)
}

/// The log indexes and names of the snapshots in `directory`, oldest first.
fn snapshots(directory: &Path) -> io::Result<Vec<(u64, String)>> {
    let indexed = |name: String| Some((snapshot_index(&name)?, name));
    let mut found: Vec<_> = names(directory)?.into_iter().filter_map(indexed).collect();
    found.sort();
    Ok(found)
}

/// Returns the changelog files, each with the last log index that its name allows, oldest first.
/// They are looked for in `directory`, or else in the usual places near `snapshot`.
///
/// # Errors
///
/// Fails if one of these directories exists but cannot be listed, or if `directory` is missing.
pub fn find_changelogs(
    snapshot: &Path,
    directory: Option<&Path>,
) -> Result<Vec<(u64, PathBuf)>, crate::Error> {
    let own = directory_of(snapshot);
    let near = CHANGELOG_DIRECTORIES.iter().map(|name| own.join("..").join(name));
    let directories = match directory {
        Some(directory) => vec![directory.to_owned()],
        None => near.chain([own.to_owned()]).filter(|directory| directory.is_dir()).collect(),
    };
    let mut found = Vec::new();
    for directory in directories {
        let directory = directory.canonicalize().unwrap_or(directory);
        let names = names(&directory).map_err(|error| crate::Error::List(directory.clone(), error));
        let indexed = |name: &String| Some((changelog_end(name)?, directory.join(name)));
        found.extend(names?.iter().filter_map(indexed));
    }
    found.sort();
    found.dedup();
    Ok(found)
}

/// The index in `snapshot_INDEX.bin` or `snapshot_INDEX_SUFFIX.bin`.
fn snapshot_index(name: &str) -> Option<u64> {
    stem(name)?.strip_prefix("snapshot_")?.split('_').next()?.parse().ok()
}

/// The last index in `changelog_FIRST_LAST.bin`.
fn changelog_end(name: &str) -> Option<u64> {
    stem(name)?.strip_prefix("changelog_")?.split('_').nth(1)?.parse().ok()
}

fn stem(name: &str) -> Option<&str> {
    name.strip_suffix(".zstd").unwrap_or(name).strip_suffix(".bin")
}

fn names(directory: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(directory)?;
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}
