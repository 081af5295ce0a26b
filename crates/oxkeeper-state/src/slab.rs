//! Stores values by `u32` index. It grows in chunks, so it never has to move all values or double
//! its memory.

use crate::free_slots::FreeSlots;

/// Values per chunk, as a power of two.
const CHUNK_BITS: u32 = 12;
const CHUNK: usize = 1 << CHUNK_BITS;

/// A slab. Freed slots are used again, the last freed first.
#[derive(Debug)]
pub(crate) struct Slab<T> {
    chunks: Vec<Vec<T>>,
    free: FreeSlots,
    /// The chunks that [`Slab::shrink`] has freed. The last one may be partly filled again.
    emptied: Vec<usize>,
    len: usize,
    /// The number of slots that were released since the last search for unused chunks.
    released: usize,
}

impl<T> Slab<T> {
    pub(crate) fn new() -> Self {
        Slab {
            chunks: Vec::new(),
            free: FreeSlots::default(),
            emptied: Vec::new(),
            len: 0,
            released: 0,
        }
    }

    /// Slots ever used; every index is below it.
    pub(crate) fn slots(&self) -> u32 {
        match self.chunks.split_last() {
            None => 0,
            Some((last, full)) => (full.len() * CHUNK + last.len()) as u32,
        }
    }

    /// The number of slots that are in use.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The allocated bytes, including free slots, but not the memory that the values point to.
    pub(crate) fn memory(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.capacity() * size_of::<T>()).sum()
    }

    pub(crate) fn get(&self, index: u32) -> &T {
        &self.chunks[(index >> CHUNK_BITS) as usize][index as usize & (CHUNK - 1)]
    }

    /// Like [`Slab::get`], for a slot that may be free. Such a slot has its last value, or none.
    pub(crate) fn try_get(&self, index: u32) -> Option<&T> {
        self.chunks.get((index >> CHUNK_BITS) as usize)?.get(index as usize & (CHUNK - 1))
    }

    pub(crate) fn get_mut(&mut self, index: u32) -> &mut T {
        &mut self.chunks[(index >> CHUNK_BITS) as usize][index as usize & (CHUNK - 1)]
    }

    pub(crate) fn insert(&mut self, value: T) -> u32 {
        self.len += 1;
        if let Some(index) = self.free.pop() {
            *self.get_mut(index) = value;
            return index;
        }
        if let Some(&number) = self.emptied.last() {
            let chunk = &mut self.chunks[number];
            chunk.reserve_exact(CHUNK - chunk.len());
            chunk.push(value);
            self.emptied.pop_if(|_| chunk.len() == CHUNK);
            return (number * CHUNK + chunk.len() - 1) as u32;
        }
        if self.chunks.last().is_none_or(|chunk| chunk.len() == CHUNK) {
            // The highest indices are reserved for sentinels such as `NONE`.
            assert!(self.slots() < u32::MAX - CHUNK as u32, "a slab holds less than 2^32 values");
            // The first chunk grows as it is filled, so that a small tree stays small.
            let first = self.chunks.is_empty();
            self.chunks.push(Vec::with_capacity(if first { 64 } else { CHUNK }));
        }
        let index = self.slots();
        self.chunks.last_mut().expect("a chunk with room").push(value);
        index
    }

    /// Gives the slot back. Its value stays until the slot is used again, or its chunk is freed.
    pub(crate) fn release(&mut self, index: u32) {
        self.free.push(index);
        self.len -= 1;
        self.released += 1;
    }

    /// Frees the chunks that have no slot in use. That visits every free slot, so nothing happens
    /// unless many slots were released since the last time.
    pub(crate) fn shrink(&mut self) {
        if self.free.len() < CHUNK.max(self.len / 4) || self.released <= self.len / 4 {
            return;
        }
        self.released = 0;
        let mut free = vec![0; self.chunks.len()];
        self.free.iter().for_each(|slot| free[slot as usize / CHUNK] += 1);
        // The last chunk stays, because it determines `slots`.
        let unused: Vec<_> = (0..free.len() - 1).rev().filter(|it| free[*it] == CHUNK).collect();
        if !unused.is_empty() {
            unused.iter().for_each(|number| self.chunks[*number] = Vec::new());
            self.free.retain(|slot| !self.chunks[*slot as usize / CHUNK].is_empty());
            self.emptied.splice(..0, unused);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_chunks_are_freed_and_filled_again() {
        let (mut slab, count) = (Slab::new(), 10 * CHUNK as u32);
        (0..count).for_each(|value| assert_eq!(slab.insert(value), value));
        (0..count).filter(|slot| *slot != 5000).for_each(|slot| slab.release(slot));
        slab.shrink();
        assert_eq!((slab.len(), slab.memory(), slab.try_get(0)), (1, 2 * CHUNK * 4, None));
        let again: Vec<_> = (1..count).map(|value| (slab.insert(value), value)).collect();
        assert!(again.iter().all(|(slot, value)| slab.get(*slot) == value));
        assert_eq!((slab.slots(), *slab.get(5000)), (count, 5000));
    }

    #[test]
    fn freed_slots_are_used_again_and_others_stay() {
        let mut slab = Slab::new();
        let indices: Vec<u32> = (0..10_000u32).map(|value| slab.insert(value)).collect();
        assert_eq!(slab.slots(), 10_000);
        slab.release(indices[17]);
        assert_eq!(slab.insert(99), indices[17]);
        assert_eq!((*slab.get(17), *slab.get(9_999)), (99, 9_999));
    }
}
