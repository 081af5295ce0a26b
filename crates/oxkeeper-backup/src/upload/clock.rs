//! Compares wall clocks with the uploader's monotonic clock, and records the results in the
//! manifest: the ages of the snapshots, and the jumps of the leader's clock.
//!
//! The *offset* of a wall clock is its reading minus the monotonic time. It changes only in a jump.
//! A transaction is dated between the last complete round and its own upload, which bounds the
//! offset of the leader's clock. Source: `docs/spec/backup-format.md` 7.

use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_proto::{Decode, Zxid};
use oxkeeper_storage::log_file::HEADER;

use crate::Manifest;
use crate::age::Ages;
use crate::jumps::{Jump, Late, LeaderClock, TOLERANCE_MS, Unsteady, is_clearly_before};
use crate::manifest::Range;
use crate::read::split_record;

/// The longest time that a transaction is taken to need from the leader to this member, in ms.
const MAX_LAG_MS: i64 = 30_000;
/// Maximum number of jumps that a range records. It bounds the manifest if a clock keeps jumping.
const MAX_JUMPS: usize = 128;
/// A jump of at least this many ms is reported as a problem.
const REPORTED_JUMP_MS: i64 = 5_000;
/// A jump that is not undone is reported for this long, in ms. The new time is accepted then.
const REPORT_MS: i64 = 10 * 60_000;
/// Readings are limited to this distance from 1970, in ms, so that their sums cannot overflow.
const MAX_TIME_MS: i64 = 1 << 56;

/// The clocks of one uploader.
#[derive(Debug, Default)]
pub(super) struct ClockWatch {
    ages: Ages,
    leader: Option<Leader>,
    /// The transactions that were appended since the last manifest, as the zxid before each one and
    /// its time. Of consecutive transactions with the same time, only the first is listed.
    appended: Vec<(Zxid, i64)>,
    /// The last committed zxid when the first snapshot of a range began, and the monotonic time then.
    range_began: Option<(Zxid, i64)>,
    /// The monotonic time before the current step of the uploader.
    step_ms: i64,
    /// Whether the current step has read the local log.
    has_read_log: bool,
    /// The accepted offset of this machine's clock, and the monotonic time at which it last held.
    accepted: Option<(i64, i64)>,
    /// The offset of this machine's clock at its last reading.
    offset_ms: Option<i64>,
    /// Whether a clock has made a step that the record does not show as [`Unsteady`] yet.
    has_stepped: bool,
    /// The last manifest that was read: its id, its `written_ms`, and the monotonic time of the read.
    observed: Option<(String, i64, i64)>,
}

/// A reading of this machine's clocks.
#[derive(Clone, Copy)]
struct Now {
    mono_ms: i64,
    offset_ms: i64,
}

impl Now {
    fn new(mono_ms: u64, wall_ms: i64) -> Now {
        Now { mono_ms: mono_ms as i64, offset_ms: limited(wall_ms) - mono_ms as i64 }
    }
}

fn limited(time_ms: i64) -> i64 {
    time_ms.clamp(-MAX_TIME_MS, MAX_TIME_MS)
}

/// Returns whether `record` doubts the last state of `range`, or a later one.
fn is_unsteady_at_end(record: &LeaderClock, range: &Range) -> bool {
    record.unsteady.last().is_some_and(|it| range.end.last < it.before)
}

/// The leader's clock in the last range. It describes committed transactions, so it stays true when
/// a manifest cannot be written, or when an older release drops the record.
#[derive(Debug)]
struct Leader {
    /// The ids of the timeline and the range.
    range: (String, u64),
    /// The last transaction that `record` accounts for.
    last: Zxid,
    /// The last transaction at which the leader's clock agreed with this machine's.
    agreed: Zxid,
    record: LeaderClock,
    /// The time of the range's first snapshot. The first transaction is compared with it.
    began_ms: i64,
    /// Whether no transaction had followed that snapshot by then.
    began_complete: bool,
    offset_ms: i64,
    /// Whether the offset is one that this machine's clock has had. Otherwise it is a lower bound.
    is_exact: bool,
    /// Whether a recent transaction has confirmed the offset, which begins as an assumption.
    is_confirmed: bool,
    /// Whether the last jump was also one of this machine's clock.
    is_local: bool,
    /// A monotonic time at which no transaction after `last` was committed.
    complete_ms: Option<i64>,
    /// The monotonic time and the size of the last jump, if it led away from this machine's clock.
    strayed: Option<(i64, i64)>,
}

