//! A member disconnects a client before its session can expire elsewhere, and only then.
//!
//! A tick has 200 ms, `syncLimit` is 1,000 ms, and the sessions have a timeout of 600 ms.

use oxkeeper_proto::quorum::{Packet, PacketKind, RevalidateReply};
use oxkeeper_proto::{Encode, Zxid};

use super::{has_session, heard, run, start};
use crate::world::World;

const DIRECT: &str = "ensemble 3 observers 1 failover";
const MASTERS: &str = "ensemble 3 observers 1 masters failover";

/// Lets client A ping every 200 ms, beginning after `first_ms`. Returns after how many ms it was
/// disconnected, if that happened within `limit_ms`.
pub(super) fn ping_until_closed(world: &mut World, first_ms: u64, limit_ms: u64) -> Option<u64> {
    (0..limit_ms).step_by(10).find(|ms| {
        if ms % 200 == first_ms {
            run(world, "A: ping");
        }
        run(world, "pass 10");
        heard(world, "A").iter().any(|line| line == "is closed")
    })
}

#[test]
fn a_member_that_is_cut_off_leaves_its_client_time_to_move() {
    let members = [(DIRECT, 1, 190), (DIRECT, 4, 190), (MASTERS, 4, 90), ("ensemble 3", 1, 190)];
    for (rules, member, move_ms) in members {
        for fault in ["mute X", "mute X | stall X"] {
            // `start_ms` shifts the session against the ticks at which sessions expire.
            for (start_ms, idle_ms) in [(0, 10), (40, 190), (140, 190), (190, 190), (190, 100)] {
                let case = format!("{rules}, {member}, {fault}, {start_ms}, {idle_ms}");
                let mut world = start(rules);
                run(&mut world, &format!("pass {start_ms} | A connects {member} 600"));
                run(&mut world, &format!("pass {idle_ms}"));
                run(&mut world, &fault.replace('X', &member.to_string()));
                assert!(ping_until_closed(&mut world, 200 - idle_ms, 410).is_some(), "{case}");
                run(&mut world, &format!("pass {move_ms} | A resumes 3 600"));
                assert_eq!(heard(&mut world, "A"), ["the same session, timeout 600 ms"], "{case}");
            }
        }
    }
}

#[test]
fn a_member_of_a_leader_without_a_quorum_disconnects_its_client() {
    for (masters, member) in [("", 1), ("", 5), ("", 6), (" masters", 6)] {
        let mut world = start(&format!("ensemble 5 observers 1 failover{masters}"));
        run(&mut world, &format!("A connects {member} 600 | mute 2 3 4"));
        assert!(ping_until_closed(&mut world, 0, 410).is_some(), "{member}{masters}");
    }
}

#[test]
fn a_member_without_a_lease_refuses_handshakes_until_it_has_one_again() {
    let mut world = start(DIRECT);
    run(&mut world, "A connects 1 600 | mute 1 | pass 420 | A resumes 1 600");
    assert_eq!(heard(&mut world, "A")[1..], ["is closed", "is closed"]);
    run(&mut world, "unmute 1 | A resumes 1 600");
    assert_eq!(heard(&mut world, "A"), ["the same session, timeout 600 ms"]);
}

#[test]
fn a_connection_answers_no_ping_after_the_lease_while_the_replica_hangs() {
    let mut world = start(DIRECT);
    run(&mut world, "A connects 1 600 | freeze 1 | pass 420 | A: ping");
    let heard = heard(&mut world, "A");
    assert!(heard[1].starts_with("is cut off: this server has lost contact"), "{heard:?}");
}

#[test]
fn stalled_disks_and_short_interruptions_disconnect_nobody() {
    for member in 1..=4 {
        let mut world = start("ensemble 3 observers 1");
        run(&mut world, &format!("A connects {member} 600 | B connects 3 | hold | B: create /b b"));
        assert_eq!(ping_until_closed(&mut world, 0, 800), None);
        run(&mut world, "release | mute 1 2 4");
        assert_eq!(ping_until_closed(&mut world, 0, 330), None);
        run(&mut world, "unmute 1 2 4");
        assert_eq!(ping_until_closed(&mut world, 0, 2000), None);
    }
}

