//! Pauses, packet loss, narrow links with bulk traffic, and clients that stall or die.

use crate::disk::hang;
use crate::faults::{Fault, NetworkFault, ProcessFault, leader_of};
use crate::grey::plan::Activity;
use crate::net::{ConnId, Loss};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::world::{Event, World};

/// A narrow link carries this many bulk values in a tick.
const VALUES_PER_TICK: u64 = 10;

/// Fsyncs are slow for this many ticks before the leader pauses, so that the members notice it.
pub const SLOW_BEFORE_PAUSE_TICKS: u64 = 4;

/// The members whose fsyncs are slow.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum SlowDisks {
    Leader,
    Learner,
    All,
}

/// One grey fault. Durations are in µs.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum GreyFault {
    /// A client dies, and the leader of the moment pauses, once or repeatedly.
    PauseLeader { us: u64, times: u64, every: u64 },
    /// Fsyncs become slow, and some ticks later the leader pauses.
    PauseOnSlowDisks { us: u64, slow: SlowDisks, fsync_us: u64 },
    /// Fsyncs are slow for some ticks. When they are fast again, the leader freezes.
    FreezeAfterSlowFsyncs { us: u64, slow: SlowDisks, fsync_us: u64 },
    /// The leader pauses, and the disk of an idle client's member hangs, so that it joins late.
    /// The client waits for that member, as if it knew no other.
    PauseWithHungDisk { us: u64, hang_us: u64 },
    /// A learner freezes, or its disk hangs, while a client of the leader writes in bulk.
    StallLearner { us: u64, only_disk: bool },
    /// The leader or a learner loses this share of its packets to and from the other servers.
    LosePackets { at_leader: bool, percent: u64, us: u64 },
    /// A learner's links are narrow, and bulk writes fill them for this many ticks. An upload
    /// comes from a client of that learner, and other writes come from a client of the leader.
    FillLink { is_upload: bool, ticks: u64 },
    /// A learner restarts, and its link stalls while it synchronizes. Later the leader is stopped.
    StallJoin { us: u64 },
    /// A client asks for large values and does not read the replies.
    StallReader { us: u64 },
    /// An idle client dies, and another one starts in its place.
    KillClient,
    /// An idle client loses its connection, and resumes its session on the same member.
    Reconnect,
}

impl GreyFault {
    /// Draws one.
    pub fn draw(rng: &mut Rng, plan: &Plan) -> GreyFault {
        let (tick, sync_limit) = (plan.tick_us(), plan.sync_limit_us());
        let us = rng.between(tick / 4, sync_limit * 6 / 5);
        let short_us = rng.between(1_100_000, 2_500_000).min(plan.short_pause_us());
        // With up to three servers, a hung disk only prevents the election.
        match rng.below(if plan.servers() > 3 { 21 } else { 18 }) {
            0 => GreyFault::PauseLeader { us, times: 1, every: 0 },
            1 | 2 => GreyFault::PauseLeader {
                us: short_us,
                times: rng.between(3, 6),
                every: rng.between(sync_limit, sync_limit * 3 / 2),
            },
            3 | 4 => GreyFault::StallLearner { us, only_disk: rng.one_in(3) },
            5..8 => GreyFault::LosePackets {
                at_leader: rng.one_in(2),
                percent: rng.pick(&[20, 50, 100, 100]),
                us: us / 2,
            },
            8..11 => GreyFault::FillLink { is_upload: rng.one_in(2), ticks: rng.between(2, 10) },
            11 => GreyFault::StallJoin { us },
            12 => GreyFault::StallReader { us },
            13 | 14 => GreyFault::PauseOnSlowDisks {
                us: short_us,
                slow: rng.pick(&[SlowDisks::Leader, SlowDisks::Learner, SlowDisks::All]),
                fsync_us: rng.pick(&[10_000, 60_000, 400_000, 1_000_000]).min(tick / 2),
            },
            15 => GreyFault::KillClient,
            16 => GreyFault::FreezeAfterSlowFsyncs {
                us: sync_limit * 6 / 5,
                slow: rng.pick(&[SlowDisks::Leader, SlowDisks::Learner, SlowDisks::All]),
                fsync_us: rng.pick(&[0, 400_000, 600_000, 600_000]).min(tick / 2),
            },
            _ => GreyFault::PauseWithHungDisk { us: short_us, hang_us: sync_limit * 4 / 5 },
        }
    }

