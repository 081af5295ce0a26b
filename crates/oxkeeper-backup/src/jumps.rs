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
    /// The periods in which transactions arrived clearly later than they were dated, oldest first.
    /// A clock that is a little behind looks the same as a slow commit, so these are no jumps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub late: Vec<Late>,
    /// The states around each step of the leader's or an uploader's clock, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unsteady: Vec<Unsteady>,
}

/// Consecutive states whose times are uncertain, because a clock has made a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unsteady {
    /// The last transaction before the step at which the leader's and the uploader's clock agreed.
    #[serde(with = "hex")]
    pub from: Zxid,
    /// A later transaction at which they agreed again, or [`Unsteady::OPEN`].
    #[serde(with = "hex")]
    pub before: Zxid,
}

impl Unsteady {
    /// The value of `before` until the clocks agree again.
    pub const OPEN: Zxid = Zxid(i64::MAX);
}

/// A period in which the leader's clock may have been behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Late {
    /// The last transaction before the period.
    #[serde(with = "hex")]
    pub after: Zxid,
    /// The time in the first late transaction.
    pub from_ms: i64,
    /// When the last one arrived.
    pub to_ms: i64,
}

impl LeaderClock {
    /// Explains why the state `zxid`, which `time_ms` has selected, may not be the one that was meant.
    pub fn doubt(&self, time_ms: i64, zxid: Zxid) -> Option<String> {
        let covers = |it: &&Late| (it.from_ms..it.to_ms).contains(&time_ms) && it.after < zxid;
        if let Some(Late { after, .. }) = self.late.iter().find(covers) {
            return Some(format!(
                "the transactions after zxid {after} arrived later than they are dated. If the \
                 leader's clock was behind, this state includes writes from after the given time"
            ));
        }
        if self.unsteady.iter().any(|it| (it.from..it.before).contains(&zxid)) {
            return Some(format!(
                "a server's clock jumped or was wrong around zxid {zxid}, so this state may be \
                 from before or after the given time"
            ));
        }
        // The sizes may be estimates, so a jump and its reversal need not cancel exactly.
        let add = |sum: i64, jump: &Jump| match sum.saturating_add(jump.by_ms) {
            rest if rest.unsigned_abs() <= sum.unsigned_abs() / 2 => 0,
            sum => sum,
        };
        let error_ms = self.jumps.iter().filter(|jump| jump.after < zxid).fold(0, add);
        (error_ms != 0).then(|| {
            format!(
                "the leader's clock jumped by {:+.1} s before this state, and the given time is \
                 taken as that clock showed it afterwards",
                error_ms as f64 / 1000.0
            )
        })
    }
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
