//! The reasons for which a backup needs attention, for the log, `oxkeeper status` and alerts.

use std::collections::BTreeMap;

/// A kind of trouble with a backup. A failed upload is reported separately, in
/// [`Status::error`](crate::upload::Status::error).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Problem {
    /// The store holds no complete chain that reaches the end of this server's timeline.
    NotRestorable,
    /// Committed transactions have been missing from the store for several intervals, or the store
    /// has not answered for that long.
    Behind,
    /// A snapshot has been due for several intervals, and its upload makes no progress.
    OldSnapshot,
    /// The timeline that this server uploaded to has disappeared from the store.
    HistoryLost,
    /// A server with another history, such as a clone, has used the same store.
    OtherHistory,
    /// The last prune has failed.
    PruneFailing,
    /// The last scheduled verification could not be completed.
    VerifyFailing,
    /// The wall clock disagrees with the times in the backup.
    ClockJump,
    /// This process has a shorter retention than the backup, or no key for an encrypted one.
    PolicyDiffers,
}

impl Problem {
    /// Every kind, the most urgent first.
    pub const ALL: [Problem; 9] = [
        Problem::NotRestorable,
        Problem::Behind,
        Problem::OldSnapshot,
        Problem::HistoryLost,
        Problem::OtherHistory,
        Problem::PruneFailing,
        Problem::VerifyFailing,
        Problem::ClockJump,
        Problem::PolicyDiffers,
    ];

    /// Returns the name in metrics and JSON, which never changes.
    pub fn name(self) -> &'static str {
        match self {
            Problem::NotRestorable => "not_restorable",
            Problem::Behind => "behind",
            Problem::OldSnapshot => "old_snapshot",
            Problem::HistoryLost => "history_lost",
            Problem::OtherHistory => "other_history",
            Problem::PruneFailing => "prune_failing",
            Problem::VerifyFailing => "verify_failing",
            Problem::ClockJump => "clock_jump",
            Problem::PolicyDiffers => "policy_differs",
        }
    }
}

/// The current problems, each with its message for the log. A message may name the store, so it
/// must not be shown to unauthenticated clients.
pub type Problems = BTreeMap<Problem, String>;