    /// The name in the summary.
    pub fn kind(self) -> &'static str {
        match self {
            GreyFault::PauseLeader { times: 1, .. } => "paused leader",
            GreyFault::PauseLeader { .. } => "repeatedly paused leaders",
            GreyFault::PauseOnSlowDisks { .. } => "paused leader with slow fsyncs",
            GreyFault::FreezeAfterSlowFsyncs { .. } => "frozen leader after slow fsyncs",
            GreyFault::PauseWithHungDisk { .. } => "paused leader and a member that joins late",
            GreyFault::StallLearner { .. } => "stalled learner under bulk writes",
            GreyFault::LosePackets { .. } => "packet loss",
            GreyFault::FillLink { is_upload: true, .. } => "bulk upload on a narrow link",
            GreyFault::FillLink { .. } => "bulk download on a narrow link",
            GreyFault::StallJoin { .. } => "stalled synchronization",
            GreyFault::StallReader { .. } => "client that does not read",
            GreyFault::KillClient => "killed client",
            GreyFault::Reconnect => "reconnect to the same member",
        }
    }

    /// Whether it pauses, stops or cuts off the leader, at once or later.
    pub fn strikes_leader(self) -> bool {
        matches!(
            self,
            GreyFault::PauseLeader { .. }
                | GreyFault::PauseOnSlowDisks { .. }
                | GreyFault::FreezeAfterSlowFsyncs { .. }
                | GreyFault::PauseWithHungDisk { .. }
                | GreyFault::LosePackets { at_leader: true, .. }
                | GreyFault::StallJoin { .. }
        )
    }

    /// Performs a grey fault, if there is a leader.
    pub fn strike(self, world: &mut World<'_>) {
        let Some(leader) = leader_of(&world.cluster.servers) else { return };
        let servers = world.cluster.servers.len();
        let learner = (leader + 1 + world.rng.below(servers as u64 - 1) as usize) % servers;
        let mut minority = world.cluster.plan.minority.iter().copied();
        let learner = minority.find(|server| *server != leader).unwrap_or(learner);
        let left = world.cluster.plan.faults_end.saturating_sub(world.cluster.now);
        match self {
            GreyFault::PauseLeader { us, times, every } => {
                GreyFault::KillClient.strike(world);
                pause_leader(world, leader, us, None);
                if times > 1 {
                    grey_after(
                        world,
                        every,
                        GreyFault::PauseLeader { us, times: times - 1, every },
                    );
                }
            }
            GreyFault::PauseOnSlowDisks { us, slow, fsync_us }
            | GreyFault::FreezeAfterSlowFsyncs { us, slow, fsync_us } => {
                let before = SLOW_BEFORE_PAUSE_TICKS * world.cluster.plan.tick_us();
                let slow_for = match self {
                    GreyFault::PauseOnSlowDisks { .. } => {
                        before + world.cluster.plan.sync_limit_us()
                    }
                    _ => before - 1,
                };
                let servers = match slow {
                    SlowDisks::Leader => leader..leader + 1,
                    SlowDisks::Learner => learner..learner + 1,
                    SlowDisks::All => 0..servers,
                };
                for server in servers {
                    world.cluster.servers[server].slow_fsync_us = fsync_us;
                    world.after(slow_for, Event::SlowFsyncsEnd { server });
                }
                grey_after(world, before, GreyFault::PauseLeader { us, times: 1, every: 0 });
            }
            GreyFault::PauseWithHungDisk { us, hang_us } => {
                let bystanders =
                    world.cluster.clients.iter_mut().filter_map(|it| it.bystander.as_mut());
                let mut idle = bystanders.filter(|it| it.activity == Activity::Idle);
                let hung = idle.find(|it| it.member != leader).map_or(learner, |it| {
                    it.stays_until = world.cluster.now + hang_us;
                    it.member
                });
                pause_leader(world, leader, us, Some(hung));
                hang::hang_disk(world, hung, hang_us, false);
            }
            GreyFault::StallLearner { us, only_disk } => {
                let freeze = ProcessFault::Freeze { server: learner, us, stands: false };
                match only_disk {
                    true => hang::hang_disk(world, learner, us, false),
                    false => freeze.strike(world),
                }
                let bytes = draw_bulk_bytes(world);
                world.write_in_bulk(leader, 30, bytes);
            }
            GreyFault::LosePackets { at_leader, percent, us } => {
                let server = if at_leader { leader } else { learner };
                let loss = Loss::new(world.cluster.now, us, percent);
                if loss.recovered_at() < world.cluster.plan.faults_end {
                    world.lose_packets(server, loss);
                }
            }
            GreyFault::FillLink { is_upload, ticks } => {
                fill_link(world, learner, if is_upload { learner } else { leader }, ticks);
            }
            GreyFault::StallJoin { us } => {
                world.cluster.faults.stall_join = Some(us);
                world.stop_gracefully(learner);
            }
            GreyFault::StallReader { us } => world.stall_reader(us.min(left)),
            GreyFault::KillClient => {
                let client = world.pick_bystander(Activity::Idle);
                world.forget_session(client);
            }
            GreyFault::Reconnect => {
                let client = world.pick_bystander(Activity::Idle);
                world.hang_up_all(client);
            }
        }
    }
}

