//! Creates files and folders that the owner of the store can use, whatever the user and the umask.
//!
//! Each entry gets its owner and its mode under a temporary name, and only then its real name.
//! Owners are changed through the descriptor of the new entry, so no link can redirect the change.

use std::fs::{DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use rustix::fs::{
    AtFlags, Mode, OFlags, chmodat, linkat, mkdirat, openat, renameat, statat, unlinkat,
};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::{directory, is_timeline, temporary};

/// The mode bit with which a folder passes its group on.
const SETGID: u32 = 0o2000;

/// The owner, group and mode for a new entry.
#[derive(Clone, Copy)]
struct Access {
    user: u32,
    group: u32,
    mode: u32,
    /// Whether the parent folder lets users other than its owner write.
    is_shared: bool,
}

impl Access {
    /// Returns the access of `folder`, which its subfolders inherit.
    fn of(folder: &File) -> io::Result<Access> {
        let found = folder.metadata()?;
        let mode = (found.mode() & (SETGID | 0o777)) | 0o700;
        Ok(Access { user: found.uid(), group: found.gid(), mode, is_shared: mode & 0o022 != 0 })
    }

    fn with_mode(self, mode: u32) -> Access {
        Access { mode: (self.mode & SETGID) | mode, ..self }
    }

    /// Returns the access for a timeline. It is private, because `top` may be an open mount point.
    fn of_timeline(top: &File) -> io::Result<Access> {
        let access = Access::of(top)?;
        if !geteuid().is_root() || !access.is_shared {
            return Ok(access.with_mode(0o700));
        }
        // The server need not own a shared folder, but it owns the timelines that it has begun.
        let timelines = directory::entries(top)?.into_iter().filter(|(name, _)| is_timeline(name));
        let mut others = timelines
            .filter_map(|(name, _)| Access::of(&directory::open_no_follow(top, &name).ok()?).ok());
        if let Some(Access { user, group, .. }) = others.find(|other| other.user != 0) {
            return Ok(Access { user, group, ..access.with_mode(0o700) });
        }
        // Kubernetes gives a volume to root, and lets the pod's group write to it.
        let is_for_group = access.user == 0 && access.mode & 0o020 != 0 && access.group != 0;
        Ok(access.with_mode(if is_for_group { 0o770 } else { 0o700 }))
    }

    /// Applies this access to a new entry, as far as the user and the file system allow.
    fn apply(self, entry: &File) -> io::Result<()> {
        let (found, mut mode) = (entry.metadata()?, self.mode);
        if found.gid() != self.group {
            let _ = fchown(entry, None, Some(self.group));
        }
        if self.user != 0
            && found.uid() != self.user
            && let Err(error) = fchown(entry, Some(self.user), None)
        {
            if found.uid() == 0 && !self.is_shared {
                return Err(io::Error::other(format!(
                    "root cannot give new files to user {}, who owns the folder: {error}. Run the \
                     command as that user",
                    self.user
                )));
            }
            // The folder's owner must be able to read the file. The folder keeps others out.
            mode |= if found.is_file() { 0o044 } else { 0 };
        }
        // File systems without modes refuse this.
        let _ = entry.set_permissions(Permissions::from_mode(mode));
        Ok(())
    }
}

/// Creates the folder `path` with `mode` unless it exists, and its missing parents.
pub(super) fn top(path: &Path, mode: u32) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|_| !path.exists()) else { return Ok(()) };
    top(parent, 0o755)?;
    let opened = rustix::fs::open(parent, directory::FLAGS, Mode::empty()).map(File::from);
    match (opened, path.file_name().and_then(|name| name.to_str())) {
        (Ok(parent), Some(name)) => folder(&parent, name, Access::of(&parent)?.with_mode(mode)),
        // A parent can be writable without being readable.
        _ => DirBuilder::new().recursive(true).mode(mode).create(path),
    }
}

/// Creates a folder in `parent` unless it exists. `is_top` says whether `parent` is the top folder.
pub(super) fn subfolder(parent: &File, name: &str, is_top: bool) -> io::Result<()> {
    folder(parent, name, if is_top { Access::of_timeline(parent)? } else { Access::of(parent)? })
}

fn folder(parent: &File, name: &str, access: Access) -> io::Result<()> {
    let make = |name: &str| {
        mkdirat(parent, name, Mode::RWXU)?;
        if !geteuid().is_root() {
            // The umask may have taken away the permission to open the folder.
            let _ = chmodat(parent, name, Mode::RWXU, AtFlags::empty());
        }
        let made = directory::open_no_follow(parent, name).and_then(|new| access.apply(&new));
        if made.is_err() {
            let _ = unlinkat(parent, name, AtFlags::REMOVEDIR);
        }
        made
    };
    let staged = temporary::name_for(name);
    make(&staged)?;
    // This can replace an empty folder that another writer has just made. That writer starts again.
    if renameat(parent, &staged, parent, name).is_err() {
        let _ = unlinkat(parent, &staged, AtFlags::REMOVEDIR);
        // Either the folder exists by now, or the file system cannot rename folders.
        match make(name) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            made => made?,
        }
    }
    directory::sync(parent)
}

/// Writes a file atomically and durably. With `is_conditional`, it fails if the file exists.
pub(super) fn file(
    parent: &File,
    name: &str,
    bytes: &[u8],
    is_conditional: bool,
) -> io::Result<()> {
    let access = Access::of(parent)?;
    let staged = temporary::name_for(name);
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let new = File::from(openat(parent, &staged, flags, Mode::RUSR | Mode::WUSR)?);
    let publish = |mut new: File| {
        Access { mode: access.mode & 0o664, ..access }.apply(&new)?;
        new.write_all(bytes)?;
        new.sync_all()?;
        // Some FUSE file systems store a file only when it is closed, which can fail.
        nix::unistd::close(new)?;
        match is_conditional {
            true => link(parent, &staged, name),
            false => Ok(renameat(parent, &staged, parent, name)?),
        }
    };
    let published = publish(new);
    if is_conditional || published.is_err() {
        let _ = unlinkat(parent, &staged, AtFlags::empty());
    }
    published.and_then(|()| directory::sync(parent))
}

/// Gives the file `staged` the second name `name`, unless another file has that name.
pub(crate) fn link(parent: &File, staged: &str, name: &str) -> io::Result<()> {
    let Err(error) = linkat(parent, staged, parent, name, AtFlags::empty()) else { return Ok(()) };
    // NFS repeats a request whose answer was lost, and then finds the link that it has made.
    if statat(parent, staged, AtFlags::SYMLINK_NOFOLLOW).is_ok_and(|stat| stat.st_nlink == 2) {
        return Ok(());
    }
    Err(match error {
        Errno::PERM | Errno::NOTSUP | Errno::NOSYS => io::Error::other(format!(
            "a hard link was refused: {error}. If the file system has no hard links, set \
             oxkeeper.backup.conditionalPut=false or pass --conditional-put=false"
        )),
        _ => error.into(),
    })
}
