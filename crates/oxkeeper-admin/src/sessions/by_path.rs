//! Finds the sessions that have an ephemeral znode or a watch at or below a path, so that the
//! servers need not describe any other session.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::ephemerals::{self, Owners};
use super::watches::{self, List};
use super::{Detail, Selection};
use crate::ensemble::{Inspector, QueryError, Server};
use crate::missing_answers::MissingAnswers;

/// The lists of a [`Selection`] that [is by path](Selection::is_by_path).
pub(super) struct Found {
    /// The selection, limited to the sessions in the lists.
    pub wanted: Selection,
    pub owners: Option<Owners>,
    /// The watches of each server that has clients.
    pub watches: Vec<Result<List, QueryError>>,
}

/// Lists the paths, and then counts all that their sessions hold. Any of `all` members lists the
/// ephemeral znodes, and each of `with_clients` lists its watches.
pub(super) async fn ask<'a>(
    inspector: &Arc<Inspector>,
    (all, with_clients): (&'a [Server], &[Server]),
    wanted: &Selection,
    gaps: &mut MissingAnswers<'a>,
) -> Found {
    let (mut owners, mut lists) = tokio::join!(
        ephemerals::ask(inspector, all, wanted, gaps),
        watches::ask_all(inspector, with_clients, wanted),
    );
    let mut ids = BTreeSet::new();
    for list in lists.iter().flatten() {
        ids.extend(list.watches.iter().map(|(id, _)| *id));
    }
    for (id, owner) in owners.iter().flat_map(|owners| &owners.sessions) {
        ids.extend((!owner.paths.is_empty()).then_some(*id));
    }
    let wanted = Selection { sessions: Some(ids), ..wanted.clone() };
    if let Some(owners) = owners.as_mut().filter(|owners| owners.lacks_counts) {
        let counted = Selection { ephemerals: Detail::Count, ..wanted.clone() };
        let counted = ephemerals::ask(inspector, all, &counted, gaps).await.unwrap_or_default();
        for (id, counted) in counted.sessions {
            let owner = owners.sessions.entry(id).or_default();
            (owner.timeout_ms, owner.count) = (counted.timeout_ms, owner.count.max(counted.count));
        }
    }
    for (server, list) in with_clients.iter().zip(&mut lists) {
        if let Ok(List { counts: counts @ None, .. }) = list {
            *counts = watches::counts(inspector, server, &wanted).await.ok();
        }
    }
    Found { wanted, owners, watches: lists }
}
