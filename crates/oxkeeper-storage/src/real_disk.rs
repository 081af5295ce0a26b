//! The disk of a running server: two directories of the file system.

mod lock;
mod removed;
mod volume;

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown,
};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use self::lock::DirectoryLock;
pub use self::lock::is_locked;
pub use self::removed::RemovedFile;
pub use self::volume::{Limitation, probe};
use crate::direct_file::{DirectFile, obeys_dsync, open_direct, write_zeros};
use crate::disk::{Dir, Disk, DiskError, DiskFile, Space, copy_bytes, copy_file};
use crate::error::StorageError;
use crate::names::TEMPORARY;

/// The subdirectory of dataDir and dataLogDir that holds all data.
const VERSION: &str = "version-2";

/// A pair of directories, locked for this process as long as a clone exists.
#[derive(Clone, Debug)]
pub struct RealDisk(Arc<Directories>);

#[derive(Debug)]
struct Directories {
    snapshots: PathBuf,
    logs: PathBuf,
    log_parent: PathBuf,
    one_directory: bool,
    /// False if one of the directories is known to be on a volume without directory sync.
    syncs_directories: bool,
    locks: Mutex<Vec<DirectoryLock>>,
    /// The threads that close large files which were removed or replaced.
    unlinking: Mutex<Vec<JoinHandle<()>>>,
}

impl Drop for Directories {
    fn drop(&mut self) {
        self.wait_for_removals();
    }
}

impl Directories {
    fn wait_for_removals(&self) {
        let mut unlinking = self.unlinking.lock().unwrap_or_else(PoisonError::into_inner);
        for thread in unlinking.drain(..) {
            let _ = thread.join();
        }
    }
}

impl RealDisk {
    /// Opens `data_dir` and `log_dir` (the configured ones, without `version-2`) and locks them.
    ///
    /// Missing directories are created if `autocreate` is set. Fails with
    /// [`StorageError::Directory`] (exit code 3) if a path is no directory, is not writable, or is
    /// in use by another server.
    pub fn open(data_dir: &Path, log_dir: &Path, autocreate: bool) -> Result<Self, StorageError> {
        for parent in [log_dir, data_dir] {
            prepare(&parent.join(VERSION), autocreate)?;
        }
        Self::with_locks(data_dir, log_dir, true)
    }

    /// Opens existing directories without creating or locking anything.
    pub fn open_unlocked(data_dir: &Path, log_dir: &Path) -> Result<Self, StorageError> {
        for parent in [log_dir, data_dir] {
            check_directory(&parent.join(VERSION))?;
        }
        Self::with_locks(data_dir, log_dir, false)
    }

    /// Uses the given paths as they are. Does not append `version-2`, check them or lock them.
    pub(crate) fn at(snapshots: &Path, logs: &Path, syncs_directories: bool) -> Self {
        RealDisk(Arc::new(Directories {
            snapshots: snapshots.to_owned(),
            logs: logs.to_owned(),
            log_parent: logs.to_owned(),
            one_directory: snapshots == logs,
            syncs_directories,
            locks: Mutex::default(),
            unlinking: Mutex::default(),
        }))
    }

    fn with_locks(data_dir: &Path, log_dir: &Path, lock: bool) -> Result<Self, StorageError> {
        let (snapshots, logs) = (data_dir.join(VERSION), log_dir.join(VERSION));
        let one_directory = match (snapshots.canonicalize(), logs.canonicalize()) {
            (Ok(snapshots), Ok(logs)) => snapshots == logs,
            _ => snapshots == logs,
        };
        let (mut locks, mut syncs_directories) = (Vec::new(), true);
        if lock {
            for directory in [&snapshots].into_iter().chain((!one_directory).then_some(&logs)) {
                locks.push(DirectoryLock::take(directory)?);
                if !sync_directory(directory)? {
                    Limitation::NoDirectorySync.log(directory);
                    syncs_directories = false;
                }
            }
        }
        Ok(RealDisk(Arc::new(Directories {
            snapshots,
            logs,
            log_parent: log_dir.to_owned(),
            one_directory,
            syncs_directories,
            locks: Mutex::new(locks),
            unlinking: Mutex::default(),
        })))
    }

    fn directory(&self, dir: Dir) -> &Path {
        match dir {
            Dir::Snapshots => &self.0.snapshots,
            Dir::Logs => &self.0.logs,
        }
    }

