//! Summarizes what the members report about their continuous backup, and finds its problems.

use serde::Serialize;

use crate::ensemble::Ensemble;
use crate::report::{BackupReport, HexZxid};
use crate::text::{bytes, counted};

/// An upload is overdue after this many intervals. An idle ensemble writes a manifest every 12,
/// and a member that stands by reads it as often.
const OVERDUE_INTERVALS: u64 = 36;
/// No upload or verification counts as overdue before this time, in ms.
const MIN_OVERDUE_MS: u64 = 60_000;
/// A gap is reported as a problem for this long, in ms.
const GAP_REPORTED_MS: u64 = 3_600_000;
const SEE_MANUAL: &str = "See \"Backup and restore\" in the manual";

/// The backup of an ensemble. Its fields are the keys of `backup` in `oxkeeper status -o json`.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Backup {
    /// The name of the member that uploads.
    pub uploader: Option<String>,
    /// The names of the members whose last attempt has failed.
    pub failing: Vec<String>,
    /// The number of the timeline.
    pub timeline: Option<u32>,
    /// The last zxid that can be restored.
    pub zxid: Option<HexZxid>,
    /// The time since the last moment that can be restored.
    pub upload_age_ms: Option<u64>,
    /// The time since the newest snapshot was uploaded.
    pub snapshot_age_ms: Option<u64>,
    /// The time since the last successful verification.
    pub verification_age_ms: Option<u64>,
    /// The time since the backup last restarted after a gap.
    pub gap_age_ms: Option<u64>,
    /// The number of chains in which a verification has found damage.
    pub damaged_chains: u64,
    /// The size of the timeline in the store.
    pub stored_bytes: u64,
    /// The report that the figures are taken from.
    #[serde(skip)]
    report: BackupReport,
}

impl Backup {
    /// Takes the figures of the member that knows the latest upload. Returns `None` if no member
    /// reports a backup.
    pub fn of(ensemble: &Ensemble) -> Option<Backup> {
        let reports: Vec<_> = (ensemble.servers.iter())
            .filter_map(|server| Some((server.name(), server.report.as_ref()?.backup.as_ref()?)))
            .collect();
        let (_, best) = reports.iter().min_by_key(|(_, report)| {
            (report.upload_age_ms.unwrap_or(u64::MAX), u64::MAX - report.uptime_ms)
        })?;
        // The clocks of the members differ, and the uploader's manifest is the newest.
        let uploader = reports.iter().find(|(_, report)| report.uploading && !report.failing);
        let best = uploader.map(|(_, it)| it).filter(|it| it.zxid >= best.zxid).unwrap_or(best);
        let failing = reports.iter().filter(|(_, report)| report.failing);
        Some(Backup {
            uploader: uploader.map(|(name, _)| name.clone()),
            failing: failing.map(|(name, _)| name.clone()).collect(),
            timeline: best.timeline,
            zxid: best.zxid,
            upload_age_ms: best.upload_age_ms,
            snapshot_age_ms: best.snapshot_age_ms,
            verification_age_ms: best.verification_age_ms,
            gap_age_ms: best.gap_age_ms,
            damaged_chains: best.damaged_chains,
            stored_bytes: best.stored_bytes,
            report: (*best).clone(),
        })
    }

    /// Describes the backup in one line.
    pub fn summary(&self) -> String {
        let (Some(timeline), Some(upload_ms)) = (self.timeline, self.upload_age_ms) else {
            return "Backup: no restorable upload is known yet.".to_owned();
        };
        let verified = match self.verification_age_ms {
            Some(ms) => format!("verified {} ago", age(ms)),
            None => "not verified".to_owned(),
        };
        let uploader = self.uploader.as_ref().map(|name| format!("; {name} uploads"));
        format!(
            "Backup: timeline {timeline}, {}, restorable up to {} ago, {verified}{}.",
            bytes(self.stored_bytes),
            age(upload_ms),
            uploader.unwrap_or_default()
        )
    }

