//! Decides which state of a range a time means, or that a clock jump leaves this open.
//!
//! A time has an answer if the leader's clock passed it in exactly one state, and was not wrong
//! then as far as is known. Source: `docs/spec/backup-format.md` 7.

use oxkeeper_proto::Zxid;

use super::periods::{self, Period};
use super::{Bound, Found};
use crate::jumps::{Jump, is_clearly_before};
use crate::manifest::Range;
use crate::{Error, Manifest, Store};

/// A clock whose jump is undone within this many ms is taken to have been wrong meanwhile.
const MAX_EXCURSION_MS: i64 = 3_600_000;
/// If a backward jump of more than this many ms matches a pause in the transactions, the pause is
/// taken for the opposite jump. A shorter pause may also be an idle ensemble.
const MAX_IDLE_MS: i64 = 24 * 3_600_000;
/// A transaction that is this many ms later than the reader's clock shows that one clock is wrong.
const MAX_FUTURE_MS: i64 = 30_000;

/// Whether the clock has passed the wanted time in some state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Passed {
    /// It has jumped over the time.
    No,
    /// It may have, or it was wrong then.
    Perhaps,
    Yes,
}

/// A state that the wanted time may mean.
struct Candidate {
    /// Its last transaction, with the last reading of the clock.
    bound: Bound,
    through: Zxid,
    passed: Passed,
    unread: Option<Error>,
}

struct Search<'a> {
    timeline: u32,
    range: &'a Range,
    time_ms: i64,
    now_ms: Option<i64>,
    periods: Vec<Period>,
    /// The numbers of the periods in which the clock was wrong.
    excursions: Vec<std::ops::Range<usize>>,
}

/// Finds the state at `time_ms`. `now_ms` is the reader's clock, if it has one.
pub(super) fn locate(
    store: &dyn Store,
    (manifest, range): (&Manifest, &Range),
    time_ms: i64,
    now_ms: Option<i64>,
) -> Result<Found, Error> {
    let latest_ms = range.logs.iter().map(|log| log.latest_ms).fold(range.to_ms(), i64::max);
    if latest_ms < time_ms && range.clock.jumps.is_empty() {
        return Ok(Found::Nothing);
    }
    let periods = periods::read(store, manifest, range, time_ms);
    let (timeline, excursions) = (manifest.timeline, excursions(&periods));
    Search { timeline, range, time_ms, now_ms, periods, excursions }.decide()
}

/// Finds the runs of periods that begin with a jump and soon end with its reversal.
fn excursions(periods: &[Period]) -> Vec<std::ops::Range<usize>> {
    let jumps: Vec<Jump> = periods.iter().filter_map(|period| period.jump).collect();
    let (mut found, mut start) = (Vec::new(), 0);
    while let Some(first) = jumps.get(start) {
        let (mut error_ms, mut lasted_ms) = (first.by_ms, 0i64);
        let length = jumps[start..].windows(2).position(|pair| {
            lasted_ms = lasted_ms.saturating_add(pair[1].from_ms.saturating_sub(pair[0].to_ms));
            error_ms = error_ms.saturating_add(pair[1].by_ms);
            // The sizes may be estimates, so they need not cancel exactly.
            lasted_ms <= MAX_EXCURSION_MS
                && error_ms.unsigned_abs() <= first.by_ms.unsigned_abs() / 2
        });
        // Jump number n begins period number n + 1.
        found.extend(length.map(|length| start + 1..start + length + 2));
        start += length.map_or(1, |length| length + 2);
    }
    found
}

