//! A snapshot, a DIFF or a backlog is delivered even if that takes longer than `initLimit`.

use bytes::Bytes;
use oxkeeper_proto::identity::{EnsembleId, Identity};
use oxkeeper_proto::quorum::{Packet, PacketKind, ServerState};
use oxkeeper_proto::{Encode, Zxid};
use oxkeeper_zab::{IdentityAtStart, Input, LinkId, Lost, Output, PortRequest};

use crate::common::alone::{Alone, closes, config, to_leader, to_learner};

/// Ticks of 200 ms; initLimit 10, syncLimit 5.
const INIT_MS: u64 = 2_000;
const GIB: u64 = 1 << 30;

/// Lets `ms` pass while the link `alive` answers pings. Returns whether `watched` was closed.
fn pass(server: &mut Alone, ms: u64, alive: LinkId, watched: LinkId) -> bool {
    let end = server.now + ms;
    let mut closed = false;
    while let Some(next) = server.zab.next_timeout().filter(|next| *next <= end) {
        server.now = server.now.max(next);
        let mut out = Vec::new();
        server.zab.on_timeout(server.now, &mut out);
        closed |= closes(&out, watched);
        let ping = Packet::with(PacketKind::Ping, Zxid::ZERO, Bytes::new());
        server.learner_says(alive, ping);
    }
    server.now = end;
    closed
}

fn streamed(server: &mut Alone, link: LinkId, bytes: u64, ended: bool) {
    server.input(Input::SnapshotStreamed { link, bytes, ended });
}

/// Server 3 serves with server 2. Server 1 gets a snapshot on link 2.
fn serving() -> Alone {
    let mut server = Alone::serving();
    server.ack(1, Zxid::new(2, 0));
    server.info(2, 1, 1);
    server.ack_epoch(2, Zxid::new(0, 7), Some(0));
    let out = server.input(Input::LogRead { link: 2, proposals: None });
    assert_eq!(to_learner(&out, 2)[0].0, PacketKind::Snap);
    assert!(
        out.iter().any(|output| matches!(output, Output::Port(PortRequest::SnapshotToLearner(2))))
    );
    server
}

#[test]
fn progress_of_the_stream_extends_the_deadline() {
    let mut server = serving();
    for step in 1..100 {
        assert!(!pass(&mut server, INIT_MS - 100, 1, 2), "step {step}");
        streamed(&mut server, 2, step * 1000, false);
    }
    // A report without progress does not extend the deadline.
    let mut closed = false;
    for _ in 0..4 {
        streamed(&mut server, 2, 99_000, false);
        closed |= pass(&mut server, INIT_MS / 2, 1, 2);
    }
    assert!(closed);
    assert!(server.zab.serving());
}

#[test]
fn after_its_end_the_learner_has_time_to_read_and_write_it() {
    let mut server = serving();
    streamed(&mut server, 2, GIB, true);
    let allowance_ms = GIB / 16_000;
    assert!(!pass(&mut server, INIT_MS + allowance_ms - 100, 1, 2));
    assert!(pass(&mut server, 200, 1, 2), "but not for ever");

    // After the synchronization, the usual deadlines apply.
    let mut server = serving();
    streamed(&mut server, 2, GIB, true);
    pass(&mut server, 30_000, 1, 2);
    let out = server.ack(2, Zxid::new(2, 0));
    assert_eq!(to_learner(&out, 2), [(PacketKind::UpToDate, Zxid(-1))]);
    server.ack(2, Zxid::new(2, 0));
    assert!(pass(&mut server, 5 * 200 + 100, 1, 2), "syncLimit holds again");
}

#[test]
fn a_driver_that_reports_nothing_gets_init_limit() {
    let mut server = serving();
    assert!(!pass(&mut server, INIT_MS - 100, 1, 2));
    assert!(pass(&mut server, 200, 1, 2));
}

