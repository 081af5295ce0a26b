//! Decides whether a timeline holds a server's history.
//!
//! Ensemble ids and addresses can only rule a timeline out. A cloned disk and an ensemble that was
//! restored from copied files keep their id, and use the same zxids for other transactions.

use std::io;

use oxkeeper_proto::{Epoch, Zxid};
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{Compression, Dir, Disk, DiskFile, LogReader};

use super::log_tail::{LogTail, Tail};
use super::snapshot_file;
use super::view::View;
use crate::manifest::{End, Range, Recorded};
use crate::{MAX_RECORD_BYTES, Manifest};

/// The relation between the ensemble ids of a server and of a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kinship {
    /// The ensemble and its last recovery are the same.
    Same,
    /// One side has no id.
    Unknown,
    /// The ensemble has been recovered since, and may have reused zxids.
    Recovered,
    /// It is another ensemble.
    Foreign,
}

impl Kinship {
    pub fn of(view: &View, manifest: &Manifest) -> Kinship {
        match (&view.ensemble, &manifest.ensemble) {
            (Some(local), Some(stored)) if local.id != stored.id => Kinship::Foreign,
            (Some(local), Some(stored)) if local.recovery != stored.recovery => Kinship::Recovered,
            (Some(_), Some(_)) => Kinship::Same,
            _ => Kinship::Unknown,
        }
    }
}

/// The result of comparing a server's history with the end of a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// The server has the timeline's last transaction, and its uploader served in the epoch of that
    /// transaction, which is not older than this process. A copy of a disk begins an epoch of its
    /// own, so the two are members of one running ensemble.
    SameEnsemble,
    /// The histories agree up to the end of the timeline. The server may still be a copy.
    SameHistory,
    /// The server's files prove nothing, at least for now.
    Missing,
    /// The timeline belongs to other servers, or holds other transactions.
    Different,
}

impl Proof {
    pub fn agrees(self) -> bool {
        matches!(self, Proof::SameEnsemble | Proof::SameHistory)
    }

    pub fn find<D: Disk + 'static>(
        tail: &mut LogTail,
        disk: &D,
        view: &View,
        manifest: &Manifest,
    ) -> Proof {
        let (kinship, origin) = (Kinship::of(view, manifest), manifest.origin.as_ref());
        // A reconfiguration since the last upload may have replaced every address.
        let is_reconfigured = Some(manifest.highest_zxid()) < view.position.reconfigured;
        let is_separate = origin.is_some_and(|origin| {
            let has_left_ensemble = view.position.alone && origin.epoch.is_some();
            has_left_ensemble && origin.site.directory != view.site.directory
                || origin.site.is_separate_from(&view.site)
                    && !is_reconfigured
                    && !origin.site.members.iter().any(|it| view.seen_members.contains(it))
        });
        if kinship == Kinship::Foreign || is_separate {
            return Proof::Different;
        }
        let Some(range) = manifest.ranges.last() else {
            // A new ensemble serves a moment before its members know its id.
            let is_unclaimed = kinship == Kinship::Same || manifest.ensemble.is_none();
            return if is_unclaimed { Proof::SameHistory } else { Proof::Missing };
        };
        let committed = view.position.committed;
        if committed < range.end.last {
            return Proof::Missing;
        }
        if range.end.last < committed && committed < range.end.through && committed.counter() != 0 {
            return Proof::Different;
        }
        let epoch = range.end.last.epoch();
        let has_served_together = !view.position.alone
            && view.first_epoch <= epoch
            && uploader_epoch(manifest) == Some(epoch);
        match tail.read(disk, range.end, range.end.last, 1) {
            Ok(Tail::Diverged) => Proof::Different,
            _ if has_skipped_transaction(disk, view, range.end) => Proof::Missing,
            Ok(Tail::Continues(batch)) if batch.matched && has_served_together => {
                Proof::SameEnsemble
            }
            Ok(Tail::Continues(batch)) if batch.matched => Proof::SameHistory,
            _ if kinship == Kinship::Recovered => Proof::Missing,
            _ if has_same_tree(disk, view, kinship, range) || has_base_file(disk, range) => {
                Proof::SameHistory
            }
            _ if kinship == Kinship::Same && has_rejoined_leader(disk, view, manifest) => {
                Proof::SameHistory
            }
            _ => Proof::Missing,
        }
    }
}