#[test]
fn a_local_session_needs_the_lease_only_once_it_is_global() {
    let mut world = start("ensemble 3 local-sessions");
    run(&mut world, "A connects 1 600 | mute 1");
    assert_eq!(ping_until_closed(&mut world, 0, 800), None);
    run(&mut world, "unmute 1 | A: create /e e ephemeral | mute 1");
    assert!(ping_until_closed(&mut world, 0, 410).is_some());
}

#[test]
fn the_session_of_a_dead_client_expires_on_time_while_another_member_is_silent() {
    let mut world = start(DIRECT);
    run(&mut world, "A connects 1 600 | A vanishes | pass 390 | freeze 2 | pass 460");
    assert!(!has_session(&world, 3, "A"));
}

#[test]
fn a_leader_without_a_quorum_does_not_expire_the_sessions_that_it_turns_away() {
    for member in [3, 4] {
        let mut world = start(DIRECT);
        run(&mut world, &format!("A connects {member} 400 | freeze 1 2 | pass 900 | thaw 1 2"));
        run(&mut world, "pass 390");
        assert!(has_session(&world, 3, "A"), "{member}");
        run(&mut world, "pass 300");
        assert!(!has_session(&world, 3, "A"), "{member}");
    }
}

#[test]
fn a_longer_timeout_does_not_lengthen_the_lease_before_it_is_committed() {
    let mut world = start(DIRECT);
    run(&mut world, "A connects 1 600 | hold 1 2 3 | A resumes 1 30000 | mute 1");
    assert!(ping_until_closed(&mut world, 0, 410).is_some());
}

#[test]
fn a_session_with_a_raised_timeout_outlives_its_lease_under_any_leader() {
    for fault in ["mute 1", "mute 1 | crash 3 | start 3"] {
        let mut world = start(DIRECT);
        run(&mut world, &format!("A connects 1 600 | A resumes 1 3000 | pass 10 | {fault}"));
        assert!(ping_until_closed(&mut world, 0, 2010).is_some(), "{fault}");
        run(&mut world, "pass 900");
        assert!(has_session(&world, 3, "A"), "{fault}");
    }
}

#[test]
fn members_whose_packets_wait_behind_proposals_keep_their_clients() {
    for rules in ["ensemble 5 observers 1", "ensemble 5 observers 1 masters"] {
        for member in [1, 5, 6] {
            let mut world = start(rules);
            run(&mut world, &format!("A connects {member} 600 | stall 1 2 3 4 6"));
            assert_eq!(ping_until_closed(&mut world, 0, 900), None, "{rules}, {member}");
            run(&mut world, "flow");
            assert_eq!(ping_until_closed(&mut world, 0, 900), None, "{rules}, {member}");
        }
    }
}

#[test]
fn without_a_leader_timeout_paused_followers_disconnect_nobody_before_sync_limit() {
    let mut world = start("ensemble 3");
    run(&mut world, "A connects 3 600 | freeze 1 2");
    assert_eq!(ping_until_closed(&mut world, 0, 900), None);
    assert!(ping_until_closed(&mut world, 0, 200).is_some());
}

#[test]
fn proposals_of_a_leader_without_grants_renew_the_lease_until_its_answers_are_missing() {
    for (pings, stays) in [(1, true), (2, false)] {
        let mut world = start("ensemble 3");
        run(&mut world, "A connects 1 600 | B connects 3 | mute 1 | stall 1 | pass 100");
        let answer = RevalidateReply { session: i64::MIN, valid: false }.to_bytes();
        world.leader_sends(1, Packet::with(PacketKind::Revalidate, Zxid(-1), answer));
        for step in 0..6 {
            run(&mut world, &format!("B: create /b{step} b | pass 100"));
            let last = world.log(3).last().unwrap().clone();
            world.leader_sends(1, Packet::with(PacketKind::Proposal, last.zxid, last.payload));
            if step < pings {
                world.leader_sends(1, Packet::bare(PacketKind::Ping, last.zxid));
            }
        }
        assert_eq!(heard(&mut world, "A").last().unwrap() != "is closed", stays);
    }
}
