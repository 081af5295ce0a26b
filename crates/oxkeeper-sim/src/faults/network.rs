//! Partitions of every kind, broken connections, far and narrow lines.

use crate::faults::{Fault, ProcessFault, leader_of};
use crate::net::{ConnId, Cut, Kind};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::server::Death;
use crate::world::{Event, World};

/// What happens to the network.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum NetworkFault {
    /// Two servers do not reach each other.
    Partition { a: usize, b: usize, us: u64 },
    /// Nothing gets from one server to another; the way back is open.
    OneWay { from: usize, to: usize, us: u64 },
    /// No other server hears this one, but it hears them.
    Mute { server: usize, us: u64 },
    /// This server hears no other, but they hear it.
    Deaf { server: usize, us: u64 },
    /// One port of a server is not reached by anyone, nor does it reach others' ports of that kind.
    Port { server: usize, kind: Kind, us: u64 },
    /// A line that is there and gone, again and again.
    Flap { a: usize, b: usize, times: u64, down: u64, up: u64 },
    /// A server is cut off from all others, and perhaps from the clients.
    Isolate { server: usize, us: u64, clients: bool },
    /// The leader is cut off from the other servers, and does not run for `us`. Clients reach everybody: the
    /// others elect another leader, and when the old one comes to itself, it does not know. If its clock
    /// `stands`, it does not find out soon, either.
    AbsentLeader { us: u64, cut_off: u64, stands: bool },
    /// The leader loses the other servers, but not its clients: it goes on to log proposals that nobody
    /// else gets. The others elect a leader that no client reaches before `unseen`, so nothing happens in
    /// the new epoch until the old leader is back, with a history that must be cut.
    StrandLeader { alone: u64, unseen: u64, crash_point: Option<u64> },
    /// The same of a server that has led before the run began.
    Strand { server: usize, alone: u64, unseen: u64 },
    /// The next leader that serves and sends a tree loses all but its receiver while it does, for `us`: its role ends
    /// amid the stream, with proposals that nobody else has.
    StrandStream { us: u64 },
    /// Half of a server's connections break.
    ResetSome { server: usize },
    /// Half of a server's connections break in the middle of what they carry.
    BreakSome { server: usize },
    /// The next proposal that a leader sends to this server has lost its end.
    Damage { server: usize },
    /// All is slower, up to this many µs.
    Slow { us: u64 },
    /// What one server sends to another takes longer than what comes back.
    Far { from: usize, to: usize, extra: u64, us: u64 },
    /// A server gets only so many bytes a second from each other one: it reads slowly, or its line is bad.
    Narrow { server: usize, rate: u64, us: u64 },
    /// Everything that learners send to the leader takes `extra` µs longer, while clients send
    /// pipelines of syncs, reads and writes.
    Lag { extra: u64, us: u64 },
    /// The next learner that receives a SNAP, while clients write, is cut off from the other
    /// servers right afterwards. `restarts` is killed first, so that it may need one.
    IsolateAfterSnap { restarts: usize, us: u64 },
}

impl NetworkFault {
    /// Draws one.
    pub fn draw(rng: &mut Rng, plan: &Plan) -> NetworkFault {
        let servers = plan.servers() as u64;
        let server = rng.below(servers) as usize;
        let other = (server + rng.between(1, servers.max(2) - 1) as usize) % servers as usize;
        let us = rng.between(100_000, 3_000_000);
        match rng.below(25) {
            24 => NetworkFault::Damage { server },
            0..2 => NetworkFault::Isolate { server, us, clients: rng.one_in(2) },
            2 => NetworkFault::Partition { a: server, b: other, us },
            3 => NetworkFault::OneWay { from: server, to: other, us },
            4 => NetworkFault::Mute { server, us },
            5 => NetworkFault::Deaf { server, us },
            6..8 => {
                let kind = rng.pick(&[Kind::Quorum, Kind::Election, Kind::Client]);
                NetworkFault::Port { server, kind, us }
            }
            8 => {
                let (times, down) = (rng.between(3, 12), rng.between(5_000, 250_000));
                let up = rng.between(5_000, 250_000);
                NetworkFault::Flap { a: server, b: other, times, down, up }
            }
            9..11 => NetworkFault::ResetSome { server },
            11..13 => NetworkFault::BreakSome { server },
            13 => NetworkFault::Slow { us: rng.between(0, 30_000) },
            14 => {
                let extra = rng.between(5_000, 120_000);
                NetworkFault::Far { from: server, to: other, extra, us }
            }
            15..17 => NetworkFault::narrow(rng, plan, server),
            _ => {
                let alone = rng.between(200_000, 2_500_000);
                let unseen = alone + rng.between(0, 1_500_000);
                let crash_point = rng.one_in(3).then(|| rng.between(5, 200));
                NetworkFault::StrandLeader { alone, unseen, crash_point }
            }
        }
    }

