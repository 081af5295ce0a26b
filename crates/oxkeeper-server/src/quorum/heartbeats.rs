//! Sends heartbeats for a replica task that is too busy to send its own.
//!
//! One long step, such as the end of a session with a million ephemeral znodes, must not make the
//! other servers take this one for dead. These heartbeats have no data, and do not extend
//! `syncLimit`, so a replica task that hangs is still noticed. Source: `docs/spec/failover.md` 2.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use oxkeeper_proto::failover::HEARTBEATS_PER_TIMEOUT;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Encode, Zxid};
use parking_lot::Mutex;

use super::outbox::Outbox;
use crate::base::lifecycle::Lifecycle;

/// A connection, and the number of buffers that it had sent at the last check.
type Watched = (Weak<Outbox>, u64);

/// The handle of the heartbeat thread, which ends when the server is released or the last clone is
/// dropped. The default has no thread.
#[derive(Clone, Debug, Default)]
pub struct Heartbeats(Option<Arc<Mutex<Vec<Watched>>>>);

impl Heartbeats {
    /// Starts the thread, unless `oxkeeper.leaderTimeout` is 0.
    pub fn start(leader_timeout_ms: u32, lifecycle: &Arc<Lifecycle>) -> io::Result<Heartbeats> {
        if leader_timeout_ms == 0 {
            return Ok(Heartbeats::default());
        }
        // A little longer than the replica task's own interval, so that an idle one comes first.
        let interval =
            Duration::from_millis(leader_timeout_ms.into()) / HEARTBEATS_PER_TIMEOUT as u32;
        let interval = interval + interval / 4;
        let watched = Arc::<Mutex<Vec<Watched>>>::default();
        let (handle, server) = (Arc::downgrade(&watched), lifecycle.clone());
        let packet = Bytes::from(Packet::bare(PacketKind::Heartbeat, Zxid::ZERO).to_bytes());
        lifecycle.spawn("heartbeats", move || {
            while server.sleep(interval) {
                let Some(watched) = handle.upgrade() else { return };
                watched.lock().retain_mut(|watched| fill_silence(watched, &packet));
            }
        })?;
        Ok(Heartbeats(Some(watched)))
    }

    /// Watches the connection if `packets` show that its peer understands heartbeats. Returns
    /// whether they do.
    pub(crate) fn watch_if_supported(&self, outbox: &Arc<Outbox>, packets: &[Packet]) -> bool {
        let supported = packets.iter().any(|packet| packet.kind == PacketKind::Heartbeat as i32);
        if let Some(watched) = self.0.as_ref().filter(|_| supported) {
            watched.lock().push((Arc::downgrade(outbox), 0));
        }
        supported
    }
}

/// Sends `heartbeat` if nothing was sent since the last call. Returns false if the connection has
/// ended.
fn fill_silence((outbox, sent): &mut Watched, heartbeat: &Bytes) -> bool {
    let Some(outbox) = outbox.upgrade().filter(|outbox| !outbox.is_closed()) else { return false };
    let traffic = outbox.traffic();
    if traffic.sent == *sent && traffic.queued == 0 {
        outbox.send_heartbeat(heartbeat);
    }
    *sent = outbox.traffic().sent;
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_server_waits_for_the_thread_although_a_handle_is_left() {
        let lifecycle = Arc::default();
        let heartbeats = Heartbeats::start(3_600_000, &lifecycle).unwrap();
        let threads = || Arc::weak_count(heartbeats.0.as_ref().unwrap());
        assert_eq!(threads(), 1);
        lifecycle.released.set();
        lifecycle.join_threads();
        assert_eq!(threads(), 0);
    }
}
