//! The budget for the unsent output of all connections.

use oxkeeper_proto::client::{MultiHeader, MultiReadLimits};
use oxkeeper_state::apply::Outcome;

use super::back_pressure::{Peer, set_data};
use super::*;

/// The size of `/a`.
const NODE: usize = 600_000;

/// A server whose budget is exhausted by two replies of three times [`NODE`].
fn server() -> Shared {
    let mut settings = ClientPortSettings::default();
    settings.limits.unsent_output_bytes = 4 * NODE;
    settings.limits.multi_read =
        MultiReadLimits { max_ops: 9, max_response_bytes: 3 * NODE as i64 };
    // No read is answered in steps.
    settings.flow.step_work = usize::MAX / 2;
    connected_to(settings).0
}

fn multi_read(peer: &mut Peer, reads: usize) -> &mut Peer {
    request(&mut peer.input, peer.next_xid, OpCode::MultiRead, |out| {
        for _ in 0..reads {
            MultiHeader { kind: OpCode::GetData.code(), done: false, err: -1 }.encode(out);
            put_string(out, "/a");
            out.push(0);
        }
        MultiHeader::END.encode(out);
    });
    peer.next_xid += 1;
    peer
}

/// Two connections whose writers have taken their replies and cannot send them.
fn exhaust(shared: &Shared) -> [Peer; 2] {
    let stuck = [2, 3].map(|id| {
        let mut peer = Peer::new(shared, id);
        multi_read(&mut peer, 3).run(shared);
        assert_eq!(peer.receive().len(), 1);
        peer
    });
    assert!(shared.output_budget.is_exhausted());
    assert!(stuck.iter().all(|peer| peer.client.has_large_output()));
    stuck
}

#[test]
fn cve_2026_100302_a_large_reply_waits_until_a_writer_has_sent_what_it_took() {
    let shared = server();
    let [first, second] = exhaust(&shared);
    let mut next = Peer::new(&shared, 4);
    multi_read(&mut next, 3).send(1, OpCode::Exists, 0).send(1, OpCode::SetData, 0);
    assert_eq!((next.run(&shared), next.receive().len()), (0, 0));
    assert_eq!((next.run(&shared), shared.outstanding()), (0, 0));
    first.client.output_written();
    assert!(next.woken());
    assert_eq!(next.receive_all_after_run(&shared), [1, 2]);
    second.client.disconnected(&shared);
    assert_eq!(shared.output_budget.charged(), 0);
}

#[test]
fn large_replies_are_granted_in_the_order_of_arrival() {
    let shared = server();
    let [first, second] = exhaust(&shared);
    let mut peers = Vec::from_iter((4..30).map(|id| Peer::new(&shared, id)));
    for peer in &mut peers {
        multi_read(multi_read(peer, 3), 3).run(&shared);
    }
    drop((first, second));
    let mut order = Vec::new();
    while let Some(next) = (0..26).map(|n| (order.len() + n) % 26).find(|n| peers[*n].woken()) {
        let peer = &mut peers[next];
        peer.run(&shared);
        order.extend(peer.receive().iter().map(|_| next));
        peer.client.output_written();
        peer.run(&shared);
        assert_eq!(peer.receive(), [], "the next read queues behind the others");
    }
    assert!(order.into_iter().eq((0..26).chain(0..26)));
}

#[test]
fn a_pipeline_queues_for_the_replies_of_a_whole_turn() {
    let (shared, _) = connected();
    set_data(&shared, 10_000);
    shared.output_budget.admission.set_limits(0, 0);
    let [mut first, mut second] = [2, 3].map(|id| Peer::new(&shared, id));
    for peer in [&mut first, &mut second] {
        peer.send(1, OpCode::Ping, 0).send(100, OpCode::GetData, 0).run(&shared);
        assert_eq!((peer.receive().len(), peer.run(&shared), peer.receive().len()), (1, 0, 0));
    }
    shared.output_budget.admission.set_limits(0, 1);
    assert!(first.woken() && !second.woken());
    first.run(&shared);
    assert!((20..=26).contains(&first.receive().len()));
}

