//! Opens, lists and syncs directories through file descriptors.

use std::fs::File;
use std::io::{self, ErrorKind};

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, openat, statat};
use rustix::io::Errno;
use rustix::path::Arg;

/// The flags with which a directory is opened.
pub(super) const FLAGS: OFlags = OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::CLOEXEC);

/// Opens a subdirectory, which may be a symbolic link.
pub(super) fn open(parent: &File, name: impl Arg) -> io::Result<File> {
    Ok(openat(parent, name, FLAGS, Mode::empty())?.into())
}

/// Opens a subdirectory, and fails if it is a symbolic link.
pub(super) fn open_no_follow(parent: &File, name: impl Arg) -> io::Result<File> {
    Ok(openat(parent, name, FLAGS | OFlags::NOFOLLOW, Mode::empty())?.into())
}

/// Returns the name of each entry, and whether it leads to a directory. Broken links and names
/// that are not UTF-8 are left out.
pub(super) fn entries(directory: &File) -> io::Result<Vec<(String, bool)>> {
    let mut found = Vec::new();
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_str().ok();
        let Some(name) = name.filter(|name| !matches!(*name, "." | "..")) else { continue };
        let kind = match entry.file_type() {
            FileType::Symlink | FileType::Unknown => {
                match statat(directory, name, AtFlags::empty()) {
                    Err(Errno::NOENT) => continue,
                    stat => FileType::from_raw_mode(stat?.st_mode),
                }
            }
            kind => kind,
        };
        found.push((name.to_owned(), kind == FileType::Directory));
    }
    Ok(found)
}

/// Makes the entries of a directory durable, if its file system can do that.
pub(super) fn sync(directory: &File) -> io::Result<()> {
    match directory.sync_all() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {
            Ok(())
        }
        synced => synced,
    }
}
