//! Random schedules of messages, flushes, crashes and partitions. The invariants are checked after
//! every step, and all servers must agree at the end.
//!
//! `SEED=n cargo test -p oxkeeper-zab --test it random::` replays one schedule with its trace.
//! `SEEDS=n` runs the seeds from 1 to n.

#![allow(clippy::disallowed_methods, reason = "it reads recorded files, or how much to run")]

use std::panic::{AssertUnwindSafe, catch_unwind};

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, Role};
use oxkeeper_zab::Proposal;

use crate::common::random::Random;
use crate::common::{Server, Settings, World, ensemble};

const STEPS: u32 = 400;

/// The rates of the faults in this run, per 1000 steps.
struct FaultRates {
    crash: u64,
    restart: u64,
    part: u64,
    heal: u64,
    hasty: u64,
    propose: u64,
    /// Forged elections of an arbitrary server, in 1000 steps.
    forged_elections: u64,
    /// Crashes after which an acknowledged end of the log is gone, in 1000 crashes.
    lose: u64,
    /// Changes of the members, in 1000 steps.
    members: u64,
    /// Leadership transfers, in 1000 steps.
    handover: u64,
    /// Trees that an operator restores, in 1000 steps.
    restore: u64,
}

fn rates(random: &mut Random) -> FaultRates {
    let rough = random.below(4) as u64;
    FaultRates {
        crash: [0, 4, 10, 25][rough as usize],
        restart: 60,
        part: [0, 4, 10, 15][rough as usize],
        heal: 40,
        hasty: 10 + 10 * random.below(4) as u64,
        propose: 150,
        forged_elections: [0, 0, 8, 20][random.below(4)],
        lose: [0, 0, 300, 800][random.below(4)],
        members: 0,
        handover: 5,
        restore: 3,
    }
}

fn run(world: &mut World, random: &mut Random, dynamic: bool) {
    let mut rates = rates(random);
    if dynamic {
        // A reconfig may leave only two voters, which cannot also tolerate a lost tail.
        (rates.members, rates.lose, rates.forged_elections) = (20, 0, 0);
    }
    let ids = world.ids();
    ids.iter().for_each(|&id| world.start(id));
    // Most schedules begin with an ensemble that serves.
    if !random.chance(250) {
        world.settle(30_000, World::all_serve);
    }
    for _ in 0..STEPS {
        step(world, random, &rates, &ids);
    }
    recover(world, &ids);
}

fn step(world: &mut World, random: &mut Random, rates: &FaultRates, ids: &[ServerId]) {
    let id = ids[random.below(ids.len())];
    let other = ids[random.below(ids.len())];
    if random.chance(rates.crash) {
        crash(world, random, rates, id);
    } else if random.chance(rates.restart) && !world.is_up(id) {
        world.start(id);
    } else if random.chance(rates.part) && id != other {
        if random.chance(300) {
            world.isolate(id);
        } else {
            world.partition(id, other);
        }
    } else if random.chance(rates.heal) && !world.cut.is_empty() {
        world.heal();
    } else if random.chance(rates.forged_elections) {
        let round = 100 + world.proposed as i64 + world.now as i64;
        world.forge_votes(id, round);
    } else if random.chance(rates.members) {
        let config = members(random, ids);
        if let Some(leader) = world.leader() {
            world.change_members(leader, &config);
        }
    } else if random.chance(rates.handover) {
        let wanted = random.chance(500).then_some(other);
        if let Some(leader) = world.leader() {
            world.hand_over(leader, wanted);
        }
    } else if random.chance(rates.restore) {
        if let Some(leader) = world.leader() {
            world.restore(leader, 0);
        }
    } else if random.chance(rates.propose) {
        match random.below(4) {
            0 => world.forward(id),
            1 => world.sync(id),
            // Use any leader, including one that does not know that it was replaced.
            _ => {
                let leaders: Vec<_> =
                    ids.iter().copied().filter(|id| world.server(*id).leading).collect();
                if let Some(leader) = random.pick(&leaders) {
                    world.propose(leader);
                }
            }
        }
    } else {
        world.flush_group = [1, 2, usize::MAX][random.below(3)];
        let events = world.events();
        match random.pick(&events) {
            Some(event) if !random.chance(rates.hasty) => world.run(event),
            _ => {
                let soonest = world.next_deadline().unwrap_or(world.now);
                world.now = if random.chance(300) {
                    world.now + random.below(300) as u64
                } else {
                    world.now.max(soonest)
                };
            }
        }
    }
}

/// A random configuration with at least two voters. The others are observers or non-members.
fn members(random: &mut Random, ids: &[ServerId]) -> EnsembleConfig {
    loop {
        let mut config = ensemble(ids.len() as i64, 0);
        for id in ids {
            match random.below(4) {
                0 => drop(config.servers.remove(id)),
                1 => config.servers.get_mut(id).expect("a member").role = Role::Observer,
                _ => {}
            }
        }
        if config.voters().count() > 1 {
            return config;
        }
    }
}