/// Returns the epoch of the last uploader. An earlier release shows it only in a complete upload.
pub(super) fn uploader_epoch(manifest: &Manifest) -> Option<Epoch> {
    if let Some(origin) = &manifest.origin {
        return origin.epoch;
    }
    let range = manifest.ranges.last()?;
    range.recorded.filter(|it| it.zxid == range.end.through).map(|it| it.zxid.epoch())
}

/// Whether the last upload came from this directory in the current epoch, and a snapshot of that
/// epoch has since replaced the log. An epoch has one leader, and so one history.
fn has_rejoined_leader<D: Disk>(disk: &D, view: &View, manifest: &Manifest) -> bool {
    let end = manifest.highest_zxid();
    let is_own = manifest.origin.as_ref().is_some_and(|it| it.site == view.site);
    is_own
        && [uploader_epoch(manifest), view.epoch()] == [Some(end.epoch()); 2]
        && snapshot_files(disk).is_ok_and(|files| files.iter().any(|(zxid, _)| end < *zxid))
}

/// Whether the log has a transaction where the timeline says that there is none, as after the
/// election of a clone. This disproves nothing, because Apache ZooKeeper keeps uncommitted records.
fn has_skipped_transaction<D: Disk>(disk: &D, view: &View, end: End) -> bool {
    let until = end.through.min(view.position.committed);
    end.last < until && first_logged(disk, Zxid(end.last.0 + 1)).is_some_and(|zxid| zxid <= until)
}

/// Returns the first zxid from `from` on that the log has, if the log is readable.
fn first_logged<D: Disk>(disk: &D, from: Zxid) -> Option<Zxid> {
    let mut log = LogReader::new(disk.clone(), from, MAX_RECORD_BYTES).ok()?;
    Some(log.next_record().ok()??.zxid)
}

/// Whether the server is known to have had the tree at the end of `range`. This is the only proof
/// that a member has after it has received a snapshot from its leader.
fn has_same_tree<D: Disk>(disk: &D, view: &View, kinship: Kinship, range: &Range) -> bool {
    let (position, is_same) = (view.position, kinship == Kinship::Same);
    let has_digest = |recorded: Recorded| {
        // The digest ignores sessions, so it also fits a clone that lacks the last transactions.
        // Its election may even have chosen the recorded epoch.
        let last = range.end.last;
        // A snapshot after the position may have been written since, and proves nothing about it.
        let has_snapshot = snapshot_files(disk)
            .is_ok_and(|all| all.iter().any(|it| (last..=position.committed).contains(&it.0)));
        let is_after_election = is_same && position.committed.counter() == 0 && has_snapshot;
        let is_at_end = recorded.zxid == position.committed
            && (last == recorded.zxid
                || last.counter() == 0
                || has_snapshot
                || first_logged(disk, last) == Some(last));
        last <= recorded.zxid
            && (is_at_end || is_after_election)
            && recorded.digest.is_some()
            && recorded.digest == position.digest
    };
    let began_empty = is_same && view.ensemble.as_ref().is_some_and(|ensemble| ensemble.founded);
    range.recorded.is_some_and(has_digest)
        || began_empty && range.end.last.counter() == 0 && range.end.through <= Zxid::new(1, 0)
}

/// Whether `range` consists of a snapshot with the same zxid and uncompressed length as a local file.
fn has_base_file<D: Disk + 'static>(disk: &D, range: &Range) -> bool {
    let base = range.first();
    let length = |name: &str| match Compression::of_name(name) {
        Compression::None => disk.open(Dir::Snapshots, name).ok()?.len().ok(),
        _ => io::copy(&mut snapshot_file::open(disk, name).ok()?, &mut io::sink()).ok(),
    };
    let is_base =
        |(zxid, name): &(Zxid, String)| *zxid == base.zxid && length(name) == Some(base.file_bytes);
    range.logs.is_empty() && snapshot_files(disk).is_ok_and(|files| files.iter().any(is_base))
}
