//! Limits the memory of clients that do not read their watch notifications fast enough.
//!
//! Back-pressure bounds the replies to reads, but it cannot hold back notifications. One client may
//! leave a lot of such output unread (`client/output.rs`). A few dozen such clients would take all
//! memory, so above a total limit the clients with the most unread output are closed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use oxkeeper_state::watch::WatcherId;

use crate::Map;
use crate::client::Client;
use crate::client::output::SLOW_READER_BYTES;
use crate::shared::Shared;

/// Maximum unread bytes of all slow clients together, raised to twice `jute.maxbuffer` if that is
/// larger. The total is checked whenever this many more bytes have been queued for slow clients.
pub fn limit(shared: &Shared) -> usize {
    shared.settings.flow.unread_bytes
}

/// The unread bytes of the slow clients among `clients`, which count towards [`limit`].
pub fn unread<'a>(clients: impl Iterator<Item = &'a Arc<Client>>) -> usize {
    clients.map(|client| client.unread()).filter(|unread| SLOW_READER_BYTES <= *unread).sum()
}

/// Enforces [`limit`] if a check is due. Returns the closed connections, which must be woken.
pub(super) fn disconnect_slowest(
    shared: &Shared,
    clients: &Map<WatcherId, Arc<Client>>,
) -> Vec<Arc<Client>> {
    if shared.unread.load(Ordering::Relaxed) < limit(shared) {
        return Vec::new();
    }
    shared.unread.store(0, Ordering::Relaxed);
    let unread = clients.values().map(|client| (client.unread(), client));
    let mut slow: Vec<_> = unread.filter(|(unread, _)| SLOW_READER_BYTES <= *unread).collect();
    slow.sort_by_key(|(unread, _)| *unread);
    let mut total: usize = slow.iter().map(|(unread, _)| unread).sum();
    let mut gone = Vec::new();
    let limit = limit(shared).max(shared.settings.limits.max_buffer.saturating_mul(2));
    while limit < total
        && let Some((unread, client)) = slow.pop()
    {
        total -= unread;
        client.cut_off();
        tracing::warn!(
            "Closing {client:?}: the client has left {unread} bytes unread, and the unread output \
             of all slow clients exceeds the limit of {limit} bytes"
        );
        gone.push(client.clone());
    }
    gone
}
