//! A member with slow fsyncs waits for a silent leader for 3 s, or until a shorter `syncLimit`.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::failover::Heartbeat;
use oxkeeper_proto::quorum::{PacketKind, ServerState};
use oxkeeper_zab::{Config, Failover, Input};

use crate::common::alone::{Alone, config, vote};

const TIMEOUT_MS: u32 = 300;
const SYNC_LIMIT_MS: u64 = 1_000;

/// Server 1 follows server 3, and has just received a heartbeat.
fn follower(fsync_ms: u64) -> Alone {
    follower_with(config(1, 3, 0), TIMEOUT_MS, fsync_ms)
}

fn follower_with(config: Config, timeout_ms: u32, fsync_ms: u64) -> Alone {
    let failover = Failover { hold_ms: 0, leader_timeout_ms: timeout_ms };
    let config = Config { failover, ..config };
    let mut server = Alone::new(config, 1, 1, &[(1, 9)]).follow().begin_diff(2);
    server.leader_says(PacketKind::NewLeader, Zxid::new(2, 0));
    server.input(Input::CurrentEpochSaved(2));
    server.leader_says(PacketKind::UpToDate, Zxid(-1));
    assert!(server.zab.serving());
    server.input(Input::RecentFsyncs(fsync_ms));
    let heartbeat = Heartbeat { timeout_ms, logs_moves: true };
    server.input(Input::FromLeader(heartbeat.packet()));
    server
}

/// Returns how long `server` stays with its silent leader, which server 2 has left.
fn patience_ms(mut server: Alone) -> u64 {
    let start = server.now;
    while server.zab.serving() {
        server.notify(2, vote(ServerState::Looking, 2, Zxid::new(1, 9), 8, 2));
        server.timeout();
    }
    server.now - start
}

#[test]
fn a_fast_follower_leaves_after_the_leader_timeout() {
    assert!(patience_ms(follower(20)) < 2 * u64::from(TIMEOUT_MS));
}

#[test]
fn a_slow_follower_does_not_confirm_a_suspicion() {
    assert!(patience_ms(follower(30)) >= SYNC_LIMIT_MS);
}

#[test]
fn a_follower_whose_disk_is_fast_again_leaves_after_the_leader_timeout() {
    let mut server = follower(500);
    server.input(Input::RecentFsyncs(0));
    assert!(patience_ms(server) < 2 * u64::from(TIMEOUT_MS));
}

#[test]
fn a_follower_whose_fsync_hangs_does_not_confirm_a_suspicion() {
    let mut server = follower(0);
    server.proposes(2, 1);
    assert!(patience_ms(server) >= SYNC_LIMIT_MS);
}

#[test]
fn a_slow_follower_waits_three_seconds_or_a_longer_leader_timeout() {
    for (timeout_ms, wait_ms) in [(1_000, 3_000), (5_000, 5_000)] {
        let config = Config { tick_ms: 2_000, ..config(1, 3, 0) };
        let waited_ms = patience_ms(follower_with(config, timeout_ms, 600));
        assert!((wait_ms..wait_ms + 200).contains(&waited_ms), "{waited_ms} ms");
    }
}
