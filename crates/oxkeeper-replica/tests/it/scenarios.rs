//! Golden scenarios. Each file in `scenarios/` has a script, a line `----`, and the events that
//! clients and servers saw. To record them again, run this command and review the diff:
//! `UPDATE=1 cargo test -p oxkeeper-replica --test it scenarios::`
//!
//! Zxids are written as `epoch.counter`. Packets between servers appear only where they concern a
//! client, because `oxkeeper-zab` has scenarios of its own.

#![allow(clippy::disallowed_methods, reason = "it reads recorded files, or how much to run")]

use std::path::Path;

use oxkeeper_proto::ServerId;

use crate::world::{Rules, World};

fn number<T: std::str::FromStr>(word: &str) -> T {
    word.parse().ok().expect("a number")
}

/// Parses the first line of a script: `standalone`, or `ensemble n [leader-does-not-serve] [snapshots]
/// [local-sessions] [observers n] [masters] [queue-limit bytes] [max-buffer bytes] [read-only]
/// [reconfig] [failover [except id]] [last-counter n] [close-at-once n]`.
pub fn rules(line: &str) -> Rules {
    let words: Vec<&str> = line.split(' ').collect();
    let after = |word| words.iter().position(|it| *it == word).map(|at| words[at + 1]);
    Rules {
        voters: if words[0] == "standalone" { 0 } else { number(words[1]) },
        leader_serves: !words.contains(&"leader-does-not-serve"),
        snapshots: words.contains(&"snapshots"),
        local_sessions: words.contains(&"local-sessions"),
        observers: after("observers").map_or(0, number),
        masters: words.contains(&"masters"),
        queue_limit: after("queue-limit").map(number),
        max_buffer: after("max-buffer").map(number),
        read_only_mode: words.contains(&"read-only"),
        reconfig: words.contains(&"reconfig"),
        failover: words.contains(&"failover"),
        without_failover: after("except").map(number),
        without_keeper_writes: after("no-keeper-writes").map(number),
        earlier_release: after("earlier-release").map(number),
        last_counter: after("last-counter").map(number),
        close_at_once: after("close-at-once").map(number),
    }
}

/// Runs one line of a script.
///
/// For servers: `start|crash|isolate|hold|release|stall|flow|mute|unmute|freeze|thaw [ids]`,
/// `heal`, `settle`, `pass ms`, `handover from to`, `syncs late|arrive`. For a client: `name
/// connects|resumes id [timeout]`, `name resumes id as other`, `name guesses id as other` (with a
/// wrong password), `name counts from xid`, `name vanishes`, `name dawdles`, or `name: requests`
/// (see `world/client.rs`).
pub fn command(world: &mut World, line: &str) {
    world.lines.push(format!("> {line}"));
    if let Some((name, requests)) = line.split_once(": ") {
        world.send(name, requests);
        return world.run();
    }
    let words: Vec<&str> = line.split(' ').collect();
    let ids = |world: &World| match &words[1..] {
        [] => world.ids(),
        some => some.iter().map(|word| number::<ServerId>(word)).collect(),
    };
    match words[..] {
        ["start", ..] => ids(world).into_iter().for_each(|id| world.start(id)),
        ["crash", ..] => ids(world).into_iter().for_each(|id| world.crash(id)),
        ["isolate", ..] => ids(world).into_iter().for_each(|id| world.isolate(id)),
        ["hold", ..] => ids(world).into_iter().for_each(|id| world.hold(id, true)),
        ["release", ..] => ids(world).into_iter().for_each(|id| world.hold(id, false)),
        ["stall", ..] => ids(world).into_iter().for_each(|id| world.stall(id, true)),
        ["flow", ..] => ids(world).into_iter().for_each(|id| world.stall(id, false)),
        ["mute", ..] => ids(world).into_iter().for_each(|id| world.mute(id, true)),
        ["unmute", ..] => ids(world).into_iter().for_each(|id| world.mute(id, false)),
        ["freeze", ..] => ids(world).into_iter().for_each(|id| world.freeze(id, true)),
        ["thaw", ..] => ids(world).into_iter().for_each(|id| world.freeze(id, false)),
        ["handover", from, to] => world.hand_over(number(from), number(to)),
        ["syncs", how @ ("late" | "arrive")] => world.delay_syncs(how == "late"),
        ["heal"] => world.heal(),
        ["settle"] => assert!(world.pass(60_000, World::all_have_roles), "nobody serves"),
        ["pass", ms] => drop(world.pass(number(ms), |_| false)),
        [name, "vanishes"] => world.vanish(name),
        [name, "dawdles"] => world.delay_inputs(name),
        [name, "counts", "from", xid] => world.count_from(name, number(xid)),
        [name, how @ ("resumes" | "guesses"), id, "as", other] => {
            world.share_session(name, other, how == "guesses");
            world.connect(name, number(id), true, 30_000);
        }
        [name, how @ ("connects" | "resumes"), id, ref timeout @ ..] => {
            let timeout_ms = timeout.first().map_or(30_000, |word| number(word));
            world.connect(name, number(id), how == "resumes", timeout_ms);
        }
        _ => panic!("unknown command {line}"),
    }
    world.run();
}

fn record(script: &str) -> String {
    let mut lines = script.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut world = World::new(rules(lines.next().expect("a first line")));
    lines.for_each(|line| command(&mut world, line));
    world.lines.join("\n") + "\n"
}

#[test]
fn every_scenario_matches_its_recording() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let update = std::env::var_os("UPDATE").is_some();
    let mut names: Vec<_> = std::fs::read_dir(&folder)
        .expect("the folder of the scenarios")
        .map(|entry| entry.expect("an entry").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect();
    names.sort();
    assert!(!names.is_empty());
    let mut different = Vec::new();
    for path in names {
        let text = std::fs::read_to_string(&path).expect("a readable scenario");
        let (script, recorded) = text.split_once("----\n").unwrap_or((&text, ""));
        let seen = record(script);
        if update {
            let script = script.trim_end();
            std::fs::write(&path, format!("{script}\n----\n{seen}")).expect("a writable scenario");
        } else if seen != recorded {
            let line = seen.lines().zip(recorded.lines()).find(|(new, old)| new != old);
            different.push(format!("{}: first difference {line:?}", path.display()));
        }
    }
    assert!(different.is_empty(), "{different:#?}");
}