    /// Runs `unlink`, which removes or replaces `path`. The file system frees a file's blocks when
    /// its last handle is closed, which is slow for a large file. That handle is therefore closed
    /// on another thread, if one can be started.
    fn free_in_background(
        &self,
        path: &Path,
        unlink: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let large = fs::File::open(path).ok().filter(is_large);
        unlink()?;
        if let Some(file) = large {
            let closing = thread::Builder::new().name("unlink".to_owned()).spawn(|| drop(file));
            let mut unlinking = self.0.unlinking.lock().unwrap_or_else(PoisonError::into_inner);
            // A thread counts as finished shortly before it exits, so it is joined all the same.
            for thread in unlinking.extract_if(.., |thread| thread.is_finished()) {
                let _ = thread.join();
            }
            unlinking.extend(closing);
        }
        Ok(())
    }

    /// Replaces a file that this user may only read with a writable copy. The copy is synced before
    /// it is renamed to `name`, so a crash cannot change the file's contents.
    fn take_over(&self, dir: Dir, name: &str) -> Result<(), DiskError> {
        let original = self.open(dir, name)?;
        let found = original.file.metadata().map_err(original.failed("inspect"))?;
        // The prefix makes startup remove this copy if a crash leaves it behind.
        let temporary = format!("{TEMPORARY}copy-{name}");
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        let copy = self.open_with("create", dir, &temporary, &options)?;
        let mut mode = (found.mode() & 0o666) | 0o600;
        if fchown(&copy.file, None, Some(found.gid())).is_err() {
            // The copy has a different group. Limit that group to the permissions of "others".
            mode &= 0o606 | ((mode & 0o006) << 3);
        }
        // Ignore a failure, because some file systems have no permission bits.
        let _ = copy.file.set_permissions(Permissions::from_mode(mode));
        copy_bytes(&original, &copy, 0..found.len())
            .and_then(|()| self.rename(dir, &temporary, name))
            .inspect_err(|_| drop(self.remove(dir, &temporary)))?;
        self.sync_dir(dir)?;
        tracing::info!("Replaced {} by a copy that this user may write", original.path);
        Ok(())
    }

    fn open_with(
        &self,
        op: &'static str,
        dir: Dir,
        name: &str,
        options: &OpenOptions,
    ) -> Result<RealFile, DiskError> {
        let path = self.directory(dir).join(name);
        let label = path.display().to_string();
        match options.open(&path) {
            Ok(file) => {
                Ok(RealFile { file, direct: None, is_durable: false, zeroing: None, path: label })
            }
            Err(error) => Err(DiskError::new(op, label, error)),
        }
    }
}

fn is_denied(error: &DiskError) -> bool {
    error.source.kind() == io::ErrorKind::PermissionDenied
}

fn unusable(path: &Path, reason: impl Into<String>) -> StorageError {
    StorageError::Directory { path: path.display().to_string(), reason: reason.into() }
}

fn check_directory(directory: &Path) -> Result<(), StorageError> {
    match fs::metadata(directory) {
        Ok(found) if found.is_dir() => Ok(()),
        Ok(_) => Err(unusable(directory, "this is not a directory. Check dataDir and dataLogDir")),
        Err(error) => Err(unusable(directory, format!("cannot open the directory: {error}"))),
    }
}

/// Makes sure that `directory` exists and can be written.
fn prepare(directory: &Path, autocreate: bool) -> Result<(), StorageError> {
    if let Err(error) = fs::metadata(directory)
        && error.kind() == io::ErrorKind::NotFound
    {
        if !autocreate {
            return Err(unusable(
                directory,
                "the directory does not exist, and zookeeper.datadir.autocreate=false forbids \
                 creating it. Create it for the user that runs the server",
            ));
        }
        create_data_directory(directory).map_err(|error| {
            let remedy = "Create it for the user that runs the server";
            unusable(directory, format!("cannot create the directory: {error}. {remedy}"))
        })?;
    }
    check_directory(directory)
}

/// Creates a `version-2` directory and its missing parents, durably. One that exists is left alone.
///
/// ACLs do not apply to its files, so other users get no access. The group keeps what the umask
/// allows, because containers and backup jobs share a volume through their group.
pub fn create_data_directory(directory: &Path) -> io::Result<()> {
    create_durably(directory, 0o770)
}

/// Creates `directory` with `mode` less the umask, and its missing parents with the usual mode.
/// Syncs the parent of each new directory.
fn create_durably(directory: &Path, mode: u32) -> io::Result<()> {
    if directory.as_os_str().is_empty() || directory.is_dir() {
        return Ok(());
    }
    let parent = directory.parent().unwrap_or(Path::new("/"));
    create_durably(parent, 0o777)?;
    match DirBuilder::new().mode(mode).create(directory) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(()),
        result => result?,
    }
    volume::sync_parent(if parent.as_os_str().is_empty() { Path::new(".") } else { parent })
}

