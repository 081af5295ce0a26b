//! Summarizes what the members report about their continuous backup, and finds its problems.

mod advice;

use std::collections::BTreeMap;

use oxkeeper_api::report::{BackupReport, HexZxid};
use oxkeeper_host::units::{duration, plain_count, size};
use serde::Serialize;

use self::advice::{BEHIND, NOT_RESTORABLE};
use crate::ensemble::{Ensemble, Server, name_list};
use crate::problem::{Kind, Problem};
use crate::text::join_names;
use crate::thresholds::{GAP_REPORTED_MS, MIN_OVERDUE_MS, OVERDUE_INTERVALS};

const SEE_MANUAL: &str = "See \"Backup and restore\" in the manual";

/// The backup of an ensemble. Its fields are the keys of `backup` in `oxkeeper status -o json`.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Backup {
    /// The name of the member that uploads.
    pub uploader: Option<String>,
    /// The names of the members whose last attempt has failed.
    pub failing: Vec<String>,
    /// The problems that members report, each with the names of those members.
    #[serde(rename = "problems")]
    pub reported: BTreeMap<String, Vec<String>>,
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
    /// Whether the ensemble serves without any of the members that have a backup.
    #[serde(skip)]
    is_stopped: bool,
    /// The report that the figures are taken from.
    #[serde(skip)]
    report: BackupReport,
}

/// A member that has a backup, and its report.
#[derive(Clone, Copy)]
struct Member<'a> {
    server: &'a Server,
    report: &'a BackupReport,
}

impl<'a> Member<'a> {
    fn all(ensemble: &'a Ensemble) -> Vec<Member<'a>> {
        let member = |server: &'a Server| {
            Some(Member { server, report: server.report.as_ref()?.backup.as_ref()? })
        };
        ensemble.servers.iter().filter_map(member).collect()
    }

    fn problems(&self) -> &'a [String] {
        self.server.reported().backup_problems.as_deref().unwrap_or_default()
    }

    fn has(&self, problem: &str) -> bool {
        self.problems().iter().any(|name| name == problem)
    }

    fn reaches_store(&self) -> bool {
        !self.report.failing && !self.has(BEHIND)
    }

    /// Whether this member's view rules out a restore, given the member that uploads.
    fn denies_restore(&self, uploader: Option<&Member>) -> bool {
        // An uploader of release 0.2.0 does not check that its objects exist.
        if uploader.is_some_and(|it| it.server.reported().backup_problems.is_some()) {
            return self.has(NOT_RESTORABLE) && self.reaches_store();
        }
        let found_nothing = self.report.timeline.is_some() && self.report.upload_age_ms.is_none();
        self.has(NOT_RESTORABLE) || (found_nothing && uploader.is_none())
    }
}

/// Warns that the backup depends on one member, or has stopped with one that was seen to have it.
pub(crate) fn hint(ensemble: &Ensemble) -> Option<String> {
    let silent: Vec<_> = ensemble.servers.iter().filter(|it| it.unreachable.is_some()).collect();
    let had_backup = |server: &&Server| {
        server.tracked.last_known.as_ref().is_some_and(|it| it.server.reported().backup.is_some())
    };
    let lost = Vec::from_iter(silent.iter().copied().filter(had_backup));
    let working = ensemble.servers.iter().filter(|server| server.is_working()).count();
    match Member::all(ensemble)[..] {
        [] if working > 0 && !lost.is_empty() => Some(format!(
            "No member that answers makes a backup, which has stopped with {}. Check it with \
             `oxkeeper backup list`.",
            name_list(&lost)
        )),
        [only] if working > 1 && silent.is_empty() => Some(format!(
            "Only {} reports a backup. Set oxkeeper.backup.url on every member, so that another \
             can take over.",
            only.server.name()
        )),
        _ => None,
    }
}

/// Warns that several members upload, which suggests that they do not share their store. This does
/// not count as a problem, because a takeover and deliberately separate stores look the same.
pub(crate) fn several_uploaders(ensemble: &Ensemble) -> Option<String> {
    let uploaders: Vec<&Server> = Member::all(ensemble)
        .into_iter()
        .filter(|it| it.report.uploading && it.reaches_store() && it.server.is_working())
        .map(|it| it.server)
        .collect();
    (uploaders.len() > 1).then(|| {
        format!(
            "Warning: {} each upload a backup. If this lasts, and they should share one store, \
             check oxkeeper.backup.url and the mount of the backup folder on each. See \"The \
             backup has several uploaders\" in the manual.",
            name_list(&uploaders)
        )
    })
}

fn overdue_ms(interval_ms: u64) -> u64 {
    interval_ms.saturating_mul(OVERDUE_INTERVALS).max(MIN_OVERDUE_MS)
}