impl Search<'_> {
    fn decide(&self) -> Result<Found, Error> {
        let range = self.range;
        let candidates: Vec<_> =
            (0..self.periods.len()).filter_map(|number| self.candidate(number)).collect();
        let possible: Vec<_> = candidates.iter().filter(|it| it.passed != Passed::No).collect();
        if let Some(error) = possible.iter().find_map(|it| it.unread.clone()) {
            return Err(error);
        }
        let exact_from = range.first().exact_from;
        let is_within = (range.from_ms()..=range.to_ms()).contains(&self.time_ms);
        Ok(match possible.iter().rfind(|it| it.passed == Passed::Yes) {
            _ if possible.is_empty() && self.time_ms == range.to_ms() => {
                Found::State(range.end.through)
            }
            _ if possible.is_empty() && is_within => Found::Skipped(self.choices(&candidates)),
            _ if possible.iter().all(|it| it.through < exact_from) => Found::Nothing,
            Some(sure) if possible.iter().all(|it| it.bound.zxid == sure.bound.zxid) => {
                Found::State(sure.through.max(exact_from))
            }
            _ => Found::Unclear(self.choices(&candidates)),
        })
    }

    /// Returns the state in which period `number` has the wanted time, if it reaches that time.
    fn candidate(&self, number: usize) -> Option<Candidate> {
        let (range, time_ms, period) = (self.range, self.time_ms, &self.periods[number]);
        // The moment of a jump is unknown, so both clocks count between the readings around it.
        let beside = |jump: Jump, is_reached: bool| {
            let passed = if jump.exact { Passed::Yes } else { Passed::Perhaps };
            is_reached.then_some((jump.after, jump.after, Some(jump.from_ms), passed))
        };
        let (last, through, from_ms, mut passed) =
            match (period.jump, &period.crossing, self.jump_before(number + 1)) {
                (Some(jump), ..) if time_ms < jump.to_ms => {
                    beside(jump, jump.from_ms.saturating_add(jump.by_ms) <= time_ms)?
                }
                (_, Some(it), _) => {
                    (it.last, it.through, it.from_ms, self.passed(number, it.from_ms, it.to_ms))
                }
                (_, None, Some(jump)) => {
                    // The size may be an estimate, but the jump came before its own reversal.
                    let wrong = self.excursions.iter().find(|wrong| wrong.start == number + 1);
                    let reversal = wrong.and_then(|wrong| self.jump_before(wrong.end));
                    let end_ms = reversal.map_or(i64::MAX, |it| it.to_ms);
                    beside(jump, time_ms < jump.to_ms.saturating_sub(jump.by_ms).min(end_ms))?
                }
                (_, None, None) if range.to_ms() < time_ms => return None,
                (_, None, None) => {
                    let end_ms = range.to_ms().saturating_sub(range.clock.uploader_ahead_ms);
                    let passed = match Some(time_ms) <= period.latest_ms.max(Some(end_ms)) {
                        true => self.passed(number, period.latest_ms, end_ms),
                        false => Passed::No,
                    };
                    (range.end.last, range.end.through, period.latest_ms, passed)
                }
            };
        if self.excursions.iter().any(|wrong| wrong.contains(&number)) {
            passed = passed.min(Passed::Perhaps);
        }
        let unread = period.crossing.as_ref().and_then(|it| it.unread.clone());
        let has_begun = range.first().zxid < last || range.began_ms() <= time_ms;
        let bound = self.bound(last, from_ms.unwrap_or(range.began_ms()));
        (has_begun || unread.is_some()).then_some(Candidate { bound, through, passed, unread })
    }

    /// Judges a pause between two readings in period `number`. The pause may be a forward jump that
    /// no uploader has seen, for example during a restart.
    fn passed(&self, number: usize, from_ms: Option<i64>, to_ms: i64) -> Passed {
        let pause = from_ms.unwrap_or(self.range.began_ms())..=to_ms;
        let unexplained = |number: usize| {
            let is_paired = self.excursions.iter().any(|it| (it.start..=it.end).contains(&number));
            self.jump_before(number).filter(|jump| jump.by_ms < 0 && !is_paired)
        };
        let before = unexplained(number).filter(|jump| pause.contains(&jump.from_ms));
        let after = unexplained(number + 1).filter(|jump| pause.contains(&jump.to_ms));
        let length_ms = to_ms.saturating_sub(*pause.start());
        let steps = before.into_iter().chain(after).map(|it| it.from_ms.saturating_sub(it.to_ms));
        let ends_in_future = self.now_ms.is_some_and(|now_ms| {
            self.time_ms <= now_ms && now_ms.saturating_add(MAX_FUTURE_MS) < to_ms
        });
        match steps.filter(|step_ms| !is_clearly_before(length_ms, *step_ms)).max() {
            Some(step_ms) if step_ms > MAX_IDLE_MS => Passed::No,
            None if !ends_in_future => Passed::Yes,
            _ => Passed::Perhaps,
        }
    }

    /// Lists the restorable states that the user may mean: the candidates, and both ends of each
    /// period that began with a jump over the wanted time.
    fn choices(&self, candidates: &[Candidate]) -> Vec<Bound> {
        let range = self.range;
        let before = |number| match self.jump_before(number) {
            Some(jump) => self.bound(jump.after, jump.from_ms),
            None => self.bound(range.end.last, range.latest_ms().unwrap_or(range.to_ms())),
        };
        let mut choices: Vec<_> = candidates.iter().map(|it| it.bound).collect();
        for (number, period) in self.periods.iter().enumerate() {
            let Some(Jump { from_ms, to_ms, .. }) = period.jump else { continue };
            if (from_ms..to_ms).contains(&self.time_ms) {
                choices.extend([before(number), before(number + 1)]);
            }
        }
        if choices.len() < 2 {
            choices.push(before(self.periods.len()));
        }
        choices.iter_mut().for_each(|it| it.zxid = it.zxid.max(range.first().exact_from));
        choices.sort_by_key(|choice| choice.zxid);
        choices.dedup_by_key(|choice| choice.zxid);
        choices
    }

    fn jump_before(&self, number: usize) -> Option<Jump> {
        self.periods.get(number)?.jump
    }

    fn bound(&self, zxid: Zxid, time_ms: i64) -> Bound {
        Bound { timeline: self.timeline, time_ms, zxid }
    }
}
