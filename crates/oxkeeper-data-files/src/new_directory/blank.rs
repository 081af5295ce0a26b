//! Removes the files of a member that has started without data, and has never had a leader.

use std::fs;
use std::path::Path;

use oxkeeper_common::files::sync_directory;
use oxkeeper_proto::Acl;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_storage::acknowledged::ACKNOWLEDGED;
use oxkeeper_storage::pinned_logs::BACKUP_HOLD;
use oxkeeper_storage::real_disk::is_locked;
use oxkeeper_storage::{MAX_RECORD_BYTES, ReadOnlyDisk, names, read_snapshot};

use super::target::{Target, entries};
use crate::scratch::VERSION;
use oxkeeper_common::{Error, bounded};

impl Target {
    /// Empties both `version-2` directories if they hold only the files of a first start: no log,
    /// no epoch above 0, and a snapshot of the initial tree. Otherwise it changes nothing.
    ///
    /// # Errors
    ///
    /// Fails if a directory cannot be read or changed. The call can then be repeated.
    pub fn clear_if_blank(&self) -> Result<(), Error> {
        let logs = self.log_dir.as_ref().map(|logs| logs.join(VERSION));
        let mut blank = Vec::new();
        for directory in logs.into_iter().chain([self.files()]) {
            let found = entries(&directory)?;
            if is_locked(&directory) || !found.iter().all(|name| is_blank(&directory, name)) {
                return Ok(());
            }
            blank.push((directory, found));
        }
        for (directory, found) in blank {
            for path in found.iter().map(|name| directory.join(name)) {
                fs::remove_file(&path).and_then(|()| sync_directory(&directory)).map_err(
                    |error| Error::failed(format!("cannot remove {}: {error}", path.display())),
                )?;
            }
        }
        Ok(())
    }
}

/// Whether a file is known to hold no history. An unknown or unreadable one may hold some.
fn is_blank(directory: &Path, name: &str) -> bool {
    match name {
        "acceptedEpoch" | "currentEpoch" => {
            bounded::read_to_string(directory.join(name)).is_ok_and(|epoch| epoch.trim() == "0")
        }
        ACKNOWLEDGED | BACKUP_HOLD => true,
        _ if names::snapshot_zxid(name).is_some_and(|zxid| zxid.0 == 0) => {
            let disk = ReadOnlyDisk::with_logs(directory, directory, Vec::new(), None);
            read_snapshot(&disk, name, &mut InitialTree, MAX_RECORD_BYTES).is_ok()
        }
        _ => name.starts_with(names::TEMPORARY) && !name.starts_with(names::TEMPORARY_INSTALL),
    }
}

/// Refuses a snapshot with a client's znodes, since any snapshot can be renamed to `snapshot.0`.
struct InitialTree;

impl SnapshotSink for InitialTree {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        match &*node.path {
            "" | "/" if node.stat.mzxid == 0 => Ok(()),
            "/zookeeper" | "/zookeeper/config" | "/zookeeper/quota" => Ok(()),
            _ => Err("a client has written this znode".to_owned()),
        }
    }
}
