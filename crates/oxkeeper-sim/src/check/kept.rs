//! A committed write is always on some disk that was not lost, in its history or set aside.
//!
//! Histories are linear, so it is enough to look for the last committed write of each: that of the
//! ensemble, that of an ensemble that empty servers have formed, and that of a survivor whose
//! history a recovery has overruled.

use oxkeeper_node::load_state;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::{MemDisk, set_aside};

use crate::violation::{Rule, Violation};
use crate::world::World;

impl World<'_> {
    /// Checks the disks after a history was loaded, truncated or replaced.
    pub fn check_kept(&mut self) -> Result<(), Violation> {
        let committed = self.checks.committed;
        let mut own = self.servers.iter().filter(|server| !server.foreign);
        if !self.awaits_recovery() && !own.any(|server| committed <= server.reported_durable()) {
            return Err(Rule::Kept.broken(format!("no disk has {committed}, which was committed")));
        }
        let Some(disaster) = &self.disaster else { return Ok(()) };
        for (zxid, lost) in [(disaster.foreign_committed, true), (disaster.overruled, false)] {
            // The recovered ensemble skips many epochs, which tells its history from these two.
            let end = disaster.recovered.map_or(Zxid(i64::MAX), |epoch| Zxid::new(epoch, 0));
            let holds = |last: Zxid| zxid <= last && last < end;
            let mut disks = (0..self.servers.len()).filter(|at| disaster.lost[*at] == lost);
            if zxid == Zxid::ZERO || disks.clone().any(|at| holds(self.servers[at].durable)) {
                continue;
            }
            if !disks.any(|at| self.has_set_aside(at, &holds)) {
                let whose = if lost { "the empty servers" } else { "the ensemble" };
                return Err(Rule::Kept.broken(format!(
                    "{whose} committed {zxid}, and no history or set-aside entry has it"
                )));
            }
            self.summary.count_event("last copy found in set-aside history");
        }
        Ok(())
    }

    /// Whether a server has set aside a history that loads, and whose last zxid passes `holds`.
    fn has_set_aside(&self, server: usize, holds: &dyn Fn(Zxid) -> bool) -> bool {
        let disk = self.servers[server].disk.mem.copy();
        let entries = set_aside::list(&disk).unwrap_or_default();
        entries.iter().filter(|entry| holds(entry.last)).any(|entry| {
            let target = MemDisk::new("extracted");
            set_aside::extract(&disk, entry.number, &target).is_ok()
                && load_state(&target, &self.store_settings().load, &|_| {}).is_ok_and(|loaded| {
                    holds(loaded.history.last_zxid) && loaded.state.last_digest_mismatch().is_none()
                })
        })
    }
}
