//! Records which servers write a timeline, so that a copy of their disks cannot take it over.

use serde::{Deserialize, Serialize};

/// The servers that write a timeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// The location of the last uploader.
    pub site: Site,
    /// The earlier timeline that this one's first uploader could not continue, if there was one.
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