#[test]
fn a_diff_and_the_backlog_before_uptodate_make_progress_too() {
    let mut server = Alone::serving();
    server.ack(1, Zxid::new(2, 0));
    server.info(2, 1, 1);
    let out = server.ack_epoch(2, Zxid::new(1, 1), Some(1));
    assert_eq!(to_learner(&out, 2)[0].0, PacketKind::Diff);
    for stage in 0..2 {
        for step in 1..10 {
            assert!(!pass(&mut server, INIT_MS - 100, 1, 2), "stage {stage}, step {step}");
            streamed(&mut server, 2, (10 * stage + step) * 1000, false);
        }
        server.ack(2, Zxid::new(2, 0));
    }
    // The learner has acknowledged UPTODATE, so only its own packets count.
    streamed(&mut server, 2, GIB, false);
    streamed(&mut server, 77, GIB, false);
    assert!(pass(&mut server, 5 * 200 + 100, 1, 2));
}

#[test]
fn a_learner_that_has_received_everything_and_sends_only_heartbeats_is_dropped() {
    let mut server = serving();
    streamed(&mut server, 2, 1000, true);
    let closed = (0..3).any(|_| {
        server.learner_says(2, Packet::bare(PacketKind::Heartbeat, Zxid::ZERO));
        pass(&mut server, INIT_MS / 2, 1, 2)
    });
    assert!(closed);
}

/// The socket of a dead learner may still accept data. So progress reports do not prolong the role
/// of a leader that has no other follower.
#[test]
fn a_stream_alone_does_not_keep_a_leader() {
    let mut server = serving();
    server.input(Input::LearnerClosed(1));
    assert!(server.zab.serving(), "server 1 has just spoken");
    let start = server.now;
    while server.zab.serving() {
        let bytes = server.now;
        streamed(&mut server, 2, bytes, false);
        server.timeout();
        assert!(server.now <= start + INIT_MS + 200);
    }
    assert_eq!(server.zab.last_loss(), Some(&Lost::NoQuorum));
}

/// A learner that pings while it loads or saves a snapshot is alive, and counts for the quorum.
#[test]
fn pings_of_a_learner_that_is_being_synchronized_extend_its_deadline() {
    let mut server = serving();
    server.input(Input::LearnerClosed(1));
    for _ in 0..50 {
        pass(&mut server, INIT_MS / 2, 2, 2);
        assert!(server.zab.serving());
    }
}

/// Two of three servers run, and one is empty. The leader must wait for its snapshot, or it would
/// restart the same stream for ever.
#[test]
fn a_new_leader_waits_for_the_snapshot_that_its_quorum_needs() {
    let begin = || {
        let mut server = Alone::leader(1, 1, &[(1, 1)]);
        server.info(1, 2, 1);
        server.input(Input::AcceptedEpochSaved(2));
        server.ack_epoch(1, Zxid::new(0, 7), Some(0));
        server.input(Input::CurrentEpochSaved(2));
        let out = server.input(Input::LogRead { link: 1, proposals: None });
        assert!(
            out.iter()
                .any(|output| matches!(output, Output::Port(PortRequest::SnapshotToLearner(1)))),
            "{out:?}"
        );
        server
    };
    let mut server = begin();
    for step in 1..20 {
        pass(&mut server, INIT_MS - 100, 99, 1);
        streamed(&mut server, 1, step * 1000, false);
    }
    streamed(&mut server, 1, GIB, true);
    pass(&mut server, 60_000, 99, 1);
    server.ack(1, Zxid::new(2, 0));
    assert!(server.zab.serving(), "{:?}", server.zab.last_loss());

    let mut server = begin();
    streamed(&mut server, 1, 1000, false);
    pass(&mut server, INIT_MS + 200, 99, 1);
    assert_eq!(server.zab.state(), ServerState::Looking, "no progress");
}

/// A synchronized learner has nothing to send while the leader waits for its quorum.
#[test]
fn a_member_that_has_acknowledged_is_not_closed_while_another_gets_its_snapshot() {
    let mut server = Alone::leader_of_two(config(5, 5, 0));
    server.ack_epoch(1, Zxid::new(1, 1), Some(1));
    server.ack_epoch(2, Zxid::new(0, 7), Some(0));
    server.input(Input::CurrentEpochSaved(2));
    server.input(Input::LogRead { link: 2, proposals: None });
    server.ack(1, Zxid::new(2, 0));
    for step in 1..20 {
        assert!(!pass(&mut server, INIT_MS - 100, 99, 1), "step {step}");
        streamed(&mut server, 2, step * 1000, false);
    }
    let out = server.ack(2, Zxid::new(2, 0));
    assert_eq!(to_learner(&out, 1), [(PacketKind::UpToDate, Zxid(-1))]);
    server.ack(2, Zxid::new(2, 0));
    assert!(!pass(&mut server, 300, 2, 1), "it has its time to answer");
    assert!(server.zab.serving());
}

