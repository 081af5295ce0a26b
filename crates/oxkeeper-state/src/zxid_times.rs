//! Remembers when past transactions happened, because a stat has no time for its pzxid.

use oxkeeper_proto::Zxid;

/// With this many entries, the older ones are thinned out.
const MAX_ENTRIES: usize = 4096;
/// After that, two entries are at least their age divided by this apart.
const RESOLUTION: i64 = 64;

/// Times in ms since 1970, each with the last zxid that is not newer. Both rise.
#[derive(Debug, Default)]
pub(crate) struct ZxidTimes(Vec<(i64, Zxid)>);

impl ZxidTimes {
    /// Notes an applied transaction.
    #[inline]
    pub fn note(&mut self, time_ms: i64, zxid: Zxid) {
        match self.0.last_mut() {
            // After a clock was set back, transactions count as newer than their times say.
            Some(last) if time_ms <= last.0 => last.1 = zxid,
            _ => {
                if self.0.len() == MAX_ENTRIES {
                    self.thin_out(time_ms);
                }
                self.0.push((time_ms, zxid));
            }
        }
    }

    #[cold]
    fn thin_out(&mut self, now_ms: i64) {
        let mut newer_ms = now_ms;
        self.0.reverse();
        self.0.retain(|(time_ms, _)| {
            let age_ms = now_ms.saturating_sub(*time_ms);
            let is_kept = age_ms / RESOLUTION <= newer_ms.saturating_sub(*time_ms);
            if is_kept {
                newer_ms = *time_ms;
            }
            is_kept
        });
        self.0.reverse();
    }

    /// The newest zxid that is known to be older than `time_ms`, or 0.
    pub fn newest_before(&self, time_ms: i64) -> Zxid {
        let older = &self.0[..self.0.partition_point(|(at_ms, _)| *at_ms < time_ms)];
        older.last().map_or(Zxid::ZERO, |(_, zxid)| *zxid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_never_too_new_and_at_most_a_tenth_too_old() {
        let (mut times, now_ms) = (ZxidTimes::default(), 1_000_000);
        (1..=now_ms).for_each(|ms| times.note(ms, Zxid(ms)));
        assert!(times.0.len() <= MAX_ENTRIES);
        for age_ms in [10, 1000, 100_000, 500_000] {
            let found_ms = now_ms - times.newest_before(now_ms - age_ms).0;
            assert!((age_ms + 1..=age_ms + 1 + age_ms / 10).contains(&found_ms), "{found_ms}");
        }
    }

    #[test]
    fn a_clock_that_was_set_back_makes_nothing_older() {
        let mut times = ZxidTimes::default();
        times.note(100, Zxid(1));
        times.note(50, Zxid(2));
        assert_eq!([60, 101].map(|ms| times.newest_before(ms).0), [0, 2]);
    }
}