    fn narrow(rng: &mut Rng, plan: &Plan, server: usize) -> NetworkFault {
        let us = rng.between(500_000, 8_000_000);
        // As much as a large value or two, or as the usual small ones, in the time that a learner has.
        let bytes = match plan.shape.large_values {
            true => rng.between(450_000, 1_500_000),
            false => rng.between(3_000, 100_000),
        };
        NetworkFault::Narrow { server, rate: bytes * 1_000_000 / plan.init_limit_us(), us }
    }

    /// Draws what makes a leader old without its knowing it.
    pub fn draw_absence(rng: &mut Rng, plan: &Plan) -> NetworkFault {
        let us = plan.sync_limit_us() + rng.between(50_000, 700_000);
        let cut_off = us + rng.between(20_000, 2 * plan.sync_limit_us());
        NetworkFault::AbsentLeader { us, cut_off, stands: !rng.one_in(3) }
    }

    /// Draws what makes a leader end its role amid a stream.
    pub fn draw_stream(rng: &mut Rng, plan: &Plan) -> NetworkFault {
        NetworkFault::StrandStream { us: plan.sync_limit_us() * 2 + rng.between(0, 1_000_000) }
    }

    /// Draws followers that lag by more than a tick and less than syncLimit.
    pub fn draw_lag(rng: &mut Rng, plan: &Plan) -> NetworkFault {
        let extra = rng.between(plan.tick_ms * 1100, plan.tick_ms * 3000);
        NetworkFault::Lag { extra, us: extra * rng.between(2, 5) }
    }

    /// Draws an isolation that lasts long enough for read-only mode to begin.
    pub fn draw_long_isolation(rng: &mut Rng, plan: &Plan) -> NetworkFault {
        let us = plan.init_limit_us() + rng.between(2_200_000, 3_500_000);
        let server = rng.below(plan.servers() as u64) as usize;
        match rng.one_in(3) {
            true => NetworkFault::Isolate { server, us, clients: false },
            false => NetworkFault::IsolateAfterSnap { restarts: server, us },
        }
    }