/// Returns the problem of a backup that ends `age_ms` ago, if that is too long for its interval.
pub fn stale(age_ms: u64, interval_ms: u64) -> Option<Problem> {
    (age_ms > overdue_ms(interval_ms)).then(|| {
        let text = format!(
            "the backup is stale: the writes of the last {} cannot be restored",
            duration(age_ms)
        );
        Problem::of_ensemble(Kind::BackupBehind, text).advise("Read the logs of the members")
    })
}

impl Backup {
    /// Takes the figures of the member that uploads, or else of the one that knows the latest
    /// upload, and the problems of all members. Returns `None` if no member reports a backup.
    pub fn of(ensemble: &Ensemble) -> Option<Backup> {
        let members = Member::all(ensemble);
        // A member that stands by may remember objects that are gone.
        let uploader = (members.iter().filter(|it| it.report.uploading && it.reaches_store()))
            .max_by_key(|it| (it.report.timeline, it.report.zxid));
        let freshest = members.iter().min_by_key(|Member { report, .. }| {
            (report.upload_age_ms.unwrap_or(u64::MAX), u64::MAX - report.uptime_ms)
        });
        let best = uploader.or(freshest)?.report;
        let is_restorable = !members.iter().any(|member| member.denies_restore(uploader));
        let mut reported: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for member in &members {
            for name in member.problems() {
                reported.entry(name.clone()).or_default().push(member.server.name());
            }
        }
        let failing = members.iter().filter(|member| member.report.failing);
        Some(Backup {
            uploader: uploader.map(|member| member.server.name()),
            failing: failing.map(|member| member.server.name()).collect(),
            reported,
            is_stopped: ensemble.serves() && !members.iter().any(|it| it.server.is_working()),
            timeline: best.timeline,
            zxid: best.zxid.filter(|_| is_restorable),
            upload_age_ms: best.upload_age_ms.filter(|_| is_restorable),
            snapshot_age_ms: best.snapshot_age_ms,
            verification_age_ms: best.verification_age_ms,
            gap_age_ms: best.gap_age_ms,
            damaged_chains: best.damaged_chains,
            stored_bytes: best.stored_bytes,
            report: best.clone(),
        })
    }

    /// Describes the backup in one line.
    pub fn summary(&self) -> String {
        let (Some(timeline), Some(upload_ms)) = (self.timeline, self.upload_age_ms) else {
            return match self.reported.contains_key(NOT_RESTORABLE) {
                true => "Backup: not restorable.".to_owned(),
                false => "Backup: no restorable upload is known yet.".to_owned(),
            };
        };
        let verified = match self.verification_age_ms {
            Some(ms) => format!("verified {} ago", duration(ms)),
            None => "not verified".to_owned(),
        };
        let uploader = self.uploader.as_ref().map(|name| format!("; {name} uploads"));
        format!(
            "Backup: timeline {timeline}, {}, restorable up to {} ago, {verified}{}.",
            size(self.stored_bytes),
            duration(upload_ms),
            uploader.unwrap_or_default()
        )
    }

