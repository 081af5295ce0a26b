//! Clients stay connected through an election.
//!
//! When a role ends, Zab hands over the proposals that are logged but not committed. During a hold
//! they stay out of the tree, so clients go on reading committed data. Once the next leader is
//! established, they and its DIFF are committed: applying them answers the writes that have
//! survived. The others are in no history and never will be, so they are sent again.
//! Source: `docs/spec/failover.md` 3.

use std::cmp::Reverse;
use std::sync::atomic::Ordering;

use oxkeeper_proto::SessionId;
use oxkeeper_zab::Zab;

use super::{Now, Replica};
use crate::shared::Service;

/// A voter has this long to connect to a quorum of voters before it gives up its clients, in ms.
const CONNECT_MS: u64 = 200;
/// A connection is held for at most its session timeout divided by this.
const TIMEOUT_DIVISOR: u64 = 3;

/// The state of a hold. Its end is the deadline of the pause that it belongs to.
#[derive(Debug)]
pub(super) struct Hold {
    /// When [`CONNECT_MS`] has passed. `None` afterwards.
    connected_by_ms: Option<u64>,
    /// The deadlines of sessions whose timeout is too short for the whole hold, latest first.
    short_sessions: Vec<(u64, SessionId)>,
}

impl Hold {
    /// When [`Replica::check_hold`] is due.
    pub fn next_timeout(&self) -> Option<u64> {
        let short = self.short_sessions.last().map(|(at_ms, _)| *at_ms);
        short.into_iter().chain(self.connected_by_ms).min()
    }
}

impl Replica {
    /// Whether this member has no leader, and keeps its clients until it has the next one.
    pub fn holds_clients(&self) -> bool {
        self.hold.is_some()
    }

    /// The role has ended, and its clients wait for the next until `until_ms` at the latest.
    pub(super) fn begin_hold(&mut self, now: Now, until_ms: u64) {
        self.apply_committed(now);
        if self.service != Service::Full {
            return self.stop_serving(now);
        }
        self.pause_until(now, until_ms);
        self.tracker.reset(std::iter::empty(), 0);
        let deadlines = self.sessions.iter().map(|(session, client)| {
            let timeout_ms = u64::from(client.timeout_ms().unsigned_abs());
            (now.mono_ms + timeout_ms / TIMEOUT_DIVISOR, *session)
        });
        let mut short_sessions: Vec<_> = deadlines.filter(|(ms, _)| *ms < until_ms).collect();
        short_sessions.sort_unstable_by_key(|deadline| Reverse(*deadline));
        self.hold = Some(Hold { connected_by_ms: Some(now.mono_ms + CONNECT_MS), short_sessions });
    }

    /// Disconnects the clients that must not wait any longer.
    pub(super) fn check_hold(&mut self, now: Now) {
        while let Some(hold) = &mut self.hold
            && let Some((_, session)) = hold.short_sessions.pop_if(|(ms, _)| *ms <= now.mono_ms)
        {
            self.count_disconnects(usize::from(self.sessions.contains_key(&session)));
            self.let_go(session);
        }
        let Some(hold) = &mut self.hold else { return };
        hold.connected_by_ms.take_if(|at_ms| *at_ms <= now.mono_ms);
        if hold.connected_by_ms.is_none() && !self.zab().is_some_and(Zab::may_reach_quorum) {
            self.stop_serving(now);
        }
    }

    /// Applies all that Zab has handed over, because the tree is about to be read or replaced. Clients
    /// that are held must not see it, so they are disconnected first.
    pub(super) fn apply_all(&mut self, now: Now) {
        if self.holds_clients() && !self.to_apply.is_empty() {
            self.stop_serving(now);
        }
        self.apply_committed(now);
    }

    /// The next role is established, so all that Zab has handed over is committed.
    pub(super) fn end_hold(&mut self, now: Now) {
        let held = self.hold.take().is_some();
        self.apply_committed(now);
        if held {
            self.close_left_connections();
            self.requeue_unanswered(now);
            self.shared.metrics.election_holds_total.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Ends the hold, if there is one, because all connections are about to be closed.
    pub(super) fn abandon_hold(&mut self) {
        if self.hold.take().is_some() && !self.sessions.is_empty() {
            tracing::info!(
                "Disconnecting {} clients that were waiting for the next leader. Either no leader \
                 was established in time (oxkeeper.electionHoldTime), or this server cannot tell \
                 which of their writes were committed",
                self.sessions.len()
            );
            self.count_disconnects(self.sessions.len());
        }
    }

    fn count_disconnects(&self, connections: usize) {
        let counter = &self.shared.metrics.election_hold_disconnects_total;
        counter.fetch_add(connections as u64, Ordering::Relaxed);
    }
}
