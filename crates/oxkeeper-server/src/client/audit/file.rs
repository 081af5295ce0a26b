//! Writes audit lines to the log or to a file. The file is rotated when it is full, and reopened
//! when another program, such as logrotate, has rotated it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::entry::{Entry, Style};

/// The size at which the file is rotated, as in Apache ZooKeeper's sample configuration.
const MAX_BYTES: u64 = 10 << 20;
/// Older files that are kept: `<name>.1` is the youngest.
const KEPT: u32 = 10;
/// How often a write first checks whether another program has rotated the file.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The destination of the audit log: a file, or the process's log.
pub(super) struct Destination {
    /// Without a file, lines go to the process's log.
    pub(super) file: Option<RotatingFile>,
    /// See [`super::AuditOutput::print`].
    pub(super) print: Option<fn(&str)>,
}

impl Destination {
    /// Writes `entry`. If the file cannot be written, it goes to the log, so that it is not lost.
    pub(super) fn write(&mut self, entry: &Entry, style: Style) {
        if let Some(file) = &mut self.file {
            match file.write(entry.file_line(style).as_bytes()) {
                Ok(()) => return,
                Err(error) => {
                    let path = file.path.display();
                    tracing::error!(
                        "Cannot write the audit log {path}, so audit events go to this log \
                         instead: {error}"
                    );
                }
            }
        }
        match self.print {
            Some(print) => print(&entry.log_line(style)),
            None => entry.emit(),
        }
    }
}

/// The audit file, and its rotated predecessors. A new audit log is readable only by its owner.
pub(super) struct RotatingFile {
    /// The configured path, which may be a symbolic link.
    path: PathBuf,
    file: File,
    len: u64,
    /// False for a FIFO, a device or an open descriptor, which must not be renamed.
    rotates: bool,
    next_check: Instant,
    /// True while `path` no longer names `file` and cannot be opened.
    is_detached: bool,
}

impl RotatingFile {
    pub(super) fn open(path: &Path) -> io::Result<RotatingFile> {
        let file = match append_to(path) {
            // The log of an earlier user is rotated, and this user begins a new one.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied && path.is_file() => {
                shift(&oxkeeper_common::files::regular_target(path)?.ok_or(error)?)?;
                append_to(path)?
            }
            opened => opened?,
        };
        Ok(RotatingFile {
            path: path.to_owned(),
            len: file.metadata()?.len(),
            file,
            rotates: oxkeeper_common::files::regular_target(path)?.is_some(),
            next_check: Instant::now() + CHECK_INTERVAL,
            is_detached: false,
        })
    }

    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let is_full = |len| len > 0 && MAX_BYTES < len + line.len() as u64;
        if self.rotates && (is_full(self.len) || self.next_check <= Instant::now()) {
            self.follow_path();
            if is_full(self.len) && !self.is_detached {
                self.rotate()?;
            }
        }
        self.file.write_all(line)?;
        self.len += line.len() as u64;
        Ok(())
    }

    /// Reopens the file if necessary, and logs the first of a series of failures.
    fn follow_path(&mut self) {
        self.next_check = Instant::now() + CHECK_INTERVAL;
        let result = self.reopen();
        if let (Err(error), false) = (&result, self.is_detached) {
            tracing::error!(
                "Cannot reopen the audit log {}, so audit events still go to the previous file: \
                 {error}. Make the path writable for the server",
                self.path.display()
            );
        }
        self.is_detached = result.is_err();
    }

    /// Opens the path again if it no longer names the open file. A file that this creates gets the
    /// owner and mode of its predecessor. If the path cannot be opened, the old file stays in use.
    pub(super) fn reopen(&mut self) -> io::Result<()> {
        if !self.rotates {
            return Ok(());
        }
        let (old, named) = (self.file.metadata()?, fs::metadata(&self.path).ok());
        if named.as_ref().is_none_or(|named| (named.dev(), named.ino()) != (old.dev(), old.ino())) {
            self.file = append_to(&self.path)?;
        }
        // The length of the same file has changed if another program has truncated it.
        self.len = self.file.metadata()?.len();
        match named {
            Some(_) => Ok(()),
            None => oxkeeper_common::files::copy_access(&old, &self.file),
        }
    }

    fn rotate(&mut self) -> io::Result<()> {
        // The file that a symbolic link points to is rotated, and the link stays.
        if let Some(target) = oxkeeper_common::files::regular_target(&self.path)? {
            shift(&target)?;
        }
        self.reopen()
    }
}

fn append_to(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}

/// Renames `path` to `path.1`, after raising the numbers of the older files.
fn shift(path: &Path) -> io::Result<()> {
    for number in (1..KEPT).rev() {
        match fs::rename(older(path, number), older(path, number + 1)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    fs::rename(path, older(path, 1))
}

fn older(path: &Path, number: u32) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{number}"));
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_keeps_a_symbolic_link() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        std::os::unix::fs::symlink("real", &link).unwrap();
        let mut file = RotatingFile::open(&link).unwrap();
        file.write(&vec![b'x'; MAX_BYTES as usize]).unwrap();
        file.write(b"line").unwrap();
        assert!(link.is_symlink() && dir.path().join("real.1").exists());
        assert_eq!(fs::read(link).unwrap(), b"line");
    }

    #[test]
    fn a_renamed_file_is_used_until_its_path_can_be_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        let [path, renamed] = ["audit.log", "audit.log.1"].map(|name| dir.path().join(name));
        let mut file = RotatingFile::open(&path).unwrap();
        fs::rename(&path, &renamed).unwrap();
        fs::create_dir(&path).unwrap();
        file.len = MAX_BYTES;
        file.write(b"old").unwrap();
        fs::remove_dir(&path).unwrap();
        file.write(b"new").unwrap();
        assert_eq!([renamed, path].map(|path| fs::read(path).unwrap()), [b"old", b"new"]);
    }

    #[test]
    fn a_truncated_file_is_not_rotated_early() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = RotatingFile::open(&dir.path().join("audit.log")).unwrap();
        file.len = MAX_BYTES;
        file.write(b"line").unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_fifo_is_not_rotated() {
        let dir = tempfile::tempdir().unwrap();
        let fifo = dir.path().join("fifo");
        assert!(std::process::Command::new("mkfifo").arg(&fifo).status().unwrap().success());
        let _reader = OpenOptions::new().read(true).write(true).open(&fifo).unwrap();
        let mut file = RotatingFile::open(&fifo).unwrap();
        file.len = MAX_BYTES;
        file.write(b"line").unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_long_file_gives_way_and_the_oldest_goes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let mut file = RotatingFile::open(&path).unwrap();
        let line = vec![b'x'; MAX_BYTES as usize / 2];
        for _ in 0..2 * (KEPT + 3) {
            file.write(&line).unwrap();
        }
        let names = fs::read_dir(dir.path()).unwrap().count();
        assert_eq!(names, KEPT as usize + 1);
        assert_eq!(fs::metadata(older(&file.path, KEPT)).unwrap().len(), MAX_BYTES);
    }
}
