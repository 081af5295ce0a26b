//! The free list of a slab.

/// Slots in one chunk of the list.
const CHUNK: usize = 4096;

/// A stack of slot numbers. It grows in chunks, because copying a list of millions would pause the
/// server, and it frees the chunks that it no longer needs.
#[derive(Debug, Default)]
pub(crate) struct FreeSlots {
    top: Vec<u32>,
    /// The chunks below `top`, each with [`CHUNK`] slots.
    full: Vec<Vec<u32>>,
}

impl FreeSlots {
    pub fn len(&self) -> usize {
        self.full.len() * CHUNK + self.top.len()
    }

    /// Iterates over the slots, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = u32> {
        self.full.iter().flatten().chain(&self.top).copied()
    }

    /// Removes the slots for which `keep` returns false.
    pub fn retain(&mut self, keep: impl FnMut(&u32) -> bool) {
        let FreeSlots { top, full } = std::mem::take(self);
        full.into_iter().flatten().chain(top).filter(keep).for_each(|slot| self.push(slot));
    }

    #[inline]
    pub fn push(&mut self, slot: u32) {
        if self.top.len() == CHUNK {
            self.full.push(std::mem::replace(&mut self.top, Vec::with_capacity(CHUNK)));
        }
        self.top.push(slot);
    }

    /// Removes the slot that was pushed last.
    #[inline]
    pub fn pop(&mut self) -> Option<u32> {
        if self.top.is_empty() {
            self.top = self.full.pop()?;
        }
        self.top.pop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_come_back_in_reverse_order_across_chunks() {
        let (mut free, count) = (FreeSlots::default(), 3 * CHUNK as u32 + 1);
        (0..count).for_each(|slot| free.push(slot));
        assert_eq!(free.len(), count as usize);
        assert!(std::iter::from_fn(|| free.pop()).eq((0..count).rev()));
        assert_eq!(free.len(), 0);
    }
}
