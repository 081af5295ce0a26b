//! The one algorithm behind rate limits, allowances and penalties: a token bucket that is kept as a
//! point in time. The caller chooses the unit of time.

/// The time until which the work so far has used up a rate.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Debt(u64);

impl Debt {
    /// The debt after further work that takes `cost` at that rate.
    #[must_use]
    pub fn plus(self, cost: u64, now: u64) -> Debt {
        Debt(self.0.max(now).saturating_add(cost))
    }

    /// Forgives what would be paid after `time`.
    #[must_use]
    pub fn until_at_most(self, time: u64) -> Debt {
        Debt(self.0.min(time))
    }

    /// The time from which no more than `burst` is owed.
    pub fn within(self, burst: u64) -> u64 {
        self.0.saturating_sub(burst)
    }
}
