//! The guard refuses only the culprit, in order, on whichever member it arrives.

use oxkeeper_api::settings::GuardMode;
use oxkeeper_replica::Input;
use oxkeeper_replica::guard::{Level, MemorySample, User};

use super::{heard, run, start};
use crate::world::World;

/// With this limit, the memory is low at 1,024 KiB, short at 1,152 KiB and full at 1,408 KiB.
/// The allowance is 4 KiB.
const SMALL: MemorySample = MemorySample::with_limit(2 << 20);

/// Starts a world in which the servers `small` have little memory. B has filled most of it below
/// `/steady`, and A is about to leak.
fn guarded(rules: &str, small: &[i64]) -> World {
    let mut world = start(rules);
    small.iter().for_each(|id| world.input(*id, Input::Memory(SMALL)));
    run(&mut world, "pass 2000 | A connects 1 | B connects 1 | A: create /junk x");
    run(&mut world, "B: create /steady x; fill /steady 900000");
    world
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Passes,
    Refused,
    Closed,
}

fn fate(world: &mut World, client: &str, request: &str) -> Fate {
    heard(world, client);
    run(world, &format!("{client}: {request} | pass 1"));
    let lines = heard(world, client);
    match lines.last().expect("a reply") {
        line if line.ends_with("BadArguments") => Fate::Refused,
        line if line.contains("->") && !line.ends_with("ConnectionLoss") => Fate::Passes,
        _ => Fate::Closed,
    }
}

fn passes(world: &mut World, client: &str, request: &str) -> bool {
    let fate = fate(world, client, request);
    assert_ne!(fate, Fate::Closed, "{request}");
    fate == Fate::Passes
}

fn create(path: &str) -> String {
    format!("create {path} {}", "x".repeat(4000))
}

/// Lets A send requests until one is refused, and returns how many have passed.
fn leak(world: &mut World, request: impl Fn(usize) -> String) -> Option<usize> {
    (0..200).find(|n| !passes(world, "A", &request(*n)))
}

fn leak_junk(world: &mut World) -> Option<usize> {
    leak(world, |n| create(&format!("/junk/{n}")))
}

fn level(world: &World, server: i64) -> Level {
    world.replica(server).shared().guard.status().memory.level
}

#[test]
fn a_leak_is_refused_and_a_larger_steady_application_is_not() {
    for (rules, small) in [("standalone", 1), ("ensemble 3", 2), ("ensemble 3", 3)] {
        let mut world = guarded(rules, &[small]);
        let count = leak_junk(&mut world).expect("a refusal");
        let largest = &world.replica(1).largest_users()[0];
        assert_eq!((&largest.user, largest.is_refused), (&User::Subtree("/junk".into()), true));
        assert!(passes(&mut world, "B", &create("/steady/more")));
        assert!(passes(&mut world, "B", &create("/junk/more")));
        assert!(passes(&mut world, "B", "delete /junk/more"));
        for request in ["fill /junk/0 4000", &create("/junk/1")] {
            assert!(passes(&mut world, "A", request), "{request}");
        }
        assert!((0..count).all(|n| passes(&mut world, "A", &format!("delete /junk/{n}"))));
        assert_eq!(level(&world, 1), Level::Normal);
        assert!(passes(&mut world, "A", &create("/junk/again")));
    }
}

#[test]
fn a_refusal_keeps_its_place_and_logs_nothing() {
    let mut world = guarded("ensemble 3", &[1, 2, 3]);
    leak_junk(&mut world).expect("a refusal");
    let logged = world.log(3).len();
    run(&mut world, "hold 1 2 3 | A: set /junk y; fill /junk 9000; get /junk; set /junk z");
    assert!(heard(&mut world, "A").is_empty());
    run(&mut world, "release 1 2 3");
    let refused = "fill /junk 9000 -> BadArguments";
    assert_eq!(
        heard(&mut world, "A"),
        ["set /junk y -> ok", refused, "get /junk -> \"y\"", "set /junk z -> ok"]
    );
    assert_eq!(world.log(3).len(), logged + 2);
}

