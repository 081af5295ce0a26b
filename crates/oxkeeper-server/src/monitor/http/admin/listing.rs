//! The answers that have an entry for each watch or ephemeral znode.
//!
//! They are serialized directly, because a tree of JSON values would take several times the memory
//! of the watches themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_proto::SessionId;
use serde::Serialize;

use super::show::Fields;
use crate::monitor::four_letter::{ServerView, Sessions, Shown};

/// The fields of such an answer, with the names that Apache ZooKeeper uses.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Listing {
    Dump {
        expiry_time_to_session_ids: Fields,
        session_id_to_ephemeral_paths: BTreeMap<SessionId, Vec<String>>,
    },
    Watches {
        session_id_to_watched_paths: BTreeMap<SessionId, Vec<Arc<str>>>,
    },
    WatchesByPath {
        path_to_session_ids: BTreeMap<String, Vec<SessionId>>,
    },
}

pub(super) fn dump(view: &dyn ServerView) -> Result<Shown<Listing>, &'static str> {
    let dump = view.dump();
    let buckets = match dump.sessions {
        Sessions::Expiring(buckets) => buckets,
        // Only the leader knows the expiry times.
        Sessions::Known(_) => Vec::new(),
    };
    let by_time = buckets.into_iter().map(|it| (it.expires_ms.to_string(), it.entries.into()));
    Ok(dump.ephemerals.map(|list| Listing::Dump {
        expiry_time_to_session_ids: by_time.collect(),
        session_id_to_ephemeral_paths: BTreeMap::from_iter(list),
    }))
}

pub(super) fn watches(view: &dyn ServerView) -> Result<Shown<Listing>, &'static str> {
    view.refuses_watch_list(true).map_or(Ok(()), Err)?;
    let watches = view.watches_by_session().map(BTreeMap::from_iter);
    Ok(watches.map(|session_id_to_watched_paths| Listing::Watches { session_id_to_watched_paths }))
}

pub(super) fn watches_by_path(view: &dyn ServerView) -> Result<Shown<Listing>, &'static str> {
    view.refuses_watch_list(false).map_or(Ok(()), Err)?;
    let watches = view.watches_by_path().map(BTreeMap::from_iter);
    Ok(watches.map(|path_to_session_ids| Listing::WatchesByPath { path_to_session_ids }))
}