    /// What it is counted as.
    pub fn kind(self) -> &'static str {
        match self {
            NetworkFault::Partition { .. } => "partition",
            NetworkFault::OneWay { .. } => "one-way partition",
            NetworkFault::Mute { .. } => "server that is not heard",
            NetworkFault::Deaf { .. } => "server that does not hear",
            NetworkFault::Port { kind: Kind::Quorum, .. } => "dead quorum port",
            NetworkFault::Port { kind: Kind::Election, .. } => "dead election port",
            NetworkFault::Port { kind: Kind::Client, .. } => "dead client port",
            NetworkFault::Flap { .. } => "flapping line",
            NetworkFault::Isolate { .. } => "isolated server",
            NetworkFault::AbsentLeader { .. } => "absent leader",
            NetworkFault::StrandLeader { .. } => "stranded leader",
            NetworkFault::Strand { .. } => "stranded leader of before",
            NetworkFault::StrandStream { .. } => "leader stranded amid a stream",
            NetworkFault::ResetSome { .. } => "reset connections",
            NetworkFault::BreakSome { .. } => "connections broken midway",
            NetworkFault::Damage { .. } => "damaged proposal",
            NetworkFault::Slow { .. } => "slow network",
            NetworkFault::Far { .. } => "far server",
            NetworkFault::Narrow { .. } => "narrow line",
            NetworkFault::Lag { .. } => "lagging followers",
            NetworkFault::IsolateAfterSnap { .. } => "isolation after a SNAP",
        }
    }

    /// The server that it strikes, if that is known in advance.
    pub fn server(self) -> Option<usize> {
        match self {
            NetworkFault::Mute { server, .. }
            | NetworkFault::Deaf { server, .. }
            | NetworkFault::Port { server, .. }
            | NetworkFault::Isolate { server, .. }
            | NetworkFault::Narrow { server, .. }
            | NetworkFault::ResetSome { server }
            | NetworkFault::BreakSome { server }
            | NetworkFault::Damage { server }
            | NetworkFault::Partition { a: server, .. }
            | NetworkFault::Flap { a: server, .. }
            | NetworkFault::OneWay { from: server, .. }
            | NetworkFault::Far { from: server, .. } => Some(server),
            _ => None,
        }
    }

    /// Performs it.
    pub fn strike(self, world: &mut World<'_>) {
        let others = |server: usize, all: usize| (0..all).filter(move |other| *other != server);
        let (servers, nodes) = (
            world.cluster.servers.len(),
            world.cluster.servers.len() + world.cluster.clients.len(),
        );
        match self {
            NetworkFault::Partition { a, b, us } => partition(world, a, b, us),
            NetworkFault::OneWay { from, to, us } => cut_for(world, from, to, None, us),
            NetworkFault::Mute { server, us } => {
                others(server, servers).for_each(|other| cut_for(world, server, other, None, us));
            }
            NetworkFault::Deaf { server, us } => {
                others(server, servers).for_each(|other| cut_for(world, other, server, None, us));
            }
            NetworkFault::Port { server, kind, us } => {
                for other in others(server, nodes) {
                    cut_for(world, server, other, Some(kind), us);
                    cut_for(world, other, server, Some(kind), us);
                }
            }
            NetworkFault::Flap { a, b, times, down, up } => {
                partition(world, a, b, down);
                if times > 1 {
                    let next = NetworkFault::Flap { a, b, times: times - 1, down, up };
                    world.after(down + up, Event::Again { fault: Fault::Network(next) });
                }
            }
            NetworkFault::Isolate { server, us, clients } => {
                let all = if clients { nodes } else { servers };
                others(server, all).for_each(|other| partition(world, server, other, us));
            }
            NetworkFault::AbsentLeader { us, cut_off, stands } => {
                if let Some(server) = leader_of(&world.cluster.servers) {
                    match stands {
                        true => ProcessFault::Freeze { server, us, stands },
                        false => ProcessFault::Pause { server, us },
                    }
                    .strike(world);
                    for other in (0..world.cluster.servers.len()).filter(|other| *other != server) {
                        partition(world, server, other, cut_off);
                    }
                }
            }
            NetworkFault::StrandLeader { alone, unseen, crash_point } => {
                let Some(leader) = leader_of(&world.cluster.servers) else { return };
                strand(world, leader, alone, unseen);
                if let Some(nth) = crash_point {
                    world.cluster.servers[leader].disk.set_crash_point(nth);
                }
            }
            NetworkFault::Strand { server, alone, unseen } => strand(world, server, alone, unseen),
            NetworkFault::StrandStream { us } => world.cluster.faults.strand_stream = Some(us),
            NetworkFault::ResetSome { server } => reset_some(world, server, false),
            NetworkFault::BreakSome { server } => reset_some(world, server, true),
            NetworkFault::Damage { server } => _ = world.cluster.faults.to_damage.insert(server),
            NetworkFault::Lag { extra, us } => {
                let Some(to) = leader_of(&world.cluster.servers) else { return };
                for from in others(to, servers) {
                    world.cluster.net.lines.set_far(from, to, extra);
                    world.after(us, Event::Widened { from, to });
                }
                world.aim_pipelines(us);
            }
            NetworkFault::IsolateAfterSnap { restarts, us } => {
                world.cluster.faults.isolate_after_snap = Some(us);
                ProcessFault::Crash { server: restarts, power: false }.strike(world);
            }
            NetworkFault::Slow { us } => world.cluster.net.slow = us,
            NetworkFault::Far { from, to, extra, us } => {
                world.cluster.net.lines.set_far(from, to, extra);
                world.after(us, Event::Widened { from, to });
            }
            NetworkFault::Narrow { server, rate, us } => {
                for from in others(server, servers) {
                    world.cluster.net.lines.set_rate(from, server, rate);
                    world.after(us, Event::Widened { from, to: server });
                }
            }
        }
    }
}

