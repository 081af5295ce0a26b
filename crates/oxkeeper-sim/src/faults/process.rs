//! Processes that die, are stopped, or stand still; machines that do.

use oxkeeper_node::Event as Mail;
use oxkeeper_proto::ServerId;
use oxkeeper_replica::Input;

use crate::faults::{Fault, leader_of};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::server::Death;
use crate::world::{Event, World};

/// What happens to processes.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum ProcessFault {
    /// It dies; with `power`, its disk loses what was not synced.
    Crash { server: usize, power: bool },
    /// It is asked to end, and does.
    Stop { server: usize },
    /// It does not get to run for a while; the machine does.
    Pause { server: usize, us: u64 },
    /// The machine does not run for a while, as a virtual one that is moved. Its monotonic clock stands, or
    /// has jumped when it goes on.
    Freeze { server: usize, us: u64, stands: bool },
    /// All servers lose power at once.
    AllLosePower,
    /// All processes are killed at once.
    AllKilled,
    /// It is killed again and again, whether it has come up or not.
    RestartLoop { server: usize, times: u64, every: u64 },
    /// Whoever leads is killed, again and again.
    KillLeaders { times: u64, every: u64 },
    /// One after the other is stopped and starts; the next when all serve, or after long.
    RollingRestart { next: usize, patience: u64 },
    /// Whoever leads gives leadership away: to one server, or to the best.
    Handover { to: Option<usize> },
    /// The leader is stopped gracefully, so it transfers leadership first.
    StopLeader,
}

/// How often a rolling restart looks whether it may go on, in µs, and how often at most.
const LOOK: u64 = 100_000;
const PATIENCE: u64 = 150;

impl ProcessFault {
    /// All servers in turn.
    pub const ROLLING_RESTART: ProcessFault =
        ProcessFault::RollingRestart { next: 0, patience: PATIENCE };

    /// Draws one.
    pub fn draw(rng: &mut Rng, plan: &Plan) -> ProcessFault {
        let server = rng.below(plan.servers() as u64) as usize;
        match rng.below(24) {
            0..10 => ProcessFault::Crash { server, power: !rng.one_in(4) },
            10 => ProcessFault::Stop { server },
            11..14 => ProcessFault::Pause { server, us: rng.between(50_000, 3_000_000) },
            14..18 => {
                let us = rng.between(50_000, 5_000_000);
                ProcessFault::Freeze { server, us, stands: rng.one_in(2) }
            }
            18 => ProcessFault::AllLosePower,
            19 => ProcessFault::AllKilled,
            20 => {
                let (times, every) = (rng.between(3, 10), rng.between(1_000, 400_000));
                ProcessFault::RestartLoop { server, times, every }
            }
            21..23 => {
                let (times, every) = (rng.between(2, 6), rng.between(100_000, 1_500_000));
                ProcessFault::KillLeaders { times, every }
            }
            _ => ProcessFault::ROLLING_RESTART,
        }
    }

    /// Draws a leader that gives way.
    pub fn draw_handover(rng: &mut Rng, plan: &Plan) -> ProcessFault {
        let server = rng.below(plan.ensemble.servers.len() as u64) as usize;
        match rng.below(5) {
            0 => ProcessFault::StopLeader,
            1 | 2 => ProcessFault::Handover { to: Some(server) },
            _ => ProcessFault::Handover { to: None },
        }
    }

