//! Keeps the rules about liveness in force when `initLimit` is longer than the whole run.
//!
//! A member whose peer vanishes during a synchronization may wait for `initLimit`, as in Apache
//! ZooKeeper. A watchdog ends exactly this wait after the usual `initLimit`. It leaves a member
//! alone that serves, votes or transfers data, so all other delays still break the usual limits.

use oxkeeper_proto::quorum::ServerState;

use crate::features::Feature;
use crate::server::Death;
use crate::world::World;

/// The number of restarts after the last fault for which the run gets more time.
const MAX_EXTENSIONS: u64 = 3;

impl World<'_> {
    /// Restarts each member that has waited in a synchronization for the usual `initLimit`.
    pub fn run_watchdog(&mut self) {
        if !self.plan.features.has(Feature::LongInitLimit) {
            return;
        }
        for server in 0..self.servers.len() {
            if !self.waits_for_init_limit(server) {
                continue;
            }
            self.summary.count_event("wait for a long initLimit ended by a restart");
            self.crash(server, Death::Stop);
            if self.plan.faults_end < self.now && self.faults.watchdog_extensions < MAX_EXTENSIONS {
                self.faults.watchdog_extensions += 1;
                self.plan.give_up += self.plan.leader_within_us();
            }
        }
    }

    fn transfers(&self, server: usize) -> bool {
        self.conns.values().any(|conn| conn.nodes.contains(&server) && conn.has_backlog())
    }

    /// Whether another server is about to lead, and still sends its data to the rest of its quorum.
    fn waits_for_other_transfer(&self, server: usize) -> bool {
        (0..self.servers.len()).filter(|other| *other != server).any(|other| {
            let seen = self.servers[other].process.as_ref().map(|process| &process.seen);
            seen.is_some_and(|seen| seen.state == ServerState::Leading && !seen.serving)
                && self.transfers(other)
        })
    }

    fn waits_for_init_limit(&mut self, server: usize) -> bool {
        let is_progressing = self.transfers(server) || self.waits_for_other_transfer(server);
        let me = &mut self.servers[server];
        let Some(process) = me.process.as_mut().filter(|it| !it.seen.serving) else { return false };
        if is_progressing {
            process.transferred_at = self.now;
        }
        let since = process.changed_at.max(process.transferred_at).max(me.frozen_until);
        process.seen.state != ServerState::Looking && since + self.plan.init_limit_us() < self.now
    }
}
