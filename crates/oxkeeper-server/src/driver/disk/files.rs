//! Lets the log thread check the data files, and keeps the result for `oxst` and the metrics.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_node::{FileState, Inventory};
use oxkeeper_storage::{Dir, Disk, RealDisk};

use super::{Job, JobQueue};
use crate::base::lifecycle::Lifecycle;
use crate::driver::member_files::replace;

/// The time between two checks. A check lists both directories, which may hold many files.
const INTERVAL: Duration = Duration::from_secs(2);

/// The condition of the data files.
#[derive(Clone, Copy, Debug, Default)]
pub struct FilesReport {
    /// The result of the last check.
    pub state: FileState,
    /// When the server last finished saving deleted files again.
    pub saved_again: Option<Instant>,
}

impl FilesReport {
    /// Records a new result.
    pub(super) fn change(&mut self, state: FileState) {
        if (self.state, state) == (FileState::Deleted, FileState::Intact) {
            self.saved_again = Some(Instant::now());
        }
        self.state = state;
    }
}

/// Starts the thread that lists the directories, either of which may hang without the other.
pub(super) fn watch(
    disk: RealDisk,
    queue: Arc<JobQueue>,
    lifecycle: &Arc<Lifecycle>,
) -> std::io::Result<()> {
    let server = lifecycle.clone();
    lifecycle.spawn("files", move || {
        let snapshots = disk.path(Dir::Snapshots, "");
        let myid = Path::new(&snapshots).with_file_name("myid");
        let id = fs::read(&myid).ok();
        while server.sleep(INTERVAL) {
            if let Some(inventory) = Inventory::take(&disk) {
                queue.push(Job::CheckFiles(Box::new(inventory)));
            }
            if let Some(id) = &id
                && disk.check_access(Dir::Snapshots).is_ok()
            {
                restore_id(&myid, id);
            }
        }
    })
}

/// Writes the file `myid` again if it was deleted, because a member cannot start without it.
fn restore_id(myid: &Path, id: &[u8]) {
    let is_deleted = fs::symlink_metadata(myid).is_err_and(|it| it.kind() == ErrorKind::NotFound);
    if is_deleted && replace(myid.to_owned(), id).is_ok() {
        tracing::warn!("{} was deleted, so this server has written it again", myid.display());
    }
}
