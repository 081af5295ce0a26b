//! Finds the timeline and the zxid that a user's time or zxid means.

use oxkeeper_proto::Zxid;

use crate::manifest::Range;
use crate::read::Reader;
use crate::{Catalog, Error, Manifest, Store};

/// A point in a history, as a user names it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Until {
    /// After the last transaction.
    #[default]
    End,
    /// After the transaction with this zxid.
    Zxid(Zxid),
    /// Before the first transaction that is later than this time, in ms since 1970.
    Time(i64),
}

/// A state that the backup holds.
#[derive(Clone, Copy, Debug)]
pub struct Point<'a> {
    /// The timeline.
    pub manifest: &'a Manifest,
    /// The range.
    pub range: &'a Range,
    /// The state is the one after all transactions up to this zxid.
    pub zxid: Zxid,
}

/// The first or last point of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bound {
    /// The timeline's number.
    pub timeline: u32,
    /// The time, in ms since 1970.
    pub time_ms: i64,
    /// The zxid.
    pub zxid: Zxid,
}

/// Why no point was selected.
#[derive(Clone, Debug)]
pub enum Refusal {
    /// The backup has no restorable point.
    Empty,
    /// There is no timeline with the requested number.
    NoTimeline(u32),
    /// These timelines all fit, and the user must choose one.
    Ambiguous(Vec<u32>),
    /// The backup does not hold the point.
    Outside {
        /// The nearest earlier point that it holds.
        before: Option<Bound>,
        /// The nearest later one.
        after: Option<Bound>,
    },
    /// The backup could not be read.
    Failed(Error),
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        Refusal::Failed(error)
    }
}

impl Catalog {
    /// The timelines that a command considers: the one that the user has named, or all that have a
    /// restorable point. An unreadable timeline is an error, because it may be the right one.
    pub fn candidates(&self, timeline: Option<u32>) -> Result<Vec<&Manifest>, Refusal> {
        let is_wanted = |number: u32| timeline.is_none_or(|wanted| wanted == number);
        if let Some((_, error)) = self.unreadable.iter().find(|(number, _)| is_wanted(*number)) {
            return Err(error.clone().into());
        }
        if let Some(number) = timeline.filter(|number| self.timeline(*number).is_none()) {
            return Err(Refusal::NoTimeline(number));
        }
        let fits = |it: &&Manifest| is_wanted(it.timeline) && it.restorable().next().is_some();
        let found: Vec<_> = self.timelines.iter().filter(fits).collect();
        if found.is_empty() { Err(Refusal::Empty) } else { Ok(found) }
    }

    /// Finds the point that `until` names, in `timeline` or in the only one that fits.
    ///
    /// Without a number, [`Until::End`] means the newest timeline only if that continues all the
    /// others, as after a restore. An ensemble that has started empty after the loss of its disks
    /// must not hide the backup of the lost data.
    pub fn select(
        &self,
        store: &dyn Store,
        timeline: Option<u32>,
        until: Until,
    ) -> Result<Point<'_>, Refusal> {
        let candidates = self.candidates(timeline)?;
        let mut found = Vec::new();
        for manifest in &candidates {
            for range in manifest.restorable().rev() {
                if let Some(zxid) = locate(store, manifest, range, until)? {
                    found.push(Point { manifest, range, zxid });
                    break;
                }
            }
        }
        match &found[..] {
            [] => Err(outside(&candidates, until)),
            [only] => Ok(*only),
            [older @ .., newest]
                if until == Until::End && older.iter().all(|it| continues(newest.manifest, it)) =>
            {
                Ok(*newest)
            }
            _ => Err(Refusal::Ambiguous(found.iter().map(|it| it.manifest.timeline).collect())),
        }
    }
}

/// Whether `manifest` began with data, after `end` and in a later epoch.
fn continues(manifest: &Manifest, end: &Point<'_>) -> bool {
    manifest.ensemble.as_ref().is_none_or(|ensemble| !ensemble.founded)
        && manifest.restorable().next().is_some_and(|first| {
            end.zxid.epoch() < first.first().zxid.epoch()
                && end.range.to_ms() <= first.first().taken_ms
        })
}

/// The zxid that `until` names in `range`, if the range holds that state.
fn locate(
    store: &dyn Store,
    manifest: &Manifest,
    range: &Range,
    until: Until,
) -> Result<Option<Zxid>, Error> {
    let (first, reader) = (range.first(), Reader::new(store, manifest));
    Ok(match until {
        Until::End => Some(range.end.through),
        Until::Zxid(zxid) if zxid < first.exact_from || range.end.through < zxid => None,
        Until::Zxid(zxid) => {
            // Counter 0 is the state in which an epoch began.
            let exists = zxid.counter() == 0
                || range.snapshots.iter().any(|snapshot| snapshot.zxid == zxid)
                || reader
                    .neighbors(range, |header| zxid.0 < header.zxid, |log| zxid <= log.last)?
                    .0
                    == Some(zxid);
            exists.then_some(zxid)
        }
        Until::Time(time_ms) if range.to_ms() < time_ms => None,
        Until::Time(time_ms) => {
            let is_later = |log: &crate::manifest::Segment| time_ms < log.latest_ms;
            let (before, next) = reader.neighbors(range, |it| time_ms < it.time_ms, is_later)?;
            // The state lasts until the next transaction, which may be in a later epoch.
            let zxid = next.map_or(range.end.through, |next| Zxid(next.0 - 1));
            let has_begun = range.from_ms() <= time_ms || before.is_some_and(|it| first.zxid < it);
            (first.exact_from <= zxid && has_begun).then_some(zxid)
        }
    })
}

fn outside(timelines: &[&Manifest], until: Until) -> Refusal {
    let ends = timelines.iter().flat_map(|manifest| {
        let bound = |time_ms, zxid| Bound { timeline: manifest.timeline, time_ms, zxid };
        manifest.restorable().flat_map(move |range| {
            let first = range.first().exact_from;
            [bound(range.from_ms(), first), bound(range.to_ms(), range.end.last.max(first))]
        })
    });
    let bounds: Vec<Bound> = ends.collect();
    let distance = |bound: &Bound| match until {
        Until::Zxid(zxid) => i128::from(bound.zxid.0) - i128::from(zxid.0),
        Until::Time(time_ms) => i128::from(bound.time_ms) - i128::from(time_ms),
        Until::End => -1,
    };
    Refusal::Outside {
        before: bounds.iter().copied().filter(|bound| distance(bound) < 0).max_by_key(distance),
        after: bounds.iter().copied().filter(|bound| distance(bound) >= 0).min_by_key(distance),
    }
}
