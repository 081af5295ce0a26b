//! Limits the memory of clients that do not read their watch notifications fast enough.
//!
//! Back-pressure bounds the replies to reads, but it cannot hold back notifications. All such output
//! counts towards one limit: the blocks that connections share, each connection's own bytes, and
//! those in its socket. Near the limit, the clients that are furthest behind are closed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use oxkeeper_state::watch::WatcherId;

use crate::Map;
use crate::client::Client;
use crate::shared::Shared;

/// The total is checked whenever it may have grown by the limit divided by this.
const CHECK_DIVISOR: usize = 8;

/// Maximum memory of the unread output of all clients, in bytes. A few of the longest notifications
/// always fit.
pub fn limit(shared: &Shared) -> usize {
    let fitted = shared.guard.fit(shared.settings.flow.unread_bytes);
    fitted.max(shared.settings.limits.max_buffer.saturating_mul(4))
}

/// The memory of the notifications that connections share, in bytes.
pub fn shared_memory(shared: &Shared) -> usize {
    shared.notifications.memory()
}

/// The bytes that count towards [`limit`], if `clients` are all connections of the server.
pub fn unread<'a>(shared: &Shared, clients: impl Iterator<Item = &'a Arc<Client>>) -> usize {
    clients.map(|client| client.unread_memory()).sum::<usize>() + shared_memory(shared)
}

/// Enforces [`limit`] if a check is due. Returns the closed connections, which must be woken.
pub(crate) fn disconnect_slowest(
    shared: &Shared,
    clients: &Map<WatcherId, Arc<Client>>,
) -> Vec<Arc<Client>> {
    let limit = limit(shared);
    if shared.unread.load(Ordering::Relaxed) < limit / CHECK_DIVISOR {
        return Vec::new();
    }
    shared.unread.store(0, Ordering::Relaxed);
    let allowed = limit - limit / CHECK_DIVISOR;
    if unread(shared, clients.values()) <= allowed {
        return Vec::new();
    }
    let sizes = clients.values().map(|it| (it.unread_memory(), it.lag(shared), it));
    let mut slow: Vec<_> = sizes.filter(|(own, lag, _)| *own > 0 || *lag > 0).collect();
    slow.sort_by_key(|(own, lag, _)| *own as u64 + lag);
    let mut total: usize = slow.iter().map(|(own, ..)| own).sum();
    let mut gone = Vec::new();
    // A block is freed only with the last connection that needs it.
    while allowed < total + shared_memory(shared)
        && let Some((own, _, client)) = slow.pop()
    {
        total -= own;
        let unread = client.unread();
        client.cut_off();
        tracing::warn!(
            "Closing {client:?}: the client has left {unread} bytes unread, and the unread output \
             of all slow clients exceeds the limit of {allowed} bytes"
        );
        gone.push(client.clone());
    }
    gone
}
