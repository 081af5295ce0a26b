//! The guard's levels, and the fractions of the margin from which they and its bounds follow.
//!
//! The fractions are no contract. `docs/internals/guard.md` lists them.

/// The low level begins this fraction of the margin below the short one.
const LOW_DIVISOR: i64 = 2;
/// A level ends this fraction of the margin below its beginning.
const HYSTERESIS_DIVISOR: i64 = 8;
/// One user's share is this fraction of the budget that is left.
const SHARE_DIVISOR: i64 = 4;
/// One session's allowance is this fraction of the margin.
const ALLOWANCE_DIVISOR: i64 = 64;
/// All allowances together may take this fraction of the margin.
const ALL_ALLOWANCES_DIVISOR: i64 = 4;
/// Sessions that began at the short level stop at this fraction instead. A leak through many short
/// sessions thus leaves memory for the locks of the older ones.
const LATE_ALLOWANCES_DIVISOR: i64 = 8;
/// Uncommitted proposals may take this fraction of the distance to the short level.
const WINDOW_DIVISOR: i64 = 8;
/// Uncommitted proposals may always take this fraction of the margin.
const MIN_WINDOW_DIVISOR: i64 = 128;
/// The levels are found again once the live bytes have changed by this fraction of the margin.
const UPDATE_DIVISOR: i64 = 256;

/// How close the memory or the disk is to its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// There is enough.
    #[default]
    Normal,
    /// The server warns, and refuses nothing.
    Low,
    /// The sessions that have grown or logged much are refused.
    Short,
    /// Memory: only allowances are left. Disk: only deletes and sessions pass.
    Full,
}

impl Level {
    /// The level that follows this one if `used` bytes are live. A level ends a little below its
    /// threshold, so that it does not change with every request.
    pub fn next(self, thresholds: Thresholds, used: i64) -> Level {
        let at = |used| match used {
            _ if thresholds.full <= used => Level::Full,
            _ if thresholds.short() <= used => Level::Short,
            _ if thresholds.low() <= used => Level::Low,
            _ => Level::Normal,
        };
        self.clamp(at(used), at(used + thresholds.margin / HYSTERESIS_DIVISOR))
    }
}

/// The numbers of live bytes at which the guard's levels begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thresholds {
    /// From here on, no share is left. It is negative if others use the whole budget.
    pub full: i64,
    /// The distance from [`Self::short`] to `full`.
    pub margin: i64,
}

impl Thresholds {
    /// The thresholds of a server whose memory is unknown.
    pub const NONE: Thresholds = Thresholds { full: 1 << 60, margin: 1 << 50 };

    /// The live bytes from which growth is attributed to the users that cause it.
    pub fn low(self) -> i64 {
        self.short() - self.margin / LOW_DIVISOR
    }

    /// The live bytes from which the users that have grown most are refused.
    pub fn short(self) -> i64 {
        self.full - self.margin
    }

    /// The thresholds for one kind of use, if the other kinds take `bytes`.
    pub fn without(self, bytes: i64) -> Thresholds {
        Thresholds { full: self.full - bytes, ..self }
    }

    /// How much one user may have grown while `used` bytes are live: a quarter of what is left. A
    /// leak thus ends by itself, and leaves most of the rest to the others.
    pub fn share(self, used: i64) -> i64 {
        (self.full - used).max(0) / SHARE_DIVISOR
    }

    /// How much every session may grow, however small the share is.
    pub fn allowance(self) -> i64 {
        self.margin / ALLOWANCE_DIVISOR
    }

    /// The bound on the allowances of all sessions together. `is_late` says whether the session
    /// that asks began while the memory was short.
    pub fn all_allowances(self, is_late: bool) -> i64 {
        self.margin / if is_late { LATE_ALLOWANCES_DIVISOR } else { ALL_ALLOWANCES_DIVISOR }
    }

    /// The bytes of uncommitted proposals above which the leader waits.
    ///
    /// Writes are judged by the applied state, so those in flight must not be able to take much of
    /// what is left. An ACL can take several times as much memory as its record.
    pub fn proposal_window(self, used: i64) -> usize {
        let bytes = ((self.short() - used) / WINDOW_DIVISOR).max(self.margin / MIN_WINDOW_DIVISOR);
        bytes.try_into().unwrap_or(usize::MAX)
    }

    /// The change of the live bytes above which the levels must be found again.
    pub fn update_step(self) -> i64 {
        self.margin / UPDATE_DIVISOR
    }

    /// The thresholds that are reached first.
    pub fn min(self, other: Thresholds) -> Thresholds {
        if other.short() < self.short() { other } else { self }
    }
}
