//! Explains the problems that members report by name, and gives the next step for each.

/// The name of the problem that the store has no complete chain.
pub(super) const NOT_RESTORABLE: &str = "not_restorable";
/// The name of the problem that uploads have stalled.
pub(super) const BEHIND: &str = "behind";

/// Describes the problem `name`, which the servers in the phrase `reporters` report.
pub(super) fn describe(name: &str, reporters: &str) -> String {
    let (finding, step, runbook) = match name {
        NOT_RESTORABLE => (
            "is not restorable: no complete chain of the current history is known in the store",
            "check the store with `oxkeeper backup verify`",
            "The backup is not restorable",
        ),
        BEHIND => (
            "is behind: writes do not reach the store, or the store does not answer",
            "check the store with `oxkeeper backup list`",
            "The backup is behind",
        ),
        "old_snapshot" => (
            "has an old snapshot, because the upload of the next one makes no progress",
            "add one with `oxkeeper backup now`",
            "The backup has an old snapshot",
        ),
        "history_lost" => (
            "has lost its earlier history: the store was emptied, or is not mounted",
            "run `oxkeeper backup list` to see what is left",
            "The backup has lost its history",
        ),
        "other_history" => (
            "has another history in its store, such as that of a clone, or one that no member could \
             continue",
            "run `oxkeeper backup list` to see the timelines",
            "The backup has another history",
        ),
        "prune_failing" => (
            "is not being pruned, so the store keeps growing",
            "run `oxkeeper backup prune` when you have corrected the cause",
            "The backup is not pruned",
        ),
        "verify_failing" => (
            "is not being verified, because the last verification could not be completed",
            "run `oxkeeper backup verify`",
            "The backup is not verified",
        ),
        "clock_jump" => (
            "has times that disagree with the clock",
            "check the clocks with `oxkeeper check`",
            "The backup has wrong times",
        ),
        // A later release may know more kinds.
        _ => return format!("the backup has the problem {name}. Read the log of {reporters}"),
    };
    format!(
        "the backup {finding}. Read the log of {reporters}, and {step}. See \"{runbook}\" in the \
         manual"
    )
}