/// What the times of transactions show about the clocks, from the best case to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    Agreement,
    Inconclusive,
    Step,
}

impl ClockWatch {
    /// Takes a reading of this machine's clocks.
    fn read(&mut self, mono_ms: u64, wall_ms: i64) -> Now {
        let now = Now::new(mono_ms, wall_ms);
        let before_ms = self.offset_ms.replace(now.offset_ms);
        self.has_stepped |= before_ms.is_some_and(|it| (it - now.offset_ms).abs() > TOLERANCE_MS);
        now
    }

    /// Takes a manifest that was just read from the store.
    pub fn observe(&mut self, manifest: &Manifest, mono_ms: u64, wall_ms: i64) {
        let now = self.read(mono_ms, wall_ms);
        self.has_stepped |= is_clearly_before(wall_ms, manifest.written_ms);
        let earlier =
            self.observed.replace((manifest.id.clone(), manifest.written_ms, now.mono_ms));
        // An upload that is dated long before the last read shows that its writer's clock is behind.
        self.has_stepped |= earlier.is_some_and(|(id, written_ms, read_ms)| {
            let is_new = id == manifest.id && written_ms != manifest.written_ms;
            is_new && manifest.written_ms < read_ms + now.offset_ms - MAX_LAG_MS
        });
        self.ages.observe(manifest, mono_ms);
        self.appended.clear();
        if let Some(range) = manifest.ranges.last() {
            let old =
                self.leader.take_if(|it| !it.follows(manifest, range) || it.last < range.end.last);
            self.has_stepped |= is_unsteady_at_end(&range.clock, range)
                || old.is_some_and(|it| is_unsteady_at_end(&it.record, range));
            self.leader.get_or_insert_with(|| Leader::new(manifest, range, now));
        }
    }

    /// Returns the last transaction before the latest jump that is known in any timeline.
    pub fn last_jump(&self) -> Option<Zxid> {
        Some(self.leader.as_ref()?.record.jumps.last()?.after)
    }

    /// Notes that the first snapshot of a range begins now. The transactions after `committed` show
    /// a wrong clock even if none follows the first complete round.
    pub fn begin_range(&mut self, committed: Zxid, mono_ms: u64) {
        self.range_began = Some((committed, mono_ms as i64));
    }

    /// Takes the log file that is about to be added to the last range of `manifest`.
    pub fn append(&mut self, manifest: &Manifest, log: &[u8]) {
        let Some(range) = manifest.ranges.last() else { return };
        let mut previous = range.end.last;
        self.has_read_log = true;
        self.appended.retain(|(after, _)| *after < previous);
        if let Some(leader) = self.leader.as_mut().filter(|it| it.last == previous)
            && log.is_empty()
        {
            leader.complete_ms = Some(self.step_ms);
        }
        let mut rest = log.strip_prefix(&HEADER).unwrap_or_default();
        while let Some((payload, later)) = split_record(rest)
            && let Ok(header) = TxnHeader::from_bytes(payload)
        {
            let time_ms = limited(header.time_ms);
            if self.appended.last().is_none_or(|(_, last_ms)| *last_ms != time_ms) {
                self.appended.push((previous, time_ms));
            }
            (previous, rest) = (Zxid(header.zxid), later);
        }
    }

