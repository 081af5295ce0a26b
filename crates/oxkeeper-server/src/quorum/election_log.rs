//! Logs elections with the lines of Apache ZooKeeper, which operators search for and log alerts
//! match (`docs/spec/operations.md` 7.2).
//!
//! Everything here is seen from the ports: what this server sends and receives, and which role it
//! takes up afterwards.

use std::time::Instant;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::quorum::{Notification, ServerState};
use parking_lot::Mutex;

/// The state and round in this server's last notification.
struct Own {
    state: i32,
    round: i64,
    /// When this server began looking for a leader, or `None` once it has a role.
    looking_since: Option<Instant>,
}

/// Logs the elections of one server.
pub struct ElectionLog(Mutex<Own>);

impl Default for ElectionLog {
    fn default() -> ElectionLog {
        ElectionLog(Mutex::new(Own { state: -1, round: -1, looking_since: None }))
    }
}

impl ElectionLog {
    /// Notes a notification that this server sends, and logs it if it begins a new round.
    pub(crate) fn sent(&self, me: ServerId, notification: &Notification) {
        if SUSPECTING <= notification.state {
            return;
        }
        let mut own = self.0.lock();
        let looking = notification.state == ServerState::Looking as i32;
        let news = own.state != notification.state || own.round != notification.election_epoch;
        own.state = notification.state;
        own.round = notification.election_epoch;
        if looking && own.looking_since.is_none() {
            own.looking_since = Some(Instant::now());
        }
        drop(own);
        if looking && news {
            tracing::info!("New election. My id = {me}, proposed zxid={:#x}", notification.zxid.0);
        }
    }

    /// A notification has come from server `from`.
    pub(crate) fn received(&self, from: ServerId, notification: &Notification) {
        // Suspicions and grants of a lease are no votes, and are repeated several times a second.
        if SUSPECTING <= notification.state {
            return;
        }
        let own = self.0.lock().state;
        tracing::info!(
            "Notification: my state:{}; n.sid:{from}, n.state:{}, n.leader:{}, n.round:{:#x}, \
             n.peerEpoch:{:#x}, n.zxid:{:#x}",
            state_name(own),
            state_name(notification.state),
            notification.leader,
            notification.election_epoch,
            notification.peer_epoch,
            notification.zxid.0
        );
    }

    /// Logs the end of an election and its duration. `role` is the new role, in capitals.
    pub(crate) fn took(&self, role: &'static str) {
        let since = self.0.lock().looking_since.take();
        let ms = since.map_or(0, |since| since.elapsed().as_millis());
        tracing::info!("{role} - LEADER ELECTION TOOK - {ms} MS");
    }
}

/// Logs that `role` has reached the next Zab phase.
pub(crate) fn stage(role: &str, stage: &str) {
    tracing::info!("Peer state changed: {role} - {stage}");
}

fn state_name(state: i32) -> &'static str {
    match state {
        0 => "LOOKING",
        1 => "FOLLOWING",
        2 => "LEADING",
        3 => "OBSERVING",
        // Nothing was sent yet.
        -1 => "LOOKING",
        _ => "unknown",
    }
}
