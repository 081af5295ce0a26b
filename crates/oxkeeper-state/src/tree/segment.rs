//! One segment of the index: a hash table from 32-bit hashes to slab indices, in which each bucket
//! is one cache line.
//!
//! A library's hash table stores tags and values apart, and offers no prefetching. In a large tree,
//! a lookup then costs two cache misses in sequence. Here it costs one, and those of many lookups
//! can overlap ([`Segment::start`]).
//!
//! An insert that finds its bucket full increments an overflow count there and tries the next
//! bucket, so removals need no tombstones.
//! Source: Amble and Knuth, "Ordered hash tables" (1974); the counts are those of Folly's F14.

const PLACES: usize = 12;
/// Maximum average number of entries in a bucket. With ten, a search for a missing key reads seven
/// buckets in a tree whose znodes are often created and deleted.
const FULL: usize = 9;
/// The tag of an unused position in a bucket.
const FREE: u8 = 0;

#[derive(Clone, Copy, Debug, Default)]
#[repr(C, align(64))]
struct Bucket {
    tags: [u8; PLACES],
    /// The numbers of entries that overflowed from this bucket, by their [`class`]. If znodes are
    /// often created and deleted, nearly every bucket has some, so a single count would end no
    /// search. A count that reaches its maximum stays there.
    passed: [u8; 4],
    indices: [u32; PLACES],
}

impl Bucket {
    /// Returns the positions that have `tag`. All tags of the bucket are compared at once.
    #[inline]
    fn places(&self, tag: u8) -> impl Iterator<Item = usize> + use<> {
        const ONES: u128 = (u128::MAX / 0xff) >> (8 * (16 - PLACES));
        const LOW: u128 = ONES * 0x7f;
        let mut tags = [0; 16];
        tags[..PLACES].copy_from_slice(&self.tags);
        let differences = u128::from_le_bytes(tags) ^ (ONES * u128::from(tag));
        // The top bit of each byte that is zero.
        let mut equal = !(((differences & LOW) + LOW) | differences) & (ONES << 7);
        std::iter::from_fn(move || {
            let place = (equal != 0).then(|| equal.trailing_zeros() as usize / 8)?;
            equal &= equal - 1;
            Some(place)
        })
    }
}

/// The low bits of a hash; the high ones choose the bucket.
fn tag(hash: u32) -> u8 {
    (hash as u8).max(FREE + 1)
}

/// Selects the overflow count for `hash`, from the bits above the tag.
fn class(hash: u32) -> usize {
    (hash >> 8) as usize % 4
}

/// A hash table of fixed capacity. To grow it, the caller, which knows the hashes, builds a larger
/// one.
#[derive(Debug, Default)]
pub(super) struct Segment {
    buckets: Box<[Bucket]>,
    len: usize,
}

