//! The record of how the leader's clock, which dates the transactions, has behaved in a range.

use oxkeeper_proto::Zxid;
use serde::{Deserialize, Serialize};

use crate::manifest::hex;

/// A step of a clock, or a difference between two clocks, of up to this many ms is ordinary skew.
pub const TOLERANCE_MS: i64 = 500;

/// The leader's clock as the uploaders of a range have seen it. Times are in ms since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaderClock {
    /// The latest time that the clock is known to have shown since its last jump.
    pub latest_ms: Option<i64>,
    /// How far the uploader's clock may be ahead of the leader's, in ms. It is zero if they agree.
    pub uploader_ahead_ms: i64,
    /// The jumps, oldest first.
    pub jumps: Vec<Jump>,
}

/// A step of the leader's clock between two transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Jump {
    /// The last transaction before the step.
    #[serde(with = "hex")]
    pub after: Zxid,
    /// The last known reading of the clock before the step.
    pub from_ms: i64,
    /// The first known reading after it.
    pub to_ms: i64,
    /// The size of the step, in ms. It is negative if the clock went back.
    pub by_ms: i64,
    /// Whether the size was measured, because the uploader's own clock made the same step.
    pub exact: bool,
}

/// Returns whether `time_ms` is earlier than `other_ms` by more than ordinary skew.
pub(crate) fn is_clearly_before(time_ms: i64, other_ms: i64) -> bool {
    time_ms.saturating_add(TOLERANCE_MS) < other_ms
}