#[test]
fn only_large_replies_wait() {
    let shared = server();
    let _stuck = exhaust(&shared);
    let mut peer = Peer::new(&shared, 4);
    peer.send(1, OpCode::Ping, 0).send(1, OpCode::GetChildren, 0).send(1, OpCode::GetData, 0);
    peer.run(&shared);
    assert_eq!(peer.receive().len(), 2);
    assert!(!peer.client.has_large_output());
}

#[test]
fn a_large_read_after_a_write_waits_too() {
    let shared = server();
    let [first, _second] = exhaust(&shared);
    let mut peer = Peer::new(&shared, 4);
    multi_read(peer.send(1, OpCode::SetData, 0), 3).run(&shared);
    peer.client.complete(&shared, &shared.state.read(), 1, &Outcome::Deleted, 0);
    assert_eq!((peer.receive().len(), peer.run(&shared), peer.woken()), (1, 0, false));
    first.client.disconnected(&shared);
    assert!(peer.woken());
    assert_eq!(peer.receive_all_after_run(&shared), [2]);
}

#[test]
fn a_write_is_not_submitted_before_the_waiting_read_that_precedes_it() {
    let shared = server();
    let [first, _second] = exhaust(&shared);
    let mut peer = Peer::new(&shared, 4);
    multi_read(peer.send(1, OpCode::SetData, 0), 3).send(1, OpCode::SetData, 0);
    assert_eq!(peer.run(&shared), 1);
    peer.client.complete(&shared, &shared.state.read(), 1, &Outcome::Deleted, 0);
    assert_eq!((peer.receive().len(), peer.run(&shared), peer.run(&shared)), (1, 0, 0));
    first.client.output_written();
    assert_eq!(peer.run(&shared), 0);
    assert!(matches!(peer.receive()[..], [(2, len)] if len > 3 * NODE));
    assert_eq!(peer.run(&shared), 1);
}

#[test]
fn a_read_does_not_wait_if_a_later_write_is_already_in_flight() {
    let shared = server();
    let mut peer = Peer::new(&shared, 4);
    peer.send(1, OpCode::SetData, 0).send(1, OpCode::GetData, 0).send(1, OpCode::SetData, 0);
    assert_eq!(peer.run(&shared), 2);
    assert!(
        NODE < shared.output_budget.charged(),
        "the reply is reserved before the write is sent"
    );
    let mut stuck = Peer::new(&shared, 2);
    multi_read(&mut stuck, 3).run(&shared);
    assert!(shared.output_budget.is_exhausted());
    peer.client.complete(&shared, &shared.state.read(), 1, &Outcome::Deleted, 0);
    // This is the second write, which the read must not see.
    set_data(&shared, 0);
    peer.client.complete(&shared, &shared.state.read(), 3, &Outcome::Deleted, 0);
    assert!(matches!(peer.receive()[..], [(1, _), (2, len), (3, _)] if len > NODE));
}

#[test]
fn a_sync_waits_for_a_read_whose_reply_cannot_be_reserved() {
    let shared = server();
    let _stuck = exhaust(&shared);
    let before = shared.output_budget.charged();
    let mut peer = Peer::new(&shared, 4);
    peer.send(1, OpCode::Sync, 0).send(1, OpCode::GetData, 0).send(1, OpCode::Sync, 0);
    assert_eq!(peer.run(&shared), 1);
    peer.client.complete_sync(&shared, &shared.state.read(), 0);
    assert_eq!((peer.run(&shared), shared.output_budget.charged()), (0, before));
}

#[test]
fn small_reads_between_writes_share_a_flush_while_the_budget_is_exhausted() {
    let shared = server();
    let _stuck = exhaust(&shared);
    set_data(&shared, 10_000);
    let mut peer = Peer::new(&shared, 4);
    (0..90).for_each(|_| _ = peer.send(1, OpCode::SetData, 0).send(1, OpCode::GetData, 0));
    assert_eq!(peer.run(&shared), 90);
}

