//! Builds the restored files out of a server's sight, and then gives them their final names.
//!
//! One rename makes the restore visible. If `version-2` is missing, the whole directory is renamed.
//! If it exists, it may be a mount point or a link, so the files are moved into it, the snapshot
//! first: a server starts from the snapshot alone, and derives missing epoch files from it.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};

use oxkeeper_common::files::sync_directory;
use oxkeeper_state::State;
use oxkeeper_storage::names;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use super::target::{STAGING, Target};
use crate::scratch::{Scratch, missing_ancestors};
use oxkeeper_common::Error;

/// A restore in progress. Dropping it removes everything that was not published.
#[derive(Debug)]
pub struct Staging {
    scratch: Scratch,
    /// The final `version-2`.
    destination: PathBuf,
    /// Whether `destination` existed before.
    is_in_place: bool,
    /// The directories that were created for the restore, innermost first.
    created: Vec<PathBuf>,
    /// The user and group that get the files, if root restores into another user's directory.
    owner: Option<(u32, u32)>,
    /// The lock that keeps a second restore out. It is released after `scratch` is removed.
    _lock: File,
}

impl Staging {
    /// Creates the temporary directory, in place of one that a killed restore has left.
    pub fn begin(target: &Target) -> Result<Staging, Error> {
        let destination = target.files();
        let is_in_place = destination.exists();
        let parent = if is_in_place { &destination } else { &target.data_dir };
        let path = parent.join(STAGING);
        let failed = |error| write_error(&target.data_dir, error);
        let created: Vec<_> = missing_ancestors(&path).map(Path::to_owned).collect();
        let nearest = created.last().and_then(|outermost| outermost.parent()).unwrap_or(parent);
        let found = nearest.metadata().map_err(failed)?;
        let is_root = rustix::process::geteuid().is_root();
        let owner = (is_root && found.uid() != 0).then(|| (found.uid(), found.gid()));
        let mut lock = None;
        if created.is_empty() {
            lock = Some(lock_directory(parent).map_err(failed)?);
            for leftover in [target.data_dir.join(STAGING), path.clone()] {
                match fs::remove_dir_all(leftover) {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(error)),
                    _ => {}
                }
            }
        }
        let scratch = Scratch::create(path).map_err(failed)?;
        let _lock = lock.map_or_else(|| lock_directory(parent), Ok).map_err(failed)?;
        Ok(Staging { scratch, destination, is_in_place, created, owner, _lock })
    }

    /// Whether the files will belong to root, which is rarely the user of the server.
    pub fn belongs_to_root(&self) -> bool {
        self.owner.is_none() && rustix::process::geteuid().is_root()
    }

    /// Writes the snapshot and the epoch files durably. `progress` gets the number of znodes.
    pub fn write(&self, state: &State, progress: &dyn Fn(u64)) -> Result<(), Error> {
        let write = || {
            let disk = self.scratch.disk()?;
            oxkeeper_backup::restore::write_directory(&disk, state, progress)
                .map_err(io::Error::other)?;
            for name in self.names()? {
                let path = self.scratch.files().join(name);
                self.hand_over(&path)?;
                let file = File::open(path)?;
                match file.set_permissions(Permissions::from_mode(0o600)) {
                    // Some file systems have no modes.
                    Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
                    result => result?,
                }
                file.sync_all()?;
            }
            self.hand_over(&self.scratch.files())?;
            sync_directory(&self.scratch.files())
        };
        write().map_err(|error| write_error(&self.destination, error))
    }

    /// Makes the files visible to a server, durably.
    pub fn publish(self) -> Result<(), Error> {
        let publish = || {
            for directory in &self.created {
                self.hand_over(directory)?;
                directory.parent().map_or(Ok(()), sync_directory)?;
            }
            if !self.is_in_place {
                // This fails if a server has created the directory and a file in it meanwhile.
                fs::rename(self.scratch.files(), &self.destination)?;
                return self.destination.parent().map_or(Ok(()), sync_directory);
            }
            for name in self.names()? {
                fs::rename(self.scratch.files().join(&name), self.destination.join(&name))?;
                sync_directory(&self.destination)?;
            }
            Ok(())
        };
        self.scratch.uninterrupted(publish).map_err(|error| write_error(&self.destination, error))
    }

    /// The files in the order in which they may appear: the snapshot, acceptedEpoch, currentEpoch.
    fn names(&self) -> io::Result<Vec<String>> {
        let entries = fs::read_dir(self.scratch.files())?;
        let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        let mut names = names.collect::<io::Result<Vec<_>>>()?;
        names.sort_by_key(|name| (names::snapshot_zxid(name).is_none(), name.clone()));
        Ok(names)
    }

    fn hand_over(&self, path: &Path) -> io::Result<()> {
        self.owner.map_or(Ok(()), |(user, group)| lchown(path, Some(user), Some(group)))
    }
}

fn lock_directory(directory: &Path) -> io::Result<File> {
    let file = File::open(directory)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Err(ErrorKind::ResourceBusy.into()),
        // NFS cannot lock a directory, which must not prevent a restore.
        _ => Ok(file),
    }
}

fn write_error(directory: &Path, error: io::Error) -> Error {
    if error.kind() == ErrorKind::ResourceBusy {
        return Error::failed(format!("another restore is writing to {}", directory.display()))
            .hint("Wait until it has ended.");
    }
    Error::failed(format!("cannot write the restore to {}: {error}", directory.display()))
        .hint("Check the free space and the permissions, then repeat the command.")
}