#[test]
fn a_leak_outside_one_subtree_leaves_room_for_others() {
    let requests: [fn(usize) -> String; 4] = [
        |n| create(&format!("/top{n}")),
        |n| format!("create /top{n} x; {}", create(&format!("/top{n}/data"))),
        |n| create(&format!("/old{}/{n}", n % 50)),
        |n| format!("exists /{n:04000} watch"),
    ];
    for request in requests {
        let mut world = guarded("standalone", &[1]);
        (0..50).for_each(|n| run(&mut world, &format!("A: create /old{n} x")));
        let count = leak(&mut world, request).expect("a refusal");
        leak(&mut world, |n| request(count + n)).expect("a refusal");
        for request in ["create /new x", "fill /new 30000", "exists /lock watch"] {
            assert!(passes(&mut world, "B", request), "{request}");
        }
    }
}

#[test]
fn a_rolling_restart_gives_the_leak_no_new_share() {
    let mut world = guarded("ensemble 3", &[1, 2, 3]);
    leak_junk(&mut world).expect("a refusal");
    for id in 1..=3 {
        run(&mut world, &format!("crash {id} | settle | start {id}"));
        world.input(id, Input::Memory(SMALL));
        run(&mut world, "settle | A resumes 1 | B resumes 1 | pass 2000");
    }
    // The connections raise the use to what it was.
    run(&mut world, "C connects 1 | pass 2000");
    assert!(!passes(&mut world, "A", &create("/junk/more")));
    assert!(passes(&mut world, "B", &create("/steady/more")));
}

#[test]
fn the_leader_refuses_for_a_follower_without_a_guard() {
    let mut world = guarded("ensemble 3", &[3]);
    world.replica(1).shared().guard.set_mode(GuardMode::Off);
    leak_junk(&mut world).expect("a refusal");
    world.replica(3).shared().guard.set_mode(GuardMode::Warn);
    assert_eq!(leak_junk(&mut world), None);
}

#[test]
fn an_observer_stops_no_writes_on_other_members() {
    let mut world = guarded("ensemble 3 observers 1", &[4]);
    world.input(4, Input::DiskLevel(Level::Full));
    run(&mut world, "pass 2000");
    assert_eq!(leak_junk(&mut world), None);
    assert_eq!([level(&world, 1), level(&world, 4)], [Level::Normal, Level::Full]);
}

#[test]
fn the_writes_in_flight_cannot_take_what_is_left() {
    let mut world = guarded("standalone", &[1]);
    let flood: Vec<_> = (0..300).map(|n| create(&format!("/junk/{n}"))).collect();
    run(&mut world, &format!("hold 1 | A: {} | release 1", flood.join(";")));
    assert_eq!(level(&world, 1), Level::Short);
}

#[test]
fn sessions_and_small_writes_work_with_far_too_little_memory() {
    let mut world = guarded("standalone", &[]);
    world.input(1, Input::Memory(MemorySample { limit: 1 << 20, ..SMALL }));
    run(&mut world, "C connects 1");
    assert!(!passes(&mut world, "C", &create("/junk/large")));
    assert!(passes(&mut world, "C", "create /junk/data x"));
    for request in ["create /junk/lock x ephemeral", "exists /junk/lock watch", "set /steady x"] {
        assert!(passes(&mut world, "C", request), "{request}");
    }
}

#[test]
fn a_restarted_learner_counts_the_allowances_as_its_leader_does() {
    let mut world = guarded("ensemble 3", &[]);
    let mut clients = ('C'..='Z').map(String::from);
    clients.clone().for_each(|client| run(&mut world, &format!("{client} connects 2")));
    world.input(3, Input::Memory(MemorySample { limit: 1 << 20, ..SMALL }));
    run(&mut world, "pass 2000");
    let write = |client: &str| format!("create /junk/{client} {}", "x".repeat(1700));
    assert!(clients.any(|client| fate(&mut world, &client, &write(&client)) == Fate::Closed));
    run(&mut world, "crash 1 | start 1 | pass 2000 | B resumes 1 | pass 2000");
    assert_eq!(fate(&mut world, "B", "create /junk/late x"), Fate::Closed);
}

