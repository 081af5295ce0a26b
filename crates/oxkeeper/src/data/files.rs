//! The files that a command line names, read with a progress bar.

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use oxkeeper_proto::Zxid;
use oxkeeper_storage::{DiskError, DiskFile, RealFile, names};

use crate::failure::Failure;

/// Longest string or buffer of a snapshot that is believed: far above any `jute.maxbuffer`.
pub const LONGEST: usize = 256 << 20;

/// Shorter files are read before anybody looks.
const WITH_BAR: u64 = 64 << 20;

/// What a file is by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `log.HEX`
    Log,
    /// `snapshot.HEX`, perhaps compressed
    Snapshot,
}

impl Kind {
    /// The zxid in the name of such a file.
    pub fn zxid(self, path: &Path) -> Option<Zxid> {
        let name = path.file_name()?.to_str()?;
        match self {
            Kind::Log => names::log_zxid(name),
            Kind::Snapshot => names::snapshot_zxid(name),
        }
    }

    fn plural(self) -> &'static str {
        match self {
            Kind::Log => "transaction logs (log.*)",
            Kind::Snapshot => "snapshots (snapshot.*)",
        }
    }
}

/// The files that `words` mean: a directory (dataDir, dataLogDir or the `version-2` in it) stands
/// for all files of this kind in it, oldest first.
pub fn all(kind: Kind, words: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for word in words {
        if word.is_dir() {
            files.extend(in_directory(kind, word)?);
        } else {
            files.push(word.clone());
        }
    }
    Ok(files)
}

/// The file that `word` means: of a directory the newest.
pub fn newest(kind: Kind, word: &Path) -> Result<PathBuf, Failure> {
    if !word.is_dir() {
        return Ok(word.to_owned());
    }
    in_directory(kind, word)?.pop().ok_or_else(|| none_in(kind, word))
}

/// Where the next log beside this one begins. `None`: this is the newest, and only there may a batch be
/// torn.
pub fn next_log(path: &Path) -> Option<Zxid> {
    later_logs(path).first().map(|(zxid, _)| *zxid)
}

/// The logs in the same directory that begin after this one, oldest first.
pub fn later_logs(path: &Path) -> Vec<(Zxid, PathBuf)> {
    let Some(zxid) = Kind::Log.zxid(path) else { return Vec::new() };
    let siblings = fs::read_dir(beside(path)).into_iter().flatten().flatten();
    let logs = siblings.filter_map(|entry| Some((Kind::Log.zxid(&entry.path())?, entry.path())));
    let mut later: Vec<_> = logs.filter(|(other, _)| zxid < *other).collect();
    later.sort();
    later
}

/// The newest snapshot beside this log, if it is of the state after `zxid` or later.
pub fn snapshot_of(log: &Path, zxid: Zxid) -> Option<PathBuf> {
    let path = newest(Kind::Snapshot, beside(log)).ok()?;
    Kind::Snapshot.zxid(&path).filter(|newest| zxid <= *newest).map(|_| path)
}

/// The directory of a file.
fn beside(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

fn in_directory(kind: Kind, directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let inner = directory.join("version-2");
    let directory = if inner.is_dir() { &inner } else { directory };
    let failed = |error| Failure::usage(format!("cannot list {}: {error}", directory.display()));
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if let Some(zxid) = kind.zxid(&path).filter(|_| path.is_file()) {
            found.push((zxid, path));
        }
    }
    if found.is_empty() {
        return Err(none_in(kind, directory));
    }
    found.sort();
    Ok(found.into_iter().map(|(_, path)| path).collect())
}

fn none_in(kind: Kind, directory: &Path) -> Failure {
    Failure::usage(format!("{} has no {}", directory.display(), kind.plural()))
        .hint("Name a file, or a directory that zoo.cfg has as dataDir or dataLogDir.")
}

/// A file of which a bar on standard error shows how much is read, if that is a terminal and the
/// file is long.
pub struct Watched {
    file: RealFile,
    /// Where [`Read`] goes on.
    offset: u64,
    bar: ProgressBar,
}

impl Watched {
    /// Opens a file.
    pub fn open(path: &Path) -> Result<Watched, Failure> {
        let file = RealFile::open(path).map_err(|error| cannot(&error))?;
        let len = file.len().map_err(|error| cannot(&error))?;
        let bar = if len < WITH_BAR {
            ProgressBar::hidden()
        } else {
            // Drawn rarely: reading is what counts.
            ProgressBar::with_draw_target(Some(len), ProgressDrawTarget::stderr_with_hz(4))
                .with_style(style())
                .with_message(path.display().to_string())
        };
        Ok(Watched { file, offset: 0, bar })
    }
}

fn style() -> ProgressStyle {
    const TEMPLATE: &str = "{msg} {bar:30} {bytes}/{total_bytes} {bytes_per_sec} eta {eta}";
    ProgressStyle::with_template(TEMPLATE).unwrap_or_else(|_| ProgressStyle::default_bar())
}

/// A file that cannot be read at all.
pub fn cannot(error: &DiskError) -> Failure {
    Failure::usage(error.to_string())
}

impl Drop for Watched {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

impl Read for Watched {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let len = self.file.read_at(buf, self.offset).map_err(io::Error::other)?;
        self.offset += len as u64;
        self.bar.set_position(self.offset);
        Ok(len)
    }
}

impl DiskFile for Watched {
    fn path(&self) -> &str {
        self.file.path()
    }

    fn len(&self) -> Result<u64, DiskError> {
        self.file.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError> {
        self.bar.set_position(offset);
        self.file.read_at(buf, offset)
    }

    fn write_at(&self, _: &[u8], _: u64) -> Result<(), DiskError> {
        unreachable!("a file that is looked at is not written")
    }

    fn set_len(&self, _: u64) -> Result<(), DiskError> {
        unreachable!("a file that is looked at is not written")
    }

    fn sync(&self) -> Result<Duration, DiskError> {
        unreachable!("a file that is looked at is not written")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_stands_for_what_is_in_it() {
        let dir = tempfile::tempdir().unwrap();
        let inner = dir.path().join("version-2");
        fs::create_dir(&inner).unwrap();
        for name in ["log.a", "log.100000001", "log.9", "snapshot.0", "snapshot.a.gz", "myid"] {
            fs::write(inner.join(name), "").unwrap();
        }
        let names = |paths: Vec<PathBuf>| -> Vec<String> {
            let name = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().to_owned();
            paths.iter().map(name).collect()
        };
        for asked in [dir.path(), &inner] {
            let found = all(Kind::Log, &[asked.to_owned()]).unwrap();
            assert_eq!(names(found), ["log.9", "log.a", "log.100000001"]);
            assert!(newest(Kind::Snapshot, asked).unwrap().ends_with("snapshot.a.gz"));
        }
        assert_eq!(next_log(&inner.join("log.100000001")), None);
        assert_eq!(next_log(&inner.join("log.9")), Some(Zxid(10)));
        assert!(snapshot_of(&inner.join("log.9"), Zxid(10)).unwrap().ends_with("snapshot.a.gz"));
        assert_eq!(snapshot_of(&inner.join("log.9"), Zxid(11)), None);
        let empty = tempfile::tempdir().unwrap();
        let error = newest(Kind::Snapshot, empty.path()).unwrap_err();
        assert!(error.what.ends_with("has no snapshots (snapshot.*)"), "{error}");
        assert_eq!(error.code, 2);
    }
}
