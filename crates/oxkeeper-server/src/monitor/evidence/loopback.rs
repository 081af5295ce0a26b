//! Notices that this member's own name resolves to loopback, while its peers are on other hosts.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::monitor::view::Inspector;

/// The time between two lookups. The names of the peers may not resolve at the start.
const INTERVAL: Duration = Duration::from_secs(30);

/// Keeps the evidence up to date until the own name resolves to another address.
pub(super) async fn watch(inspector: Arc<Inspector>) {
    let Some(quorum) = inspector.config().quorum.as_ref().filter(|it| !it.listen_on_all) else {
        return;
    };
    let servers = &quorum.members.committed().servers;
    let Some(own) = servers.get(&quorum.me).and_then(|it| it.election_addresses().next()) else {
        return;
    };
    let peers = Vec::from_iter(servers.values().flat_map(|it| it.election_addresses()));
    loop {
        let found = oxkeeper_names::hidden_on_loopback(&own, &peers).await;
        let before = std::mem::replace(&mut *inspector.loopback_address.lock(), found);
        if let Some(address) = found
            && before.is_none()
        {
            tracing::warn!(
                "This server's host name {} resolves to the loopback address {address}, so the \
                 other members cannot connect to it. Remove the name from that line of /etc/hosts, \
                 or set quorumListenOnAllIPs=true, and restart the server",
                own.host
            );
        }
        let resolved = oxkeeper_names::resolve(&own).await.unwrap_or_default();
        if found.is_none() && resolved.iter().any(|it| !it.ip().is_loopback()) {
            return;
        }
        sleep(INTERVAL).await;
    }
}
