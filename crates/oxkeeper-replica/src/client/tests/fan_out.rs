//! Notifications that many connections share. The tests play the replica.

use oxkeeper_proto::client::put_notification;

use super::back_pressure::Peer;
use super::*;
use crate::Map;
use crate::client::fanout::Notification;
use crate::flow::limits::FlowLimits;
use crate::replica::slow_readers;

const KIND: EventKind = EventKind::NodeDeleted;

struct Watchers {
    shared: Shared,
    clients: Map<WatcherId, Arc<Client>>,
}

impl Watchers {
    fn new(count: u64) -> Watchers {
        let flow = FlowLimits { unread_bytes: 4 << 20, ..FlowLimits::DEFAULT };
        let (shared, _) = connected_to(ClientPortSettings { flow, ..Default::default() });
        let clients = (1..=count).map(|id| (id, Peer::new(&shared, id).client)).collect();
        Watchers { shared, clients }
    }

    fn fire(&self, path: &str, hears: impl Fn(u64) -> bool) {
        let mut event = Notification::new(&self.shared, self.clients.len(), Zxid(1), KIND, path);
        for client in self.clients.values().filter(|client| hears(client.id)) {
            client.deliver(&self.shared, &mut event);
        }
        drop(event);
        slow_readers::disconnect_slowest(&self.shared, &self.clients);
    }

    fn memory(&self) -> usize {
        slow_readers::unread(&self.shared, self.clients.values())
    }
}

fn read_all(client: &Client) -> Vec<u8> {
    let mut all = Vec::new();
    loop {
        let mut part = Vec::new();
        assert!(!client.take_output(&mut part), "the connection is closed");
        assert!(part.len() < 100_000);
        if part.is_empty() {
            return all;
        }
        all.append(&mut part);
    }
}

#[test]
fn watchers_with_different_rights_share_one_copy_and_hear_only_their_own_events() {
    let watchers = Watchers::new(200);
    // The gaps have every length up to those that begin a new selection.
    let hears = |id: u64, event: u64| match id % 2 {
        0 => (event * id).count_ones().is_multiple_of(2),
        _ => event < 20 || event.is_multiple_of(4 * id - 3),
    };
    let paths: Vec<_> = (0..3_000).map(|event| (event, format!("/{event:0200}"))).collect();
    paths.iter().for_each(|(event, path)| watchers.fire(path, |id| hears(id, *event)));
    assert!(watchers.memory() < 2 << 20, "{} bytes", watchers.memory());
    for (id, client) in &watchers.clients {
        let mut expected = Vec::new();
        for (_, path) in paths.iter().filter(|(event, _)| hears(*id, *event)) {
            put_notification(&mut expected, Zxid(1), KIND, path);
        }
        assert!(read_all(client) == expected, "watcher {id}");
    }
    assert_eq!(watchers.memory(), 0);
}

#[test]
fn a_reply_keeps_its_place_between_shared_notifications() {
    let (shared, _) = connected();
    let mut peer = Peer::new(&shared, 2);
    peer.client.notify(&shared, Zxid(1), KIND, &"/x".repeat(10_000));
    peer.send(1, OpCode::Exists, 0).run(&shared);
    peer.client.notify(&shared, Zxid(2), KIND, "/a");
    peer.send(1, OpCode::Exists, 0).run(&shared);
    assert_eq!(peer.receive_all(&shared), [-1, 1, -1, 2]);
}

#[test]
fn many_small_amounts_of_unread_notifications_are_bounded_together() {
    let (watchers, path) = (Watchers::new(100), "/x".repeat(2_000));
    for event in 0..2_000 {
        watchers.fire(&path, |id| id == 1 || id == event / 20);
        assert_eq!(read_all(&watchers.clients[&1]).len(), 4_032);
        assert!(watchers.memory() <= slow_readers::limit(&watchers.shared) + (512 << 10));
    }
    assert!(watchers.clients.values().any(|client| client.is_closing()));
}

#[test]
fn a_part_that_waits_in_the_kernel_counts_and_no_second_part_is_copied() {
    let watchers = Watchers::new(1);
    watchers.fire(&"/x".repeat(100_000), |_| true);
    let (client, before) = (&watchers.clients[&1], watchers.memory());
    client.take_output(&mut Vec::new());
    assert!(client.output_written());
    client.note_unsent(50_000);
    client.take_output(&mut Vec::new());
    assert_eq!(watchers.memory(), before + 50_032);
}
