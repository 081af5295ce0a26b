//! A backup in a folder, on a local or a network file system.
//!
//! Each request opens the top folder by its path, checks its file system, and then works relative
//! to that descriptor. It can therefore neither recreate the top folder nor write below a lost
//! mount. It also opens each folder on the way, which makes an NFS client revalidate its cache.
//! The local store of `object_store` does neither, and cannot set the owner of a new file.

pub(crate) mod create;
mod directory;
mod temporary;
pub(crate) mod threads;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use oxkeeper_backup::store::Listing;
use parking_lot::Mutex;
use rustix::fs::{AtFlags, Mode, OFlags, openat, statat, unlinkat};
use rustix::io::Errno;

use crate::request::{MAX_OBJECT_BYTES, RequestError, TOO_LARGE, WriteMode};
use crate::{OpenError, explain};
use threads::Threads;

/// How often an operation is tried while other processes replace or delete what it has opened.
const ATTEMPTS: usize = 8;

fn is_timeline(name: &str) -> bool {
    name.strip_prefix("timeline-").is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Whether `path` is the top folder of a backup, which holds at least one timeline.
pub fn is_backup_folder(path: &Path) -> bool {
    let is_timeline = |entry: fs::DirEntry| {
        entry.file_name().to_str().is_some_and(is_timeline) && entry.path().is_dir()
    };
    fs::read_dir(path).is_ok_and(|entries| entries.flatten().any(is_timeline))
}

/// An open folder store. Its methods take valid object names, which have no `..` or empty parts.
#[derive(Clone)]
pub(crate) struct Folder {
    top: PathBuf,
    /// The file system that held the top folder when it was opened.
    device: u64,
    threads: Arc<Threads>,
}

impl Folder {
    /// Opens the folder `top`, and creates it first if `create` is true.
    pub async fn open(top: PathBuf, create: bool) -> Result<Folder, OpenError> {
        let (threads, shown) = (Threads::of(&top), top.display().to_string());
        let opened = threads.clone().run(move |_| {
            let failed = |verb: &str, error: io::Error| {
                OpenError::Unavailable(format!(
                    "cannot {verb} the backup folder {}: {error}. Check the path and its permissions",
                    top.display()
                ))
            };
            if create {
                repeat(|| create::top(&top, 0o700)).map_err(|error| failed("create", error))?;
            }
            let (_, device) = open_top(&top).map_err(|error| match error.kind() {
                ErrorKind::NotFound => OpenError::NoFolder(missing(&top)),
                _ => failed("read", error),
            })?;
            Ok(Folder { top, device, threads })
        });
        opened.await.map_err(|cause| {
            OpenError::Unavailable(format!("cannot open the backup folder {shown}: {cause}"))
        })?
    }

    /// Runs `operation` on the top folder. Its second argument is that of [`Threads::run`].
    async fn run<T: Send + 'static>(
        &self,
        operation: impl Fn(&File, &AtomicU64) -> io::Result<T> + Send + 'static,
    ) -> Result<T, RequestError> {
        let (path, expected) = (self.top.clone(), self.device);
        let result = self.threads.clone().run(move |bytes| {
            repeat(|| match open_top(&path) {
                Ok((top, device)) if device == expected => operation(&top, bytes).map(Ok),
                Ok(_) => Ok(Err(moved(&path))),
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(Err(missing(&path))),
                Err(error) => Err(error),
            })
        });
        match result.await.map_err(RequestError::Busy)? {
            Ok(result) => result.map_err(RequestError::FolderGone),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                Err(RequestError::AlreadyExists)
            }
            Err(error) => Err(RequestError::Failed(explain::of_folder(&error))),
        }
    }

    /// Starts a sweep of temporary files if one is due. Only requests that change the store call it.
    fn sweep_if_due(&self) {
        // The times outlive the store, which the service opens again after each failure.
        static LAST_SWEEPS: Mutex<BTreeMap<PathBuf, Instant>> = Mutex::new(BTreeMap::new());
        let mut recent = LAST_SWEEPS.lock();
        recent.retain(|_, last| last.elapsed() < temporary::MAX_AGE);
        if !recent.contains_key(&self.top) {
            recent.insert(self.top.clone(), Instant::now());
            let folder = self.clone();
            let sweep = |top: &File, _: &AtomicU64| {
                temporary::sweep(top, 0);
                Ok(())
            };
            tokio::spawn(async move { folder.run(sweep).await });
        }
    }

    pub async fn write(
        &self,
        name: String,
        bytes: Vec<u8>,
        mode: WriteMode,
    ) -> Result<(), RequestError> {
        self.sweep_if_due();
        self.run(move |top, size| {
            size.store(bytes.len() as u64, Ordering::Relaxed);
            let (folder, name) = split(&name);
            let parent = descend(top, folder, true)?;
            if mode.checks_first && !mode.is_conditional {
                match statat(&parent, name, AtFlags::empty()) {
                    Ok(_) => return Err(ErrorKind::AlreadyExists.into()),
                    Err(Errno::NOENT) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            create::file(&parent, name, &bytes, mode.is_conditional)
        })
        .await
    }

    pub async fn read(&self, name: String) -> Result<Vec<u8>, RequestError> {
        let found = self.run(move |top, size| if_found(read(top, &name, size))).await?;
        found.ok_or(RequestError::NotFound)
    }

    pub async fn list(&self, folder: String) -> Result<Listing, RequestError> {
        self.run(move |top, _| {
            let entries = descend(top, &folder, false).and_then(|it| directory::entries(&it));
            let mut listing = Listing::default();
            for (name, is_folder) in if_found(entries)?.unwrap_or_default() {
                // NFS renames a deleted file to `.nfs…` for as long as it is open.
                if !temporary::is_temporary(&name) && !name.starts_with(".nfs") {
                    if is_folder { &mut listing.folders } else { &mut listing.objects }.push(name);
                }
            }
            listing.folders.sort_unstable();
            Ok(listing)
        })
        .await
    }

    /// Deletes an object if it exists, and the subfolders that become empty.
    pub async fn delete(&self, name: String) -> Result<(), RequestError> {
        self.sweep_if_due();
        self.run(move |top, _| if_found(delete(top, &name)).map(drop)).await
    }
}

fn read(top: &File, name: &str, size: &AtomicU64) -> io::Result<Vec<u8>> {
    let (folder, name) = split(name);
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    let file = File::from(openat(descend(top, folder, false)?, name, flags, Mode::empty())?);
    let found = file.metadata()?;
    if found.is_dir() {
        return Err(ErrorKind::NotFound.into());
    }
    if found.len() > MAX_OBJECT_BYTES {
        return Err(io::Error::other(TOO_LARGE));
    }
    size.store(found.len(), Ordering::Relaxed);
    let mut bytes = Vec::with_capacity(found.len() as usize);
    file.take(found.len()).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn delete(top: &File, name: &str) -> io::Result<()> {
    let (mut folder, name) = split(name);
    let parent = descend(top, folder, false)?;
    unlinkat(&parent, name, AtFlags::empty())?;
    directory::sync(&parent)?;
    drop(parent);
    while !folder.is_empty() && unlinkat(top, folder, AtFlags::REMOVEDIR).is_ok() {
        folder = split(folder).0;
    }
    Ok(())
}

/// Repeats an operation whose file or folder has disappeared after it was opened. A local file
/// system reports that as ENOENT, and NFS as ESTALE.
pub(crate) fn repeat<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 1..ATTEMPTS {
        match operation() {
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::StaleNetworkFileHandle
                ) => {}
            result => return result,
        }
    }
    operation()
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Splits an object's name into its folder and its last part.
fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('/').unwrap_or(("", name))
}