/// Crashes a server. Only a minority at a time may lose acknowledged data, or writes would be lost.
fn crash(world: &mut World, random: &mut Random, rates: &FaultRates, id: ServerId) {
    let abstains =
        |server: &Server| server.zab.as_ref().is_some_and(|zab| zab.lost_tail().is_some());
    // A server that was never synchronized counts like one that has lost its disk.
    let served = world.servers.values().any(|server| server.disk.current > 0);
    let blank = |server: &Server| served && server.disk.current == 0;
    let lacks = |server: &&Server| server.disk.lacks() || abstains(server) || blank(server);
    let lacking = world.servers.values().filter(lacks).count();
    let whole = 2 * (lacking + 1) < world.server(id).config.members.voters().count();
    let log = &world.server(id).disk.log;
    let back = 1 + random.below(4);
    let kept = log.len().checked_sub(back + 1).map(|last| log[last].zxid);
    match kept {
        Some(keep) if whole && random.chance(rates.lose) => world.lose_tail(id, keep),
        _ => world.crash(id),
    }
}

/// The bytes that identify the forwarded request in a proposal, if it has one.
fn request_in(proposal: &Proposal) -> Option<Vec<u8>> {
    let start = proposal.payload.windows(8).position(|part| part == b"request ")?;
    Some(proposal.payload[start..start + 15].to_vec())
}

/// Ends all faults. All servers must then soon have the same tree.
fn recover(world: &mut World, ids: &[ServerId]) {
    world.heal();
    ids.iter().for_each(|&id| world.start(id));
    let start = world.now;
    if !world.settle(200_000, World::all_serve) {
        world.trace_servers();
        panic!("no leader for all, {} ms", world.now - start);
    }
    let leader = world.leader().expect("someone leads");
    for _ in 0..3 {
        world.propose(leader);
    }
    // The leader may be another one by now.
    let well = |world: &World| world.all_serve() && world.all_equal();
    assert!(world.settle(60_000, well), "the servers do not agree");
    let leader = world.leader().expect("someone leads");
    let committed = &world.check.committed;
    assert_eq!(world.server(leader).tree, *committed);
    let mut requests: Vec<_> = committed.iter().filter_map(request_in).collect();
    let all = requests.len();
    requests.sort_unstable();
    requests.dedup();
    assert_eq!(requests.len(), all, "a request was carried out twice");
    world.recovered_ms = world.now - start;
}

fn settings(seed: u64, random: &mut Random) -> Settings {
    let (voters, observers) = [(3, 0), (5, 0), (3, 1), (4, 1)][(seed % 4) as usize];
    Settings {
        voters,
        observers,
        masters: seed % 8 < 4,
        in_memory: seed.is_multiple_of(3),
        commit_log_count: [2, 5, 500][random.below(3)],
        force_snapshot_sync: random.chance(100),
        fast_election: random.chance(500),
        dynamic: false,
    }
}

fn seed_passes(seed: u64, trace: bool, dynamic: bool) -> Option<World> {
    let mut random = Random::new(seed);
    let settings = Settings { dynamic, ..settings(seed, &mut random) };
    let mut world = World::new(&settings);
    world.no_log_reads = random.chance(300);
    world.trace.on = trace;
    world.trace.verbose = trace;
    world.trace.votes = trace;
    let result = catch_unwind(AssertUnwindSafe(|| run(&mut world, &mut random, dynamic)));
    if trace {
        world.trace.lines.iter().for_each(|line| println!("{line}"));
        println!("{settings:?}");
    }
    if result.is_err() {
        let name = if dynamic { CHANGING } else { FIXED };
        println!(
            "replay: SEED={seed} cargo test -p oxkeeper-zab --test it random::{name} -- --nocapture"
        );
        return None;
    }
    Some(world)
}

const FIXED: &str = "no_schedule_breaks_the_promises_of_the_protocol";
const CHANGING: &str = "no_schedule_with_reconfigurations_breaks_the_protocol";

#[test]
fn no_schedule_breaks_the_promises_of_the_protocol() {
    pass(3_000, false);
}

/// No commit of the old or the new members may be lost, wherever a crash interrupts a reconfig.
#[test]
fn no_schedule_with_reconfigurations_breaks_the_protocol() {
    pass(2_000, true);
}

fn pass(seeds: u64, dynamic: bool) {
    if let Ok(seed) = std::env::var("SEED") {
        assert!(seed_passes(seed.parse().expect("a number"), true, dynamic).is_some());
        return;
    }
    let seeds = std::env::var("SEEDS").map_or(seeds, |seeds| seeds.parse().expect("a number"));
    let mut changes = 0;
    let (mut committed, mut epochs, mut slowest, mut failed) = (0, 0, (0, 0), Vec::new());
    let (mut diff, mut trunc, mut snap) = (0, 0, 0);
    for seed in 1..=seeds {
        let Some(world) = seed_passes(seed, false, dynamic) else {
            failed.push(seed);
            continue;
        };
        committed += world.check.committed.len();
        epochs += world.check.leaders.len();
        changes += world.check.committed.iter().filter_map(Proposal::members).count();
        slowest = slowest.max((world.recovered_ms, seed));
        for id in world.ids() {
            let counts = world.server(id).zab.as_ref().map(|zab| zab.sync_counts());
            let counts = counts.unwrap_or_default();
            diff += counts.diff;
            trunc += counts.trunc;
            snap += counts.snap;
        }
    }
    println!(
        "{seeds} seeds: {committed} commits, {epochs} epochs, syncs: {diff} DIFF, {trunc} TRUNC, \
         {snap} SNAP; {changes} changes of members; slowest recovery {} ms (seed {})",
        slowest.0, slowest.1
    );
    assert!(failed.is_empty(), "failing seeds: {failed:?}");
    let all = 0 < diff && 0 < trunc && 0 < snap && dynamic == (0 < changes);
    assert!(seeds < 100 || all, "schedules reach all paths");
}
