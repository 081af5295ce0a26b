//! Says which parts of the session list a caller needs, so that servers send no more than that.

use std::collections::BTreeSet;

use oxkeeper_live_tree::path::contains;

use super::pages::Range;
use crate::answers::SessionId;

/// How much to find out about the ephemeral znodes or the watches of the sessions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Detail {
    /// Nothing.
    #[default]
    Nothing,
    /// Their number.
    Count,
    /// Their number and their paths.
    List,
}

/// Positions in the lists of a single session. Only the server that gave them can interpret them.
#[derive(Clone, Debug, Default)]
pub struct Positions {
    /// The position among its ephemeral znodes.
    pub ephemerals: Option<String>,
    /// The position among its watches.
    pub watches: Option<String>,
}

/// The parts of the session list that a caller needs. Connections are always listed.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// Only these sessions.
    pub sessions: Option<BTreeSet<SessionId>>,
    /// List only the ephemeral znodes and the watches at or below this path. All are counted.
    /// If nothing else selects the sessions, only those in these lists are described.
    pub path: Option<String>,
    /// The ephemeral znodes. Sessions without a connection are found together with them.
    pub ephemerals: Detail,
    /// The watches.
    pub watches: Detail,
    /// Each list of a server ends after about this many paths. With `None`, all are listed.
    pub limit: Option<usize>,
    /// Where the lists of a single session begin.
    pub from: Positions,
    /// Whether to add each connection's identities, traffic and number of watches.
    pub details: bool,
}

impl Selection {
    /// Only the connections with their details, which is cheap for the servers.
    pub fn connections() -> Selection {
        Selection { details: true, ..Selection::default() }
    }

    /// Everything about one session.
    pub fn session(id: SessionId) -> Selection {
        let (ephemerals, watches) = (Detail::List, Detail::List);
        Selection { sessions: Some([id].into()), ephemerals, watches, ..Selection::connections() }
    }

    /// The connections, and the watches at or below `path`.
    pub fn watches_below(path: &str) -> Selection {
        Selection { path: Some(path.to_owned()), watches: Detail::List, ..Selection::default() }
    }

    /// Whether the lists at `path` decide which sessions are described.
    pub(super) fn is_by_path(&self) -> bool {
        let only_lists = self.watches == Detail::List && self.ephemerals != Detail::Count;
        self.path.is_some() && self.sessions.is_none() && only_lists
    }

    pub(super) fn has_path(&self, path: &str) -> bool {
        self.path.as_deref().is_none_or(|top| contains(top, path))
    }

    pub(super) fn has_session(&self, id: SessionId) -> bool {
        self.sessions.as_ref().is_none_or(|ids| ids.contains(&id))
    }

    pub(super) fn only_session(&self) -> Option<SessionId> {
        self.sessions.as_ref().filter(|ids| ids.len() == 1)?.first().copied()
    }

    pub(super) fn range<'a>(&'a self, from: &'a Option<String>) -> Range<'a> {
        Range {
            path: self.path.as_deref(),
            from: from.as_deref(),
            limit: self.limit,
            has_paths: true,
        }
    }
}
