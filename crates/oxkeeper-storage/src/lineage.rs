//! How the history on this disk relates to the history that is about to replace it.

/// What is known about the local history and the leader's, when a TRUNC or a SNAP replaces the
/// former. It decides how much of the local history is set aside instead of deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Lineage {
    /// Both sides have the same confirmed ensemble id.
    Same,
    /// No id can help: the leader is Apache ZooKeeper or an older Oxkeeper, or this directory has
    /// no id yet.
    #[default]
    Unknown,
    /// The local history belongs to another ensemble, has a digest mismatch, was overruled by
    /// `oxkeeper recover`, or is being replaced by a restore. All of it is kept.
    Foreign,
}

impl Lineage {
    /// The word for it in files and in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Lineage::Same => "same",
            Lineage::Unknown => "unknown",
            Lineage::Foreign => "foreign",
        }
    }
}