/// Files above this many bytes are freed in the background, so that writes do not wait for it.
const LARGE: u64 = 16 << 20;

fn is_large(file: &fs::File) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.len() > LARGE)
}

impl Disk for RealDisk {
    type File = RealFile;

    fn one_directory(&self) -> bool {
        self.0.one_directory
    }

    fn path(&self, dir: Dir, name: &str) -> String {
        self.directory(dir).join(name).display().to_string()
    }

    fn list(&self, dir: Dir) -> Result<Vec<String>, DiskError> {
        let directory = self.directory(dir);
        let failed = |error| DiskError::new("list", directory.display().to_string(), error);
        let mut names = Vec::new();
        for entry in fs::read_dir(directory).map_err(failed)? {
            // The names of all data files are UTF-8, so others are skipped.
            if let Ok(name) = entry.map_err(failed)?.file_name().into_string() {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn open(&self, dir: Dir, name: &str) -> Result<RealFile, DiskError> {
        self.open_with("open", dir, name, OpenOptions::new().read(true))
    }

    fn open_for_write(&self, dir: Dir, name: &str) -> Result<RealFile, DiskError> {
        let mut options = OpenOptions::new();
        options.read(true).write(true);
        let open = || self.open_with("open for writing", dir, name, &options);
        match open() {
            Err(error) if is_denied(&error) => self.take_over(dir, name).and_then(|()| open()),
            opened => opened,
        }
    }

    fn create(&self, dir: Dir, name: &str) -> Result<RealFile, DiskError> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(true);
        let create = || self.open_with("create", dir, name, &options);
        let mut file = match create() {
            // A file that another user owns cannot be emptied, but it can be removed.
            Err(error) if is_denied(&error) && self.remove(dir, name).is_ok() => create()?,
            created => created?,
        };
        let (path, is_log) = (self.directory(dir).join(name), dir == Dir::Logs);
        file.is_durable = is_log && obeys_dsync(&file.file);
        file.direct = DirectFile::open(&path, file.is_durable).map(Mutex::new);
        if is_log {
            let buffered = || OpenOptions::new().write(true).open(&path).ok();
            file.zeroing = open_direct(&path, false).or_else(buffered);
        }
        Ok(file)
    }

    fn rename(&self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        let directory = self.directory(dir);
        let target = directory.join(to);
        self.free_in_background(&target, || fs::rename(directory.join(from), &target))
            .map_err(|error| DiskError::new("rename", self.path(dir, from), error))?;
        if self.0.syncs_directories {
            return Ok(());
        }
        // This volume cannot sync directories, so the only way to persist the rename is to sync the
        // file. An unsupported file sync gives the same errors as an unsupported directory sync.
        match volume::sync_if_supported(&target) {
            // Another thread has already renamed or removed the file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            synced => {
                synced.map(drop).map_err(|error| DiskError::new("sync", self.path(dir, to), error))
            }
        }
    }

    fn remove(&self, dir: Dir, name: &str) -> Result<(), DiskError> {
        let path = self.directory(dir).join(name);
        self.free_in_background(&path, || fs::remove_file(&path))
            .map_err(|error| DiskError::new("remove", self.path(dir, name), error))
    }

    fn remove_gradually(&self, dir: Dir, name: &str) -> Result<Option<RemovedFile>, DiskError> {
        let path = self.directory(dir).join(name);
        let file = OpenOptions::new().write(true).open(&path);
        fs::remove_file(&path)
            .map_err(|error| DiskError::new("remove", self.path(dir, name), error))?;
        // Without this sync, a power loss could bring the name back with a truncated file.
        let is_durable = sync_directory(self.directory(dir))?;
        Ok(file.ok().filter(|_| is_durable).map(RemovedFile))
    }

    fn sync_dir(&self, dir: Dir) -> Result<(), DiskError> {
        sync_directory(self.directory(dir)).map(drop)
    }

    fn link(&self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        let directory = self.directory(dir);
        // Resolve symbolic links, so that the hard link preserves the data itself.
        let source = directory.join(from).canonicalize();
        match source.and_then(|source| fs::hard_link(source, directory.join(to))) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(DiskError::new("link", self.path(dir, to), error))
            }
            // Copy after any other error: no single code means "hard links are unsupported".
            Err(_) => copy_file(self, dir, from, to),
        }
    }

    fn check_access(&self, dir: Dir) -> Result<(), DiskError> {
        use rustix::fs::{Access, access};
        let directory = self.directory(dir);
        access(directory, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)
            .map_err(|error| DiskError::new("use", directory.display().to_string(), error.into()))
    }

    fn renew_locks(&self) -> Result<(), StorageError> {
        let mut locks = self.0.locks.lock().unwrap_or_else(PoisonError::into_inner);
        locks.iter_mut().try_for_each(DirectoryLock::renew)
    }

    fn space(&self, dir: Dir) -> Option<Space> {
        volume::space(self.directory(dir))
    }

    fn one_volume(&self) -> bool {
        let device = |dir| fs::metadata(self.directory(dir)).map(|found| found.dev()).ok();
        device(Dir::Snapshots) == device(Dir::Logs)
    }

    fn wait_for_removals(&self) {
        self.0.wait_for_removals();
    }

    fn now_ms(&self) -> Option<i64> {
        SystemTime::UNIX_EPOCH.elapsed().ok()?.as_millis().try_into().ok()
    }

    fn take_initialize(&self) -> Result<bool, DiskError> {
        let path = self.0.log_parent.join("initialize");
        match fs::remove_file(&path).and_then(|()| volume::sync_parent(&self.0.log_parent)) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(DiskError::new("remove", path.display().to_string(), error)),
        }
    }
}

