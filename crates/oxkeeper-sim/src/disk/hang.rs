//! Disks that do nothing. A leader whose log stands still gives up after `syncLimit` if its
//! proposals wait, and later if its followers commit them. The others then go on without it.

use oxkeeper_replica::replica::Restored;

use crate::faults::{Ailment, leader_of};
use crate::plan::INIT_LIMIT;
use crate::plan::SYNC_LIMIT;
use crate::server::Death;
use crate::violation::{Rule, Violation};
use crate::world::{Due, Event, World};

/// How long the others may take to go on without a leader whose disk hangs, in µs.
const BOUND: u64 = 20_000_000;

/// A leader whose followers commit without it outlasts a hang of its disk for this many ticks.
const DEAD_DISK_TICKS: u64 = 30;

impl World<'_> {
    /// The disk does nothing for so long. `killed`: and nothing after that, until the process is ended.
    pub fn hang_disk(&mut self, server: usize, us: u64, killed: bool) {
        if !self.servers[server].is_up() {
            return;
        }
        self.summary.count_disk("hangs");
        // Disk work waits for the end of an earlier hang, so this one must not shorten it.
        let until = if killed { u64::MAX } else { self.now + us };
        self.servers[server].hangs_until = self.servers[server].hangs_until.max(until);
        let incarnation = self.servers[server].incarnation;
        self.after(us, Event::DiskHeals { server, from: Ailment::Hang { incarnation, killed } });
    }

    /// Is the disk hanging? Then what is due waits until it does not, or for ever.
    pub fn hangs(&mut self, server: usize, due: Due) -> bool {
        let until = self.servers[server].hangs_until;
        if until <= self.now {
            return false;
        }
        if until != u64::MAX {
            self.after_for(server, until - self.now + 1, due);
        }
        true
    }

    /// So long may an append of the leader take by its clock, with room for what else the simulator does,
    /// in ms.
    fn longest_append(&self) -> u64 {
        2 * (SYNC_LIMIT + 3) * self.plan.tick_ms
    }

    /// A leader that has run, and whose log has stood still too long, leads no more.
    pub fn check_hang(&mut self, server: usize) -> Result<(), Violation> {
        let hangs = self.servers[server].hangs_until > self.now && !self.runs_standalone(server);
        let (now, longest) = (self.clocks(server).mono_ms, self.longest_append());
        let Some(process) = &mut self.servers[server].process else { return Ok(()) };
        let stuck = process.queue.append_since().filter(|_| hangs);
        let waits = stuck.is_some() && process.replica().outstanding_proposals() > 0;
        process.uncommitted_since = waits.then(|| {
            let applied = process.shared.state.read().last_zxid();
            process.uncommitted_since.filter(|(zxid, _)| *zxid == applied).unwrap_or((applied, now))
        });
        let blocks_writes = process.uncommitted_since.is_some_and(|(_, ms)| ms + longest < now);
        let dead_ms = longest + DEAD_DISK_TICKS * self.plan.tick_ms;
        match stuck {
            Some(since) if process.seen.leads() && (blocks_writes || since + dead_ms < now) => {
                Err(Rule::Liveness.broken(format!(
                    "s{} still leads although its log has stood still for {} ms",
                    server + 1,
                    now - since
                )))
            }
            _ => Ok(()),
        }
    }

    /// When all other faults are over: on some runs the leader's disk hangs, and nobody ends that.
    pub fn begin_last_hang(&mut self) {
        let chosen = self.rng.one_in(8) || self.wants_last_hang;
        let Some(leader) = leader_of(&self.servers).filter(|_| chosen) else { return };
        // Those who have lost something do not vote: a quorum must be left without them and this one.
        if !self.others_suffice(leader) || self.servers.iter().any(|server| server.foreign) {
            return;
        }
        self.note(|| format!("the disk of s{}, which leads, hangs for good", leader + 1));
        self.summary.count_disk("last hang");
        self.servers[leader].hangs_until = u64::MAX;
        self.faults.last_hang = Some(leader);
        self.excuse_lost_member();
        self.plan.give_up += BOUND * self.plan.time_scale;
        self.after((BOUND / 2).max(2 * self.plan.sync_limit_us()), Event::LastHang);
    }

    /// The others have had the time to go on; then the process is ended.
    pub fn check_last_hang(&mut self) -> Result<(), Violation> {
        let Some(hung) = self.faults.last_hang else { return Ok(()) };
        if self.servers[hung].hangs_until != u64::MAX {
            // It ended by itself.
            return Ok(());
        }
        let has_work =
            self.servers[hung].process.as_ref().is_some_and(|process| !process.queue.is_idle());
        let serves = |at: usize| {
            self.servers[at].process.as_ref().is_some_and(|process| process.seen.serving)
        };
        // Who leads and serves has a quorum.
        let leader = leader_of(&self.servers);
        let go_on = leader.is_some_and(|leader| leader != hung && serves(leader));
        let process = self.servers[hung].process.as_ref();
        let restores = process.is_some_and(|it| it.replica().restored() == Restored::Saving);
        // A leader gives its disk five times initLimit to write a restored tree.
        let restore_us = if restores { 5 * INIT_LIMIT * self.plan.tick_ms * 1000 } else { 0 };
        let bound_us = BOUND * self.plan.time_scale;
        // If every quorum needs the server on the narrow line, that server must get the tree first.
        let needed = self.faults.last_narrow.filter(|(narrow, _)| {
            self.others_suffice(hung) && !self.has_quorum_without(&[hung, *narrow])
        });
        let transfer_us = needed.map_or(0, |(_, us)| us);
        let dead_us = DEAD_DISK_TICKS * self.plan.tick_us();
        let deadline = self.plan.faults_end + dead_us + restore_us + transfer_us + bound_us;
        if has_work && !go_on && self.now < deadline {
            self.plan.give_up = self.plan.give_up.max(self.now + bound_us);
            // Between two leaders, perhaps.
            self.after(200_000, Event::LastHang);
            return Ok(());
        }
        // A reconfiguration that was on its way when the hang began may need this server's weight.
        if has_work
            && !go_on
            && self.others_suffice(hung)
            && !(restores && INIT_LIMIT < self.plan.init_limit)
        {
            return Err(Rule::Liveness.broken(format!(
                "the disk of s{} hangs, and the others do not go on; {leader:?} leads: {}",
                hung + 1,
                self.describe()
            )));
        }
        self.crash(hung, Death::Kill);
        Ok(())
    }
}
