//! The paths, modes, failures and limits that requests to folders and to buckets have in common.

use std::time::Duration;

use oxkeeper_backup::MAX_RECORD_BYTES;

/// Time limit for a request that transfers almost nothing.
pub(crate) const BASE_TIMEOUT: Duration = Duration::from_secs(20);
/// The lowest supported transfer rate, in bytes per second.
const MIN_BYTES_PER_SECOND: u64 = 32 << 10;
/// No object of a backup is larger than this, so a larger one is not loaded into memory.
pub(crate) const MAX_OBJECT_BYTES: u64 = 2 * MAX_RECORD_BYTES as u64;
/// The cause of a failure to read an object above [`MAX_OBJECT_BYTES`].
pub(crate) const TOO_LARGE: &str =
    "it is larger than any object of a backup. Check what has replaced it";

/// Returns the time that a request may take for `bytes`, on top of [`BASE_TIMEOUT`].
pub(crate) fn transfer_time(bytes: u64) -> Duration {
    Duration::from_secs(bytes / MIN_BYTES_PER_SECOND)
}

/// Returns `name` without a slash at either end, or `None` if a part of it is empty, is `.` or
/// `..`, or has a control character. Buckets have the same rule, and no path can leave a folder.
pub(crate) fn object_path(name: &str) -> Option<String> {
    let name = name.strip_prefix('/').unwrap_or(name);
    let path = name.strip_suffix('/').unwrap_or(name);
    let is_valid = |part: &str| {
        !matches!(part, "" | "." | "..") && !part.contains(|c: char| c.is_ascii_control())
    };
    (name.is_empty() || path.split('/').all(is_valid)).then(|| path.to_owned())
}

/// How a write avoids replacing an object. With neither field set, it replaces the object.
#[derive(Clone, Copy)]
pub(crate) struct WriteMode {
    /// Whether to look for the object before it is written.
    pub checks_first: bool,
    /// Whether the store itself must refuse to replace the object.
    pub is_conditional: bool,
}

/// Why a request has failed. `Remote` adds the names of the object and of the store.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RequestError {
    NotFound,
    AlreadyExists,
    /// The top folder is missing or on another file system. This holds the whole message.
    FolderGone(String),
    /// A listing has found no bucket. This holds the cause and a hint.
    NoBucket(String),
    /// The store has not answered, or has answered with 408, 429 or 5xx. Waiting may help.
    Busy(String),
    /// No connection could be made. If the store has never answered, the endpoint may be wrong.
    Unreachable(String),
    /// The store does not accept this client's credentials, whatever it asks for.
    NotLoggedIn(String),
    /// Any other failure, as a cause and a hint without secrets.
    Failed(String),
}
