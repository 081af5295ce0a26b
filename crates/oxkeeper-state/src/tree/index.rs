//! (parent, name) to slab index: one open-addressing table, in segments.
//!
//! A segment doubles alone, so no insert rehashes more than a thousandth of the tree. The segments'
//! shares of the hash range grow geometrically from one to two: their doublings are spread evenly
//! over the growth of the tree, and the memory per node hardly depends on the number of nodes. A
//! small tree has one segment, which stays in a processor's cache.

use std::hash::{BuildHasher, Hasher};
use std::iter::Zip;
use std::num::NonZero;
use std::ops::Range;
use std::vec::IntoIter;

use foldhash::quality::FixedState;
use smallvec::SmallVec;

use super::segment::Segment;

const SEGMENTS: usize = 1024;
/// The number of entries at which the single segment of a small tree is split.
const SMALL: usize = 5120;

/// The hash table. It stores only slab indices, so the caller compares the keys.
#[derive(Debug)]
pub(super) struct Index {
    hasher: FixedState,
    /// One, or [`SEGMENTS`].
    segments: Vec<Segment>,
    /// The hash of each slab index during startup, and empty afterwards. With these, a segment can
    /// grow and rule out other keys without reading the nodes.
    hashes: Vec<KeyHash>,
    /// While a snapshot is loaded, the number of slab indices that are already in the table.
    ///
    /// The others are deferred until a lookup needs them, and are then inserted segment by segment.
    /// That is fast because a segment fits into the CPU cache, and is resized only once.
    loaded: Option<usize>,
}

/// Minimum number of deferred inserts for which sorting by segment and using threads pays off.
const MANY: usize = 16 * SEGMENTS;

/// Hash of a (parent, name).
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyHash(u64);

impl KeyHash {
    fn within_segment(self) -> u32 {
        self.0 as u32
    }
}

impl Index {
    /// Bytes taken.
    pub(super) fn memory(&self) -> usize {
        self.segments.iter().map(Segment::memory).sum()
    }

    /// `seed` decides where entries lie, and never what is found: an attacker who does not know it
    /// cannot make names collide.
    pub(super) fn new(seed: u64) -> Self {
        Index {
            hasher: FixedState::with_seed(seed),
            segments: vec![Segment::default()],
            hashes: Vec::new(),
            loaded: None,
        }
    }

    /// Begins the load of a snapshot, which uses 12 more bytes for each node to insert faster. Only
    /// [`Index::insert_loading`] may insert during the load.
    pub(super) fn begin_load(&mut self, slots: u32) {
        // The root is not in the table.
        assert_eq!(slots, 1, "a load starts with the root alone");
        self.hashes.push(KeyHash(0));
        self.loaded = Some(1);
    }

    /// Adds the index of a new node, which is found after the next [`Index::flush`].
    pub(super) fn insert_loading(&mut self, hash: KeyHash, index: u32) {
        assert!(self.loaded.is_some(), "a load has begun");
        assert_eq!(self.hashes.len(), index as usize, "a load fills slots in order");
        self.hashes.push(hash);
    }

    /// Inserts the deferred indices into the table. The error is an index with a duplicate key.
    pub(super) fn flush(&mut self, same: impl Fn(u32, u32) -> bool + Sync) -> Result<(), u32> {
        let Some(loaded) = &mut self.loaded else { return Ok(()) };
        let new = std::mem::replace(loaded, self.hashes.len()) as u32..self.hashes.len() as u32;
        if self.segments.len() == 1 && SMALL < self.hashes.len() {
            self.split(|_, _| unreachable!("a load knows all hashes"));
        }
        let twice = if new.len() < MANY {
            new.filter_map(|index| {
                let segment = self.segment(self.hashes[index as usize]);
                fill(&mut self.segments[segment], &self.hashes, &[index], &same)
            })
            .reduce(|first, _| first)
        } else {
            self.flush_many(new, &same)
        };
        twice.map_or(Ok(()), Err)
    }

