//! The messages and reserved numbers that Oxkeeper adds to the protocols.
//!
//! Apache ZooKeeper and earlier releases ignore each of them. This module is internal, and may
//! change in any release, but its bytes may not. Source: `docs/spec/failover.md` 1.
//!
//! | space | number | meaning |
//! |---|---|---|
//! | packet type | 100 to 103 | HANDOVER, TURNED, IDENTITY and HEARTBEAT in [`PacketKind`] |
//! | packet type | 104 | [`DEADLINES`] |
//! | notification state | 100 | [`SUSPECTING`] |
//! | notification state | 101 | [`GRANTING`] |
//! | session id of a REVALIDATE | -2^63 | [`PROBE_SESSION`] |
//! | zxid of a learner's PING | -1 | [`UNSOLICITED`] |
//! | zxid of a REQUEST | 1 | [`READS_ROOT_CHECKS`] |
//! | zxid of a HEARTBEAT | 1 | [`NOT_HEARD`] from a leader, [`PROTECTS_SESSIONS`] from a learner |
//!
//! [`PacketKind`]: crate::quorum::PacketKind

mod child_pages;
pub mod copying;
mod deadlines;
pub mod frames;
mod lease;
mod notice;
#[cfg(test)]
mod tests;

pub use self::child_pages::{PageEnd, PageRequest};
pub use self::deadlines::{Deadlines, SessionDeadline};
pub use self::lease::{Grant, Probe, ProbeReply};
pub use self::notice::Notice;
pub use crate::failover::SUSPECTING;
use crate::{SessionId, Zxid};

/// The type of the packet in which the previous leader passes on its [`Deadlines`].
pub const DEADLINES: i32 = 104;
/// The `state` that marks an election notification as a [`Grant`].
pub const GRANTING: i32 = 101;
/// The session id that marks a REVALIDATE as a [`Probe`]. No client gets this id.
pub const PROBE_SESSION: SessionId = i64::MIN;
/// The zxid of a PING by which a learner reports its sessions without having been pinged.
pub const UNSOLICITED: Zxid = Zxid(-1);
/// A learner puts this zxid in a REQUEST with ClickHouse Keeper's writes if it can answer its client
/// from a check of `/`, which stands for a write without effect on an absent znode.
pub const READS_ROOT_CHECKS: Zxid = Zxid(1);
/// A leader puts this zxid in a HEARTBEAT if the learner has been silent for the leader timeout.
pub const NOT_HEARD: Zxid = Zxid(1);
/// A learner puts this zxid in its answer to a HEARTBEAT if it has the lease and the expiry delay.
pub const PROTECTS_SESSIONS: Zxid = Zxid(1);
