//! The memory for input that is not in flight. The tests play the driver and the replica.

use super::back_pressure::Peer;
use super::*;
use crate::flow::limits::FlowLimits;

const FREE: usize = FlowLimits::DEFAULT.free_bytes;
const LARGE: usize = 300_000;

/// A server that admits one large request at a time.
fn server(spare_bytes: usize) -> Shared {
    let flow = FlowLimits { upload_bytes: LARGE, spare_bytes, ..FlowLimits::DEFAULT };
    connected_to(ClientPortSettings { flow, ..Default::default() }).0
}

/// Lets the task see only what it reads without a grant.
fn begin(shared: &Shared, peer: &Peer) -> Progress {
    peer.client.on_input(shared, &peer.input[..FREE], 0, &mut Vec::new())
}

fn sender(shared: &Shared, id: u64, op: OpCode) -> Peer {
    let mut peer = Peer::new(shared, id);
    peer.send(1, op, LARGE);
    peer
}

#[test]
fn large_requests_wait_in_their_sockets_in_order() {
    let shared = server(0);
    let [mut first, second, third] = [2, 3, 4].map(|id| sender(&shared, id, OpCode::SetData));
    assert_eq!(begin(&shared, &first).granted, first.input.len());
    assert!(!first.client.delays_requests());
    for peer in [&second, &third] {
        let progress = begin(&shared, peer);
        assert_eq!((progress.granted, progress.pause), (0, Some(Pause::Limit(Limit::ServerQueue))));
    }
    assert!(first.client.delays_requests());
    assert_eq!(first.run(&shared), 1);
    assert!(second.woken() && !third.woken());
    assert!(begin(&shared, &second).holds_grant);
    second.client.disconnected(&shared);
    assert!(third.woken());
}

#[test]
fn slow_senders_of_large_writes_delay_no_read_and_no_shorter_write() {
    let shared = server(0);
    let slow = [2, 3].map(|id| sender(&shared, id, OpCode::SetData));
    assert_eq!(slow.each_ref().map(|peer| begin(&shared, peer).holds_grant), [true, false]);
    let (reader, mut writer) = (sender(&shared, 4, OpCode::SetWatches), Peer::new(&shared, 5));
    writer.send(1, OpCode::SetData, 100_000);
    for peer in [&reader, &writer] {
        assert!(begin(&shared, peer).holds_grant && !peer.client.delays_requests());
    }
    assert_eq!(writer.run(&shared), 1);
    slow.iter().chain([&reader]).for_each(|peer| peer.client.disconnected(&shared));
    assert_eq!((shared.uploads.bytes(), shared.large_reads.bytes()), (0, 0));
}

#[test]
fn a_large_read_keeps_its_grant_until_it_is_answered() {
    let shared = server(0);
    let mut peer = Peer::new(&shared, 2);
    assert_eq!(peer.send(1, OpCode::SetData, 0).run(&shared), 1);
    assert!(begin(&shared, peer.send(1, OpCode::Exists, LARGE)).holds_grant);
    assert_eq!(peer.send(1, OpCode::SetData, 0).run(&shared), 0);
    assert!(LARGE < shared.large_reads.bytes());
    peer.complete(&shared, 1);
    assert_eq!(
        (
            peer.run_turns(&shared) + peer.run(&shared),
            peer.receive().len(),
            shared.large_reads.bytes()
        ),
        (1, 2, 0)
    );
}

#[test]
fn reads_behind_a_write_stay_in_the_socket_without_spare_memory() {
    for (spare_bytes, queued) in [(1 << 20, 101..102), (FREE, 2..30)] {
        let shared = server(spare_bytes);
        let other = Peer::new(&shared, 3);
        other.client.hold_input(&shared, 2 * FREE);
        let mut peer = Peer::new(&shared, 2);
        peer.send(1, OpCode::SetData, 0).send(100, OpCode::Exists, 0).run(&shared);
        assert!(queued.contains(&peer.client.queued()), "{}", peer.client.queued());
    }
}
