//! The contents of a device with a volatile write cache.
//!
//! A write is visible at once, and the store remembers the old contents until a flush covers it.
//! As on real disks, a flush covers only the writes that had completed when it arrived.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Instant;

use serde::Serialize;

/// The unit that a power cut keeps or loses as a whole, in bytes.
const SECTOR: usize = 512;
/// The unit in which memory is allocated, in bytes.
const PAGE: usize = 4096;
static ZEROS: [u8; PAGE] = [0; PAGE];

/// [`PAGE`] bytes. A page of zeros is `None`.
type Page = Option<Box<[u8]>>;

/// The part of an unflushed write that falls into one page.
struct Unflushed {
    completes: Instant,
    page: usize,
    bytes: Range<usize>,
    before: Page,
}

/// The effect of a power cut. A sector counts once for each unflushed write to it.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Loss {
    pub unflushed_sectors: u64,
    pub lost_sectors: u64,
}

/// The sectors of a device. Accesses beyond its size panic.
pub struct Store {
    pages: Vec<Page>,
    /// In the order of arrival.
    unflushed: Vec<Unflushed>,
}

impl Store {
    /// Creates a store of `size` bytes of zeros.
    pub fn new(size: u64) -> Store {
        Store { pages: vec![None; (size as usize).div_ceil(PAGE)], unflushed: Vec::new() }
    }

    pub fn read(&self, offset: u64, len: usize) -> Vec<u8> {
        let mut data = Vec::with_capacity(len);
        for (page, bytes) in split(offset, len) {
            data.extend_from_slice(&contents(&self.pages[page])[bytes]);
        }
        data
    }

    /// Stores a write that the device will acknowledge at the time `completes`.
    pub fn write(&mut self, offset: u64, mut data: &[u8], completes: Instant) {
        for (page, bytes) in split(offset, data.len()) {
            let (part, rest) = data.split_at(bytes.len());
            data = rest;
            let after = patched(&self.pages[page], bytes.clone(), part);
            let before = std::mem::replace(&mut self.pages[page], after);
            self.unflushed.push(Unflushed { completes, page, bytes, before });
        }
    }

    /// Like a write of `len` zeros. The memory of whole pages is freed at the next flush.
    pub fn discard(&mut self, offset: u64, len: usize, completes: Instant) {
        for (page, bytes) in split(offset, len) {
            if self.pages[page].is_some() {
                self.write((page * PAGE + bytes.start) as u64, &ZEROS[bytes], completes);
            }
        }
    }

    /// Makes the writes durable that have completed by `now`.
    pub fn flush(&mut self, now: Instant) {
        self.unflushed.retain(|write| now < write.completes);
    }

    /// Undoes each unflushed write to a sector for which `is_lost` returns true. A sector ends up
    /// with the newest write that is not lost.
    pub fn cut(&mut self, mut is_lost: impl FnMut() -> bool) -> Loss {
        let mut loss = Loss::default();
        let mut kept = HashSet::new();
        for Unflushed { page, bytes, before, .. } in self.unflushed.drain(..).rev() {
            for sector in bytes.start / SECTOR..bytes.end.div_ceil(SECTOR) {
                loss.unflushed_sectors += 1;
                if kept.contains(&(page, sector)) || !is_lost() {
                    kept.insert((page, sector));
                    continue;
                }
                loss.lost_sectors += 1;
                let bytes = sector * SECTOR..(sector + 1) * SECTOR;
                let old = &contents(&before)[bytes.clone()];
                self.pages[page] = patched(&self.pages[page], bytes, old);
            }
        }
        loss
    }
}

/// Returns whether all bytes are zero.
pub fn is_zero(data: &[u8]) -> bool {
    data.chunks(PAGE).all(|chunk| chunk == &ZEROS[..chunk.len()])
}

fn contents(page: &Page) -> &[u8] {
    page.as_deref().unwrap_or(&ZEROS)
}

/// Returns a copy of `page` in which `data` replaces the range `bytes`.
fn patched(page: &Page, bytes: Range<usize>, data: &[u8]) -> Page {
    if bytes.len() == PAGE {
        return (!is_zero(data)).then(|| data.into());
    }
    let mut copy: Box<[u8]> = contents(page).into();
    copy[bytes].copy_from_slice(data);
    Some(copy)
}

/// Splits an access into the index of each page and the range of bytes within that page.
fn split(offset: u64, len: usize) -> impl Iterator<Item = (usize, Range<usize>)> {
    let (start, end) = (offset as usize, offset as usize + len);
    (start / PAGE..end.div_ceil(PAGE)).map(move |page| {
        let base = page * PAGE;
        (page, start.saturating_sub(base)..(end - base).min(PAGE))
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The first byte of each of the first `count` sectors.
    fn sectors(store: &Store, count: usize) -> Vec<u8> {
        store.read(0, count * SECTOR).into_iter().step_by(SECTOR).collect()
    }

    #[test]
    fn a_write_across_pages_is_read_back_between_zeros() {
        let mut store = Store::new(1 << 20);
        store.write(4000, &[7; 5000], Instant::now());
        assert_eq!(store.read(3999, 5002), [&[0][..], &[7; 5000], &[0]].concat());
    }

    #[test]
    fn a_discard_frees_whole_pages_and_zeroes_the_parts_of_others() {
        let mut store = Store::new(1 << 20);
        store.write(0, &[7; 2 * PAGE], Instant::now());
        store.discard(512, 4 * PAGE, Instant::now());
        assert_eq!(sectors(&store, 3), [7, 0, 0]);
        assert_eq!(store.pages.iter().flatten().count(), 1);
    }

    #[test]
    fn a_flush_covers_only_the_writes_that_have_completed() {
        let (mut store, now) = (Store::new(1 << 20), Instant::now());
        store.write(0, &[1; SECTOR], now + Duration::from_millis(1));
        store.write(512, &[2; SECTOR], now);
        store.flush(now);
        store.write(1024, &[3; SECTOR], now);
        assert_eq!(store.cut(|| true), Loss { unflushed_sectors: 2, lost_sectors: 2 });
        assert_eq!(sectors(&store, 3), [0, 2, 0]);
    }

    #[test]
    fn each_sector_keeps_its_newest_write_that_is_not_lost() {
        let (mut store, now) = (Store::new(1 << 20), Instant::now());
        store.write(0, &[1; 3 * SECTOR], now);
        store.flush(now);
        store.write(0, &[2; 3 * SECTOR], now);
        store.write(0, &[3; 3 * SECTOR], now);
        let mut is_lost = [false, true, true, false, true].into_iter();
        store.cut(|| is_lost.next().unwrap());
        assert_eq!(sectors(&store, 3), [3, 2, 1]);
    }
}
