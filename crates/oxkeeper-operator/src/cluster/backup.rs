//! Computes the condition `BackupReady`, and the latest point that can be restored.

use oxkeeper_admin::backup::Backup;
use oxkeeper_admin::ensemble::Ensemble;
use oxkeeper_admin::problem::Problem;
use oxkeeper_operator_core::api::BackupStatus;
use oxkeeper_operator_core::model::{Check, Seconds, timestamp};
use oxkeeper_operator_core::render::Names;
use serde_json::Value;

use super::observe::Pass;
use crate::error::Result;
use crate::objects::{Kind, Objects, items, text};

const CRON_JOB: Kind = Kind("batch/v1", "CronJob");
const VERIFICATION_FAILED: &str = "VerificationFailed";

/// Adds the state of the backup to a pass whose members have been asked.
pub async fn observe(objects: &Objects, pass: &mut Pass) -> Result<()> {
    let spec = &pass.cluster.spec.backup;
    if spec.url.is_empty() {
        return Ok(());
    }
    let servers = pass.members.iter().filter_map(|member| member.server.clone()).collect();
    let ensemble = Ensemble { config: None, servers };
    let backup = Backup::of(&ensemble);
    pass.seen.restorable = backup.as_ref().and_then(|backup| restorable(backup, pass.now));
    let mut check = check(backup.as_ref());
    if pass.seen.restorable.is_none() && !ensemble.serves() {
        let message = "No member serves, so none reports on the backup. status.backup has its last \
                       known point, and `oxkeeper backup list` in a pod shows all that it holds.";
        check = Check::unknown("NoReport", message);
    }
    if spec.verify.enabled && check.passed != Some(false) {
        let name = Names::of(&pass.cluster).verify;
        let job = objects.get(CRON_JOB, &name).await?.unwrap_or_default();
        let had_failed = pass.previous.conditions.iter().any(|it| it.reason == VERIFICATION_FAILED);
        if has_failed(&job["status"], had_failed) {
            let message = format!(
                "The last Job of the CronJob {name} did not succeed. See `kubectl logs -l \
                 app={name}`, and repeat it with `kubectl create job --from=cronjob/{name} NAME`."
            );
            check = Check::fail(VERIFICATION_FAILED, message);
        }
    }
    pass.seen.backup = Some(check);
    Ok(())
}

fn restorable(backup: &Backup, now: Seconds) -> Option<BackupStatus> {
    // The time is rounded down, because a restore refuses one beyond the end of the backup.
    let age = i64::try_from(backup.upload_age_ms?.div_ceil(1000)).ok()?;
    Some(BackupStatus {
        timeline: backup.timeline?,
        zxid: backup.zxid?.0.to_string(),
        last_restorable_time: timestamp(now - age),
    })
}

fn check(backup: Option<&Backup>) -> Check {
    let Some(backup) = backup else {
        return Check::unknown("NoReport", "No member that answers has the backup settings yet.");
    };
    let sentence = |problem: Problem| match problem.text().strip_prefix("the ") {
        Some(rest) => format!("The {rest}."),
        None => format!("{problem}."),
    };
    let problems: Vec<_> = backup.problems().into_iter().map(sentence).collect();
    match backup.timeline.filter(|_| backup.upload_age_ms.is_some()) {
        _ if !problems.is_empty() => Check::fail("BackupFailing", problems.join(" ")),
        Some(timeline) => {
            Check::pass("Restorable", format!("Timeline {timeline} can be restored."))
        }
        None => Check::fail("WaitingForBackup", "Waiting for the first upload to the backup."),
    }
}

/// Whether the last Job that has ended was a failure. A running Job leaves the verdict unchanged.
fn has_failed(status: &Value, had_failed: bool) -> bool {
    // Kubernetes writes both times in UTC, so their texts sort like the times.
    let lacks_success = text(&status["lastSuccessfulTime"]) < text(&status["lastScheduleTime"]);
    lacks_success && (had_failed || items(&status["active"]).is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_failed_verification_is_reported_until_one_succeeds() {
        assert!(!has_failed(&Value::Null, false));
        let mut status = json!({"lastScheduleTime": timestamp(100)});
        assert!(has_failed(&status, false));
        status["active"] = json!([{}]);
        assert!(has_failed(&status, true) && !has_failed(&status, false));
        status["lastSuccessfulTime"] = timestamp(130).into();
        assert!(!has_failed(&status, true));
    }
}
