//! Turns what an uploader has seen into its status and its list of problems.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;

use super::follow::Timeline;
use super::view::View;
use super::{Role, Source, Uploader};
use crate::health::{Problem, Problems};
use crate::object::Object;

/// A lost timeline and a fork are reported for this long, in ms. A restart ends the report.
const EVENT_REPORTED_MS: u64 = 3_600_000;
/// Maximum number of committed zxids whose time is remembered. The oldest ones matter most.
const MAX_MARKS: usize = 1024;
/// A server that cannot be asked for a snapshot gets this many snapshot intervals to write one.
const UNASKED_SNAPSHOT_INTERVALS: u64 = 3;

/// The observations from which the problems follow. Times are monotonic.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// Committed zxids that cannot be restored yet, each with the time at which it was first seen.
    marks: VecDeque<(u64, Zxid)>,
    /// Since when the server has served without a restorable backup.
    unrestorable_ms: Option<u64>,
    /// Since when the store has refused to return the manifest or the newest chain.
    unreadable_ms: Option<u64>,
    /// The index of the newest snapshot, and since when its successor has been due.
    snapshot_due: Option<(Object, u64)>,
    /// When a part of a snapshot was last uploaded, or this member last stood by.
    pub snapshot_progress_ms: u64,
    /// The id of a timeline that has disappeared, and when that was noticed.
    lost: Option<(String, u64)>,
    /// A message about another history, and until when it is reported.
    other_history: Option<(String, u64)>,
}

impl Health {
    /// Notes that the timeline with this id has disappeared. The first loss is kept, because a
    /// mount that returns brings that timeline back and hides its replacement.
    pub fn timeline_lost(&mut self, now_ms: u64, id: &str) {
        self.lost.get_or_insert_with(|| (id.to_owned(), now_ms)).1 = now_ms;
    }

    /// Notes that this server begins the timeline `new`, although it has a past with `parent`.
    pub fn forked(&mut self, now_ms: u64, parent: u32, new: u32) {
        let text = format!(
            "The backup cannot continue timeline {parent} and begins timeline {new}, because other \
             servers write that timeline, or nothing proves that it holds this server's history. \
             If this server is a clone, give it another oxkeeper.backup.url"
        );
        self.other_history = Some((text, now_ms + EVENT_REPORTED_MS));
    }

    /// Notes that another server uploads to the timeline `other`.
    pub fn shared(&mut self, until_ms: u64, own: u32, other: u32) {
        if self.other_history.as_ref().is_none_or(|(_, known_ms)| *known_ms < until_ms) {
            let text = format!(
                "The backup shares its store with another history, such as a clone, which uploads \
                 to timeline {other}. This server's data is in timeline {own}. Give each ensemble \
                 an oxkeeper.backup.url of its own"
            );
            self.other_history = Some((text, until_ms));
        }
    }
}

impl Uploader {
    /// Updates the status and the problems at the end of a step that began at `began_ms`.
    pub(super) fn report(&mut self, source: &impl Source, view: Option<&View>, began_ms: u64) {
        let now_ms = source.mono_ms();
        let timeline = self.timeline.as_ref();
        self.status.uploaded_bytes = self.packer.stored_bytes;
        self.status.error = self.error.clone().or_else(|| timeline?.audits.error.clone());
        self.status.role = match timeline.filter(|_| view.is_some()) {
            Some(timeline) if timeline.is_active => Role::Uploading,
            Some(_) => Role::Standby,
            None => Role::Waiting,
        };
        let own = timeline.filter(|timeline| timeline.proven.is_some());
        let damage = own.and_then(|own| own.audits.newest_damage(&own.manifest));
        let is_intact = own.is_some_and(|own| own.audits.has_result) && damage.is_none();
        let (end, complete_ms) =
            ((self.status.timeline, self.status.zxid), self.status.complete_ms);
        self.status.describe(own.map(|own| &own.manifest), is_intact);
        if let Some(proven) = own.and_then(Timeline::proven_until) {
            self.status.zxid = self.status.zxid.min(Some(proven));
        }
        // An outdated uploader keeps dating the end of the backup, although there are later writes.
        let is_outdated = own.zip(view).is_some_and(|(own, view)| own.has_outdated_uploader(view));
        if is_outdated && end == (self.status.timeline, self.status.zxid) {
            self.status.complete_ms = self.status.complete_ms.min(complete_ms);
        }
        let wall_ms = source.wall_ms();
        let clock = own.and_then(|_| self.clock.problem(now_ms, wall_ms));
        self.health.lost.take_if(|(id, since_ms)| {
            *since_ms + EVENT_REPORTED_MS <= now_ms || own.is_some_and(|own| own.manifest.id == *id)
        });
        self.health.other_history.take_if(|(_, until_ms)| *until_ms <= now_ms);
        let lost = "The backup has lost its earlier history: this server's timeline is missing from \
                    the store, or its manifest is damaged. A new timeline begins with the current \
                    data. Check the store's mount, its lifecycle rules, and who may delete there";
        let found = [
            (Problem::NotRestorable, self.not_restorable(view, damage, now_ms)),
            (Problem::Behind, self.behind(view, began_ms, now_ms)),
            (Problem::OldSnapshot, self.old_snapshot(source, view)),
            (Problem::HistoryLost, self.health.lost.as_ref().map(|_| lost.to_owned())),
            (Problem::OtherHistory, self.health.other_history.clone().map(|(text, _)| text)),
            (Problem::ClockJump, clock),
            (Problem::PolicyDiffers, self.policy_problem()),
        ];
        self.problems =
            found.into_iter().filter_map(|(kind, text)| Some((kind, text?))).collect::<Problems>();
    }

