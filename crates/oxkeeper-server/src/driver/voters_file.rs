//! Keeps `<dataDir>/voters` up to date. [`oxkeeper_config::voters`] describes and reads the file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use oxkeeper_config::voters::{VotersError, path, read};
use oxkeeper_proto::ServerId;
use oxkeeper_zab::Membership;

use crate::driver::member_files::replace;

/// The writer of the `voters` file.
#[derive(Debug)]
pub struct VotersFile {
    path: PathBuf,
    written: BTreeSet<ServerId>,
}

impl VotersFile {
    /// Creates the writer. `written` are the ids that the file has now.
    pub fn new(data_dir: &Path, written: BTreeSet<ServerId>) -> VotersFile {
        VotersFile { path: path(data_dir), written }
    }

    /// Replaces a damaged file by the ids that the start has assumed for `members`.
    pub fn repair(data_dir: &Path, members: &Membership) {
        if matches!(read(data_dir), Err(VotersError::Damaged)) {
            VotersFile::new(data_dir, BTreeSet::new()).changed(members);
        }
    }

    /// Rewrites the file if the ids have changed. The log thread calls this in the order of its
    /// queue, so a new voter is in the file before any transaction of the new membership is logged.
    pub fn changed(&mut self, members: &Membership) {
        let voted = members.voted.ids();
        if *voted == self.written {
            return;
        }
        let text: String = voted.iter().map(|id| format!("{id}\n")).collect();
        match replace(self.path.clone(), text.as_bytes()) {
            Ok(()) => self.written.clone_from(voted),
            Err((path, error)) => tracing::error!(
                "Cannot write {}: {error}. The server keeps running, but after a restart it could \
                 mistake a member that has lost its data for a new member. Make the directory \
                 writable",
                path.display()
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::ensemble::EnsembleConfig;
    use oxkeeper_zab::Voted;

    use super::*;

    #[test]
    fn who_has_voted_is_found_at_the_next_start() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(read(directory.path()).unwrap(), BTreeSet::new());
        let mut members = Membership::fixed(EnsembleConfig::default());
        members.voted = Voted::new(BTreeSet::from([1, 2, 30]), false);
        VotersFile::new(directory.path(), BTreeSet::new()).changed(&members);
        assert_eq!(&read(directory.path()).unwrap(), members.voted.ids());
        std::fs::write(directory.path().join("voters"), "1\ntwo\n").unwrap();
        assert!(matches!(read(directory.path()), Err(VotersError::Damaged)));
        VotersFile::repair(directory.path(), &members);
        assert_eq!(&read(directory.path()).unwrap(), members.voted.ids());
    }
}