    /// Updates a manifest just before it is written. The write may fail.
    pub fn stamp(&mut self, manifest: &mut Manifest, mono_ms: u64, wall_ms: i64) {
        let now = self.read(mono_ms, wall_ms);
        self.ages.stamp(manifest, mono_ms);
        let Some(range) = manifest.ranges.last() else { return };
        let old = self.leader.take_if(|it| !it.follows(manifest, range));
        self.has_stepped |= old.is_some_and(|it| is_unsteady_at_end(&it.record, range));
        let leader = self.leader.get_or_insert_with(|| Leader::new(manifest, range, now));
        let Some((range, earlier)) = manifest.ranges.split_last_mut() else { return };
        if leader.is_exact && (leader.offset_ms - now.offset_ms).abs() <= TOLERANCE_MS {
            leader.offset_ms = now.offset_ms;
        }
        let (new, is_idle) = (leader.last..range.end.last, leader.last == range.end.last);
        let mut evidence = std::mem::take(&mut self.has_stepped).then_some(Evidence::Step);
        for (after, time_ms) in std::mem::take(&mut self.appended) {
            if new.contains(&after) {
                if let Some((_, began_ms)) = self.range_began.take_if(|(zxid, _)| *zxid <= after) {
                    leader.complete_ms.get_or_insert(began_ms);
                }
                evidence = evidence.max(Some(leader.note(after, time_ms, now)));
            }
        }
        leader.last = leader.last.max(range.end.last);
        if self.has_read_log && range.recorded.is_some_and(|it| it.zxid == range.end.through) {
            leader.complete_ms = Some(self.step_ms);
            if is_idle && leader.is_local && leader.offset_ms != now.offset_ms {
                // Without writes, no transaction shows that the clock was set again.
                leader.note(leader.last, self.step_ms + now.offset_ms, now);
                evidence = Some(Evidence::Step);
            }
        }
        leader.mark_unsteady(evidence.unwrap_or(Evidence::Inconclusive));
        leader.write(range, now);
        if let Some(before) = earlier.last_mut().filter(|before| before.id != range.id)
            && is_clearly_before(range.first().taken_ms, before.complete_ms)
        {
            // A range that ended while the clock was ahead must not claim the gap after it.
            before.complete_ms = before.first().taken_ms.min(before.complete_ms);
        }
    }

    /// Ends a step of the uploader, and describes a clock jump that needs attention.
    pub fn problem(&mut self, mono_ms: u64, wall_ms: i64) -> Option<String> {
        let now = self.read(mono_ms, wall_ms);
        (self.step_ms, self.has_read_log) = (now.mono_ms, false);
        let is_reported = |(at_ms, by_ms): &(i64, i64)| {
            now.mono_ms < at_ms + REPORT_MS && by_ms.abs() >= REPORTED_JUMP_MS
        };
        let own = self.accepted.map(|(offset_ms, at_ms)| (at_ms, now.offset_ms - offset_ms));
        let (owner, (_, by_ms)) = match own.filter(is_reported) {
            Some(jump) => ("this machine", jump),
            None => {
                self.accepted = Some((now.offset_ms, now.mono_ms));
                ("the leader", self.leader.as_ref()?.strayed.filter(is_reported)?)
            }
        };
        let direction = if by_ms < 0 { "back" } else { "ahead" };
        Some(format!(
            "The clock of {owner} has jumped {direction} by about {} s. The backup loses nothing, \
             but points near the jump must be restored with --zxid. Check the time synchronization",
            (by_ms.abs() + 500) / 1000
        ))
    }
}

impl Leader {
    /// Continues the record of `range`, and assumes that the leader's clock agrees with this one.
    fn new(manifest: &Manifest, range: &Range, now: Now) -> Leader {
        Leader {
            range: (manifest.id.clone(), range.id),
            last: range.end.last,
            agreed: range.end.last,
            record: LeaderClock {
                latest_ms: range.latest_ms().map(limited),
                ..range.clock.clone()
            },
            offset_ms: now.offset_ms,
            began_ms: limited(range.first().taken_ms),
            began_complete: range.complete_ms != 0,
            is_exact: true,
            is_confirmed: false,
            is_local: false,
            complete_ms: None,
            strayed: None,
        }
    }

    fn follows(&self, manifest: &Manifest, range: &Range) -> bool {
        self.range.0 == manifest.id && self.range.1 == range.id
    }

    /// Returns how far the true offset may be above `offset_ms`.
    fn margin_ms(&self) -> i64 {
        if self.is_exact { TOLERANCE_MS } else { MAX_LAG_MS }
    }