/// Where values are large, one server's line stays narrow to the end. It needs the whole tree, or
/// a DIFF of the last writes. That takes several times initLimit, and must end all the same.
pub fn narrow_at_the_end(world: &mut World<'_>) {
    /// The writes that the server misses take at most this many times initLimit on its line.
    const LONGEST_DIFF: u64 = 100;
    let shape = &world.cluster.plan.shape;
    let needs_tree = shape.force_snapshot_sync;
    if !shape.large_values || world.cluster.servers.len() < 3 {
        return;
    }
    let leader = leader_of(&world.cluster.servers);
    let Some(leader) = leader.filter(|_| world.cluster.servers.iter().all(|server| server.is_up()))
    else {
        return;
    };
    let Some(process) = &world.cluster.servers[leader].process else { return };
    let tree = process.shared.state.read().approximate_data_size();
    let server = (leader + 1) % world.cluster.servers.len();
    let limit_us = world.cluster.plan.init_limit_us();
    let times = world.rng.between(2, 5);
    // A large value is to arrive within initLimit, or half of it beside a tree.
    let per_limit = if needs_tree { (tree / times).max(450_000) } else { 150_000 };
    let rate = per_limit * 1_000_000 / limit_us;
    world.summary.count_fault("narrow line to the end");
    world.note(|| format!("{tree} bytes will go to s{} at {rate} bytes a second", server + 1));
    for from in (0..world.cluster.servers.len()).filter(|from| *from != server) {
        world.cluster.net.lines.set_rate(from, server, rate);
    }
    let diff_us = if needs_tree { 0 } else { LONGEST_DIFF * limit_us };
    world.cluster.faults.last_narrow = Some((server, tree * 1_000_000 / rate + diff_us));
    world.cluster.plan.give_up += 4 * times * limit_us + 20 * limit_us + diff_us;
    world.crash(server, Death::Stop);
    if !needs_tree {
        world.cluster.servers[server].down_until = world.cluster.plan.work_end - 1_000_000;
    }
}

fn cut_for(world: &mut World<'_>, from: usize, to: usize, kind: Option<Kind>, us: u64) {
    let cut = Cut { from, to, kind };
    world.cut(cut);
    world.after(us, Event::Heal { cut });
}

/// Cuts both directions between two nodes for `us` microseconds.
pub(super) fn partition(world: &mut World<'_>, a: usize, b: usize, us: u64) {
    cut_for(world, a, b, None, us);
    cut_for(world, b, a, None, us);
}

fn strand(world: &mut World<'_>, leader: usize, alone: u64, unseen: u64) {
    world.note(|| format!("s{} is a leader on its own", leader + 1));
    for other in (0..world.cluster.servers.len()).filter(|other| *other != leader) {
        partition(world, leader, other, alone);
        drive_clients_away(world, other, unseen);
    }
}

/// Clients do not reach this server: those who were there come to others.
fn drive_clients_away(world: &mut World<'_>, server: usize, us: u64) {
    for client in 0..world.cluster.clients.len() {
        let node = world.cluster.servers.len() + client;
        for conn in world.cluster.conns_between(node, server) {
            world.reset(conn);
        }
        partition(world, node, server, us);
    }
}

/// A tree begins to go from a leader to a learner.
pub fn stream_begins(world: &mut World<'_>, link: ConnId, leader: usize, learner: usize) {
    if leader_of(&world.cluster.servers) != Some(leader) {
        return;
    }
    if world.cluster.faults.isolate_after_snap.is_some() {
        world.cluster.faults.slow_stream = Some(link);
        world.aim_changes(20_000);
    }
    let Some(us) = world.cluster.faults.strand_stream.take() else { return };
    world.checks.grey.end_pause();
    world.note(|| {
        format!("s{} is on its own with s{}, which gets its tree", leader + 1, learner + 1)
    });
    for other in (0..world.cluster.servers.len()).filter(|other| *other != leader) {
        if other != learner {
            partition(world, leader, other, us);
        }
        drive_clients_away(world, other, us);
    }
    // Its thread gets little of the machine: the stream lasts longer than the leader stays.
    world.cluster.faults.slow_stream = Some(link);
}

/// Returns the µs until the next piece of a stream that a fault slows down. This delay does not
/// count toward the time within which the learner must serve.
pub fn delay_slow_stream(world: &mut World<'_>, link: ConnId) -> u64 {
    let delay = world.rng.between(50, world.cluster.plan.sync_limit_us() / 2);
    let [learner, _] = world.cluster.conns[&link].nodes;
    world.checks.availability.allow_delay(&world.cluster, &world.ledger, learner, delay);
    delay
}

/// A learner has read the SNAP on `link` to its end.
pub fn snapshot_received(world: &mut World<'_>, link: ConnId, server: usize) {
    let slow = world.cluster.faults.slow_stream == Some(link);
    if let Some(us) = world.cluster.faults.isolate_after_snap.take_if(|_| slow) {
        let fault = Fault::Network(NetworkFault::Isolate { server, us, clients: false });
        let delay = world.rng.below(3_000);
        world.after(delay, Event::Again { fault });
    }
}

fn reset_some(world: &mut World<'_>, server: usize, midway: bool) {
    for id in world.cluster.conns_of(server) {
        match world.rng.one_in(2) {
            true if midway => world.break_midway(id),
            true => world.reset(id),
            false => {}
        }
    }
}
