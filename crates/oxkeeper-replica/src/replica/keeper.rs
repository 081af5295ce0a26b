//! Offers ClickHouse Keeper's writes only while the leader can serve them.
//!
//! A client reads the feature flags once per connection. When a leader without the writes takes
//! over, the connections that were promised them are closed, so that their clients read the flags
//! again. Source: `docs/spec/keeper-extensions.md` 4.

use oxkeeper_proto::keeper::Features;

use super::Replica;

impl Replica {
    /// Adapts the feature flags to the role that begins.
    pub(super) fn update_keeper_offer(&mut self, leading: bool) {
        let served =
            leading || self.zab().is_some_and(|zab| zab.leader_capabilities().keeper_writes);
        self.offer_keeper_writes(served);
    }

    /// Sets whether the writes are offered. If not, closes the connections that were promised them.
    pub(super) fn offer_keeper_writes(&mut self, served: bool) {
        if !self.shared.set_leader_serves_keeper_writes(served) || served {
            return;
        }
        let clients = self.clients.values();
        let promised: Vec<_> =
            clients.filter(|client| client.keeper_features() == Features::ALL).cloned().collect();
        if !promised.is_empty() {
            tracing::warn!(
                "Closing {} connections that were offered ClickHouse Keeper's write operations, \
                 because the new leader cannot serve them. It is Apache ZooKeeper or an older \
                 Oxkeeper, or has oxkeeper.keeperExtensions=false. The clients will reconnect \
                 without these operations",
                promised.len()
            );
        }
        for client in promised {
            if self.sessions.get(&client.session()).is_some_and(|it| it.id == client.id) {
                self.let_go(client.session());
            }
            self.close_client(&client);
        }
    }
}