    /// Returns the problems of the backup.
    pub fn problems(&self) -> Vec<Problem> {
        let BackupReport { uptime_ms, interval_ms, verify_interval_ms, .. } = self.report;
        let limit_ms = overdue_ms(interval_ms);
        let mut found = Vec::new();
        let mut add = |kind, text: String, advice: &str| {
            found.push(Problem::of_ensemble(kind, text).advise(advice))
        };
        let is_working = self.uploader.is_some() && self.upload_age_ms.is_some();
        for (name, reporters) in &self.reported {
            let reporters = join_names(reporters);
            match name.as_str() {
                NOT_RESTORABLE | BEHIND if is_working => add(
                    Kind::BackupBehind,
                    format!(
                        "the backup is being uploaded, but its current state is not confirmed by \
                         {reporters}"
                    ),
                    "Read the log there, and run `oxkeeper backup list` on that host",
                ),
                name => {
                    let problem = advice::describe(name, &reporters);
                    add(problem.kind, problem.evidence, &problem.advice);
                }
            }
        }
        if self.is_stopped {
            add(
                Kind::BackupNoUploader,
                "the backup has no uploader: no member that reports a backup is part of the quorum"
                    .to_owned(),
                "Bring one back, and set oxkeeper.backup.url on every member. See \"The backup has \
                 no uploader\" in the manual",
            );
        }
        match self.upload_age_ms {
            None if self.reported.contains_key(NOT_RESTORABLE) => {}
            // After a start, the server needs a moment to catch up.
            _ if uptime_ms <= limit_ms => {}
            Some(ms) => stale(ms, interval_ms)
                .into_iter()
                .for_each(|it| add(it.kind, it.evidence, &it.advice)),
            None => add(
                Kind::BackupNotRestorable,
                format!(
                    "the backup has no restorable upload {} after the start",
                    duration(uptime_ms)
                ),
                "Read the logs of the members",
            ),
        }
        if let Some(ms) = self.gap_age_ms.filter(|ms| *ms < GAP_REPORTED_MS) {
            add(
                Kind::BackupGap,
                format!(
                    "the backup restarted after a gap {} ago, so some time before that cannot be \
                     restored",
                    duration(ms)
                ),
                "Run `oxkeeper backup list` to see the ranges",
            );
        }
        if self.damaged_chains > 0 {
            add(
                Kind::BackupDamaged,
                format!(
                    "the backup has {}",
                    plain_count(self.damaged_chains as usize, "damaged chain")
                ),
                &format!("Run `oxkeeper backup verify --all` to name the objects. {SEE_MANUAL}"),
            );
        }
        let unverified_ms = self.verification_age_ms.or(self.snapshot_age_ms);
        if let (Some(ms), Some(every_ms)) = (unverified_ms, verify_interval_ms)
            && ms > every_ms.saturating_mul(2).saturating_add(limit_ms)
            && uptime_ms > limit_ms
        {
            add(
                Kind::BackupNotVerified,
                format!("the backup has not been verified for {}", duration(ms)),
                "Read the log of the uploading member, or run `oxkeeper backup verify`",
            );
        }
        found.dedup();
        let text = "its backup is failing";
        let advice = format!("Its log has the cause. {SEE_MANUAL}");
        let problem = Problem::of_ensemble(Kind::BackupFailing, text).advise(advice);
        let failing = |name: &String| Problem { member: Some(name.clone()), ..problem.clone() };
        self.failing.iter().map(failing).chain(found).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answers::Mode;
    use oxkeeper_api::report::Report;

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

    fn member(id: i64, report: BackupReport, problems: &[&str]) -> Server {
        let report = Some(Report { backup: Some(report), ..Report::default() });
        let mut server = Server { id: Some(id), report, ..Server::default() };
        server.report.as_mut().unwrap().backup_problems =
            Some(problems.iter().map(|&name| name.into()).collect());
        server
    }

    fn of(servers: [Server; 2]) -> Backup {
        Backup::of(&Ensemble { config: None, servers: servers.into() }).unwrap()
    }

    fn standby() -> BackupReport {
        BackupReport { uploading: false, ..healthy() }
    }

    #[test]
    fn a_stale_member_does_not_make_a_backup_restorable() {
        let lost = BackupReport { upload_age_ms: None, ..healthy() };
        let failing = BackupReport { failing: true, ..lost.clone() };
        for (stale, aware) in [
            (standby(), member(2, lost.clone(), &[])),
            (standby(), member(2, lost, &[NOT_RESTORABLE])),
            (standby(), member(2, failing, &[])),
            (healthy(), member(2, standby(), &[NOT_RESTORABLE])),
        ] {
            let found = of([member(1, stale, &[]), aware]);
            assert!(!found.summary().contains("up to"), "{found:?}");
            assert!(found.upload_age_ms.is_none() && !found.problems().is_empty(), "{found:?}");
        }
    }

    #[test]
    fn a_problem_of_any_member_is_shown_beside_a_working_uploader() {
        for name in [NOT_RESTORABLE, BEHIND, "history_lost", "of_a_later_release"] {
            let failing = BackupReport { failing: true, ..standby() };
            let found = of([member(1, healthy(), &[]), member(2, failing, &[name])]);
            let text = found.problems()[1].text();
            assert!(text.starts_with("the backup ") && text.contains("server 2"), "{text}");
            assert_eq!(found.upload_age_ms, Some(3000));
        }
    }

    #[test]
    fn a_backup_whose_only_member_has_left_the_quorum_has_no_uploader() {
        let mut leader = Server::default();
        leader.summary.mode = Some(Mode::Leader);
        assert!(
            of([leader, member(2, standby(), &[])]).problems()[0].evidence.contains("no uploader")
        );
    }

    #[test]
    fn several_working_uploaders_get_a_warning_but_are_no_problem() {
        let with_second = |report: BackupReport, mode: Option<&str>| {
            let mut servers = vec![member(1, healthy(), &[]), member(2, report, &[])];
            servers[0].summary.mode = Some(Mode::Leader);
            servers[1].summary.mode = mode.and_then(Mode::read);
            Ensemble { config: None, servers }
        };
        let both = with_second(healthy(), Some("follower"));
        let hints = crate::status::Status::of(&both).hints;
        assert!(hints.concat().contains("servers 1 and 2 each upload"), "{hints:?}");
        assert!(Backup::of(&both).unwrap().problems().is_empty());
        let failing = BackupReport { failing: true, ..healthy() };
        assert_eq!(several_uploaders(&with_second(failing, Some("follower"))), None);
        assert_eq!(several_uploaders(&with_second(standby(), Some("follower"))), None);
        assert_eq!(several_uploaders(&with_second(healthy(), None)), None);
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
                matches!(&problems[..], [problem] if problem.text().contains(expected)),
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
