//! Shortcuts through the lists of siblings, which let a reader overlap its cache misses.
//!
//! Siblings that were created among other znodes lie far apart in memory. A reader that follows
//! `next` then waits for one cache miss after the other. So one slot in [`SPACING`] is a
//! *waypoint*, and the waypoints among the children of a znode form a second list, as in a skip
//! list:
//!
//! ```text
//! shortcuts       B ------------> F ----> H
//! siblings    A - B - C - D - E - F - G - H - I
//! ```
//!
//! The shortcuts are small enough to stay in the CPU cache. They cut a list into runs that
//! [`Siblings`](super::Siblings) walks at the same time. A *run* is a waypoint and the siblings
//! between it and the next waypoint.

use std::collections::BTreeMap;

use super::node::NONE;
use crate::slab::Slab;

/// The number of adjacent slots that have one waypoint, and so the mean length of a run.
pub(super) const SPACING: u32 = 16;

/// Whether the znode in `slot` is a waypoint.
///
/// A hash picks one slot of each group. With a fixed position, a few parents would get all
/// waypoints if several parents got their children in turn.
#[inline]
pub(super) fn is_waypoint(slot: u32) -> bool {
    let hash = (slot / SPACING).wrapping_mul(0x9e37_79b9);
    let hash = (hash ^ hash >> 15).wrapping_mul(0x85eb_ca6b);
    slot % SPACING == hash >> (u32::BITS - SPACING.ilog2())
}

/// The slots of the neighboring waypoints among the siblings of a waypoint, or `NONE`.
#[derive(Clone, Copy, Debug)]
struct Links {
    next: u32,
    prev: u32,
}

/// The lists of waypoints of all parents.
#[derive(Debug)]
pub(super) struct Shortcuts {
    /// One entry for each group of [`SPACING`] slots. None is ever released.
    links: Slab<Links>,
    /// The last waypoint of each parent that has one. A hash table would pause a write to grow.
    last: BTreeMap<u32, u32>,
}

impl Shortcuts {
    pub(super) fn new() -> Self {
        Shortcuts { links: Slab::new(), last: BTreeMap::new() }
    }

    /// Bytes taken, assuming that the nodes of the B-tree are half full.
    pub(super) fn memory(&self) -> usize {
        self.links.memory() + self.last.len() * 2 * size_of::<(u32, u32)>()
    }

    /// Returns the next waypoint among the siblings of `waypoint`, or `NONE`.
    #[inline]
    pub(super) fn next(&self, waypoint: u32) -> u32 {
        self.links.get(waypoint / SPACING).next
    }

    /// Takes note that `child` has become the last child of `parent`.
    #[inline]
    pub(super) fn append(&mut self, parent: u32, child: u32) {
        if !is_waypoint(child) {
            return;
        }
        while self.links.slots() <= child / SPACING {
            self.links.insert(Links { next: NONE, prev: NONE });
        }
        let prev = self.last.insert(parent, child).unwrap_or(NONE);
        *self.links.get_mut(child / SPACING) = Links { next: NONE, prev };
        if prev != NONE {
            self.links.get_mut(prev / SPACING).next = child;
        }
    }

    /// Takes note that `child` is no longer a child of `parent`.
    #[inline]
    pub(super) fn remove(&mut self, parent: u32, child: u32) {
        if !is_waypoint(child) {
            return;
        }
        let Links { next, prev } = *self.links.get(child / SPACING);
        if prev != NONE {
            self.links.get_mut(prev / SPACING).next = next;
        }
        if next != NONE {
            self.links.get_mut(next / SPACING).prev = prev;
        } else if prev != NONE {
            self.last.insert(parent, prev);
        } else {
            self.last.remove(&parent);
        }
    }
}
