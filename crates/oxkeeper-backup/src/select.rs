//! Finds the timeline and the zxid that a user's time or zxid means.

mod periods;
mod time;

use oxkeeper_proto::Zxid;

use crate::jumps::is_clearly_before;
use crate::manifest::Range;
use crate::read::Reader;
use crate::restore::EPOCH_MARGIN;
use crate::upload::SINGLE_WRITER;
use crate::{Catalog, Error, Manifest, Store};

/// A timeline that was written less than this long ago is taken to have a running ensemble, in ms.
/// An idle ensemble writes once a minute.
pub const ACTIVE_MS: i64 = 5 * 60_000;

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

/// A point that a refusal offers instead, such as the first or last point of a range.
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
    /// Only a timeline that may be a clone's has the time, and the user may mean the original.
    Fork {
        /// The timeline that has the time.
        timeline: u32,
        /// The earlier timeline, which lacks the time.
        original: u32,
    },
    /// A clock has jumped, so that the time does not identify one state.
    ClockJump {
        /// The timeline's number.
        timeline: u32,
        /// The states that the time may mean, or between which it lies, by ascending zxid.
        choices: Vec<Bound>,
    },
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

/// The result of looking for a point in one range.
enum Found {
    Nothing,
    State(Zxid),
    /// The clock has jumped over the time, near these states.
    Skipped(Vec<Bound>),
    /// The time may mean any of these states.
    Unclear(Vec<Bound>),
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
        self.select_at(store, timeline, until, None)
    }

    /// Like [`Catalog::select`], but also refuses a past time whose next transaction is dated well
    /// after `now_ms`. That reveals a forward jump which happened while no uploader ran.
    pub fn select_at(
        &self,
        store: &dyn Store,
        timeline: Option<u32>,
        until: Until,
        now_ms: Option<i64>,
    ) -> Result<Point<'_>, Refusal> {
        let candidates = self.candidates(timeline)?;
        let mut found = Vec::new();
        for manifest in candidates.iter().copied() {
            match locate(store, manifest, until, now_ms) {
                Err(Refusal::Failed(error)) => return Err(error.into()),
                result => found.extend(result.transpose().map(|point| (manifest, point))),
            }
        }
        match &found[..] {
            [] => Err(outside(&candidates, until)),
            [(only, point)] => match possible_original(&candidates, only, until) {
                Some(original) => Err(Refusal::Fork { timeline: only.timeline, original }),
                None => point.clone(),
            },
            [older @ .., (newest, point)]
                if until == Until::End && older.iter().all(|it| continues(newest, it.0)) =>
            {
                point.clone()
            }
            _ => Err(Refusal::Ambiguous(found.iter().map(|it| it.0.timeline).collect())),
        }
    }
}

/// Whether `manifest` began with data, after the end of `older` and in a later epoch.
fn continues(manifest: &Manifest, older: &Manifest) -> bool {
    let ranges = manifest.restorable().next().zip(older.restorable().next_back());
    manifest.ensemble.as_ref().is_none_or(|ensemble| !ensemble.founded)
        && !may_be_clone(manifest, older)
        && ranges.is_some_and(|(first, last)| {
            last.end.through.epoch() < first.first().zxid.epoch()
                && last.to_ms() <= first.first().taken_ms
        })
}

/// Returns whether `fork` may have been written from a copy of the disks of `older`, rather than by
/// servers that have replaced those of `older`.
pub fn may_be_clone(fork: &Manifest, older: &Manifest) -> bool {
    if !is_fork(fork, older) {
        return false;
    }
    let restored_epoch = older.highest_zxid().epoch().saturating_add(EPOCH_MARGIN);
    let is_restored = fork.snapshots().next().is_some_and(|it| restored_epoch <= it.zxid.epoch());
    let has_ended = older.written_ms.saturating_add(ACTIVE_MS) < fork.written_ms;
    !(is_restored || is_same_site(fork, older) && has_ended)
}

