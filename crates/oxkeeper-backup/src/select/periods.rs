//! Divides a range at the jumps of the leader's clock, and finds one time in each period.
//!
//! Only the logs around that time and around jumps are read. Backward jumps that the manifest does
//! not record, because an older release wrote it, are found in the times of the logs.

use std::cell::RefCell;

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::TxnHeader;
use pollster::block_on;

use crate::jumps::{Jump, is_clearly_before};
use crate::manifest::{Range, Segment};
use crate::read::{Reader, children};
use crate::{Error, Manifest, Store};

/// Consecutive transactions during which the leader's clock is not known to have jumped.
#[derive(Debug, Default)]
pub(super) struct Period {
    /// The jump that began the period. The first period has none.
    pub jump: Option<Jump>,
    /// The latest reading of the clock.
    pub latest_ms: Option<i64>,
    /// The place of the first reading that is later than the wanted time.
    pub crossing: Option<Crossing>,
}

/// Two consecutive readings of the clock, of which the second is later than the wanted time.
#[derive(Debug)]
pub(super) struct Crossing {
    /// The last transaction before the second reading.
    pub last: Zxid,
    /// The state lasts up to this zxid, which may be in a later epoch.
    pub through: Zxid,
    /// The first reading, unless the period begins with the second.
    pub from_ms: Option<i64>,
    /// The second reading.
    pub to_ms: i64,
    /// The failure of an object that may hide further readings between the two.
    pub unread: Option<Error>,
}

/// Returns the periods of `range`, oldest first. There is at least one.
pub(super) fn read(
    store: &dyn Store,
    manifest: &Manifest,
    range: &Range,
    time_ms: i64,
) -> Vec<Period> {
    let mut scan = Scan {
        store,
        manifest,
        range,
        time_ms,
        jumps: &range.clock.jumps,
        last: range.logs.first().map_or(range.end.last, |log| log.after),
        unread: None,
        finished: Vec::new(),
        current: Period::default(),
    };
    scan.segments(&range.logs, i64::MAX);
    scan.pass_jumps(Zxid(i64::MAX));
    if scan.unread.is_some() {
        // An unreadable segment is reported with the next reading of the clock. The last segment
        // has none, so the range's end stands in for it.
        scan.reading(range.end.through, range.clock.latest_ms.unwrap_or(range.to_ms()));
    }
    scan.finished.push(scan.current);
    scan.finished
}

struct Scan<'a> {
    store: &'a dyn Store,
    manifest: &'a Manifest,
    range: &'a Range,
    time_ms: i64,
    /// The recorded jumps that the scan has not passed yet.
    jumps: &'a [Jump],
    /// The last transaction that it has passed.
    last: Zxid,
    /// The failure that hides the readings before the next one.
    unread: Option<Error>,
    finished: Vec<Period>,
    current: Period,
}

impl Scan<'_> {
    /// Passes `segments`, which are followed by a segment whose latest time is `following_ms`.
    fn segments(&mut self, segments: &[Segment], following_ms: i64) {
        for (number, segment) in segments.iter().enumerate() {
            let latest_ms = segment.latest_ms;
            let next_ms = segments.get(number + 1).map_or(following_ms, |next| next.latest_ms);
            let has_jump = self.jumps.first().is_some_and(|jump| jump.after < segment.last);
            let goes_back = is_clearly_before(next_ms, latest_ms)
                || self.current.latest_ms.is_some_and(|it| is_clearly_before(latest_ms, it));
            let is_near = self.current.crossing.is_none() && self.time_ms < latest_ms.max(next_ms);
            if has_jump || goes_back || is_near {
                // The failure matters only if the wanted time lies in this segment.
                let Err(error) = self.open(segment, next_ms) else { continue };
                if let Some(summary) = segment.object.summary.filter(|it| self.last < it.first) {
                    self.transaction(summary.first, summary.first_ms);
                }
                self.unread = Some(error);
            }
            match has_jump {
                // The segment's latest time may belong to either side of the jump.
                true => self.pass_jumps(segment.last),
                false => self.transaction(segment.last, latest_ms),
            }
        }
    }

    fn open(&mut self, segment: &Segment, next_ms: i64) -> Result<(), Error> {
        if segment.level > 0 {
            let listed = block_on(children(self.store, self.manifest, segment))?;
            self.segments(&listed, next_ms);
            return Ok(());
        }
        let reader = Reader::new(self.store, self.manifest);
        let part = Range { logs: vec![segment.clone()], ..self.range.clone() };
        let scan = RefCell::new(self);
        let visit = |header: &TxnHeader| {
            scan.borrow_mut().transaction(Zxid(header.zxid), header.time_ms);
            false
        };
        reader.neighbors(&part, visit, |_| true).map(drop)
    }

    fn transaction(&mut self, zxid: Zxid, time_ms: i64) {
        self.pass_jumps(zxid);
        if let Some(from_ms) = self.current.latest_ms.filter(|it| is_clearly_before(time_ms, *it)) {
            let by_ms = time_ms.saturating_sub(from_ms);
            self.begin(Jump { after: self.last, from_ms, to_ms: time_ms, by_ms, exact: false });
        }
        self.reading(Zxid(zxid.0.saturating_sub(1)), time_ms);
        (self.last, self.unread) = (zxid, None);
    }

    /// Passes the recorded jumps before the transaction `zxid`.
    fn pass_jumps(&mut self, zxid: Zxid) {
        while let Some((jump, later)) = self.jumps.split_first().filter(|it| it.0.after < zxid) {
            (self.jumps, self.last) = (later, jump.after);
            self.reading(jump.after, jump.from_ms);
            self.begin(*jump);
        }
    }

    fn begin(&mut self, jump: Jump) {
        let period = Period { jump: Some(jump), ..Period::default() };
        self.finished.push(std::mem::replace(&mut self.current, period));
        self.reading(jump.after, jump.to_ms);
    }

    fn reading(&mut self, through: Zxid, to_ms: i64) {
        let from_ms = self.current.latest_ms;
        if self.time_ms < to_ms && self.current.crossing.is_none() {
            let (last, unread) = (self.last, self.unread.clone());
            self.current.crossing = Some(Crossing { last, through, from_ms, to_ms, unread });
        }
        self.current.latest_ms = from_ms.max(Some(to_ms));
    }
}
