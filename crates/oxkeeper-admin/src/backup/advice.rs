//! Explains the problems that members report by name, and gives the next step for each.

use crate::problem::{Kind, Problem};

/// The name of the problem that the store has no complete chain.
pub(super) const NOT_RESTORABLE: &str = "not_restorable";
/// The name of the problem that uploads have stalled.
pub(super) const BEHIND: &str = "behind";

/// Describes the problem `name`, which the servers in the phrase `reporters` report.
pub(super) fn describe(name: &str, reporters: &str) -> Problem {
    let (finding, step, kind) = match name {
        NOT_RESTORABLE => (
            "is not restorable: no complete chain of the current history is known in the store",
            "check the store with `oxkeeper backup verify`",
            Kind::BackupNotRestorable,
        ),
        BEHIND => (
            "is behind: writes do not reach the store, or the store does not answer",
            "check the store with `oxkeeper backup list`",
            Kind::BackupBehind,
        ),
        "old_snapshot" => (
            "has an old snapshot, because the upload of the next one makes no progress",
            "add one with `oxkeeper backup now`",
            Kind::BackupOldSnapshot,
        ),
        "history_lost" => (
            "has lost its earlier history: the store was emptied, or is not mounted",
            "run `oxkeeper backup list` to see what is left",
            Kind::BackupHistoryLost,
        ),
        "other_history" => (
            "has another history in its store, such as that of a clone, or one that no member could \
             continue",
            "run `oxkeeper backup list` to see the timelines",
            Kind::BackupOtherHistory,
        ),
        "policy_differs" => (
            "has a longer retention than a member, or is encrypted while that member has no key and \
             cannot upload",
            "compare the settings there with `oxkeeper backup policy`",
            Kind::BackupPolicyDiffers,
        ),
        "prune_failing" => (
            "is not being pruned, so the store keeps growing",
            "run `oxkeeper backup prune` when you have corrected the cause",
            Kind::BackupNotPruned,
        ),
        "verify_failing" => (
            "is not being verified, because the last verification could not be completed",
            "run `oxkeeper backup verify`",
            Kind::BackupNotVerified,
        ),
        "clock_jump" => (
            "has times that disagree with the clock",
            "check the clocks with `oxkeeper check`",
            Kind::BackupWrongTimes,
        ),
        // A later release may know more kinds.
        _ => {
            let text = format!("the backup has the problem {name}");
            let advice = format!("Read the log of {reporters}");
            return Problem::of_ensemble(Kind::BackupFailing, text).advise(advice);
        }
    };
    let runbook = kind.runbook();
    let advice =
        format!("Read the log of {reporters}, and {step}. See \"{runbook}\" in the manual");
    Problem::of_ensemble(kind, format!("the backup {finding}")).advise(advice)
}
