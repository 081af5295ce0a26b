//! Schedules the audits of an uploader: the newest chain often, and the older ones in turn.

use oxkeeper_proto::Zxid;

use super::{Settings, Source};
use crate::audit::Audit;
use crate::object::Object;
use crate::verify::{Chain, chains};
use crate::{Error, Manifest, Store};

/// The least number of upload intervals between two audits of the uploading member.
const MIN_INTERVALS: u64 = 3;
/// After a step of an audit, a slow store is left to the uploads for this many times as long.
const PAUSE_FACTOR: u64 = 4;

/// A missing object that the manifest does not record yet.
#[derive(Debug)]
struct Finding {
    /// The index of the chain's snapshot.
    snapshot: Object,
    /// The last zxid of the chain.
    end: Zxid,
    damage: Error,
}

/// The audits of one chain, or of one chain after another.
#[derive(Debug, Default)]
struct Schedule {
    audit: Audit,
    due_ms: u64,
    finding: Option<Finding>,
}

/// The knowledge of one member about the objects of its timeline.
#[derive(Debug, Default)]
pub(super) struct Audits {
    newest: Schedule,
    older: Schedule,
    /// Counts the audits of older chains, and so selects the next one.
    turn: usize,
    /// Whether an audit of the newest chain has been completed.
    pub has_result: bool,
    /// Why the store has refused the last audit of the newest chain, if it has.
    pub error: Option<Error>,
}

impl Audits {
    /// Does what is due. Returns true after a finding. The caller must then read the manifest
    /// again, because a prune may have deleted the object.
    pub async fn step(
        &mut self,
        store: &dyn Store,
        source: &impl Source,
        settings: &Settings,
        manifest: &Manifest,
        is_active: bool,
    ) -> bool {
        let began_ms = source.mono_ms();
        let is_newest = self.newest.due_ms <= began_ms;
        if !is_newest && (!is_active || began_ms < self.older.due_ms) {
            return false;
        }
        self.newest.audit.takes_samples = is_active;
        let mut older = chains(manifest);
        let newest = older.pop().filter(|chain| chain.snapshot.damage.is_none());
        older.retain(|chain| chain.snapshot.damage.is_none());
        let (schedule, chain) = match is_newest {
            true => (&mut self.newest, newest),
            false => (&mut self.older, older.get(self.turn % older.len().max(1)).copied()),
        };
        let result = match chain {
            Some(chain) => schedule.step(store, manifest, chain).await,
            None => {
                schedule.finding = None;
                Ok(true)
            }
        };
        let now_ms = source.mono_ms();
        let pause_ms = PAUSE_FACTOR * (now_ms - began_ms);
        schedule.due_ms = now_ms + pause_ms.min(settings.heartbeat_ms());
        let Audit { downloads, listings, .. } = schedule.audit;
        // A long chain is audited less often, which bounds the cost to one request per interval.
        let intervals = match result {
            Ok(false) => return false,
            Err(_) if is_newest => 1,
            _ if !is_active => 2 * listings.max(MIN_INTERVALS),
            _ if is_newest => listings.max(MIN_INTERVALS),
            _ => (listings + downloads).max(MIN_INTERVALS),
        };
        schedule.due_ms = schedule.due_ms.max(began_ms + intervals * settings.interval_ms);
        let has_finding = schedule.finding.is_some();
        if is_newest {
            self.has_result |= result.is_ok();
            self.error = result.err();
        } else {
            // An old chain may be unreadable on purpose, for example in an archive storage class.
            (self.older.audit, self.turn) = (Audit::default(), self.turn + 1);
        }
        has_finding
    }

    /// Marks the chains with missing objects as damaged, unless they have been pruned. Returns the
    /// damage that is new to `manifest`.
    pub fn mark(&self, manifest: &mut Manifest) -> Vec<Error> {
        let mut marked = Vec::new();
        for finding in [&self.newest.finding, &self.older.finding].into_iter().flatten() {
            let ranges = manifest.ranges.iter_mut().filter(|it| finding.end <= it.end.through);
            for snapshot in ranges.flat_map(|range| &mut range.snapshots) {
                if snapshot.index == finding.snapshot && snapshot.damage.is_none() {
                    (snapshot.damage, snapshot.verified) = (Some(finding.damage.to_string()), None);
                    marked.push(finding.damage.clone());
                }
            }
        }
        marked
    }

    /// Forgets the findings after a manifest with their marks has been written.
    pub fn clear_findings(&mut self) {
        (self.newest.finding, self.older.finding) = (None, None);
    }

    /// Returns the damage of the newest chain, whether or not the manifest records it.
    pub fn newest_damage(&self, manifest: &Manifest) -> Option<String> {
        let snapshot = manifest.restorable().next_back()?.newest();
        let found = self.newest.finding.as_ref().filter(|it| it.snapshot == snapshot.index);
        snapshot.damage.clone().or(found.map(|finding| finding.damage.to_string()))
    }
}

impl Schedule {
    /// Continues the audit of `chain`, and returns whether it has a result.
    async fn step(
        &mut self,
        store: &dyn Store,
        manifest: &Manifest,
        chain: Chain<'_>,
    ) -> Result<bool, Error> {
        self.finding = match self.audit.step(store, manifest, chain).await {
            Ok(true) => None,
            Err(damage) if damage.is_damage() => {
                Some(Finding { snapshot: chain.snapshot.index.clone(), end: chain.end, damage })
            }
            unfinished => return unfinished,
        };
        Ok(true)
    }
}
