//! Names temporary files and folders, and deletes those that a crash has left.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, SystemTime};

use rustix::fs::{AtFlags, statat, unlinkat};

use super::{directory, is_timeline};

/// The age at which a temporary file is deleted, and the time between two sweeps. If a wrong clock
/// lets a sweep delete a file that is still being written, its writer starts again.
pub(super) const MAX_AGE: Duration = Duration::from_secs(3600);
/// The depth of the deepest folders of a backup, such as `timeline-1/objects/000001`.
const MAX_DEPTH: usize = 3;

/// Returns a unique temporary name for `name`. Every release leaves such files out of listings.
pub(super) fn name_for(name: &str) -> String {
    format!("{name}#{}", RandomState::new().hash_one(std::process::id()))
}

/// Whether `name` ends in `#` and a number.
pub(super) fn is_temporary(name: &str) -> bool {
    name.split_once('#').is_some_and(|(_, number)| number.parse::<u64>().is_ok())
}

/// Deletes old temporary entries in and below `folder`, which is `depth` levels below the top. It
/// follows no links, and leaves whatever it cannot delete to the next sweep.
pub(super) fn sweep(folder: &File, depth: usize) {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let cutoff = i128::from(now.saturating_sub(MAX_AGE).as_secs());
    for (name, is_folder) in directory::entries(folder).unwrap_or_default() {
        // The top folder may hold files of other programs too.
        let stem = name.split('#').next().unwrap_or_default();
        if depth == 0 && !is_timeline(stem) && !stem.starts_with("conditional-put-probe-") {
            continue;
        }
        if is_temporary(&name) {
            let stat = statat(folder, &name, AtFlags::SYMLINK_NOFOLLOW);
            if stat.is_ok_and(|stat| i128::from(stat.st_mtime) < cutoff) {
                let flags = if is_folder { AtFlags::REMOVEDIR } else { AtFlags::empty() };
                let _ = unlinkat(folder, &name, flags);
            }
        } else if is_folder
            && depth < MAX_DEPTH
            && let Ok(subfolder) = directory::open_no_follow(folder, &name)
        {
            sweep(&subfolder, depth + 1);
        }
    }
}