    /// What it is counted as.
    pub fn kind(self) -> &'static str {
        match self {
            ProcessFault::Crash { power: true, .. } => "loss of power",
            ProcessFault::Crash { power: false, .. } => "killed process",
            ProcessFault::Stop { .. } => "stopped process",
            ProcessFault::Pause { .. } => "pause",
            ProcessFault::Freeze { stands: true, .. } => "frozen machine, clock stands",
            ProcessFault::Freeze { .. } => "frozen machine",
            ProcessFault::AllLosePower => "loss of power everywhere",
            ProcessFault::AllKilled => "all killed",
            ProcessFault::RestartLoop { .. } => "restart loop",
            ProcessFault::KillLeaders { .. } => "killed leaders",
            ProcessFault::RollingRestart { .. } => "rolling restart",
            ProcessFault::Handover { .. } => "handover",
            ProcessFault::StopLeader => "stopped leader",
        }
    }

    /// The server that it strikes, if that is known in advance.
    pub fn server(self) -> Option<usize> {
        match self {
            ProcessFault::Crash { server, .. }
            | ProcessFault::Pause { server, .. }
            | ProcessFault::Freeze { server, .. }
            | ProcessFault::RestartLoop { server, .. }
            | ProcessFault::Stop { server } => Some(server),
            _ => None,
        }
    }

    /// Performs it.
    pub fn strike(self, world: &mut World<'_>) {
        let all = 0..world.cluster.servers.len();
        let left = world.cluster.plan.faults_end.saturating_sub(world.cluster.now);
        match self {
            ProcessFault::Crash { server, power } => {
                end(world, server, if power { Death::Power } else { Death::Kill });
            }
            ProcessFault::Stop { server } => world.stop_gracefully(server),
            ProcessFault::Pause { server, us } => {
                let until = &mut world.cluster.servers[server].paused_until;
                *until = (*until).max(world.cluster.now + us.min(left));
            }
            ProcessFault::Freeze { server, us, stands } => {
                let until = &mut world.cluster.servers[server].frozen_until;
                *until = (*until).max(world.cluster.now + us.min(left));
                if stands {
                    world.cluster.servers[server].clock.stand(world.cluster.now, us.min(left));
                }
            }
            ProcessFault::AllLosePower => all.for_each(|server| end(world, server, Death::Power)),
            ProcessFault::AllKilled => all.for_each(|server| end(world, server, Death::Kill)),
            ProcessFault::RestartLoop { server, times, every } => {
                end(world, server, Death::Kill);
                world.after(every / 2, Event::Restart { server });
                if times > 1 {
                    let next = ProcessFault::RestartLoop { server, times: times - 1, every };
                    again(world, every, next);
                }
            }
            ProcessFault::KillLeaders { times, every } => {
                if let Some(leader) = leader_of(&world.cluster.servers) {
                    end(world, leader, Death::Kill);
                }
                if times > 1 {
                    again(world, every, ProcessFault::KillLeaders { times: times - 1, every });
                }
            }
            ProcessFault::RollingRestart { next, patience } => roll(world, next, patience),
            ProcessFault::Handover { to } => {
                let to = to.map(|server| server as ServerId + 1);
                if let Some(leader) = leader_of(&world.cluster.servers) {
                    world.mail(leader, Mail::Input(Input::Handover(to)));
                    world.aim_pipelines(20_000);
                }
            }
            ProcessFault::StopLeader => {
                if let Some(leader) = leader_of(&world.cluster.servers) {
                    world.stop_gracefully(leader);
                }
            }
        }
    }
}

fn end(world: &mut World<'_>, server: usize, death: Death) {
    if world.cluster.servers[server].is_up() {
        world.crash(server, death);
    }
}

fn again(world: &mut World<'_>, us: u64, fault: ProcessFault) {
    world.after(us, Event::Again { fault: Fault::Process(fault) });
}

fn roll(world: &mut World<'_>, next: usize, patience: u64) {
    if next == world.cluster.servers.len() || patience == 0 {
        return;
    }
    let serves = |server: &crate::server::Server| {
        server.process.as_ref().is_some_and(|process| {
            process.replica().is_serving() && !process.shared.is_shutting_down()
        })
    };
    if world.cluster.servers.iter().all(serves) {
        world.note(|| format!("rolling restart: s{}", next + 1));
        world.stop_gracefully(next);
        let next = ProcessFault::RollingRestart { next: next + 1, patience: PATIENCE };
        return again(world, LOOK, next);
    }
    again(world, LOOK, ProcessFault::RollingRestart { next, patience: patience - 1 });
}
