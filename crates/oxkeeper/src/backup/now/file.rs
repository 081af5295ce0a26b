//! Gives a finished snapshot the name that `--file` asks for.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use oxkeeper_cli_common::{Failure, errln};
use oxkeeper_data_files::files::directory_of;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::{Compression, names};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

/// The value of `--file`, with links resolved.
#[derive(Debug)]
pub struct Destination {
    path: PathBuf,
    /// Whether `path` is a directory, in which the file is named as a server would name it.
    is_directory: bool,
    force: bool,
}

impl Destination {
    /// Checks that a snapshot can get this name.
    pub fn new(path: &Path, force: bool) -> Result<Destination, Failure> {
        let shown = path.display();
        if path.is_dir() {
            return Ok(Destination { path: path.to_owned(), is_directory: true, force });
        }
        let target =
            oxkeeper_common::files::regular_target(path).map_err(|error| failed(path, &error))?;
        let Some(target) = target else {
            return Err(Failure::usage(format!("{shown} is not a regular file"))
                .hint("The snapshot is checked before it gets its name, so it needs a file."));
        };
        if Compression::of_name(&name_of(path)) != Compression::None {
            return Err(Failure::usage(format!("{shown} is the name of a compressed file"))
                .hint("The snapshot is not compressed. Choose a name such as backup.snap."));
        }
        if !force && target.exists() {
            return Err(failed(path, &ErrorKind::AlreadyExists.into()));
        }
        let destination = Destination { path: target, is_directory: false, force };
        let ends_in_slash = path.as_os_str().as_encoded_bytes().ends_with(b"/");
        let directory = if ends_in_slash { path.to_owned() } else { destination.directory() };
        match directory.is_dir() {
            true => Ok(destination),
            false => Err(Failure::new(format!("there is no directory {}", directory.display()))
                .hint("Create it first, or choose another path for --file.")),
        }
    }

    /// The directory that will hold the file.
    pub fn directory(&self) -> PathBuf {
        if self.is_directory { self.path.clone() } else { directory_of(&self.path).into() }
    }

    /// Renames `snapshot`, the state at `zxid`, durably. Returns its new path.
    pub fn publish(&self, snapshot: &Path, zxid: Zxid) -> Result<PathBuf, Failure> {
        let usual = names::snapshot(zxid, Compression::None);
        let path = if self.is_directory { self.path.join(&usual) } else { self.path.clone() };
        self.rename(snapshot, &path).map_err(|error| failed(&path, &error))?;
        if let Some(named) = names::snapshot_zxid(&name_of(&path)).filter(|named| *named != zxid) {
            errln!(
                "warning: servers and tools take the name of {} to mean zxid {named}, but it holds \
                 the state at {zxid}. Rename it to {usual} before you use it.",
                path.display()
            );
        }
        Ok(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let file = File::open(from)?;
        match file.set_permissions(Permissions::from_mode(0o600)) {
            // Some file systems have no modes.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
            result => result?,
        }
        file.sync_all()?;
        let flags = if self.force { RenameFlags::empty() } else { RenameFlags::NOREPLACE };
        match renameat_with(CWD, from, CWD, to, flags) {
            // NFS lacks the flag. A link never replaces a file either.
            Err(Errno::INVAL | Errno::NOSYS) if !self.force => match fs::hard_link(from, to) {
                // The volume has no hard links either.
                Err(_) if fs::symlink_metadata(to).is_err() => fs::rename(from, to)?,
                linked => linked?,
            },
            result => result?,
        }
        oxkeeper_common::files::sync_directory(&self.directory())
    }
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn failed(path: &Path, error: &io::Error) -> Failure {
    match error.kind() {
        ErrorKind::AlreadyExists => Failure::new(format!("{} exists already", path.display()))
            .hint("Choose another name, or add --force to replace the file."),
        _ => Failure::new(format!("cannot write {}: {error}", path.display())),
    }
}
