//! Faults that are aimed at an application: at the holder of a lock, or at a write in flight.

use crate::disk::hang;
use crate::faults::{Fault, NetworkFault, ProcessFault, leader_of, network};
use crate::net::{ConnId, Kind};
use crate::plan::Plan;
use crate::recipes::Step;
use crate::rng::Rng;
use crate::world::{Event, World};

/// Time after which a fault that has found no holder or no leader is tried again, in µs.
const RETRY: u64 = 700_000;

/// A fault that is aimed at an application. Durations are in µs.
#[derive(Clone, Copy, Debug)]
pub enum RecipeFault {
    /// The holder of a lock keeps it during a fault of the given duration.
    AtHolder(HolderFault, u64),
    /// The next write of an application is delayed this long, and usually loses its connection.
    InterruptWrite(u64),
    /// The connection of such a write breaks.
    Reset(ConnId),
}

/// A fault around the holder of a lock and the member that serves it.
#[derive(Clone, Copy, Debug)]
pub enum HolderFault {
    /// The member is cut off from the other servers, in one direction or in both.
    CutOffMember,
    /// The leader falls silent, and the member cannot take part in the election.
    SilenceLeader,
    /// The member and its leader or observer master are cut off together.
    CutOffPair,
    /// The member's machine freezes, or its disk hangs.
    StallMember,
    /// The holder reaches no server.
    CutOffClient,
    /// The holder's process is killed and starts again.
    KillClient,
}

impl RecipeFault {
    /// Draws one.
    pub fn draw(rng: &mut Rng, plan: &Plan) -> RecipeFault {
        let fault = match rng.below(16) {
            0..3 => HolderFault::CutOffMember,
            3..5 => HolderFault::SilenceLeader,
            5 => HolderFault::CutOffPair,
            6 => HolderFault::StallMember,
            7 => HolderFault::CutOffClient,
            8 => HolderFault::KillClient,
            _ => {
                return RecipeFault::InterruptWrite(rng.between(50_000, plan.sync_limit_us() / 2));
            }
        };
        RecipeFault::AtHolder(fault, rng.between(2_000_000, 6_000_000 + plan.sync_limit_us()))
    }

    /// The name in the summary.
    pub fn kind(self) -> &'static str {
        let RecipeFault::AtHolder(fault, _) = self else { return "interrupted write of a recipe" };
        match fault {
            HolderFault::CutOffMember => "holder's member cut off",
            HolderFault::SilenceLeader => "election without the holder's member",
            HolderFault::CutOffPair => "holder's member cut off with its leader",
            HolderFault::StallMember => "holder's member stalled",
            HolderFault::CutOffClient => "holder cut off",
            HolderFault::KillClient => "holder killed",
        }
    }

    /// Performs a fault that is aimed at an application.
    pub fn strike(self, world: &mut World<'_>) {
        match self {
            RecipeFault::AtHolder(fault, us) => strike_holder(world, fault, us),
            RecipeFault::InterruptWrite(us) => world.cluster.faults.interrupt_write = Some(us),
            RecipeFault::Reset(conn) => world.reset(conn),
        }
    }
}

fn strike_holder(world: &mut World<'_>, fault: HolderFault, us: u64) {
    let holder = |client: usize| Some((client, world.cluster.clients[client].holding()?.1.server));
    let holders: Vec<_> = (0..world.cluster.clients.len()).filter_map(holder).collect();
    let Some(leader) = leader_of(&world.cluster.servers).filter(|_| !holders.is_empty()) else {
        let fault = Fault::Recipe(RecipeFault::AtHolder(fault, us));
        return world.after(RETRY, Event::Again { fault });
    };
    let (client, server) = world.rng.pick(&holders);
    let us = us.min(world.cluster.plan.faults_end.saturating_sub(world.cluster.now));
    world.note(|| format!("the fault is aimed at client {client} on s{}", server + 1));
    if let Some(app) = &mut world.cluster.clients[client].application {
        app.recipe.step = Step::Hold(world.cluster.now + us);
    }
    let servers = world.cluster.servers.len();
    match fault {
        HolderFault::CutOffMember => {
            let fault = world.rng.pick(&[
                NetworkFault::Isolate { server, us, clients: false },
                NetworkFault::Port { server, kind: Kind::Quorum, us },
                NetworkFault::Mute { server, us },
                NetworkFault::Deaf { server, us },
            ]);
            fault.strike(world);
        }
        HolderFault::SilenceLeader => {
            ProcessFault::Freeze { server: leader, us, stands: false }.strike(world);
            NetworkFault::Port { server, kind: Kind::Election, us }.strike(world);
        }
        HolderFault::CutOffPair => {
            let link =
                world.cluster.servers[server].process.as_ref().and_then(|it| it.port.leader());
            let link = link.and_then(|link| world.cluster.conns.get(&link));
            let pair = link.map_or([server, leader], |link| link.nodes);
            for other in (0..servers).filter(|other| !pair.contains(other)) {
                pair.into_iter().for_each(|member| network::partition(world, member, other, us));
            }
        }
        HolderFault::StallMember => match world.rng.one_in(2) {
            true => hang::hang_disk(world, server, us, false),
            false => ProcessFault::Freeze { server, us, stands: false }.strike(world),
        },
        HolderFault::CutOffClient => {
            (0..servers).for_each(|other| network::partition(world, servers + client, other, us));
        }
        HolderFault::KillClient => world.forget_session(client),
    }
}

/// Delays the write that an application is about to send on `conn`, if a fault waits for one.
pub fn interrupt_write(world: &mut World<'_>, conn: ConnId) {
    let Some(us) = world.cluster.faults.interrupt_write.take() else { return };
    let Some(server) = world.cluster.conns.get(&conn).map(|conn| conn.nodes[1]) else { return };
    if world.cluster.plan.faults_end <= world.cluster.now + us {
        return;
    }
    world.ledger.disturb(world.cluster.now);
    let leader = leader_of(&world.cluster.servers).unwrap_or(server);
    let next = (server + 1) % world.cluster.servers.len();
    match world.rng.below(4) {
        0 if leader != server => {
            NetworkFault::OneWay { from: server, to: leader, us }.strike(world);
        }
        // The client will resume its session on a member that lags.
        1 => hang::hang_disk(world, next, us, false),
        _ => (0..world.cluster.servers.len())
            .for_each(|server| hang::hang_disk(world, server, us, false)),
    }
    if !world.rng.one_in(4) {
        let delay = world.rng.between(500, 6_000);
        world.after(delay, Event::Again { fault: Fault::Recipe(RecipeFault::Reset(conn)) });
    }
}