#[test]
fn the_replica_builds_medium_replies_for_no_more_connections_than_the_budget_allows() {
    let shared = server();
    set_data(&shared, 50_000);
    let mut peers = Vec::from_iter((2..300).map(|id| Peer::new(&shared, id)));
    for peer in &mut peers {
        peer.send(1, OpCode::Sync, 0).send(1, OpCode::GetData, 0).run(&shared);
    }
    peers.iter().for_each(|it| it.client.complete_sync(&shared, &shared.state.read(), 0));
    // The light pool has twice `jute.maxbuffer` here.
    let built = peers.iter().filter(|it| it.client.queued() == 0).count();
    assert_eq!(built, (4 * NODE + (2 << 20)) / 51_200 + 1);
    for peer in &mut peers {
        assert_eq!(peer.receive_all(&shared), [1, 2]);
    }
}

#[test]
fn connections_share_an_outgrown_reply_and_are_closed_only_for_too_many_different_ones() {
    let shared = server();
    set_data(&shared, 0);
    let mut peers = Vec::from_iter((2..102).map(|id| Peer::new(&shared, id)));
    for peer in &mut peers {
        peer.send(1, OpCode::Sync, 0).send(1, OpCode::GetData, 0).send(1, OpCode::Sync, 0);
        assert_eq!(peer.run(&shared), 2);
    }
    let (equal, different) = peers.split_at(50);
    let is_served = |peer: &&Peer| {
        peer.client.complete_sync(&shared, &shared.state.read(), 0);
        !peer.client.is_closing()
    };
    set_data(&shared, NODE);
    assert_eq!(equal.iter().filter(is_served).count(), 50);
    assert!(shared.output_budget.charged() < 2 * NODE);
    // The overdraft is four times `jute.maxbuffer` here, so eleven replies fit.
    let changed = different.iter().inspect(|_| set_data(&shared, NODE));
    assert_eq!(changed.filter(is_served).count(), 10);
    peers.iter().for_each(|peer| peer.client.disconnected(&shared));
    assert_eq!(shared.output_budget.charged(), 0);
}

/// A server that loses its role closes its clients. Its tree may be replaced after that.
#[test]
fn a_waiting_read_is_never_answered_after_the_server_has_stopped_serving() {
    let shared = server();
    let [first, _second] = exhaust(&shared);
    let mut peer = Peer::new(&shared, 4);
    multi_read(&mut peer, 3).run(&shared);
    shared.set_service(crate::shared::Service::None);
    peer.client.close();
    first.client.output_written();
    peer.run(&shared);
    let mut output = Vec::new();
    assert!(peer.client.take_output(&mut output) && output.is_empty());
    peer.client.disconnected(&shared);
    assert_eq!(shared.outstanding(), 0);
}

/// A refused multiRead costs as much as its size limit, although its reply is short. A batch of
/// such reads must therefore not run under a single hold of the state's lock.
#[test]
fn a_refused_multi_read_fills_the_output_like_the_reply_that_it_dropped() {
    let shared = server();
    let mut peer = Peer::new(&shared, 2);
    multi_read(multi_read(&mut peer, 4), 4).run(&shared);
    assert_eq!(peer.receive(), [(1, 16)]);
    peer.client.output_written();
    assert_eq!(peer.receive_all_after_run(&shared), [2]);
    assert_eq!(shared.output_budget.charged(), 0);
}

#[test]
fn notifications_count_as_unread_until_they_are_written() {
    let shared = server();
    let peer = Peer::new(&shared, 2);
    peer.client.notify(&shared, Zxid(1), EventKind::NodeCreated, &"/x".repeat(NODE));
    peer.client.take_output(&mut Vec::new());
    assert!(peer.client.unread() > 2 * NODE && shared.notifications.memory() > 2 * NODE);
    assert_eq!(shared.output_budget.charged(), 0, "no read waits for a slow watcher");
    while peer.client.has_backlog() {
        peer.client.take_output(&mut Vec::new());
    }
    assert!(peer.client.unread() > 0);
    peer.client.output_written();
    assert_eq!((peer.client.unread(), shared.notifications.memory()), (0, 0));
}

impl Peer {
    fn receive_all_after_run(&mut self, shared: &Shared) -> Vec<i32> {
        self.run(shared);
        self.receive_all(shared)
    }
}
