//! Remembers where some recent records are, so that a TRUNC need not read a whole log.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;

use crate::set_aside::Place;

/// The minimum distance in bytes between two remembered records of one log.
const SPACING: u64 = 256 << 10;
/// Maximum number of remembered records. They span more than any queue of uncommitted proposals.
const MAX_PLACES: usize = 4096;

/// Records that this process has written, oldest first.
#[derive(Debug, Default)]
pub(crate) struct LogPlaces(VecDeque<(Zxid, Place)>);

impl LogPlaces {
    /// Notes that the record `zxid` is written at `place`.
    pub fn note(&mut self, zxid: Zxid, place: Place) {
        let is_near = |last: &Place| last.log == place.log && place.offset < last.offset + SPACING;
        if self.0.back().is_some_and(|(_, last)| is_near(last)) {
            return;
        }
        if self.0.len() == MAX_PLACES {
            self.0.pop_front();
        }
        self.0.push_back((zxid, place));
    }

    /// Returns the place of a record at or shortly before `zxid`.
    pub fn near(&self, zxid: Zxid) -> Option<Place> {
        self.0.iter().rfind(|(at, _)| *at <= zxid).map(|(_, place)| *place)
    }

    /// Forgets the records after `zxid`.
    pub fn truncate(&mut self, zxid: Zxid) {
        self.0.retain(|(at, _)| *at <= zxid);
    }
}
