//! Holds the data that a large restore will write, in a temporary file.
//!
//! The file has no name, so other users cannot open it, and it is gone however the process ends.

use std::borrow::Cow;
use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use super::diff::{Action, Diff};
use super::saved::Subtree;
use super::value::Value;

/// The directories that are tried after `TMPDIR`. The second is the data volume of a pod, whose root
/// is read-only. `/tmp` comes last, because it is often kept in memory, and a pod that fills it is
/// evicted.
const DIRECTORIES: [&str; 3] = ["/var/tmp", "/var/lib/zookeeper", "/tmp"];

/// The data of the znodes that will be written and of which only a hash is in memory.
#[derive(Debug, Default)]
pub struct Spool {
    /// The position of each znode's data, once it has been stored.
    positions: Vec<u64>,
    /// For each znode, whether its data is needed and not stored yet.
    is_missing: Vec<bool>,
    missing_bytes: u64,
    stored_bytes: u64,
    /// The file and its directory. Without a file, the data is in `memory`.
    file: Option<(File, PathBuf)>,
    memory: Vec<u8>,
}

impl Spool {
    /// An empty spool for the writes of `diff`.
    pub fn new(diff: &Diff<'_>) -> Spool {
        let mut spool = Spool { positions: vec![0; diff.subtree.saved.len()], ..Spool::default() };
        for (saved, entry) in diff.subtree.saved.iter().zip(&diff.entries) {
            let is_written =
                matches!(entry.action, Action::Create | Action::Change { data: true, .. });
            let bytes = match saved.data {
                Value::Hashed { length, .. } if is_written => u64::from(length),
                _ => 0,
            };
            spool.is_missing.push(bytes > 0);
            spool.missing_bytes += bytes;
        }
        spool
    }

    /// The bytes that must still be [offered](Spool::offer).
    pub fn missing_bytes(&self) -> u64 {
        self.missing_bytes
    }

    /// Creates the file in the first of `directories` that is writable and has enough space. Returns
    /// whether there is one. Call it before any data is offered.
    pub fn use_file(&mut self, directories: &[PathBuf]) -> bool {
        let create = |directory: &PathBuf| {
            let space = rustix::fs::statvfs(directory).ok()?;
            // A server may use the same disk, and then writes the data to its log and a snapshot.
            if space.f_bavail.saturating_mul(space.f_frsize) / 3 < self.missing_bytes {
                return None;
            }
            Some((create_in(directory)?, directory.clone()))
        };
        self.file = directories.iter().find_map(create);
        self.file.is_some()
    }

    /// The directory of the file, if there is one.
    pub fn directory(&self) -> Option<&Path> {
        self.file.as_ref().map(|(_, directory)| &**directory)
    }

    /// Stores `data`, which `path` had at some time, if it is missing and is that of the point.
    pub fn offer(&mut self, subtree: &Subtree, path: &str, data: &[u8]) -> io::Result<()> {
        let found = subtree.paths.borrow().find(path);
        let missing = found.filter(|at| self.is_missing.get(*at) == Some(&true));
        let Some(at) = missing.filter(|at| subtree.saved[*at].data.matches(Some(data))) else {
            return Ok(());
        };
        match &self.file {
            Some((file, _)) => file.write_all_at(data, self.stored_bytes)?,
            None => self.memory.extend_from_slice(data),
        }
        (self.positions[at], self.is_missing[at]) = (self.stored_bytes, false);
        self.stored_bytes += data.len() as u64;
        self.missing_bytes -= data.len() as u64;
        Ok(())
    }

    /// Returns the data of a znode that the restore writes. Nothing may be missing any more.
    pub fn data<'a>(&self, subtree: &'a Subtree, at: usize) -> io::Result<Option<Cow<'a, [u8]>>> {
        let value = &subtree.saved[at].data;
        let Value::Hashed { length, .. } = *value else {
            return Ok(value.whole().map(Cow::Borrowed));
        };
        let (mut data, position) = (vec![0; length as usize], self.positions[at]);
        match &self.file {
            Some((file, _)) => file.read_exact_at(&mut data, position)?,
            None => data.copy_from_slice(&self.memory[position as usize..][..length as usize]),
        }
        Ok(Some(Cow::Owned(data)))
    }
}

/// Creates a private file without a name in `directory`, if that is writable.
pub(crate) fn create_in(directory: &Path) -> Option<File> {
    let file = tempfile::tempfile_in(directory).ok()?;
    file.set_permissions(Permissions::from_mode(0o600)).ok()?;
    Some(file)
}

/// The directories in which the file may be created, best first.
pub fn directories() -> Vec<PathBuf> {
    let chosen = std::env::var_os("TMPDIR").map(PathBuf::from);
    chosen.into_iter().chain(DIRECTORIES.map(PathBuf::from)).collect()
}
