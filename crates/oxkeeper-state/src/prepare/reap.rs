//! Containers without children, and nodes whose time to live is over.
//!
//! Source: `docs/spec/client-protocol.md` 7.4.

use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_proto::{Zxid, lockdown};

use super::PrepareSettings;
use crate::page::Page;
use crate::{NodeId, OwnerKind, State};

/// Whether a childless node must be reaped. A container that never had a child is due once it is
/// older than `never_used_ms`, or never if that is 0.
pub(super) fn is_due(
    kind: OwnerKind,
    stat: &StatPersisted,
    now_ms: i64,
    never_used_ms: i64,
) -> bool {
    let age_ms = now_ms.saturating_sub(stat.mtime);
    match kind {
        OwnerKind::Container => stat.cversion > 0 || (never_used_ms > 0 && age_ms > never_used_ms),
        OwnerKind::Ttl { ttl_ms } => ttl_ms > 0 && age_ms > ttl_ms,
        OwnerKind::None | OwnerKind::Ephemeral(_) => false,
    }
}

/// A search for the znodes to reap, which visits containers and then TTL znodes, a page at a time.
///
/// It finds only znodes that were due when it began. A container whose last child is reaped during
/// the search is therefore left for the next one, as in Apache ZooKeeper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReapSearch {
    /// The leader's wall clock when the search began, in ms since 1970.
    began_ms: i64,
    /// No stat had a larger zxid when the search began.
    began_zxid: Zxid,
    never_used_ms: i64,
    extended_types: bool,
    /// Whether the tops of lock-downs stay.
    keeps_tops: bool,
    /// Whether all containers have been visited.
    in_ttl_nodes: bool,
    /// The first slot that has not been visited.
    slot: u32,
}

impl ReapSearch {
    /// Begins a search. `now_ms` is the leader's wall clock.
    pub fn begin(state: &State, now_ms: i64, settings: &PrepareSettings) -> ReapSearch {
        ReapSearch {
            began_ms: now_ms,
            began_zxid: state.highest_zxid(),
            never_used_ms: settings.reap_never_used_ms,
            extended_types: settings.extended_types,
            keeps_tops: settings.inherits_acls,
            in_ttl_nodes: false,
            slot: 0,
        }
    }

    /// Visits the next znodes, and returns the sorted paths of those that the leader should delete
    /// by deleteContainer. See [`crate::page`] for `budget`.
    pub fn page(self, state: &State, budget: usize) -> Page<String, ReapSearch> {
        let containers = (!self.in_ttl_nodes).then(|| state.containers.range(self.slot..));
        let first_ttl = if self.in_ttl_nodes { self.slot } else { 0 };
        let ttls = self.extended_types.then(|| state.ttls.range(first_ttl..));
        let containers = containers.into_iter().flatten().map(|slot| (false, *slot));
        let entries = containers.chain(ttls.into_iter().flatten().map(|slot| (true, *slot)));
        let cursor = |(in_ttl_nodes, slot)| ReapSearch { in_ttl_nodes, slot, ..self };
        let mut page = Page::fill(entries, budget, cursor, |(_, slot), paths| {
            let node = NodeId::from_slot(slot);
            if !self.finds(state, node) {
                return 0;
            }
            let path = state.tree.path(node);
            let bytes = path.len();
            paths.push(path);
            bytes
        });
        page.items.sort_unstable();
        page
    }

    fn finds(&self, state: &State, node: NodeId) -> bool {
        let stat = state.tree.persisted(node);
        let line = std::iter::successors(Some(node), |below| state.tree.parent(*below));
        let line = line.filter_map(|node| state.acls.get(state.tree.acl(node)));
        state.tree.child_count(node) == 0
            && stat.pzxid <= self.began_zxid.0
            && is_due(state.tree.owner_kind(node), &stat, self.began_ms, self.never_used_ms)
            && !(self.keeps_tops && lockdown::is_top(line))
    }
}