/// The progress of the stream, and then the leader's pings, keep the learner from timing out.
#[test]
fn a_learner_tolerates_a_slow_stream_and_a_slow_disk() {
    let mut server = Alone::follower(1, 1, &[(1, 1)]);
    server.leader_says(PacketKind::LeaderInfo, Zxid::new(2, 0));
    server.input(Input::AcceptedEpochSaved(2));
    server.leader_says(PacketKind::Snap, Zxid::new(1, 7));
    let check = |server: &mut Alone| {
        let due = server.zab.next_timeout().expect("a deadline");
        assert!(server.now < due);
    };
    for _ in 0..50 {
        server.now += INIT_MS - 1;
        check(&mut server);
        server.input(Input::SnapshotProgress);
    }
    server.input(Input::SnapshotReceived);
    server.leader_says(PacketKind::NewLeader, Zxid::new(2, 0));
    for _ in 0..50 {
        server.now += INIT_MS - 1;
        check(&mut server);
        server.leader_says(PacketKind::Ping, Zxid::new(2, 0));
    }
    server.input(Input::SnapshotSaved);
    let out = server.input(Input::CurrentEpochSaved(2));
    assert_eq!(to_leader(&out), [(PacketKind::Ack, Zxid::new(2, 0))]);
}

/// A leader holds back the commits that it makes during a synchronization until after UPTODATE,
/// but its snapshot may already contain parts of them.
#[test]
fn a_follower_serves_a_snapshot_only_once_the_commits_within_it_are_applied() {
    use oxkeeper_zab::Effect;
    let starts = |out: &[Output]| {
        out.iter().position(|output| matches!(output, Output::Replica(Effect::StartServing { .. })))
    };
    let mut server = Alone::follower(1, 1, &[(1, 1)]);
    server.leader_says(PacketKind::LeaderInfo, Zxid::new(2, 0));
    server.input(Input::AcceptedEpochSaved(2));
    server.leader_says(PacketKind::Snap, Zxid::new(2, 5));
    server.input(Input::SnapshotReceived);
    server.leader_says(PacketKind::NewLeader, Zxid::new(2, 0));
    server.proposes(2, 6);
    server.proposes(2, 7);
    server.input(Input::SnapshotSaved);
    server.input(Input::CurrentEpochSaved(2));
    assert_eq!(starts(&server.leader_says(PacketKind::UpToDate, Zxid(-1))), None);
    assert_eq!(starts(&server.leader_says(PacketKind::Commit, Zxid::new(2, 6))), None);
    assert!(!server.zab.serving() && !server.zab.has_exact_tree());
    let pong = Input::PingReply { zxid: Zxid::new(2, 7), touches: bytes::Bytes::new() };
    assert_eq!(server.input(pong).len(), 1, "it answers pings while it waits");
    let out = server.leader_says(PacketKind::Commit, Zxid::new(2, 7));
    assert_eq!(starts(&out), Some(out.len() - 1), "after the last transaction is applied");
    assert!(server.zab.serving() && server.zab.has_exact_tree());
}

#[test]
fn a_learner_tells_only_an_oxkeeper_leader_that_its_diff_is_still_arriving() {
    for is_oxkeeper in [true, false] {
        let mut config = config(1, 3, 0);
        let (stored, fresh) = (Identity::default(), EnsembleId(1));
        config.members.identity = Some(IdentityAtStart { stored, fresh, recover: false });
        let mut server = Alone::new(config, 1, 1, &[(1, 9)]).follow();
        if is_oxkeeper {
            let identity = Identity::default().to_bytes().into();
            server.leader_sends(PacketKind::Identity, Zxid::ZERO, identity);
        }
        let mut server = server.begin_diff(2);
        let mut pings = 0;
        for counter in 10..30 {
            server.now += 50;
            assert_eq!(to_leader(&server.leader_says(PacketKind::Ping, Zxid::ZERO)), []);
            pings += to_leader(&server.proposes(1, counter)).len();
        }
        assert_eq!(pings, if is_oxkeeper { 10 } else { 0 });
    }
}
