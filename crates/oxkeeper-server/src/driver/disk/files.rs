//! Lets the log thread check the data files, and keeps the result for `oxst` and the metrics. Also
//! saves the data again for `oxkeeper save`.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use oxkeeper_common::bounded;
use oxkeeper_node::Op;
use oxkeeper_storage::{Dir, Disk, FileState, Inventory, RealDisk};

use super::{DiskStats, Job, JobQueue};
use crate::base::lifecycle::Lifecycle;
use crate::driver::member_files::replace;

/// The time between two checks. A check lists both directories, which may hold many files.
const INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of snapshots for one `oxkeeper save`. The first may lack transactions that were
/// logged to a deleted file, but not applied yet.
const SAVE_ATTEMPTS: u32 = 5;
/// The pause before a further snapshot, in which such transactions are applied.
const SAVE_PAUSE: Duration = Duration::from_millis(300);

/// The condition of the data files.
#[derive(Clone, Copy, Debug, Default)]
pub struct FilesReport {
    /// The result of the last check.
    pub state: FileState,
    /// When the files last became complete again, after they had been deleted or replaced.
    pub saved_again: Option<Instant>,
}

impl FilesReport {
    /// Records a new result.
    pub(super) fn change(&mut self, state: FileState) {
        let was_gone = matches!(self.state, FileState::Deleted | FileState::Replaced);
        if was_gone && state == FileState::Intact {
            self.saved_again = Some(Instant::now());
        }
        self.state = state;
    }
}

/// Starts the thread that lists the directories, either of which may hang without the other.
pub(super) fn watch(
    disk: RealDisk,
    queue: Arc<JobQueue>,
    stats: Arc<DiskStats>,
    lifecycle: &Arc<Lifecycle>,
) -> std::io::Result<Saver> {
    let myid = Path::new(&disk.path(Dir::Snapshots, "")).with_file_name("myid");
    let myid = bounded::read(&myid).ok().map(|id| (myid, id));
    let saver = Saver { disk, queue, stats, myid };
    let (watched, server) = (saver.clone(), lifecycle.clone());
    lifecycle.spawn("files", move || {
        while server.sleep(INTERVAL) {
            if let Some(inventory) = Inventory::take(&watched.disk) {
                watched.queue.push(Job::CheckFiles(Box::new(inventory)));
            }
            watched.restore_id();
        }
    })?;
    Ok(saver)
}

/// Saves the data of a running server again.
#[derive(Clone)]
pub struct Saver {
    disk: RealDisk,
    queue: Arc<JobQueue>,
    stats: Arc<DiskStats>,
    /// The path of the file `myid`, and its contents at the start.
    myid: Option<(PathBuf, Vec<u8>)>,
}

impl Saver {
    /// Writes a snapshot and the small files, and returns the snapshot's path once a start would
    /// find all data. It blocks. An error is a message for the operator.
    pub fn save(&self) -> Result<String, String> {
        for attempt in 0..SAVE_ATTEMPTS {
            std::thread::sleep(attempt * SAVE_PAUSE);
            for dir in [Dir::Snapshots, Dir::Logs] {
                self.disk.check_access(dir).map_err(|error| {
                    format!(
                        "{error}. Mount its volume, or create the directory for the server's user"
                    )
                })?;
            }
            self.restore_id();
            // Another program may have overwritten the open log in place, which leaves no trace.
            self.queue.push(Job::Op(Op::RollLog));
            let (answer, answered) = mpsc::channel();
            self.queue
                .push(Job::Snapshot(Op::Snapshot, Box::new(move |result| _ = answer.send(result))));
            let result = answered.recv().map_err(|_| "the server is stopping")?;
            if let Some((_, name)) = result.map_err(|refusal| refusal.to_string())?
                && self.stats.files.lock().state == FileState::Intact
            {
                return Ok(self.disk.path(Dir::Snapshots, &name));
            }
        }
        Err(format!(
            "the data files are still not complete after {SAVE_ATTEMPTS} attempts. The server's \
             disk may be full, it may be synchronizing or waiting for a quorum to commit its last \
             writes, or a file may be unreadable. Check its log, and run the command again"
        ))
    }

    /// Writes the file `myid` again if it was deleted, because a member cannot start without it.
    fn restore_id(&self) {
        let Some((path, id)) = &self.myid else { return };
        if self.disk.check_access(Dir::Snapshots).is_ok()
            && fs::symlink_metadata(path).is_err_and(|it| it.kind() == ErrorKind::NotFound)
            && replace(path.clone(), id).is_ok()
        {
            tracing::warn!("{} was deleted, so this server has written it again", path.display());
        }
    }
}
