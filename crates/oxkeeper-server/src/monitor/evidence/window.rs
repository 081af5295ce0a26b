//! Turns the samples of a counter into its recent growth, in bounded memory.

use std::collections::VecDeque;

use oxkeeper_api::report::Recent;

const MINUTE_MS: u64 = 60_000;
/// Nothing older than this is reported.
pub(super) const HOUR_MS: u64 = 60 * MINUTE_MS;
/// The width of a bucket. A count stays in a period for up to this much longer than it should.
const BUCKET_MS: u64 = 4_000;

/// The growth of one counter in the last hour.
#[derive(Default)]
pub(super) struct Window {
    total: u64,
    /// The time of the last growth and the whole growth, for each bucket that has had any.
    buckets: VecDeque<(u64, u64)>,
}

impl Window {
    /// Takes the counter's value. A lower value than before means that `srst` has reset it.
    pub fn sample(&mut self, now_ms: u64, total: u64) {
        let growth = total.checked_sub(self.total).unwrap_or(total);
        self.total = total;
        match self.buckets.back_mut() {
            _ if growth == 0 => {}
            Some((at_ms, count)) if now_ms / BUCKET_MS <= *at_ms / BUCKET_MS => {
                (*at_ms, *count) = (now_ms.max(*at_ms), *count + growth);
            }
            _ => self.buckets.push_back((now_ms, growth)),
        }
        while self.buckets.front().is_some_and(|(at_ms, _)| at_ms + HOUR_MS <= now_ms) {
            self.buckets.pop_front();
        }
    }

    pub fn read(&self, now_ms: u64) -> Recent {
        recent(self.buckets.iter().map(|&(at_ms, count)| (now_ms.saturating_sub(at_ms), count)))
    }
}

/// Adds up pairs of an age in ms and a count.
pub(super) fn recent(counts: impl Iterator<Item = (u64, u64)>) -> Recent {
    let mut recent = Recent::default();
    for (age_ms, count) in counts.filter(|(age_ms, _)| *age_ms < HOUR_MS) {
        recent.last_minute += if age_ms < MINUTE_MS { count } else { 0 };
        recent.last_10_minutes += if age_ms < 10 * MINUTE_MS { count } else { 0 };
        recent.last_hour += count;
        recent.age_ms = Some(recent.age_ms.map_or(age_ms, |other| other.min(age_ms)));
    }
    recent
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_survives_a_reset_and_leaves_each_period_in_turn() {
        let mut window = Window::default();
        window.sample(0, 500);
        window.sample(1000, 7);
        let counts = [59, 61, 601, 3601].map(|second| {
            let recent = window.read(second * 1000);
            [recent.last_minute, recent.last_10_minutes, recent.last_hour]
        });
        assert_eq!(counts, [[507; 3], [0, 507, 507], [0, 0, 507], [0; 3]]);
    }

    #[test]
    fn frequent_samples_take_bounded_memory() {
        let mut window = Window::default();
        (0..100_000).for_each(|step| window.sample(100 * step, step));
        assert!(window.buckets.len() as u64 <= HOUR_MS / BUCKET_MS + 1);
    }
}
