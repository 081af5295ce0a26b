//! Lists large parts of the state one page at a time, so that no lock is held for long.
//!
//! The caller takes the lock for one [`Page`], releases it, and passes [`Page::next`] to the next
//! call. The state may change in between. An entry that exists during the whole listing appears
//! exactly once; an entry that is added or removed meanwhile may be missing or appear again.
//!
//! The `budget` of a page is counted in entries. A long path counts as several, and a page always
//! makes progress, even with a budget of 0.

use oxkeeper_proto::SessionId;

use crate::{NodeId, State};

/// Copying this many bytes counts as much towards the budget as looking at one entry.
const BYTES_PER_ENTRY: usize = 64;

/// One part of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T, C> {
    /// The items. A page may be empty without being the last.
    pub items: Vec<T>,
    /// The cursor of the next page, or `None` if this is the last.
    pub next: Option<C>,
}

impl<T, C> Page<T, C> {
    /// Visits `entries` until `budget` is used up. `visit` adds the items of one entry and returns
    /// how many bytes it has read or copied. `cursor` gives the position of an entry.
    pub(crate) fn fill<E>(
        entries: impl Iterator<Item = E>,
        budget: usize,
        cursor: impl FnOnce(E) -> C,
        mut visit: impl FnMut(E, &mut Vec<T>) -> usize,
    ) -> Page<T, C> {
        let (mut items, mut left) = (Vec::new(), budget.max(1));
        for entry in entries {
            if left == 0 {
                return Page { items, next: Some(cursor(entry)) };
            }
            left = left.saturating_sub(1 + visit(entry, &mut items) / BYTES_PER_ENTRY);
        }
        Page { items, next: None }
    }
}

/// A position in the listing of [`State::ephemerals_page`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EphemeralCursor {
    /// The owner of the next ephemeral.
    pub session: SessionId,
    /// Its slot in the tree. The listing of a session begins at 0.
    pub slot: u32,
}

impl State {
    /// Lists sessions and their timeouts in ms, by id. `from` is `None` for the first page.
    pub fn sessions_page(
        &self,
        from: Option<SessionId>,
        budget: usize,
    ) -> Page<(SessionId, i32), SessionId> {
        let sessions = self.sessions.range(from.unwrap_or(SessionId::MIN)..);
        let visit = |(id, timeout_ms): (&SessionId, &i32), items: &mut Vec<_>| {
            items.push((*id, *timeout_ms));
            0
        };
        Page::fill(sessions, budget, |(id, _)| *id, visit)
    }

    /// Lists the owners and paths of all ephemerals, by owner. The paths of one owner are not
    /// sorted. `from` is `None` for the first page.
    pub fn ephemerals_page(
        &self,
        from: Option<EphemeralCursor>,
        budget: usize,
    ) -> Page<(SessionId, String), EphemeralCursor> {
        let from = from.unwrap_or(EphemeralCursor { session: SessionId::MIN, slot: 0 });
        let entries = self.ephemerals.range(from.session..).flat_map(|(&session, slots)| {
            let first = if session == from.session { from.slot } else { 0 };
            slots.range(first..).map(move |&slot| EphemeralCursor { session, slot })
        });
        let visit = |entry: EphemeralCursor, items: &mut Vec<_>| {
            let path = self.tree.path(NodeId::from_slot(entry.slot));
            let bytes = path.len();
            items.push((entry.session, path));
            bytes
        };
        Page::fill(entries, budget, |entry| entry, visit)
    }
}
