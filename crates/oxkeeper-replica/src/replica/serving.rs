//! How a replica serves its clients, including the time between two leaders.
//!
//! ```text
//!  ReadOnly <-> No -> Full -> Draining -> Waiting -> Resuming -> Full
//!                       \___________________^
//! ```
//!
//! `Resuming` can also go straight to `Draining` or `Waiting`, if the new role ends at once.
//! Every state can fall back to `No`, which closes all connections. [`super::roles`] makes the
//! transitions. Source: `docs/spec/quorum-protocol.md` 15.8, `docs/spec/failover.md` 3.

use std::cmp::Reverse;

use oxkeeper_proto::SessionId;

use super::connections::Connections;
use super::work::ClientWork;
use crate::shared::Service;

/// During an election, a voter disconnects its clients if it cannot reach a quorum for this long.
const CONNECT_MS: u64 = 200;
/// During an election, a client stays connected for at most its session timeout divided by this.
const TIMEOUT_DIVISOR: u64 = 3;

/// The serving state. In the last three variants the server is *paused*: clients stay connected
/// and can read, and their other requests wait for the next leader, in arrival order.
#[derive(Debug, Default)]
pub(super) enum Serving {
    /// Clients are refused.
    #[default]
    No,
    /// There has been no leader for a while, and only read-only clients are served.
    ReadOnly,
    /// All requests are served. A leader with `leaderServes=no` serves only forwarded requests.
    Full,
    /// This leader commits its last proposals before a leadership transfer or a restore.
    Draining(Vec<ClientWork>),
    /// The role has ended. Clients are disconnected unless the next role serves by `until_ms`.
    /// `hold` is set during an election, and not during a leadership transfer.
    Waiting { work: Vec<ClientWork>, until_ms: u64, hold: Option<Hold> },
    /// The next role has begun. [`super::Replica::finish`] submits the waiting requests.
    Resuming(Vec<ClientWork>),
}

impl Serving {
    /// Whether the server has an established role, in which it applies only committed proposals.
    pub fn has_role(&self) -> bool {
        match self {
            Serving::Full | Serving::Draining(_) | Serving::Resuming(_) => true,
            Serving::No | Serving::ReadOnly | Serving::Waiting { .. } => false,
        }
    }

    /// Which clients may be connected.
    pub fn service(&self) -> Service {
        match self {
            Serving::No => Service::None,
            Serving::ReadOnly => Service::ReadOnly,
            Serving::Full => Service::Full,
            Serving::Draining(_) | Serving::Waiting { .. } | Serving::Resuming(_) => Service::Full,
        }
    }

    pub fn is_read_only(&self) -> bool {
        matches!(self, Serving::ReadOnly)
    }

    /// The requests that wait for the next leader, if the server is paused.
    pub fn paused_work(&mut self) -> Option<&mut Vec<ClientWork>> {
        match self {
            Serving::Draining(work) | Serving::Resuming(work) => Some(work),
            Serving::Waiting { work, .. } => Some(work),
            Serving::No | Serving::ReadOnly | Serving::Full => None,
        }
    }

    /// Removes the requests that wait for the next leader. Returns `None` if there is no pause.
    pub fn take_paused_work(&mut self) -> Option<Vec<ClientWork>> {
        self.paused_work().map(std::mem::take)
    }

    /// The next time at which waiting clients may have to be disconnected.
    pub fn next_timeout(&self) -> Option<u64> {
        let Serving::Waiting { until_ms, hold, work: _ } = self else { return None };
        hold.iter().filter_map(Hold::next_timeout).chain([*until_ms]).min()
    }
}

/// The additional deadlines for clients that are kept connected through an election. The default
/// has none.
#[derive(Debug, Default)]
pub(super) struct Hold {
    /// The deadline for reaching a quorum (see [`CONNECT_MS`]), or `None` while one is reached.
    connected_by_ms: Option<u64>,
    /// Whether the hold ends if no quorum can be reached.
    requires_quorum: bool,
    /// When to disconnect each session whose timeout is too short to wait out the election. Sorted
    /// with the latest deadline first.
    short_sessions: Vec<(u64, SessionId)>,
}

impl Hold {
    pub fn new(connections: &Connections, now_ms: u64, until_ms: u64) -> Hold {
        let deadlines = connections.sessions().map(|(session, client)| {
            let timeout_ms = u64::from(client.timeout_ms().unsigned_abs());
            (now_ms + timeout_ms / TIMEOUT_DIVISOR, session)
        });
        let mut short_sessions: Vec<_> = deadlines.filter(|(ms, _)| *ms < until_ms).collect();
        short_sessions.sort_unstable_by_key(|deadline| Reverse(*deadline));
        Hold { connected_by_ms: Some(now_ms + CONNECT_MS), requires_quorum: true, short_sessions }
    }

    fn next_timeout(&self) -> Option<u64> {
        let short = self.short_sessions.last().map(|(at_ms, _)| *at_ms);
        short.into_iter().chain(self.connected_by_ms).min()
    }

    /// Removes and returns a session whose client must not wait for the election any longer.
    pub fn pop_overdue(&mut self, now_ms: u64) -> Option<SessionId> {
        self.short_sessions.pop_if(|(ms, _)| *ms <= now_ms).map(|(_, session)| session)
    }

    /// Whether the server has been without connections to a quorum for too long. A short time does
    /// not count, because a dead election connection is closed while it is being replaced.
    pub fn is_cut_off(&mut self, now_ms: u64, reaches_quorum: bool) -> bool {
        let deadline_ms = self.connected_by_ms.unwrap_or(now_ms + CONNECT_MS);
        self.connected_by_ms = (self.requires_quorum && !reaches_quorum).then_some(deadline_ms);
        self.connected_by_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }
}