fn pause_leader(world: &mut World<'_>, leader: usize, us: u64, hung: Option<usize>) {
    world.checks.grey.follow_leader_pause(
        &world.cluster,
        &world.ledger,
        &mut world.summary,
        leader,
        us,
        hung,
    );
    ProcessFault::Freeze { server: leader, us, stands: false }.strike(world);
}

fn grey_after(world: &mut World<'_>, us: u64, fault: GreyFault) {
    world.after(us, Event::Again { fault: Fault::Grey(fault) });
}

/// Draws a size for bulk values that fits into the run's transactions and queues.
fn draw_bulk_bytes(world: &mut World<'_>) -> usize {
    let shape = &world.cluster.plan.shape;
    let most = (shape.limits.queued_bytes / 8).min(shape.outbox / 64);
    world.rng.pick(&[2_000, 17_000]).min(most).min(world.cluster.plan.features.max_txn_bytes / 2)
}

/// Narrows the links of `learner`, sends the idle clients there, and lets a client of `source`
/// write as much as these links carry in `ticks`.
fn fill_link(world: &mut World<'_>, learner: usize, source: usize, ticks: u64) {
    let (tick, bytes) = (world.cluster.plan.tick_us(), draw_bulk_bytes(world));
    let rate = (bytes as u64 + 200) * VALUES_PER_TICK * 1_000_000 / tick;
    let is_symmetric = world.rng.one_in(2);
    for other in (0..world.cluster.servers.len()).filter(|other| *other != learner) {
        for (from, to) in [(learner, other), (other, learner)] {
            if is_symmetric || (from == learner) == (source == learner) {
                world.cluster.net.lines.set_rate(from, to, rate);
                world.after((ticks + 3) * tick, Event::Widened { from, to });
            }
        }
    }
    for client in world.cluster.bystanders(Activity::Idle) {
        world.move_bystander(client, learner);
    }
    world.write_in_bulk(source, ticks * VALUES_PER_TICK, bytes);
    let delay = world.rng.between(tick / 2, 2 * tick);
    grey_after(world, delay, GreyFault::Reconnect);
}

/// Stalls a link on which a leader is about to send NEWLEADER, if a fault waits for that.
pub fn stall_join(world: &mut World<'_>, link: ConnId) {
    let Some(us) = world.cluster.faults.stall_join.take() else { return };
    let Some([to, from]) = world.cluster.conns.get(&link).map(|conn| conn.nodes) else { return };
    if world.cluster.now + us < world.cluster.plan.faults_end {
        NetworkFault::OneWay { from, to, us }.strike(world);
        let delay = us + world.cluster.plan.tick_us();
        world.after(delay, Event::Again { fault: Fault::Process(ProcessFault::StopLeader) });
        grey_after(world, delay + world.cluster.plan.tick_us(), GreyFault::KillClient);
    }
}