    fn not_restorable(
        &mut self,
        view: Option<&View>,
        damage: Option<String>,
        now_ms: u64,
    ) -> Option<String> {
        let timeline = self.timeline.as_ref();
        // A finding counts only after the manifest has been read again, or that has failed.
        let is_current = self.error.is_some() || timeline.is_some_and(|it| it.read_ms.is_some());
        let is_reported = self.problems.contains_key(&Problem::NotRestorable);
        if let Some(damage) = damage.filter(|_| is_current || is_reported) {
            return Some(format!(
                "The backup is not restorable up to its end, because {damage}. The next snapshot \
                 repairs it from then on, and `oxkeeper backup now` adds one. Run `oxkeeper backup \
                 verify --all` to see what is lost"
            ));
        }
        let unread = timeline.and_then(|it| it.read_error.as_ref().or(it.audits.error.as_ref()));
        self.health.unreadable_ms.take_if(|_| unread.is_none());
        if let Some(error) = unread
            && *self.health.unreadable_ms.get_or_insert(now_ms) + self.settings.overdue_ms()
                <= now_ms
        {
            return Some(format!("The backup is not restorable while it cannot be read: {error}"));
        }
        // A member that is still checking a timeline with a chain knows of no problem yet.
        let is_checking = timeline.is_some_and(|it| {
            it.manifest.restorable().next().is_some()
                && (it.proven.is_some() || it.behind.is_none())
        });
        if is_checking || view.is_none() && self.health.lost.is_none() {
            self.health.unrestorable_ms = None;
            return None;
        }
        let since_ms = *self.health.unrestorable_ms.get_or_insert(now_ms);
        (self.health.lost.is_some() || since_ms + self.settings.overdue_ms() <= now_ms).then(|| {
            "The backup is not restorable, because no complete snapshot of this server's history \
             is known to be in the store. Check that the store is reachable and fast enough"
                .to_owned()
        })
    }

    fn behind(&mut self, view: Option<&View>, began_ms: u64, now_ms: u64) -> Option<String> {
        let marks = &mut self.health.marks;
        let Some((view, timeline)) = view.zip(self.timeline.as_ref()) else {
            marks.clear();
            return None;
        };
        let (committed, interval_ms) = (view.position.committed, self.settings.interval_ms);
        let is_new =
            marks.back().is_none_or(|it| it.1 < committed && it.0 + interval_ms <= began_ms);
        if is_new && marks.len() < MAX_MARKS {
            marks.push_back((began_ms, committed));
        }
        let end = timeline.manifest.restorable().next_back()?.end.through;
        marks.retain(|(_, zxid)| end < *zxid);
        // Another member may have uploaded them since this one has read the manifest.
        let known_ms = if timeline.is_active { now_ms } else { timeline.read_ms? };
        let lag_ms = known_ms.saturating_sub(marks.front()?.0);
        let margin_ms = if timeline.is_active { 0 } else { self.slow_round_ms };
        (lag_ms >= self.settings.overdue_ms() + margin_ms).then(|| {
            format!(
                "The backup is behind: the writes of the last {} s, after zxid {end}, are not in \
                 the store. Check that the store is reachable and fast enough",
                lag_ms / 1000
            )
        })
    }

    fn old_snapshot(&mut self, source: &impl Source, view: Option<&View>) -> Option<String> {
        let (now_ms, settings) = (source.mono_ms(), &self.settings);
        if self.status.role != Role::Uploading {
            self.health.snapshot_progress_ms = now_ms;
            return None;
        }
        let Timeline { manifest, .. } = self.timeline.as_ref()?;
        let range = manifest.ranges.last()?;
        let newest = range.newest();
        // A server writes its next snapshot only when the log has grown by a part of the last one.
        // Until then, replaying the log takes less time than loading that snapshot.
        let is_early = !source.writes_snapshots_on_request()
            && self.job.is_none()
            && newest.damage.is_none()
            && range.log_bytes_after_snapshot() < newest.file_bytes;
        let is_due = self.is_snapshot_due(view?, manifest) && !is_early;
        self.health.snapshot_due.take_if(|(index, _)| !is_due || *index != newest.index);
        if !is_due {
            return None;
        }
        let since_ms = self.health.snapshot_due.get_or_insert((newest.index.clone(), now_ms)).1;
        let (limit_ms, cause) = match &self.job {
            Some(_) => (settings.overdue_ms(), "its upload fails or is too slow. Check the store"),
            None if source.writes_snapshots_on_request() => {
                (2 * settings.overdue_ms(), "the server has written no intact one. Check its disk")
            }
            None => (
                settings.overdue_ms() + UNASKED_SNAPSHOT_INTERVALS * settings.snapshot_interval_ms,
                "the server has not written one. Run `oxkeeper backup now`, or lower its snapCount",
            ),
        };
        let is_stalled = since_ms.max(self.health.snapshot_progress_ms) + limit_ms <= now_ms;
        (is_stalled || since_ms + limit_ms + settings.snapshot_interval_ms <= now_ms).then(|| {
            let seconds = (now_ms - since_ms) / 1000;
            format!("The backup has needed a new snapshot for {seconds} s, but {cause}")
        })
    }
}
