//! The order and the identity of replies, and back-pressure. The tests use the scripts of
//! `scenarios.rs`, but assert only what clients hear. Server 3 is the first leader of three voters.

mod congestion;
mod ending_sessions;
mod expiry;
mod failover;
mod fairness;
mod guard;
mod keeper;
mod leases;
mod needless_elections;
mod pipelines;
mod read_only;
mod reconnects;

use crate::scenarios;
use crate::world::World;

/// Starts a world and waits until all its servers serve.
fn start(rules: &str) -> World {
    let mut world = World::new(scenarios::rules(rules));
    run(&mut world, "start | settle");
    world
}

/// Runs commands that are separated by ` | `.
fn run(world: &mut World, commands: &str) {
    commands.split(" | ").for_each(|command| scenarios::command(world, command));
}

/// Returns what a client has heard since the last call, without zxids, and forgets it.
fn heard(world: &mut World, name: &str) -> Vec<String> {
    let prefix = format!("{name} ");
    let lines = world.lines.extract_if(.., |line| line.starts_with(&prefix));
    let text = |line: String| line[prefix.len()..].split(", at ").next().map(str::to_owned);
    lines.filter_map(text).collect()
}

/// Whether the session of a client exists in the tree of `server`.
fn has_session(world: &World, server: i64, name: &str) -> bool {
    world.replica(server).shared().state.read().session(world.session_of(name)).is_some()
}

/// Starts a world in which client A is connected to `server` and has set `/a` to `old`.
fn with_client(rules: &str, server: i64) -> World {
    let mut world = start(rules);
    run(&mut world, &format!("A connects {server} | A: create /a old"));
    assert_eq!(heard(&mut world, "A")[1..], ["create /a old -> ok"]);
    world
}
