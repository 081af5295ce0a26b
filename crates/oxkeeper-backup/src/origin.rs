//! Records which servers write a timeline, so that a copy of their disks cannot take it over.
//!
//! A copy has the same ensemble id and, until either side writes, the same history. Source:
//! `docs/spec/backup-format.md` 5.

use oxkeeper_proto::Epoch;
use oxkeeper_storage::Disk;
use oxkeeper_storage::backup_timeline::BackupTimeline;
use serde::{Deserialize, Serialize};

/// The servers that write a timeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// The location of the last uploader.
    pub site: Site,
    /// The epoch in which the last uploader served. A standalone server has none of its own.
    pub epoch: Option<Epoch>,
    /// The last uploader's interval in ms, within which it answers a claim.
    pub interval_ms: u64,
    /// A random name for the uploaders that are known to belong to one running ensemble. Any other
    /// server that takes over replaces it.
    pub owner: String,
    /// Whether such a server wants to take over. A live uploader refuses by writing a manifest.
    pub claimed: bool,
    /// The timeline with a common past that this one's first uploader could not continue.
    pub forked_from: Option<u32>,
}

/// The facts about a server that a copy of its files does not inherit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Site {
    /// The quorum addresses of the ensemble's members. It is empty for a standalone server.
    pub members: Vec<String>,
    /// Identifies the data directory on the running machine. A restart of the server keeps it, and
    /// a copy or a reboot changes it.
    pub directory: String,
}

impl Site {
    /// Whether the two are members of ensembles that have no server in common.
    pub fn is_separate_from(&self, other: &Site) -> bool {
        self.directory != other.directory
            && !self.members.is_empty()
            && !other.members.is_empty()
            && !self.members.iter().any(|member| other.members.contains(member))
    }
}

/// Returns the id of the timeline that the server with this data directory has used last.
pub fn remembered<D: Disk>(disk: &D) -> Option<String> {
    Some(BackupTimeline::read(disk).ok()??.id)
}