    /// Returns the problems, each with the name of its server or with `ensemble`.
    pub fn problems(&self) -> Vec<(String, String)> {
        let BackupReport { uptime_ms, interval_ms, verify_interval_ms, .. } = self.report;
        let limit_ms = interval_ms.saturating_mul(OVERDUE_INTERVALS).max(MIN_OVERDUE_MS);
        let mut found = Vec::new();
        match self.upload_age_ms {
            // After a start, the server needs a moment to catch up.
            _ if uptime_ms <= limit_ms => {}
            Some(ms) if ms <= limit_ms => {}
            Some(ms) => found.push(format!(
                "the backup is stale: the writes of the last {} cannot be restored. Read the logs \
                 of the members",
                age(ms)
            )),
            None => found.push(format!(
                "the backup has no restorable upload {} after the start. Read the logs of the \
                 members",
                age(uptime_ms)
            )),
        }
        if let Some(ms) = self.gap_age_ms.filter(|ms| *ms < GAP_REPORTED_MS) {
            found.push(format!(
                "the backup restarted after a gap {} ago, so some time before that cannot be \
                 restored. Run `oxkeeper backup list` to see the ranges",
                age(ms)
            ));
        }
        if self.damaged_chains > 0 {
            found.push(format!(
                "the backup has {}. Run `oxkeeper backup verify --all` to name the objects. \
                 {SEE_MANUAL}",
                counted(self.damaged_chains as usize, "damaged chain")
            ));
        }
        let unverified_ms = self.verification_age_ms.or(self.snapshot_age_ms);
        if let (Some(ms), Some(every_ms)) = (unverified_ms, verify_interval_ms)
            && ms > every_ms.saturating_mul(2).saturating_add(limit_ms)
            && uptime_ms > limit_ms
        {
            found.push(format!(
                "the backup has not been verified for {}. Read the log of the uploading member, \
                 or run `oxkeeper backup verify`",
                age(ms)
            ));
        }
        let failing = self.failing.iter().map(|name| {
            (name.clone(), format!("its backup is failing. Its log has the cause. {SEE_MANUAL}"))
        });
        failing.chain(found.into_iter().map(|text| ("ensemble".to_owned(), text))).collect()
    }
}

/// Formats a time in its largest unit that gives at least 2.
fn age(ms: u64) -> String {
    let seconds = ms / 1000;
    let units = [(86_400, "d"), (3600, "h"), (60, "m")];
    let (length, unit) =
        units.into_iter().find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "s"));
    format!("{}{unit}", seconds / length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ensemble::Server;
    use crate::report::Report;

    const HOUR: u64 = 3_600_000;

    fn healthy() -> BackupReport {
        BackupReport {
            uploading: true,
            timeline: Some(2),
            upload_age_ms: Some(3000),
            snapshot_age_ms: Some(HOUR),
            verification_age_ms: Some(5 * HOUR),
            uptime_ms: 24 * HOUR,
            interval_ms: 5000,
            verify_interval_ms: Some(6 * HOUR),
            ..BackupReport::default()
        }
    }

    fn backup(reports: &[BackupReport]) -> Option<Backup> {
        let server = |(id, report): (i64, &BackupReport)| Server {
            id: Some(id),
            report: Some(Report { backup: Some(report.clone()), ..Report::default() }),
            ..Server::default()
        };
        Backup::of(&Ensemble { config: None, servers: (1..).zip(reports).map(server).collect() })
    }

    #[test]
    fn the_freshest_member_speaks_for_the_ensemble() {
        assert!(backup(&[]).is_none());
        let stale = BackupReport { uploading: false, upload_age_ms: Some(HOUR), ..healthy() };
        let found = backup(&[stale, healthy()]).unwrap();
        assert_eq!(found.problems(), []);
        let line = found.summary();
        assert!(line.ends_with("up to 3s ago, verified 5h ago; server 2 uploads."), "{line}");
    }

    #[test]
    fn each_problem_is_reported_by_itself() {
        for (report, expected) in [
            (BackupReport { failing: true, ..healthy() }, "is failing"),
            (BackupReport { upload_age_ms: Some(HOUR), ..healthy() }, "last 60m cannot"),
            (BackupReport { upload_age_ms: None, ..healthy() }, "no restorable upload"),
            (BackupReport { gap_age_ms: Some(1000), ..healthy() }, "after a gap"),
            (BackupReport { damaged_chains: 2, ..healthy() }, "2 damaged chains"),
            (BackupReport { verification_age_ms: Some(13 * HOUR), ..healthy() }, "for 13h"),
        ] {
            let problems = backup(&[report]).unwrap().problems();
            assert!(
                matches!(&problems[..], [(_, text)] if text.contains(expected)),
                "{problems:?}"
            );
        }
    }

    #[test]
    fn a_start_an_old_gap_and_verification_that_is_off_are_no_problems() {
        for report in [
            BackupReport { upload_age_ms: None, uptime_ms: 2000, ..healthy() },
            BackupReport { gap_age_ms: Some(2 * HOUR), ..healthy() },
            BackupReport {
                verification_age_ms: Some(99 * HOUR),
                verify_interval_ms: None,
                ..healthy()
            },
        ] {
            assert_eq!(backup(&[report]).unwrap().problems(), []);
        }
    }
}