#[test]
fn short_disks_refuse_only_those_that_log_much_once_no_quorum_has_space() {
    use Fate::{Closed, Passes, Refused};
    let mut world = guarded("ensemble 3", &[]);
    world.input(1, Input::DiskLevel(Level::Full));
    for (level, expected) in [
        (Level::Low, [Passes, Passes, Passes]),
        (Level::Short, [Refused, Passes, Passes]),
        (Level::Full, [Refused, Passes, Closed]),
    ] {
        world.input(2, Input::DiskLevel(level));
        run(&mut world, "pass 2000");
        let delete = if level == Level::Low { "get /junk" } else { "delete /junk/lock" };
        let requests = ["fill /junk 200000", delete, "create /junk/lock x ephemeral"];
        assert_eq!(requests.map(|request| fate(&mut world, "A", request)), expected, "{level:?}");
    }
    world.input(2, Input::DiskLevel(Level::Low));
    run(&mut world, "pass 2000 | A resumes 1");
    assert_eq!(fate(&mut world, "A", "create /junk/lock x ephemeral"), Passes);
    run(&mut world, "crash 2 | pass 2000");
    assert_eq!(fate(&mut world, "A", "set /junk y"), Closed);
}

#[test]
fn a_loop_of_failing_writes_cannot_use_up_the_reserve_of_a_disk() {
    for request in ["delete /missing", "delete /junk", "create /junk/lock x ephemeral"] {
        let mut world = guarded("standalone", &[]);
        world.input(1, Input::DiskLevel(Level::Short));
        assert!(passes(&mut world, "A", "create /junk/lock x ephemeral"));
        assert!((0..2000).any(|_| !passes(&mut world, "A", request)), "{request}");
        assert!(passes(&mut world, "A", "delete /junk/lock"));
        assert!(passes(&mut world, "B", "create /junk/lock x ephemeral"));
        run(&mut world, "pass 1000");
        assert!(passes(&mut world, "A", request), "{request}");
    }
}

#[test]
fn a_leak_through_short_sessions_ends_without_an_error_for_anybody() {
    let mut world = guarded("standalone", &[1]);
    let last = (0..400).find_map(|job| {
        run(&mut world, &format!("C{job} connects 1"));
        let fate = fate(&mut world, &format!("C{job}"), &format!("create /junk/{job:03000} x"));
        if fate == Fate::Passes {
            run(&mut world, &format!("C{job}: close"));
        }
        (fate != Fate::Passes).then_some(fate)
    });
    assert_eq!((last, level(&world, 1)), (Some(Fate::Closed), Level::Short));
    assert!(passes(&mut world, "B", &create("/steady/more")));
}

#[test]
fn the_memory_of_machines_counts_once_no_quorum_has_enough() {
    let crowded = MemorySample { machine_limit: 1 << 20, ..MemorySample::with_limit(1 << 30) };
    let mut world = guarded("ensemble 3", &[]);
    world.input(1, Input::Memory(crowded));
    run(&mut world, "pass 2000");
    assert!(passes(&mut world, "A", &create("/junk/first")));
    world.input(2, Input::Memory(crowded));
    run(&mut world, "pass 2000");
    assert!(!passes(&mut world, "A", &create("/junk/second")));
    assert!(passes(&mut world, "B", "create /steady/small x"));
}

#[test]
fn the_tree_leaves_room_for_the_watches_that_fill_one_machine() {
    let shared = MemorySample { machine_limit: 2 << 20, ..MemorySample::with_limit(1 << 30) };
    let [alone, beside_watches] = [0, 50].map(|watches| {
        let mut world = guarded("ensemble 3", &[]);
        (1..=3).for_each(|id| world.input(id, Input::Memory(shared)));
        run(&mut world, "pass 2000 | C connects 2");
        assert!((0..watches).all(|n| passes(&mut world, "C", &format!("exists /{n:04000} watch"))));
        run(&mut world, "pass 2000");
        leak_junk(&mut world).expect("a refusal")
    });
    assert!(beside_watches + 40 < alone, "{beside_watches} and {alone} creates have passed");
}