    /// Takes a reading of the leader's clock that follows the transaction `after`.
    fn note(&mut self, after: Zxid, time_ms: i64, now: Now) -> Evidence {
        let lowest = time_ms - now.mono_ms;
        let highest = self.complete_ms.map_or(2 * MAX_TIME_MS, |at_ms| time_ms - at_ms);
        let possible = lowest - TOLERANCE_MS..=highest + TOLERANCE_MS;
        let fits_own = possible.contains(&now.offset_ms);
        let went_back = match self.record.latest_ms {
            Some(latest_ms) => is_clearly_before(time_ms, latest_ms),
            None => {
                (self.began_complete || self.complete_ms.is_some())
                    && time_ms + MAX_LAG_MS < self.began_ms
            }
        };
        // A member that lags is an explanation only if its own clock is not a better one.
        let is_steady = possible.contains(&self.offset_ms)
            || !fits_own
                && (lowest - self.margin_ms()..=highest + MAX_LAG_MS).contains(&self.offset_ms);
        let was_confirmed = std::mem::replace(&mut self.is_confirmed, self.complete_ms.is_some());
        let from_ms = self.record.latest_ms.unwrap_or(self.began_ms);
        self.record.latest_ms = self.record.latest_ms.max(Some(time_ms));
        if is_steady && !went_back {
            if is_clearly_before(highest, self.offset_ms) {
                let to_ms = now.mono_ms + self.offset_ms;
                match self
                    .record
                    .late
                    .last_mut()
                    .filter(|it| (it.from_ms..=it.to_ms).contains(&time_ms))
                {
                    Some(late) => late.to_ms = to_ms,
                    None => self.record.late.push(Late { after, from_ms: time_ms, to_ms }),
                }
            }
            let agrees = fits_own && self.is_confirmed;
            return if agrees { Evidence::Agreement } else { Evidence::Inconclusive };
        }
        let offset_ms = if fits_own { now.offset_ms } else { lowest };
        let (by_ms, exact) = (offset_ms - self.offset_ms, self.is_exact && fits_own);
        (self.offset_ms, self.is_exact) = (offset_ms, fits_own);
        // If the two readings are too close for the step, then the earlier offset was wrong.
        let has_room = !is_clearly_before(time_ms - from_ms, by_ms);
        if went_back || has_room && (by_ms > 0 || was_confirmed || exact) {
            let (by_ms, exact) = if has_room { (by_ms, exact) } else { (time_ms - from_ms, false) };
            self.record.jumps.push(Jump { after, from_ms, to_ms: time_ms, by_ms, exact });
            self.record.latest_ms = Some(time_ms);
            self.is_local = exact;
            self.strayed = (!fits_own).then_some((now.mono_ms, by_ms));
        }
        Evidence::Step
    }

    /// Begins or ends a run of unsteady states, given the evidence of one upload.
    fn mark_unsteady(&mut self, evidence: Evidence) {
        let runs = &mut self.record.unsteady;
        match (evidence, runs.last_mut()) {
            (Evidence::Inconclusive, _) => {}
            (Evidence::Agreement, run) => {
                self.agreed = self.last;
                if let Some(run) = run {
                    run.before = run.before.min(self.last);
                }
            }
            (Evidence::Step, Some(run)) if self.agreed <= run.before => run.before = Unsteady::OPEN,
            (Evidence::Step, _) => {
                runs.push(Unsteady { from: self.agreed, before: Unsteady::OPEN })
            }
        }
        if runs.len() > MAX_JUMPS {
            let oldest = runs.remove(0);
            runs[0].from = oldest.from;
        }
    }

    /// Stores the record in `range`, and takes back a time of completeness that lies in the future.
    fn write(&mut self, range: &mut Range, now: Now) {
        let begin = range.logs.first().map_or(range.end.last, |log| log.after);
        let jumps = &mut self.record.jumps;
        jumps.retain(|jump| begin <= jump.after);
        jumps.drain(..jumps.len().saturating_sub(MAX_JUMPS));
        let late = &mut self.record.late;
        late.drain(..late.len().saturating_sub(MAX_JUMPS));
        let ahead_ms = now.offset_ms - self.offset_ms;
        self.record.uploader_ahead_ms = if ahead_ms > self.margin_ms() { ahead_ms } else { 0 };
        range.clock = self.record.clone();
        // After a failed write, the range may be shorter than what was seen before.
        let is_whole = self.last == range.end.last;
        if !is_whole {
            range.clock.jumps.retain(|jump| jump.after < range.end.last);
            range.clock.latest_ms = None;
        }
        if is_clearly_before(now.mono_ms + now.offset_ms, range.complete_ms) {
            let complete_ms = self.complete_ms.filter(|_| is_whole);
            range.complete_ms = complete_ms.map_or(0, |at_ms| at_ms + now.offset_ms);
        }
    }
}
