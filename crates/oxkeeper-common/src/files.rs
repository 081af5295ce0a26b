//! Replaces files that a user has named, atomically.
//!
//! Writing a temporary file and renaming it is atomic, but the rename replaces whatever has the
//! name, and the new file has a new mode and owner. This module does it with these rules:
//!
//! - A symbolic link stays, and the file that it points to is replaced or created.
//! - A FIFO, a device node, a socket or an open descriptor (`/dev/stdout`) is never replaced.
//!   [`replace`] refuses it, and [`Output`] writes into it.
//! - The new file gets the mode, owner and group of the old one, as far as the process may set them.
//! - The temporary file has a name that no other file has, and is removed after a failure.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

/// Longest chain of symbolic links that is followed, as in Linux.
const MAX_LINKS: usize = 40;

/// Who may read and write the new file.
#[derive(Clone, Copy, Debug)]
pub enum Access<'a> {
    /// As the old file. If there is none, this mode less the umask.
    Keep(u32),
    /// As the old file, but never users outside its owner and group. If there is none, mode 0600.
    Secret,
    /// Only the owner of the old file, or the present user if there is none.
    OwnerOnly,
    /// As this other file, for a copy of it.
    Like(&'a Metadata),
}

/// Replaces the regular file at `path`, or creates it, durably. A reader sees the old contents or
/// the new.
///
/// # Errors
///
/// Fails, and changes nothing, if `path` leads to anything other than a regular file.
pub fn replace(path: &Path, bytes: &[u8], access: Access<'_>) -> io::Result<()> {
    let Some(target) = regular_target(path)? else {
        return Err(io::Error::new(ErrorKind::InvalidInput, "it is not a regular file"));
    };
    let mut output = Output::replacing(target, access)?;
    output.write_all(bytes)?;
    output.commit()
}

/// Follows the symbolic links at `path` to the name of a regular file, which need not exist yet.
/// Returns `None` if they lead to anything else, which must not be renamed or removed.
pub fn regular_target(path: &Path) -> io::Result<Option<PathBuf>> {
    // This also lets the kernel refuse a link that it would not follow (`fs.protected_symlinks`).
    if existing(path)?.is_some_and(|found| !found.is_file()) {
        return Ok(None);
    }
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        if !path.is_symlink() {
            return Ok(Some(path));
        }
        // A link in /proc stands for a file that some process has open, not for a name.
        if directory_of(&path).canonicalize()?.starts_with("/proc") {
            return Ok(None);
        }
        path = directory_of(&path).join(fs::read_link(&path)?);
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

/// Makes the names in `directory` durable. It does nothing if the file system cannot sync a
/// directory, or if this user may write the directory but not read it.
///
/// # Errors
///
/// Returns every other failure, such as an I/O error.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    /// Some systems give this error for a descriptor that is not open for writing.
    const EBADF: i32 = 9;
    let is_unsupported = |error: &io::Error| {
        matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported)
            || error.raw_os_error() == Some(EBADF)
    };
    match File::open(directory).map(|opened| opened.sync_all()) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        Ok(Err(error)) if is_unsupported(&error) => Ok(()),
        synced => synced?,
    }
}

/// Gives `file` the owner, group and mode of `like`. Where the process may not set the group, the
/// group gets no more rights than all other users.
pub fn copy_access(like: &Metadata, file: &File) -> io::Result<()> {
    set_access(like, 0o777, file)
}

fn set_access(like: &Metadata, mask: u32, file: &File) -> io::Result<()> {
    let mut mode = like.mode() & mask;
    let group = Some(like.gid());
    if fchown(file, Some(like.uid()), group).or_else(|_| fchown(file, None, group)).is_err() {
        mode &= 0o707 | (mode & 0o007) << 3;
    }
    match file.set_permissions(Permissions::from_mode(mode)) {
        // Some file systems have no modes. The file keeps the one that it was created with.
        Err(error)
            if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported) =>
        {
            Ok(())
        }
        result => result,
    }
}

/// The destination of a command's output. A regular file is replaced by [`Output::commit`], and
/// stays as it was if the value is dropped before that. Anything else receives the bytes directly.
#[derive(Debug)]
pub struct Output {
    file: File,
    /// The temporary name and the final one, until the commit.
    rename: Option<(PathBuf, PathBuf)>,
}

impl Output {
    /// Opens the destination. For a FIFO this waits until a reader has opened it.
    pub fn open(path: &Path, access: Access<'_>) -> io::Result<Output> {
        match regular_target(path)? {
            Some(target) => Output::replacing(target, access),
            None => Ok(Output { file: File::options().append(true).open(path)?, rename: None }),
        }
    }

