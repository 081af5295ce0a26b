//! Says what a server that does not serve is waiting for.

use std::time::Duration;

use oxkeeper_api::report::{BackupWait, WaitsFor};
use oxkeeper_proto::Zxid;
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_zab::Zab;

use super::View;

/// A shorter wait for the disk is part of every election, and is not reported.
const MIN_DISK_WAIT: Duration = Duration::from_secs(1);

/// Returns what a member needs from the others, or `None` if it is part of a quorum.
pub(super) fn of_member(zab: &Zab) -> Option<WaitsFor> {
    if zab.serving() {
        return None;
    }
    let is_empty = zab.epoch() == 0 && zab.applied() <= Zxid::ZERO;
    let servers = zab.voters_that_may_have_data();
    Some(match zab.leader() {
        _ if zab.lacks_room() => WaitsFor::Room,
        Some(_) if zab.state() == ServerState::Leading => {
            WaitsFor::Followers { missing: zab.missing_voters() }
        }
        Some(server) => WaitsFor::Leader { server },
        None if !zab.has_vote() => {
            WaitsFor::Election { awaited: zab.voters_that_may_hold_a_promise() }
        }
        None if !servers.is_empty() => WaitsFor::Data { servers },
        None if is_empty && !zab.members().may_found => WaitsFor::Pods,
        None => WaitsFor::Votes { missing: zab.missing_voters(), emptied: zab.emptied_voters() },
    })
}

impl View<'_> {
    /// Returns what this server is waiting for. Its own disk comes first, because nothing that
    /// the others do helps until the disk answers. A leader makes the `backup` unnecessary.
    pub(super) fn waits_for(&self, backup: Option<BackupWait>) -> Option<WaitsFor> {
        let (role, held) = (&self.role, self.inspector.disk.log_thread_hold.in_progress());
        if !role.in_quorum && role.waits_for_disk && MIN_DISK_WAIT <= held {
            return Some(WaitsFor::Disk { ms: held.as_millis() as u64 });
        }
        let backup = backup.filter(|_| role.leader.is_none());
        backup.map(WaitsFor::Backup).or_else(|| role.waits_for.clone())
    }
}
