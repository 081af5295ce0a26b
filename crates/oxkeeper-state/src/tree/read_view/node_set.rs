//! A set of znodes that is cheap both for adjacent slots and for scattered ones.

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::NodeId;

/// Words of 64 slots in one page of the bitmap. With large pages, the hash table stays in the CPU
/// cache, and growing it is no long pause.
const PAGE_WORDS: u32 = 64;

type Page = [u64; PAGE_WORDS as usize];

/// A set of nodes, as a bitmap that has only its non-zero pages.
#[derive(Debug, Default)]
pub(super) struct NodeSet {
    pages: HashMap<u32, Box<Page>, FixedState>,
    /// The index of the word that was changed last, and its bits that are not in `pages` yet.
    /// Siblings often lie in adjacent slots.
    recent: (u32, u64),
}

impl NodeSet {
    #[inline(always)]
    pub(super) fn insert(&mut self, node: NodeId) {
        let index = node.slot() / 64;
        if self.recent.0 != index {
            let (index, bits) = std::mem::replace(&mut self.recent, (index, 0));
            if bits != 0 {
                let page = match self.pages.get_mut(&(index / PAGE_WORDS)) {
                    Some(page) => page,
                    None => self.add_page(index / PAGE_WORDS),
                };
                page[(index % PAGE_WORDS) as usize] |= bits;
            }
        }
        self.recent.1 |= 1 << (node.slot() % 64);
    }

    #[cold]
    fn add_page(&mut self, number: u32) -> &mut Box<Page> {
        self.pages.entry(number).or_insert_with(|| Box::new([0; _]))
    }

    #[inline]
    pub(super) fn contains(&self, node: NodeId) -> bool {
        let index = node.slot() / 64;
        let recent = if self.recent.0 == index { self.recent.1 } else { 0 };
        let page = self.pages.get(&(index / PAGE_WORDS));
        let word = page.map_or(0, |page| page[(index % PAGE_WORDS) as usize]);
        (recent | word) >> (node.slot() % 64) & 1 != 0
    }
}
