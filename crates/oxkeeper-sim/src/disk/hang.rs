//! Disks that do nothing, for a while or for ever. [`crate::check::hangs`] has the rules.

use oxkeeper_replica::replica::Restored;

use crate::check::hangs;
use crate::check::hangs::DEAD_DISK_TICKS;
use crate::faults::{Ailment, leader_of};
use crate::plan::INIT_LIMIT;
use crate::server::Death;
use crate::violation::Violation;
use crate::world::{Due, Event, World};

/// How long the others may take to go on without a leader whose disk hangs, in µs.
const BOUND: u64 = 20_000_000;

impl World<'_> {
    /// Is the disk hanging? Then what is due waits until it does not, or for ever.
    pub fn hangs(&mut self, server: usize, due: Due) -> bool {
        let until = self.cluster.servers[server].hangs_until;
        if until <= self.cluster.now {
            return false;
        }
        if until != u64::MAX {
            self.after_for(server, until - self.cluster.now + 1, due);
        }
        true
    }
}

/// The disk does nothing for so long. `killed`: and nothing after that, until the process is ended.
pub fn hang_disk(world: &mut World<'_>, server: usize, us: u64, killed: bool) {
    if !world.cluster.servers[server].is_up() {
        return;
    }
    world.summary.count_disk("hangs");
    // Disk work waits for the end of an earlier hang, so this one must not shorten it.
    let until = if killed { u64::MAX } else { world.cluster.now + us };
    world.cluster.servers[server].hangs_until =
        world.cluster.servers[server].hangs_until.max(until);
    let incarnation = world.cluster.servers[server].incarnation;
    world.after(us, Event::DiskHeals { server, from: Ailment::Hang { incarnation, killed } });
}

/// When all other faults are over: on some runs the leader's disk hangs, and nobody ends that.
pub fn begin_last_hang(world: &mut World<'_>) {
    let chosen = world.rng.one_in(8) || world.wants_last_hang;
    let Some(leader) = leader_of(&world.cluster.servers).filter(|_| chosen) else { return };
    // Those who have lost something do not vote: a quorum must be left without them and this one.
    if !world.ledger.others_suffice(&world.cluster, leader)
        || world.cluster.servers.iter().any(|server| server.foreign)
    {
        return;
    }
    world.note(|| format!("the disk of s{}, which leads, hangs for good", leader + 1));
    world.summary.count_disk("last hang");
    world.cluster.servers[leader].hangs_until = u64::MAX;
    world.cluster.faults.last_hang = Some(leader);
    world.checks.grey.follow_lost_member(&world.cluster);
    world.cluster.plan.give_up += BOUND * world.cluster.plan.time_scale;
    world.after((BOUND / 2).max(2 * world.cluster.plan.sync_limit_us()), Event::LastHang);
}

/// The others have had the time to go on; then the process is ended.
pub fn end_last_hang(world: &mut World<'_>) -> Result<(), Violation> {
    let Some(hung) = world.cluster.faults.last_hang else { return Ok(()) };
    if world.cluster.servers[hung].hangs_until != u64::MAX {
        // It ended by itself.
        return Ok(());
    }
    let has_work = world.cluster.servers[hung]
        .process
        .as_ref()
        .is_some_and(|process| !process.queue.is_idle());
    let serves = |at: usize| {
        world.cluster.servers[at].process.as_ref().is_some_and(|process| process.seen.serving)
    };
    // Who leads and serves has a quorum.
    let leader = leader_of(&world.cluster.servers);
    let go_on = leader.is_some_and(|leader| leader != hung && serves(leader));
    let process = world.cluster.servers[hung].process.as_ref();
    let restores = process.is_some_and(|it| it.replica().restored() == Restored::Saving);
    // A leader gives its disk five times initLimit to write a restored tree.
    let restore_us = if restores { 5 * INIT_LIMIT * world.cluster.plan.tick_ms * 1000 } else { 0 };
    let bound_us = BOUND * world.cluster.plan.time_scale;
    // If every quorum needs the server on the narrow line, that server must get the tree first.
    let needed = world.cluster.faults.last_narrow.filter(|(narrow, _)| {
        world.ledger.others_suffice(&world.cluster, hung)
            && !world.ledger.has_quorum_without(&world.cluster, &[hung, *narrow])
    });
    let transfer_us = needed.map_or(0, |(_, us)| us);
    let dead_us = DEAD_DISK_TICKS * world.cluster.plan.tick_us();
    let deadline = world.cluster.plan.faults_end + dead_us + restore_us + transfer_us + bound_us;
    if has_work && !go_on && world.cluster.now < deadline {
        world.cluster.plan.give_up = world.cluster.plan.give_up.max(world.cluster.now + bound_us);
        // Between two leaders, perhaps.
        world.after(200_000, Event::LastHang);
        return Ok(());
    }
    if has_work && !go_on {
        hangs::check_outage(&world.cluster, &world.ledger, hung, restores)?;
    }
    world.crash(hung, Death::Kill);
    Ok(())
}