/// Syncs `directory`. Returns false if the file system does not support that.
fn sync_directory(directory: &Path) -> Result<bool, DiskError> {
    volume::sync_if_supported(directory)
        .map_err(|error| DiskError::new("sync directory", directory.display().to_string(), error))
}

/// An open file of a [`RealDisk`].
#[derive(Debug)]
pub struct RealFile {
    file: File,
    /// The `O_DIRECT` handle of a newly created file. Only one thread writes, so the lock is
    /// uncontended.
    direct: Option<Mutex<DirectFile>>,
    /// Whether a write through `direct` is durable without a sync.
    is_durable: bool,
    /// The handle for the zeros of a newly created log. The kernel reports a write error once for
    /// each handle, so a shared one could hide the error from an append. Its writes are not durable,
    /// because ext4 would keep the file locked during their sync.
    zeroing: Option<File>,
    path: String,
}

impl RealFile {
    /// Opens a file at any path for reading.
    pub fn open(path: &Path) -> Result<RealFile, DiskError> {
        let label = path.display().to_string();
        match File::open(path) {
            Ok(file) => {
                Ok(RealFile { file, direct: None, is_durable: false, zeroing: None, path: label })
            }
            Err(error) => Err(DiskError::new("open", label, error)),
        }
    }

    fn failed(&self, op: &'static str) -> impl FnOnce(io::Error) -> DiskError {
        move |error| DiskError::new(op, self.path.clone(), error)
    }

    /// Tries a direct write. Returns false, without writing, if that is impossible.
    fn write_directly(&self, bytes: &[u8], offset: u64) -> Result<bool, DiskError> {
        let Some(direct) = &self.direct else { return Ok(false) };
        let mut direct = direct.lock().unwrap_or_else(PoisonError::into_inner);
        direct.write(&self.file, bytes, offset).map_err(self.failed("write"))
    }
}

impl DiskFile for RealFile {
    fn path(&self) -> &str {
        &self.path
    }

    fn id(&self) -> Option<(u64, u64)> {
        self.file.metadata().ok().map(|found| (found.dev(), found.ino()))
    }

    fn len(&self) -> Result<u64, DiskError> {
        self.file.metadata().map(|found| found.len()).map_err(self.failed("read the length of"))
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError> {
        let mut read = 0;
        while read < buf.len() {
            match self.file.read_at(&mut buf[read..], offset + read as u64) {
                Ok(0) => break,
                Ok(len) => read += len,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.failed("read")(error)),
            }
        }
        Ok(read)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), DiskError> {
        self.file.write_all_at(bytes, offset).map_err(self.failed("write"))
    }

    fn set_len(&self, len: u64) -> Result<(), DiskError> {
        self.file.set_len(len).map_err(self.failed("set the length of"))
    }

    fn sync(&self) -> Result<Duration, DiskError> {
        let start = Instant::now();
        self.file.sync_data().map_err(self.failed("sync"))?;
        Ok(start.elapsed())
    }

