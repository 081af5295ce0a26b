//! The quorum port: connections between a leader and its learners.
//!
//! [`LeaderLink`] is a learner's connection to its leader, [`LearnerListener`] a leader's port and
//! its links to learners. Both read packets in batches (all that one read brought) and hand them to
//! a callback, which must not block; both write without blocking the caller. The end of a link is
//! reported once, at once, with its reason, unless this side asked for it.
//!
//! A peer that disappears silently is detected by ticks, not by TCP. Connecting is limited by
//! `connectToLearnerMasterLimit` (or `initLimit`), and the first packet by `initLimit`. After that,
//! `oxkeeper_zab` applies the timeouts on both sides: `initLimit` until UPTODATE, and then
//! `syncLimit` without a packet. It closes the link, which shuts the socket down even if data is
//! still queued.
//!
//! Source: `docs/spec/quorum-protocol.md` 8, 9, 10.6.

use std::time::Duration;

mod leader_link;
mod learner_listener;
mod new_tree;
mod packets;
mod received;
#[cfg(test)]
mod tests;

pub use crate::quorum::outbox::SnapshotSource;
pub use leader_link::{LeaderEvent, LeaderLink, LeaderLinkConfig};
pub use learner_listener::{LearnerConnection, LearnerEvent, LearnerListener, ListenerConfig};
pub use new_tree::AfterStep;

/// One connection accepted on this server's quorum port, as `oxkeeper_zab::LinkId`. Increasing,
/// never reused while the server runs.
pub type LinkId = u64;

/// How long to retry a leader that refuses connections, since it may be about to open its port.
/// Apache ZooKeeper tries five times, 100 ms apart.
pub const REFUSED_FOR: Duration = Duration::from_millis(500);
/// How long to retry an Apache ZooKeeper leader. It ends its election 200 ms later than this
/// server, and then loads classes. If its only follower gave up, there would be no quorum for
/// `initLimit`.
pub const APACHE_REFUSED_FOR: Duration = Duration::from_secs(2);

/// The limits on the memory that one connection can make this server use.
#[derive(Clone, Copy, Debug)]
pub struct LinkLimits {
    /// Longest string or buffer accepted in a packet or snapshot of a peer that has identified
    /// itself, in bytes.
    pub max_len: usize,
    /// Most bytes that may wait to be written.
    pub queue: usize,
}
