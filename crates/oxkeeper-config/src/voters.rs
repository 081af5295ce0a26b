//! Reads `<dataDir>/voters`, which lists every server that has had a vote, one id per line.
//!
//! A listed server that has no data has lost it. The server updates the file when the membership
//! changes, and Apache ZooKeeper ignores it. Source: `docs/spec/storage-formats.md` 10.8.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use oxkeeper_common::bounded;
use oxkeeper_proto::ServerId;

/// Why the `voters` file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum VotersError {
    /// The file exists and cannot be read.
    #[error("cannot read the file: {0}")]
    Unreadable(io::Error),
    /// The file has something other than one number on each line.
    #[error("the file is damaged")]
    Damaged,
}

/// Returns the path of the file in `data_dir`.
pub fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("voters")
}

/// Returns the ids in the file, or an empty set if there is no file.
pub fn read(data_dir: &Path) -> Result<BTreeSet<ServerId>, VotersError> {
    let bytes = match bounded::read(path(data_dir)) {
        Ok(bytes) => bytes,
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) =>
        {
            return Ok(BTreeSet::new());
        }
        Err(error) => return Err(VotersError::Unreadable(error)),
    };
    let text = String::from_utf8_lossy(&bytes);
    text.lines().map(|line| line.trim().parse().map_err(|_| VotersError::Damaged)).collect()
}

/// Refuses a standalone server on the data directory of an ensemble member, unless
/// `OXKEEPER_ALLOW_STANDALONE` consents. The ensemble would never see its writes.
pub fn check_standalone(data_dir: &Path) -> Result<(), crate::LoadError> {
    let voters = read(data_dir).map_or(0, |ids| ids.len());
    if voters < 2 || crate::is_consented("OXKEEPER_ALLOW_STANDALONE") {
        return Ok(());
    }
    let message = format!(
        "this data directory belongs to an ensemble of {voters} servers, but the configuration is \
         that of a standalone server, whose writes the ensemble would never see"
    );
    let hint = "Restore the member's configuration. To serve a copy, or to shrink the ensemble to \
                this server after stopping all others for good, set OXKEEPER_ALLOW_STANDALONE=yes";
    Err(crate::LoadError::of_file(&path(data_dir).display().to_string(), message, hint))
}
