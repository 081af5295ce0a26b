//! Checks the folder of the continuous backup. A bucket is not contacted.

use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use oxkeeper_config::{BackupLocation, ServerConfig};

use super::disk::{directory, is_same_disk};
use crate::{Finding, Level};

const OF: &str = "backup";

/// Examines the backup folder, if there is one. A fault is only a warning, because the server
/// runs without its backup. `limit` bounds the wait for a network file system that hangs.
pub fn check(config: &ServerConfig, limit: Duration) -> Option<Finding> {
    let url = &config.backup.as_ref()?.store.url;
    let Ok(BackupLocation::Folder(folder)) = BackupLocation::parse(url) else { return None };
    let silent = format!("{} did not answer within {limit:?}", folder.display());
    let must_be_shared =
        config.quorum.as_ref().is_some_and(|quorum| quorum.members.committed().servers.len() > 1);
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || sender.send(examine(&folder, must_be_shared)).is_ok());
    let answer = receiver.recv_timeout(limit);
    Some(answer.unwrap_or_else(|_| Finding::warning(OF, silent, "check its mount and file server")))
}

fn examine(folder: &Path, must_be_shared: bool) -> Finding {
    if matches!(folder.try_exists(), Ok(false)) {
        let remedy = "mount its file system, create the folder there, and make the user that runs \
                      the server its owner. A server without data waits until the folder exists";
        return Finding::warning(OF, format!("{} does not exist", folder.display()), remedy);
    }
    let mut found = directory(OF, folder, true);
    // This is no warning, because this host may export the folder to the other members.
    if must_be_shared && is_same_disk(folder, Path::new("/")) {
        found.what += "; it is on this host's root file system, so check that all members share it";
    }
    Finding { level: found.level.min(Level::Warning), ..found }
}
