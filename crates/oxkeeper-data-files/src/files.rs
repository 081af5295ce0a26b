//! Finds transaction logs and snapshots by their names.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use oxkeeper_proto::Zxid;
use oxkeeper_storage::{Dir, listing, names};

use crate::Error;

/// The kind of a file in a data directory, according to its name.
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

    /// Like [`Self::zxid`], but `None` for a file that a server ignores, such as an archive.
    fn listed_zxid(self, path: &Path) -> Option<Zxid> {
        match self {
            Kind::Log => listing::zxid_of_path(Dir::Logs, path),
            Kind::Snapshot => listing::zxid_of_path(Dir::Snapshots, path),
        }
    }

    pub(crate) fn plural(self) -> &'static str {
        match self {
            Kind::Log => "transaction logs (log.*)",
            Kind::Snapshot => "snapshots (snapshot.*)",
        }
    }
}

/// Expands `arguments` to files. A directory (dataDir, dataLogDir or the `version-2` in it) stands
/// for all files of this kind in it, oldest first.
pub fn all(kind: Kind, arguments: &[PathBuf]) -> Result<Vec<PathBuf>, Error> {
    let mut files = Vec::new();
    for argument in arguments {
        if argument.is_dir() {
            files.extend(in_directory(kind, argument)?);
        } else {
            files.push(argument.clone());
        }
    }
    Ok(files)
}

/// Turns the `result` of reading `path` into `None` if the file was purged after [`all`] had listed
/// it. A missing file that `arguments` name explicitly remains an error.
pub fn unless_purged<T>(
    result: Result<T, Error>,
    path: &Path,
    arguments: &[PathBuf],
) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_not_found() && arguments.iter().all(|named| named != path) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Returns when the newest log in `directory` was last written to.
pub fn last_write(directory: &Path) -> Option<SystemTime> {
    newest(Kind::Log, directory).ok()?.metadata().ok()?.modified().ok()
}

/// Returns `argument` itself, or the newest file of this kind if it is a directory.
pub fn newest(kind: Kind, argument: &Path) -> Result<PathBuf, Error> {
    if !argument.is_dir() {
        return Ok(argument.to_owned());
    }
    in_directory(kind, argument)?.pop().ok_or_else(|| Error::NoFiles(argument.to_owned(), kind))
}

/// Returns the first zxid of the next log in the same directory. `None` means that this is the
/// newest log, the only one whose last batch may be torn.
pub fn next_log(path: &Path) -> Option<Zxid> {
    later_logs(path).first().map(|(zxid, _)| *zxid)
}

/// The logs in the same directory that begin after this one, oldest first.
pub fn later_logs(path: &Path) -> Vec<(Zxid, PathBuf)> {
    let Some(zxid) = Kind::Log.zxid(path) else { return Vec::new() };
    let siblings = fs::read_dir(directory_of(path)).into_iter().flatten().flatten();
    let logs =
        siblings.filter_map(|entry| Some((Kind::Log.listed_zxid(&entry.path())?, entry.path())));
    let mut later: Vec<_> = logs.filter(|(other, _)| zxid < *other).collect();
    later.sort();
    later
}

/// The newest snapshot beside this log, if it is of the state after `zxid` or later.
pub fn snapshot_of(log: &Path, zxid: Zxid) -> Option<PathBuf> {
    snapshot_in(directory_of(log), zxid)
}

/// The newest snapshot in `directory`, if it is of the state after `zxid` or later.
pub fn snapshot_in(directory: &Path, zxid: Zxid) -> Option<PathBuf> {
    let path = newest(Kind::Snapshot, directory).ok()?;
    Kind::Snapshot.zxid(&path).filter(|newest| zxid <= *newest).map(|_| path)
}

/// Returns a data directory as zoo.cfg names it, without a trailing `version-2`.
pub fn configured_dir(directory: &Path) -> &Path {
    let is_inner = directory.ends_with("version-2") && !directory.join("version-2").is_dir();
    if is_inner { directory_of(directory) } else { directory }
}

/// The directory of a file.
pub fn directory_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// The files of this kind in `directory`, or in its `version-2` if it has one, oldest first.
pub(crate) fn in_directory(kind: Kind, directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let inner = directory.join("version-2");
    directly_in(kind, if inner.is_dir() { &inner } else { directory })
}

/// The files of this kind in `directory` itself, oldest first.
pub(crate) fn directly_in(kind: Kind, directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let failed = |error| Error::List(directory.to_owned(), error);
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if let Some(zxid) = path.is_file().then(|| kind.listed_zxid(&path)).flatten() {
            found.push((zxid, path));
        }
    }
    if found.is_empty() {
        return Err(Error::NoFiles(directory.to_owned(), kind));
    }
    found.sort();
    Ok(found.into_iter().map(|(_, path)| path).collect())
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
        for archive in ["log.202701051200.tar", "snapshot.20270105.tar"] {
            fs::write(inner.join(archive), "another format").unwrap();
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
        assert!(error.to_string().ends_with("has no snapshots (snapshot.*)"), "{error}");
    }
}