impl Segment {
    pub(super) fn with_capacity(entries: usize) -> Segment {
        Segment { buckets: vec![Bucket::default(); entries.div_ceil(FULL)].into(), len: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The number of entries that can still be inserted.
    pub(super) fn room(&self) -> usize {
        self.buckets.len() * FULL - self.len
    }

    /// Bytes taken.
    pub(super) fn memory(&self) -> usize {
        size_of_val(&*self.buckets)
    }

    /// All entries.
    pub(super) fn indices(&self) -> Vec<u32> {
        let mut all = Vec::with_capacity(self.len);
        for Bucket { tags, indices, .. } in &self.buckets {
            all.extend(tags.iter().zip(indices).filter(|(tag, _)| **tag != FREE).map(|(_, it)| it));
        }
        all
    }

    /// Returns the probe sequence of `hash`: all buckets, in the order in which they are tried.
    #[inline]
    fn way(&self, hash: u32) -> impl Iterator<Item = usize> + use<> {
        let len = self.buckets.len();
        let first = ((u64::from(hash) * len as u64) >> 32) as usize;
        (first..first + len).map(move |at| if at < len { at } else { at - len })
    }

    /// Returns a word of the first bucket for `hash`. Reading it loads that bucket into the CPU
    /// cache.
    #[inline]
    pub(super) fn start(&self, hash: u32) -> Option<&u32> {
        self.way(hash).next().map(|first| &self.buckets[first].indices[0])
    }

    #[inline]
    pub(super) fn find(&self, hash: u32, is: impl Fn(u32) -> bool) -> Option<u32> {
        for bucket in self.way(hash).map(|at| &self.buckets[at]) {
            let found = bucket.places(tag(hash)).map(|at| bucket.indices[at]).find(|it| is(*it));
            if found.is_some() || bucket.passed[class(hash)] == 0 {
                return found;
            }
        }
        None
    }

    /// Adds an index that is not in the segment. There must be [capacity](Segment::room) left.
    #[inline]
    pub(super) fn insert(&mut self, hash: u32, index: u32) {
        assert!(self.room() > 0, "a full segment is replaced");
        self.len += 1;
        for at in self.way(hash) {
            let bucket = &mut self.buckets[at];
            if let Some(place) = bucket.places(FREE).next() {
                (bucket.tags[place], bucket.indices[place]) = (tag(hash), index);
                return;
            }
            let passed = &mut bucket.passed[class(hash)];
            *passed = passed.saturating_add(1);
        }
    }

    /// Removes an index that was added with this hash.
    pub(super) fn remove(&mut self, hash: u32, index: u32) {
        for at in self.way(hash) {
            let bucket = &mut self.buckets[at];
            if let Some(place) = bucket.places(tag(hash)).find(|at| bucket.indices[*at] == index) {
                bucket.tags[place] = FREE;
                self.len -= 1;
                return;
            }
            match &mut bucket.passed[class(hash)] {
                0 => break,
                &mut u8::MAX => {}
                passed => *passed -= 1,
            }
        }
        panic!("every node is in the index");
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn more_entries_than_a_count_holds_may_come_by() {
        let mut segment = Segment::with_capacity(1000);
        (0..1000).for_each(|n| segment.insert(0, n));
        for n in 0..1000 {
            assert_eq!(segment.find(0, |it| it == n), Some(n));
            segment.remove(0, n);
        }
        assert_eq!(segment.find(0, |_| true), None);
    }

    #[test]
    fn searches_stay_short_in_a_full_segment_where_entries_come_and_go() {
        use std::hash::BuildHasher;
        let hash = |n: u32| foldhash::quality::FixedState::default().hash_one(n) as u32;
        let mut segment = Segment::with_capacity(10_000);
        for n in 0..200_000_u32 {
            if let Some(old) = n.checked_sub(10_000) {
                segment.remove(hash(old), old);
            }
            segment.insert(hash(n), n);
        }
        let read = |hash| {
            1 + segment
                .way(hash)
                .take_while(|at| segment.buckets[*at].passed[class(hash)] > 0)
                .count()
        };
        let buckets: usize = (0..1000).map(hash).map(read).sum();
        assert!(buckets < 5000, "{buckets} for 1000 that are not there");
    }

    #[test]
    fn it_has_what_was_added_and_not_removed_however_bad_the_hashes_are() {
        let hashes: [fn(u32) -> u32; 4] = [|n| n.wrapping_mul(0x9e37_79b9), |n| n, |n| !n, |_| 0];
        for hash in hashes {
            let (mut segment, mut model) = (Segment::with_capacity(90), BTreeSet::new());
            let mut random = 1_u32;
            for _ in 0..20_000 {
                random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                let n = (random >> 16) % 300;
                assert_eq!(segment.find(hash(n), |it| it == n), model.get(&n).copied());
                if model.remove(&n) {
                    segment.remove(hash(n), n);
                } else if segment.room() > 0 {
                    segment.insert(hash(n), n);
                    model.insert(n);
                }
            }
            assert_eq!(BTreeSet::from_iter(segment.indices()), model);
            model.iter().for_each(|n| segment.remove(hash(*n), *n));
            assert_eq!(segment.room(), 90);
            assert!(segment.buckets.iter().all(|bucket| bucket.passed == [0; 4]));
        }
    }
}