    /// Inserts the indices `new` on all processors, each of which fills some of the segments.
    /// Returns an index with a duplicate key, if there is one.
    #[allow(
        clippy::disallowed_methods,
        reason = "forked and joined: the outcome is that of one thread"
    )]
    fn flush_many(
        &mut self,
        new: Range<u32>,
        same: &(impl Fn(u32, u32) -> bool + Sync),
    ) -> Option<u32> {
        let (order, ends) = self.by_segment(new);
        let (hashes, mut rest) = (&self.hashes[..], &order[..]);
        let mut parts = Vec::with_capacity(SEGMENTS);
        for (segment, end) in self.segments.iter_mut().zip(ends) {
            let waiting;
            (waiting, rest) = rest.split_at(end - (order.len() - rest.len()));
            parts.push((segment, waiting));
        }
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
        std::thread::scope(|scope| {
            let fill_all = |some: &mut [(&mut Segment, &[u32])]| {
                let twice = some.iter_mut().map(|(segment, new)| fill(segment, hashes, new, same));
                twice.reduce(Option::or).flatten()
            };
            let chunks = parts.chunks_mut(SEGMENTS.div_ceil(threads));
            let running: Vec<_> = chunks.map(|some| scope.spawn(move || fill_all(some))).collect();
            let results = running.into_iter().map(|thread| match thread.join() {
                Ok(twice) => twice,
                Err(panic) => std::panic::resume_unwind(panic),
            });
            results.reduce(Option::or).flatten()
        })
    }

    /// Returns the indices `new` sorted by segment, and the end offset of each segment in that
    /// list.
    fn by_segment(&self, new: Range<u32>) -> (Vec<u32>, Vec<usize>) {
        let mut places = vec![0; SEGMENTS];
        for index in new.clone() {
            places[self.segment(self.hashes[index as usize])] += 1;
        }
        let mut next = 0;
        for place in &mut places {
            next += std::mem::replace(place, next);
        }
        let mut order = vec![0; new.len()];
        for index in new {
            let place = &mut places[self.segment(self.hashes[index as usize])];
            order[*place] = index;
            *place += 1;
        }
        (order, places)
    }

    /// From here on, [`Index::insert`] is used; the hashes stay until [`Index::end_start`].
    pub(super) fn end_load(&mut self) {
        let loaded = self.loaded.take();
        assert_eq!(loaded, Some(self.hashes.len()), "a load is flushed before it ends");
    }

    /// Frees the hashes, which are kept only during startup.
    pub(super) fn end_start(&mut self) {
        self.hashes = Vec::new();
    }

    pub(super) fn hash(&self, parent: u32, name: &[u8]) -> KeyHash {
        hash(&self.hasher, parent, name)
    }

    fn segment(&self, hash: KeyHash) -> usize {
        // For x from 0 to 1, in 24 bits: x + x (1 - x) / 3, which is nearly log2(1 + x).
        let x = hash.0 >> 40;
        let bent = x + ((x * ((1 << 24) - x)) >> 24) / 3;
        ((bent * self.segments.len() as u64) >> 24) as usize
    }

    #[inline]
    pub(super) fn find(&self, hash: KeyHash, is: impl Fn(u32) -> bool) -> Option<u32> {
        self.segments[self.segment(hash)].find(hash.within_segment(), is)
    }

    /// Prefetches the buckets that [`Index::find`] will read first. The second loop is so short
    /// that many of its cache misses overlap.
    pub(super) fn touch(&self, hashes: &[KeyHash]) {
        let starts = hashes
            .iter()
            .filter_map(|hash| self.segments[self.segment(*hash)].start(hash.within_segment()));
        let starts: SmallVec<&u32, 64> = starts.collect();
        std::hint::black_box(starts.iter().fold(0, |all, word| all ^ **word));
    }

    /// Returns the index that [`Index::find`] will most likely find, without reading the node.
    pub(super) fn guess(&self, hash: KeyHash) -> Option<u32> {
        self.find(hash, |_| true)
    }

    /// Adds an index that is not in the table; `hashes` gives the hashes of many indices that are
    /// in it.
    pub(super) fn insert(
        &mut self,
        hash: KeyHash,
        index: u32,
        hashes: impl Fn(&Self, &[u32]) -> Vec<KeyHash>,
    ) {
        assert!(self.loaded.is_none(), "during a load, other inserts are used");
        if !self.hashes.is_empty() {
            let slots = self.hashes.len().max(index as usize + 1);
            self.hashes.resize(slots, hash);
            self.hashes[index as usize] = hash;
        }
        if self.segments.len() == 1 && SMALL <= self.segments[0].len() {
            self.split(&hashes);
        }
        let segment = self.segment(hash);
        if self.segments[segment].room() == 0 {
            let mut larger = Segment::with_capacity((2 * self.segments[segment].len()).max(1));
            for (hash, index) in self.take(segment, hashes) {
                larger.insert(hash.within_segment(), index);
            }
            self.segments[segment] = larger;
        }
        self.segments[segment].insert(hash.within_segment(), index);
    }

    /// Empties a segment, and returns its entries with their hashes. All hashes are computed first,
    /// so that the cache misses for their znodes overlap.
    fn take(
        &mut self,
        segment: usize,
        hashes: impl Fn(&Self, &[u32]) -> Vec<KeyHash>,
    ) -> Zip<IntoIter<KeyHash>, IntoIter<u32>> {
        let indices = std::mem::take(&mut self.segments[segment]).indices();
        let hashes = match &self.hashes[..] {
            [] => hashes(self, &indices),
            known => indices.iter().map(|index| known[*index as usize]).collect(),
        };
        hashes.into_iter().zip(indices)
    }

    /// Splits the single segment of a small tree into `SEGMENTS` segments.
    fn split(&mut self, hashes: impl Fn(&Self, &[u32]) -> Vec<KeyHash>) {
        let entries = self.take(0, hashes);
        self.segments.resize_with(SEGMENTS, Segment::default);
        let mut lens = [0; SEGMENTS];
        entries.clone().for_each(|(hash, _)| lens[self.segment(hash)] += 1);
        self.segments = lens.into_iter().map(Segment::with_capacity).collect();
        for (hash, index) in entries {
            let segment = self.segment(hash);
            self.segments[segment].insert(hash.within_segment(), index);
        }
    }

    pub(super) fn remove(&mut self, hash: KeyHash, index: u32) {
        let segment = self.segment(hash);
        self.segments[segment].remove(hash.within_segment(), index);
    }
}

