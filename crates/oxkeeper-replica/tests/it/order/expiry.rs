//! A live session never expires, and a dead one expires within a bound.
//!
//! A tick has 200 ms, `syncLimit` is 1,000 ms, and the leader timeout is 300 ms.

use super::{has_session, heard, run, start, with_client};

const THREE: &str = "ensemble 3 failover";

#[test]
fn the_next_leader_learns_a_timeout_that_was_raised_at_a_reconnect() {
    for change in ["crash 3", "handover 3 2", "freeze 3 | pass 500 | thaw 3"] {
        for member in [1, 2, 4] {
            let mut world = start("ensemble 3 failover observers 1");
            run(&mut world, &format!("A connects 3 1200 | A resumes {member} 30000 | pass 1000"));
            run(&mut world, &format!("{change} | pass 9000"));
            assert!(has_session(&world, 2, "A"), "{change}, {member}");
        }
    }
}

#[test]
fn a_late_report_of_the_previous_member_does_not_shorten_the_timeout() {
    let mut world = start(THREE);
    run(&mut world, "A connects 1 600 | mute 1 | A: ping | pass 100 | A resumes 3 3000 | unmute 1");
    run(&mut world, "pass 1000 | A: ping | pass 1000 | A: ping | pass 1500");
    assert!(has_session(&world, 3, "A"));
}

#[test]
fn a_waiting_handshake_keeps_its_session_alive() {
    for handshake in ["stall 1 | A connects 1 600", "A connects 2 600 | stall 1 | A resumes 1 600"]
    {
        let mut world = start(THREE);
        run(&mut world, &format!("{handshake} | pass 850 | flow 1 | pass 500"));
        assert!(has_session(&world, 3, "A"), "{handshake}");
        assert!(heard(&mut world, "A").last().unwrap().contains("timeout 600 ms"), "{handshake}");
    }
}

#[test]
fn a_leader_that_is_silent_during_a_synchronization_delays_expiry_only_by_sync_limit() {
    let mut world = with_client(THREE, 3);
    run(&mut world, "crash 1 | A: set /a new | hold 1 | start 1 | pass 100 | B connects 2 600");
    run(&mut world, "B vanishes | stall 1 | pass 400 | crash 3 | release 1 | flow 1 | pass 1600");
    assert!(!has_session(&world, 2, "B"));
}

#[test]
fn leaders_that_stay_alive_do_not_restart_the_timeout_of_a_dead_client() {
    for change in ["freeze X | pass 700 | thaw X | pass 300", "handover X Y | pass 1000"] {
        for member in 1..=3 {
            let mut world = start(THREE);
            run(&mut world, &format!("A connects {member} 3000 | A vanishes"));
            for second in 0..4 {
                assert!(second > 2 || has_session(&world, 1, "A"), "{change}, {member}");
                let leader = world.replica(1).leader().unwrap();
                let (from, to) = (leader.to_string(), (leader % 3 + 1).to_string());
                run(&mut world, &change.replace('X', &from).replace('Y', &to));
            }
            assert!(world.replica(1).zab().unwrap().epoch() > 4, "{change}, {member}");
            assert!(!has_session(&world, 1, "A"), "{change}, {member}");
        }
    }
}

#[test]
fn the_expiry_delay_lasts_while_a_member_is_still_joining_the_next_leader() {
    let mut world = start("ensemble 3 failover observers 1");
    run(&mut world, "A connects 4 1500 | hold 4 | freeze 3 | pass 550 | thaw 3 | pass 1500");
    run(&mut world, "release 4 | pass 300 | A resumes 4 1500");
    assert_eq!(heard(&mut world, "A").last().unwrap(), "the same session, timeout 1500 ms");
}

#[test]
fn leaders_that_pause_one_after_the_other_do_not_keep_a_dead_session() {
    let mut world = start(THREE);
    run(&mut world, "A connects 1 600 | A vanishes");
    let mut paused = 3;
    for _ in 0..10 {
        run(&mut world, &format!("freeze {paused} | pass 520"));
        let leader = world.replica(paused % 3 + 1).leader().unwrap_or(paused);
        run(&mut world, &format!("freeze {leader} | thaw {paused}"));
        paused = leader;
    }
    run(&mut world, "thaw | settle");
    assert!(!has_session(&world, 1, "A"));
}

#[test]
fn a_raised_timeout_of_a_disconnected_client_continues_under_the_next_leader() {
    for member in 1..=3 {
        let mut world = start(THREE);
        run(&mut world, &format!("A connects 3 1200 | A resumes {member} 9000 | A vanishes"));
        run(&mut world, "pass 3000 | handover 3 2 | pass 5900");
        assert!(has_session(&world, 2, "A"), "{member}");
        run(&mut world, "pass 500");
        assert!(!has_session(&world, 2, "A"), "{member}");
    }
}

#[test]
fn a_raised_timeout_survives_the_loss_of_the_leader() {
    for member in 1..=3 {
        let mut world = start(THREE);
        run(&mut world, &format!("A connects 3 1200 | A resumes {member} 9000 | A vanishes"));
        run(&mut world, "pass 500 | freeze 3 | pass 8000");
        assert!(has_session(&world, 2, "A"), "{member}");
        run(&mut world, "pass 3000");
        assert!(!has_session(&world, 2, "A"), "{member}");
    }
}

#[test]
fn a_raised_timeout_lengthens_the_lease_once_it_is_committed() {
    for member in 1..=2 {
        let mut world = start(THREE);
        run(&mut world, &format!("A connects 3 600 | A resumes {member} 9000 | pass 200"));
        heard(&mut world, "A");
        run(&mut world, &format!("freeze 3 | stall {member} | pass 600"));
        assert_eq!(heard(&mut world, "A"), [""; 0], "{member}");
    }
}

#[test]
fn an_observer_master_passes_on_the_deadlines_of_a_demoted_leader() {
    let mut world = start("ensemble 3 reconfig failover masters");
    run(&mut world, "B connects 2 | A connects 1 3000 | A vanishes | pass 2200");
    run(&mut world, "freeze 3 | pass 500 | B: demote 3 | thaw 3 | pass 1200");
    assert_eq!(heard(&mut world, "B").last().unwrap(), "demote 3 -> ok");
    assert!(!has_session(&world, 2, "A"));
}