/// Opens the top folder, and returns it with the device number of its file system.
fn open_top(path: &Path) -> io::Result<(File, u64)> {
    let top = File::from(rustix::fs::open(path, directory::FLAGS, Mode::empty())?);
    let device = top.metadata()?.dev();
    Ok((top, device))
}

/// Opens `folder` below `top`. With `create`, it creates the missing folders on the way.
fn descend(top: &File, folder: &str, create: bool) -> io::Result<File> {
    let mut current = top.try_clone()?;
    for (depth, name) in folder.split_terminator('/').enumerate() {
        current = match directory::open(&current, name) {
            Err(error) if create && error.kind() == ErrorKind::NotFound => {
                create::subfolder(&current, name, depth == 0)?;
                directory::open(&current, name)?
            }
            // As in a bucket, there is nothing below the name of an object.
            Err(error) if !create && error.kind() == ErrorKind::NotADirectory => {
                return Err(ErrorKind::NotFound.into());
            }
            opened => opened?,
        };
    }
    Ok(current)
}

/// The message for a top folder that does not exist.
pub(crate) fn missing(top: &Path) -> String {
    format!(
        "the backup folder {} does not exist. Check the path, and that its file system is mounted",
        top.display()
    )
}

/// The message for a top folder whose file system has changed.
fn moved(top: &Path) -> String {
    format!(
        "the backup folder {} is now on another file system. Check that its file system is \
         mounted",
        top.display()
    )
}