/// Adds the indices `new` to a segment, which is resized at most once. Returns an index with a
/// duplicate key, if there is one.
fn fill(
    segment: &mut Segment,
    hashes: &[KeyHash],
    new: &[u32],
    same: impl Fn(u32, u32) -> bool,
) -> Option<u32> {
    let within = |index: u32| hashes[index as usize].within_segment();
    // The hashes are fetched in a separate pass, so that the cache misses overlap.
    let hashed =
        |indices: &[u32]| -> Vec<_> { indices.iter().map(|it| (within(*it), *it)).collect() };
    if segment.room() < new.len() {
        let old = std::mem::take(segment).indices();
        // Add a random spare capacity of up to a quarter, so that the segments do not all fill up
        // at the same time.
        let spare = within(new[0]) as usize % (new.len() / 4 + 1);
        *segment = Segment::with_capacity(old.len() + old.len().max(new.len() + spare));
        hashed(&old).into_iter().for_each(|(hash, index)| segment.insert(hash, index));
    }
    let mut twice = None;
    for (hash, index) in hashed(new) {
        twice = twice.or(segment.find(hash, |other| within(other) == hash && same(other, index)));
        segment.insert(hash, index);
    }
    twice
}

#[inline]
fn hash(hasher: &FixedState, parent: u32, name: &[u8]) -> KeyHash {
    let mut hasher = hasher.build_hasher();
    hasher.write_u32(parent);
    hasher.write(name);
    KeyHash(hasher.finish())
}