fn is_fork(newer: &Manifest, older: &Manifest) -> bool {
    newer.origin.as_ref().is_some_and(|origin| origin.forked_from == Some(older.timeline))
}

/// Whether two timelines were last written from one directory, or by ensembles with a common member.
fn is_same_site(one: &Manifest, other: &Manifest) -> bool {
    one.origin.as_ref().zip(other.origin.as_ref()).is_some_and(|(one, other)| {
        one.site.directory == other.site.directory
            || one.site.members.iter().any(|member| other.site.members.contains(member))
    })
}

/// Returns an earlier timeline that the user may mean, although only `found` has the time in
/// `until`. That is any whose servers are not known to have gone on with `found`: a restore on other
/// servers looks the same whether it has replaced the original or made a copy of it.
fn possible_original(timelines: &[&Manifest], found: &Manifest, until: Until) -> Option<u32> {
    let Until::Time(_) = until else { return None };
    let is_replaced = |older: &Manifest| {
        is_same_site(found, older)
            && (continues(found, older) || is_fork(found, older) && !may_be_clone(found, older))
    };
    let older = timelines.iter().filter(|it| it.timeline < found.timeline);
    let mut uploaded = older.filter(|it| it.writer != SINGLE_WRITER);
    uploaded.rfind(|older| !is_replaced(older)).map(|older| older.timeline)
}

/// The point that `until` names in a timeline, if the timeline holds that state.
fn locate<'a>(
    store: &dyn Store,
    manifest: &'a Manifest,
    until: Until,
    now_ms: Option<i64>,
) -> Result<Option<Point<'a>>, Refusal> {
    let timeline = manifest.timeline;
    let mut result: Result<Option<Point<'a>>, Refusal> = Ok(None);
    for range in manifest.restorable().rev() {
        let point = |zxid| Point { manifest, range, zxid };
        let time_ms = match until {
            Until::End => return Ok(Some(point(range.end.through))),
            Until::Zxid(zxid) if holds(store, point(zxid))? => return Ok(Some(point(zxid))),
            Until::Zxid(_) => continue,
            Until::Time(time_ms) => time_ms,
        };
        // An earlier range has another state for the same time only if the clock was set back.
        let later = result.as_ref().ok().copied().flatten();
        if later.is_some_and(|it| {
            it.range.id == range.id || !is_clearly_before(it.range.from_ms(), range.to_ms())
        }) {
            continue;
        }
        let bound = |it: Point<'_>| Bound { timeline, time_ms, zxid: it.zxid };
        match (time::locate(store, (manifest, range), time_ms, now_ms)?, later) {
            (Found::Nothing, _) | (Found::Skipped(_), Some(_)) => {}
            (Found::Skipped(choices), None) => {
                result = Err(Refusal::ClockJump { timeline, choices })
            }
            (Found::State(zxid), None) => result = Ok(Some(point(zxid))),
            (Found::State(zxid), Some(later)) => {
                let choices = vec![bound(point(zxid)), bound(later)];
                return Err(Refusal::ClockJump { timeline, choices });
            }
            (Found::Unclear(mut choices), _) => {
                choices.extend(later.map(bound));
                return Err(Refusal::ClockJump { timeline, choices });
            }
        }
    }
    result
}

/// Returns whether the range of `point` has a state with its zxid.
fn holds(store: &dyn Store, point: Point<'_>) -> Result<bool, Error> {
    let Point { manifest, range, zxid } = point;
    if zxid < range.first().exact_from || range.end.through < zxid {
        return Ok(false);
    }
    // Counter 0 is the state in which an epoch began.
    if zxid.counter() == 0 || range.snapshots.iter().any(|snapshot| snapshot.zxid == zxid) {
        return Ok(true);
    }
    let reader = Reader::new(store, manifest);
    let (before, _) = reader.neighbors(range, |it| zxid.0 < it.zxid, |log| zxid <= log.last)?;
    Ok(before == Some(zxid))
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