#[test]
fn only_a_refused_client_is_disconnected_once_there_has_been_room() {
    let mut world = guarded("standalone", &[1]);
    leak_junk(&mut world).expect("a refusal");
    heard(&mut world, "A");
    heard(&mut world, "B");
    for second in 0..17 {
        world.input(1, Input::Memory(MemorySample::with_limit(1 << 30)));
        run(&mut world, "pass 1000");
        assert!(10 <= second || heard(&mut world, "A").is_empty());
    }
    assert_eq!([heard(&mut world, "A").len(), heard(&mut world, "B").len()], [1, 0]);
    run(&mut world, "A resumes 1");
    assert!(passes(&mut world, "A", &create("/junk/again")));
}

#[test]
fn a_session_that_began_in_the_shortage_has_only_its_allowance_on_every_member() {
    let mut world = guarded("ensemble 3", &[1, 2, 3]);
    leak_junk(&mut world).expect("a refusal");
    run(&mut world, "pass 2000 | C connects 1");
    run(&mut world, "D resumes 2 as B | C resumes 2");
    assert_eq!(level(&world, 2), Level::Short);
    assert!(!passes(&mut world, "C", "fill /junk 9000"));
    assert!(passes(&mut world, "D", "fill /junk 9000"));
}

#[test]
fn a_steady_queue_does_not_pay_for_a_slower_leak_in_its_subtree() {
    let mut world = guarded("standalone", &[1]);
    run(&mut world, "B: create /junk/queue x; create /junk/leak x");
    let count = (0..200).find(|n| {
        assert!(passes(&mut world, "B", &create("/junk/queue/item")));
        assert!(passes(&mut world, "B", "delete /junk/queue/item"));
        !passes(&mut world, "A", &format!("create /junk/leak/{n:03000} x"))
    });
    assert!(count.is_some());
    assert_eq!(world.replica(1).largest_users()[0].user, User::Subtree("/junk/leak".into()));
}

#[test]
fn the_upgrade_of_an_old_local_session_does_not_make_it_new() {
    let mut world = guarded("ensemble 3 local-sessions", &[1, 2, 3]);
    leak_junk(&mut world).expect("a refusal");
    run(&mut world, "pass 2000 | B: create /steady/lock x ephemeral");
    assert!(passes(&mut world, "B", "fill /junk 9000"));
}

#[test]
fn a_refused_session_that_began_in_the_shortage_is_reported() {
    let mut world = guarded("standalone", &[1]);
    leak_junk(&mut world).expect("a refusal");
    run(&mut world, "A: close | C connects 1");
    assert!((0..99).any(|n| !passes(&mut world, "C", &format!("create /junk/c{n} x"))));
    let users = world.replica(1).largest_users();
    assert!(users.iter().any(|it| matches!(it.user, User::Writer(..)) && it.is_refused));
}

#[test]
fn a_host_has_its_allowances_again_in_the_next_shortage() {
    let mut world = guarded("standalone", &[1]);
    let job = |world: &mut World, name: &str| {
        run(world, &format!("{name} connects 1"));
        let passed = fate(world, name, &format!("create /junk/{name:x<3000} x")) == Fate::Passes;
        if passed {
            run(world, &format!("{name}: close"));
        }
        passed
    };
    assert!((0..400).any(|n| !job(&mut world, &format!("C{n}"))));
    for (bytes, expected) in [(830_000, Level::Low), (920_000, Level::Short)] {
        run(&mut world, &format!("B: fill /steady {bytes} | pass 2000"));
        assert_eq!(level(&world, 1), expected);
    }
    assert!(job(&mut world, "D"));
}
