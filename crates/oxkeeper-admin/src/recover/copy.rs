//! The copy of the survivor's data that is kept before a recovery.
//!
//! The copy is a data directory of its own, with snapshot and logs in one `version-2`. It is made
//! under a temporary name, read back, and only then renamed, so a copy that exists is complete.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use oxkeeper_config::ServerConfig;
use oxkeeper_host::units;
use oxkeeper_storage::names;
use rustix::fs::statvfs;

use super::{History, history};
use crate::Error;

/// Files in `dataDir` itself that belong to the member's data.
const MEMBER_FILES: [&str; 2] = ["myid", "voters"];

/// A copy for which there is enough space.
#[derive(Debug)]
pub struct DataCopy {
    path: PathBuf,
    /// An earlier run has left a copy of the same history at `path`.
    exists: bool,
}

impl DataCopy {
    /// Chooses a directory below `parent`, and checks the free space. Writes nothing.
    pub fn plan(config: &ServerConfig, history: &History, parent: &Path) -> Result<Self, Error> {
        let name = format!("recover-copy-{:x}", history.last_zxid.0);
        let mut path = parent.join(&name);
        let mut number = 1;
        while path.symlink_metadata().is_ok() {
            if verify(config, history, &path).is_ok() {
                return Ok(DataCopy { path, exists: true });
            }
            number += 1;
            path = parent.join(format!("{name}-{number}"));
        }
        let disk = statvfs(parent).map_err(|error| {
            Error::invalid(format!("cannot make the copy in {}: {error}", parent.display()))
        })?;
        let preallocated =
            u64::try_from(config.storage.preallocate_kib).unwrap_or(0).saturating_mul(1024);
        check_space(history, preallocated, disk.f_bavail.saturating_mul(disk.f_frsize), parent)?;
        Ok(DataCopy { path, exists: false })
    }

    /// Makes the copy, durably, and returns its directory.
    pub fn make(self, config: &ServerConfig, history: &History) -> Result<PathBuf, Error> {
        if !self.exists {
            self.write(config, history).map_err(|error| {
                let path = self.path.display();
                Error::failed(format!("cannot copy the data to {path}: {error}")).hint(
                    "No recovery was requested. Run this command again, if necessary with \
                     --copy-to DIR.",
                )
            })?;
        }
        Ok(self.path)
    }

    fn write(&self, config: &ServerConfig, history: &History) -> io::Result<()> {
        let parent = self.path.parent().expect("the path was joined to a directory");
        // Only the owner may enter a temporary directory, and it is removed on an error.
        let temporary = tempfile::Builder::new()
            .prefix("tmp-recover-copy-")
            .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700))
            .tempdir_in(parent)?;
        let inner = temporary.path().join("version-2");
        fs::create_dir(&inner)?;
        for file in &history.files {
            copy_into(file, &inner)?;
        }
        for file in MEMBER_FILES.map(|name| config.data.data_dir.join(name)) {
            if file.is_file() {
                copy_into(&file, temporary.path())?;
            }
        }
        oxkeeper_common::files::sync_directory(&inner)?;
        oxkeeper_common::files::sync_directory(temporary.path())?;
        verify(config, history, temporary.path()).map_err(io::Error::other)?;
        fs::rename(temporary.path(), &self.path)?;
        let _ = temporary.keep();
        oxkeeper_common::files::sync_directory(parent)
    }
}

fn copy_into(file: &Path, directory: &Path) -> io::Result<()> {
    let target = directory.join(file.file_name().expect("the path was joined to a directory"));
    match fs::copy(file, &target) {
        // A running server renames and removes files. Reading the copy back shows if it matters.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !file.exists() => Ok(()),
        copied => copied.and_then(|_| File::open(target)?.sync_all()),
    }
}

/// Checks that a server could start from `copy`, and would then have `history`.
fn verify(config: &ServerConfig, history: &History, copy: &Path) -> Result<(), String> {
    let found = history::load(config, copy, copy, false).map_err(|error| error.to_string())?;
    let key = |history: &History| (history.last_zxid, history.ensemble_id.clone());
    match key(&found) == key(history) {
        true => Ok(()),
        false => Err("the data changed while it was being copied".to_owned()),
    }
}

/// The copy must leave space for the server's next snapshot and log file, because a server whose
/// disk is full stops.
fn check_space(
    history: &History,
    preallocated: u64,
    free: u64,
    parent: &Path,
) -> Result<(), Error> {
    let size = |path: &PathBuf| path.metadata().map_or(0, |metadata| metadata.len());
    let is_snapshot = |path: &&PathBuf| {
        path.file_name().and_then(|name| names::snapshot_zxid(name.to_str()?)).is_some()
    };
    let copy: u64 = history.files.iter().map(size).sum();
    let snapshot: u64 = history.files.iter().filter(is_snapshot).map(size).sum();
    let reserve = snapshot.saturating_add(preallocated);
    if copy.saturating_add(reserve) <= free {
        return Ok(());
    }
    let what = format!(
        "{} has {} free, but the safety copy takes {}, and the server needs another {} for its \
         next snapshot and log",
        parent.display(),
        units::size(free),
        units::size(copy),
        units::size(reserve)
    );
    Err(Error::failed(what).hint(
        "Nothing was changed. Use --copy-to DIR on another disk, or --no-copy if you have a backup.",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_must_leave_space_for_a_snapshot_and_a_log() {
        let directory = tempfile::tempdir().unwrap();
        let mut history = History::default();
        for (name, size) in [("snapshot.5", 1000), ("log.1", 200)] {
            history.files.push(directory.path().join(name));
            fs::write(directory.path().join(name), vec![0; size]).unwrap();
        }
        assert!(check_space(&history, 30, 2230, directory.path()).is_ok());
        let refusal = check_space(&history, 30, 2229, directory.path()).unwrap_err();
        assert!(refusal.hint.unwrap().contains("--copy-to"));
    }

    #[test]
    fn a_file_that_the_server_has_removed_meanwhile_is_left_out() {
        let directory = tempfile::tempdir().unwrap();
        assert!(copy_into(&directory.path().join("gone/seams"), directory.path()).is_ok());
        fs::write(directory.path().join("log.1"), "").unwrap();
        assert!(copy_into(&directory.path().join("log.1"), &directory.path().join("no")).is_err());
    }
}