    fn replacing(target: PathBuf, access: Access<'_>) -> io::Result<Output> {
        let old = existing(&target)?;
        let (like, mask, mode) = match access {
            Access::Keep(mode) if old.is_none() => (None, 0, mode),
            Access::Keep(_) => (old.as_ref(), 0o777, 0o600),
            Access::Secret => (old.as_ref(), 0o770, 0o600),
            Access::OwnerOnly => (old.as_ref(), 0o700, 0o600),
            Access::Like(other) => (Some(other), 0o777, 0o600),
        };
        let (file, temporary) = create_temporary(&target, mode)?;
        let output = Output { file, rename: Some((temporary, target)) };
        if let Some(like) = like {
            set_access(like, mask, &output.file)?;
        }
        Ok(output)
    }

    /// Makes a regular file durable and gives it its name.
    pub fn commit(mut self) -> io::Result<()> {
        let Some((temporary, target)) = &self.rename else { return Ok(()) };
        self.file.sync_all()?;
        fs::rename(temporary, target)?;
        let synced = sync_directory(directory_of(target));
        self.rename = None;
        synced
    }

    /// A second handle of the open file, for a writer that must own one.
    pub fn handle(&self) -> io::Result<File> {
        self.file.try_clone()
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Some((temporary, _)) = &self.rename {
            // The failure that led here is the one to report.
            let _ = fs::remove_file(temporary);
        }
    }
}

/// Creates `<name>.part`, or `<name>.<number>.part` if that exists, in the directory of `target`.
fn create_temporary(target: &Path, mode: u32) -> io::Result<(File, PathBuf)> {
    let name = target.file_name().unwrap_or_default().to_string_lossy();
    // The suffix must fit even if the name has the greatest length allowed.
    let name: String = name.chars().take(56).collect();
    let mut number = 0_u64;
    loop {
        let infix = if number == 0 { String::new() } else { format!(".{number}") };
        let path = directory_of(target).join(format!("{name}{infix}.part"));
        match File::options().write(true).create_new(true).mode(mode).open(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            file => return Ok((file?, path)),
        }
    }
}

fn existing(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{FileTypeExt, symlink};
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_chain_of_links_stays_and_its_end_is_created_or_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name| dir.path().join(name);
        fs::create_dir(at("sub")).unwrap();
        symlink("sub/second", at("first")).unwrap();
        symlink("../real", at("sub/second")).unwrap();
        for text in ["created", "replaced"] {
            replace(&at("first"), text.as_bytes(), Access::Secret).unwrap();
            assert_eq!(fs::read_to_string(at("real")).unwrap(), text);
            assert!(at("first").is_symlink() && at("sub/second").is_symlink());
        }
    }

    #[test]
    fn special_files_and_loops_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name| dir.path().join(name);
        let _socket = UnixListener::bind(at("socket")).unwrap();
        symlink("socket", at("link")).unwrap();
        symlink("loop", at("loop")).unwrap();
        for name in ["socket", "link", "loop", "."] {
            replace(&at(name), b"x", Access::Secret).unwrap_err();
        }
        assert!(fs::metadata(at("link")).unwrap().file_type().is_socket());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3);
    }

    #[test]
    fn the_mode_and_the_owner_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        for (access, mode) in
            [(Access::Keep(0o600), 0o664), (Access::Secret, 0o660), (Access::OwnerOnly, 0o600)]
        {
            fs::write(&path, "old").unwrap();
            fs::set_permissions(&path, Permissions::from_mode(0o664)).unwrap();
            // Only root may give a file away.
            let _ = std::os::unix::fs::chown(&path, Some(1234), Some(5678));
            let old = fs::metadata(&path).unwrap();
            replace(&path, b"new", access).unwrap();
            let new = fs::metadata(&path).unwrap();
            assert_eq!((new.mode() & 0o777, new.uid(), new.gid()), (mode, old.uid(), old.gid()));
        }
    }

    #[test]
    fn output_that_is_not_committed_changes_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let names = ["file", "file.part"].map(|name| dir.path().join(name));
        names.iter().for_each(|path| fs::write(path, "old").unwrap());
        Output::open(&names[0], Access::Secret).unwrap().write_all(b"new").unwrap();
        assert!(names.iter().all(|path| fs::read(path).unwrap() == b"old"));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_open_descriptor_is_appended_to() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(b"old ").unwrap();
        let path = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        let mut output = Output::open(&path, Access::Secret).unwrap();
        output.write_all(b"new").unwrap();
        output.commit().unwrap();
        assert_eq!(fs::read(file.path()).unwrap(), b"old new");
    }
}