    fn write_direct(&self, bytes: &[u8], offset: u64) -> Result<(), DiskError> {
        if self.write_directly(bytes, offset)? {
            return Ok(());
        }
        self.write_at(bytes, offset)
    }

    fn is_direct(&self) -> bool {
        self.direct.as_ref().is_some_and(|direct| direct.lock().is_ok_and(|it| it.has_written()))
    }

    fn zero_durably(&self, offset: u64, len: usize) -> Result<Duration, DiskError> {
        let start = Instant::now();
        if let Some(zeroing) = &self.zeroing {
            write_zeros(zeroing, offset, len).map_err(self.failed("write"))?;
            zeroing.sync_data().map_err(self.failed("sync"))?;
        }
        Ok(start.elapsed())
    }

    fn append_durably(&self, bytes: &[u8], offset: u64) -> Result<Duration, DiskError> {
        let start = Instant::now();
        if !self.write_directly(bytes, offset)? {
            self.write_at(bytes, offset)?;
            return self.sync();
        }
        if !self.is_durable {
            self.sync()?;
        }
        Ok(start.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_server_on_the_same_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let first = RealDisk::open(dir.path(), dir.path(), true).unwrap();
        let error = RealDisk::open(dir.path(), dir.path(), true).unwrap_err();
        assert_eq!(error.exit_code(), 3);
        assert!(error.to_string().contains("in use by another"), "{error}");
        drop(first);
        RealDisk::open(dir.path(), dir.path(), true).unwrap();
    }

    #[test]
    fn the_lock_follows_a_directory_or_a_lock_file_that_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let (open, inner) =
            (|| RealDisk::open(dir.path(), dir.path(), true), dir.path().join(VERSION));
        let first = open().unwrap();
        first.renew_locks().unwrap();
        assert!(open().is_err());

        fs::remove_file(inner.join(".oxkeeper.lock")).unwrap();
        first.renew_locks().unwrap();
        assert!(open().is_err());

        fs::rename(&inner, dir.path().join("old")).unwrap();
        first.renew_locks().unwrap();
        let second = open().unwrap();
        let error = first.renew_locks().unwrap_err();
        assert!(error.to_string().contains("in use by another"), "{error}");
        drop(second);
        first.renew_locks().unwrap();
        assert!(open().is_err());
    }

    #[test]
    fn a_large_file_that_is_replaced_is_freed_by_another_thread() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(dir.path(), dir.path(), true).unwrap();
        disk.create(Dir::Snapshots, "old").unwrap().set_len(LARGE + 1).unwrap();
        disk.create(Dir::Snapshots, "new").unwrap().set_len(1).unwrap();
        disk.rename(Dir::Snapshots, "new", "old").unwrap();
        assert_eq!(disk.0.unlinking.lock().unwrap().len(), 1);
        assert_eq!(disk.open(Dir::Snapshots, "old").unwrap().len().unwrap(), 1);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_log_relies_on_dsync_only_on_ext4_and_xfs() {
        let Ok(dir) = tempfile::tempdir_in("/dev/shm") else {
            eprintln!("skipped: there is no tmpfs at /dev/shm");
            return;
        };
        let disk = RealDisk::open(dir.path(), dir.path(), true).unwrap();
        assert!(!disk.create(Dir::Logs, "log.1").unwrap().is_durable);
    }

    #[test]
    fn a_missing_directory_is_created_only_if_allowed() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("a/b");
        let error = RealDisk::open(&data, &data, false).unwrap_err();
        assert_eq!(error.exit_code(), 3);
        RealDisk::open(&data, &data, true).unwrap();
        assert!(data.join("version-2").is_dir());
    }

    #[test]
    fn a_file_in_the_place_of_a_directory_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        fs::write(&data, "").unwrap();
        let error = RealDisk::open(&data, &data, true).unwrap_err();
        assert_eq!(error.exit_code(), 3);
        assert!(error.to_string().contains("data"), "{error}");
    }

    #[test]
    fn the_initialize_marker_is_looked_for_beside_the_logs() {
        let dir = tempfile::tempdir().unwrap();
        let (data, logs) = (dir.path().join("data"), dir.path().join("logs"));
        let disk = RealDisk::open(&data, &logs, true).unwrap();
        assert!(!disk.one_directory());
        fs::write(data.join("initialize"), "").unwrap();
        assert!(!disk.take_initialize().unwrap());
        fs::write(logs.join("initialize"), "").unwrap();
        assert!(disk.take_initialize().unwrap());
        assert!(!disk.take_initialize().unwrap());
    }
}
