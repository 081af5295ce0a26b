//! Fires the watches of one transaction, and counts its notifications.

use oxkeeper_proto::SessionId;
use oxkeeper_proto::client::EventKind;
use oxkeeper_state::apply::{Change, Changes};
use oxkeeper_state::path;
use oxkeeper_state::watch::{Notifier, WatchTable};

use super::connections::Connections;
use crate::client::fanout::Notification;
use crate::observe::usage::MIN_HERD;
use crate::shared::Shared;

/// Queues the notifications for the changes of one transaction.
pub(super) struct Notifications<'a> {
    pub shared: &'a Shared,
    pub watches: &'a mut WatchTable,
    pub connections: &'a mut Connections,
    /// The session of the transaction.
    pub writer: SessionId,
    /// The notifications so far: of creations, deletions, changed data and changed children.
    pub fired: &'a mut [u64; 4],
}

impl Changes for Notifications<'_> {
    fn changed(&mut self, change: &Change<'_>) {
        if self.watches.is_empty() {
            return;
        }
        let (shared, before) = (self.shared, *self.fired);
        let connections = self.connections.iter().len();
        // A change has at most two events: one of its znode, and one of the parent.
        let mut events = [None, None];
        let notify = |watcher, zxid, kind, path: &str| {
            match kind {
                EventKind::NodeCreated => self.fired[0] += 1,
                EventKind::NodeDeleted => self.fired[1] += 1,
                EventKind::NodeDataChanged => self.fired[2] += 1,
                EventKind::NodeChildrenChanged => self.fired[3] += 1,
            }
            let event = events[usize::from(kind == EventKind::NodeChildrenChanged)]
                .get_or_insert_with(|| Notification::new(shared, connections, zxid, kind, path));
            self.connections.notify(shared, watcher, event);
        };
        Notifier::new(self.watches, &shared.settings.auth, notify).changed(change);
        drop(events);
        self.connections.limit_unread(shared);
        let new = |kind: usize| self.fired[kind] - before[kind];
        let (of_znode, of_parent) = (new(0) + new(1) + new(2), new(3));
        if MIN_HERD <= of_znode {
            shared.usage.add_herd(self.writer, change.path, of_znode);
        }
        if MIN_HERD <= of_parent {
            shared.usage.add_herd(self.writer, path::parent(change.path).unwrap_or("/"), of_parent);
        }
    }
}
