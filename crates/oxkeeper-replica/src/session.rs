//! Tracks the owner and the expiry of sessions. The leader or a standalone server tracks the global
//! sessions, and each server tracks its local ones.
//!
//! Deadlines are rounded up to buckets of one tick. A session therefore expires up to one tick
//! late, and never early. Source: `docs/spec/client-protocol.md` 2.8, 2.9.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::{ErrorCode, SessionId};
use oxkeeper_zab::LinkId;

use crate::Map;

/// Expiring a session, with its log line and proposal, costs as much as this many expiry checks.
const EXPIRY_COST: usize = 8;

/// The server that a session's client is connected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// This server.
    Local,
    /// The learner that is connected through this link.
    Learner(LinkId),
}

/// A session that expires now, unless the server has a later heartbeat for it.
#[derive(Clone, Copy, Debug)]
pub struct Due {
    /// The session's id.
    pub session: SessionId,
    /// The server that the session's client is connected to, if that is known.
    pub owner: Option<Owner>,
    /// The session's timeout, in ms.
    pub timeout_ms: u64,
    /// The last heartbeat that was reported to the tracker, in ms.
    pub touched_ms: u64,
}

impl Due {
    /// Until when the client may be alive without a further heartbeat. Clients ping after a third of
    /// the timeout, and give up a connection after two thirds.
    pub fn alive_until_ms(&self) -> u64 {
        self.touched_ms + self.timeout_ms * 2 / 3
    }
}

#[derive(Debug)]
struct Session {
    timeout_ms: u64,
    /// The last heartbeat that was reported to the tracker.
    touched_ms: u64,
    /// Whether nothing was heard of the session since an earlier leader left it to this one.
    is_inherited: bool,
    /// The session's expiry bucket. The real deadline is later if the client was heard since.
    deadline_ms: u64,
    /// The client's server. `None` after a leader change, until the first request or revalidation.
    owner: Option<Owner>,
    /// Whether the session has expired, or a closeSession has been proposed.
    closing: bool,
    /// Whether the client has sent closeSession. If so, an expiry must not propose a second close.
    closed_by_client: bool,
}

impl Session {
    fn due(&self, session: SessionId) -> Due {
        Due { session, owner: self.owner, timeout_ms: self.timeout_ms, touched_ms: self.touched_ms }
    }

    /// The session's expiry bucket after a restart of its timeout at `start_ms`.
    fn extended_ms(&self, start_ms: u64, tick_ms: u64) -> u64 {
        self.deadline_ms.max(deadline(start_ms, self.timeout_ms, tick_ms))
    }

    fn reschedule(&mut self, id: SessionId, deadline_ms: u64, buckets: &mut Buckets) {
        if self.deadline_ms != deadline_ms && !self.closing {
            remove_from_bucket(buckets, self.deadline_ms, id);
            self.deadline_ms = deadline_ms;
            buckets.entry(deadline_ms).or_default().insert(id);
        }
    }
}

/// The open sessions by the time of their next check for expiry.
type Buckets = BTreeMap<u64, BTreeSet<SessionId>>;

/// The first tick after a timeout that starts at `start_ms`.
fn deadline(start_ms: u64, timeout_ms: u64, tick_ms: u64) -> u64 {
    ((start_ms + timeout_ms) / tick_ms + 1) * tick_ms
}

/// The ensemble's global sessions as the leader sees them, or one server's local sessions.
#[derive(Debug)]
pub struct SessionTracker {
    tick_ms: u64,
    sessions: Map<SessionId, Session>,
    buckets: Buckets,
    /// Sessions resumed under this leader. Their previous servers may not know of the move.
    resumed: BTreeSet<SessionId>,
    /// When to continue a check for expiry that has used up its budget.
    resume_ms: u64,
}

impl SessionTracker {
    /// Creates an empty tracker whose expiry buckets are `tick_ms` apart.
    pub fn new(tick_ms: u64) -> Self {
        assert!(tick_ms > 0, "the configuration refuses tickTime 0");
        SessionTracker {
            tick_ms,
            sessions: Map::default(),
            buckets: BTreeMap::new(),
            resumed: BTreeSet::new(),
            resume_ms: 0,
        }
    }

    /// Forgets all sessions.
    pub fn clear(&mut self) {
        *self = SessionTracker::new(self.tick_ms);
    }

    /// Adds the sessions of an earlier leader, without an owner. Their timeouts start at `start_ms`.
    pub fn inherit(
        &mut self,
        sessions: impl Iterator<Item = (SessionId, i32)>,
        now_ms: u64,
        start_ms: u64,
    ) {
        for (id, timeout_ms) in sessions {
            self.insert(id, timeout_ms, None, start_ms);
            let session = self.sessions.get_mut(&id).expect("inserted above");
            (session.touched_ms, session.is_inherited) = (now_ms, true);
        }
    }

    /// Lists each session with the time at which it expires. `start_ms` may restart its timeout.
    pub fn deadlines(
        &self,
        start_ms: impl Fn(Due) -> Option<u64>,
    ) -> impl Iterator<Item = (Due, u64)> {
        self.sessions.iter().map(move |(id, session)| {
            let extended_ms = start_ms(session.due(*id)).map(|ms| ms + session.timeout_ms + 1);
            (session.due(*id), session.deadline_ms.max(extended_ms.unwrap_or(0)))
        })
    }

    /// Replaces the deadline of [`Self::inherit`] with one of the previous leader's
    /// [deadlines](Self::deadlines), unless that is later than a restart of the timeout. Newer
    /// heartbeats still count.
    pub fn continue_timeout(&mut self, previous: Due, mut deadline_ms: u64) {
        let Some(session) = self.sessions.get_mut(&previous.session) else { return };
        // A previous leader whose clock stood still reports deadlines that are too late.
        let mut latest_ms = session.deadline_ms;
        if session.is_inherited {
            // The log may lack a timeout that a reconnect has raised.
            latest_ms += previous.timeout_ms.saturating_sub(session.timeout_ms);
            session.timeout_ms = previous.timeout_ms;
            session.touched_ms =
                previous.touched_ms.min(latest_ms.saturating_sub(previous.timeout_ms));
        } else {
            deadline_ms =
                deadline_ms.max(deadline(session.touched_ms, session.timeout_ms, self.tick_ms));
        }
        session.reschedule(previous.session, deadline_ms.min(latest_ms), &mut self.buckets);
    }

    /// Number of live sessions.
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether no session is tracked.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Expiry buckets, soonest first: deadline and sessions.
    pub fn buckets(&self) -> impl Iterator<Item = (u64, &BTreeSet<SessionId>)> {
        self.buckets.iter().map(|(deadline, sessions)| (*deadline, sessions))
    }

    /// Starts tracking a new session.
    pub fn insert(&mut self, id: SessionId, timeout_ms: i32, owner: Option<Owner>, now_ms: u64) {
        let timeout_ms = timeout_ms.max(0) as u64;
        let deadline_ms = deadline(now_ms, timeout_ms, self.tick_ms);
        self.remove(id);
        let session = Session {
            timeout_ms,
            touched_ms: now_ms,
            deadline_ms,
            owner,
            is_inherited: false,
            closing: false,
            closed_by_client: false,
        };
        self.sessions.insert(id, session);
        self.buckets.entry(deadline_ms).or_default().insert(id);
    }

    /// Forgets a session; its closeSession was applied.
    pub fn remove(&mut self, id: SessionId) {
        if let Some(session) = self.sessions.remove(&id) {
            remove_from_bucket(&mut self.buckets, session.deadline_ms, id);
            self.resumed.remove(&id);
        }
    }

    /// Records a heartbeat at `heard_ms`. Returns false if the session is unknown or closing.
    pub fn touch(&mut self, id: SessionId, timeout_ms: Option<i32>, heard_ms: u64) -> bool {
        let Some(session) = self.sessions.get_mut(&id).filter(|session| !session.closing) else {
            return false;
        };
        if let Some(timeout_ms) = timeout_ms {
            session.timeout_ms = timeout_ms.max(0) as u64;
        }
        session.touched_ms = session.touched_ms.max(heard_ms);
        session.is_inherited = false;
        session.reschedule(id, session.extended_ms(heard_ms, self.tick_ms), &mut self.buckets);
        true
    }

    /// Records a heartbeat that the server `from` has reported. The timeout counts only if the
    /// session has not moved to another server, where it may have negotiated a different one.
    pub fn report(&mut self, id: SessionId, from: Owner, timeout_ms: i32, now_ms: u64) {
        let is_owner = self.owner(id).is_none_or(|owner| owner == from);
        self.touch(id, is_owner.then_some(timeout_ms), now_ms);
    }

    /// Records the session's new owner after it was resumed here or revalidated by a learner.
    pub fn set_owner(&mut self, id: SessionId, owner: Owner) {
        if let Some(session) = self.sessions.get_mut(&id) {
            session.owner = Some(owner);
            self.resumed.insert(id);
        }
    }

    /// Gives the sessions of `old` to `new`. `start_ms` may restart the timeout of each.
    pub fn replace_owner(&mut self, old: Owner, new: Owner, start_ms: impl Fn(Due) -> Option<u64>) {
        for (id, session) in self.sessions.iter_mut().filter(|(_, it)| it.owner == Some(old)) {
            if let Some(start_ms) = start_ms(session.due(*id)) {
                session.reschedule(
                    *id,
                    session.extended_ms(start_ms, self.tick_ms),
                    &mut self.buckets,
                );
            }
            session.owner = Some(new);
        }
    }

    /// Returns the sessions that were resumed under this leader and are not owned by `server`.
    pub fn moved_from(&self, server: Owner) -> impl Iterator<Item = SessionId> + '_ {
        self.resumed.iter().copied().filter(move |id| self.owner(*id) != Some(server))
    }

    /// Returns a session that is not closing, and the time before which it does not expire.
    pub fn deadline_of(&self, id: SessionId) -> Option<(Due, u64)> {
        let session = self.sessions.get(&id).filter(|session| !session.closing)?;
        Some((session.due(id), session.deadline_ms))
    }

    /// Whether the session is tracked.
    pub fn contains(&self, id: SessionId) -> bool {
        self.sessions.contains_key(&id)
    }

    /// The server that the session's client is connected to, if known.
    pub fn owner(&self, id: SessionId) -> Option<Owner> {
        self.sessions.get(&id)?.owner
    }

    /// Checks that the session is open and that `from` owns it. After a leader change, the first
    /// request determines the owner.
    pub fn check(&mut self, id: SessionId, from: Owner) -> Result<(), ErrorCode> {
        match self.sessions.get_mut(&id) {
            None => Err(ErrorCode::SessionExpired),
            Some(session) if session.closing => Err(ErrorCode::SessionExpired),
            Some(session) => match session.owner {
                Some(owner) if owner != from => Err(ErrorCode::SessionMoved),
                _ => {
                    session.owner = Some(from);
                    Ok(())
                }
            },
        }
    }

    /// Notes the client's closeSession: from now on the session's requests fail. Returns false if
    /// the session is unknown or closing already.
    pub fn set_closing(&mut self, id: SessionId) -> bool {
        let Some(session) = self.sessions.get_mut(&id) else { return false };
        session.closed_by_client = true;
        let was_open = !std::mem::replace(&mut session.closing, true);
        if was_open {
            remove_from_bucket(&mut self.buckets, session.deadline_ms, id);
        }
        was_open
    }

    /// Lets a session expire before its timeout. Returns false if it is unknown or closing already.
    pub fn expire_now(&mut self, id: SessionId) -> bool {
        let Some(session) = self.sessions.get_mut(&id).filter(|it| !it.closing) else {
            return false;
        };
        session.closing = true;
        remove_from_bucket(&mut self.buckets, session.deadline_ms, id);
        true
    }

    /// Whether the session has expired, and its client has not closed it since.
    pub fn is_expiring(&self, id: SessionId) -> bool {
        self.sessions.get(&id).is_some_and(|session| session.closing && !session.closed_by_client)
    }

    /// When [`Self::expired`] must be called next, in monotonic ms.
    pub fn next_deadline(&self) -> Option<u64> {
        self.buckets.first_key_value().map(|(deadline, _)| self.resume_ms.max(*deadline))
    }

    /// Returns the sessions that have expired at `now_ms`, and marks them as closing. `heard_ms`
    /// may report a later heartbeat, which moves the session to a later bucket instead. The
    /// requests of local clients therefore need not update the tracker.
    ///
    /// The check stops when `budget` is used up, and the remaining sessions are due a millisecond
    /// later. Checking a session costs 1. An expired session costs more, plus 1 for each of its
    /// `ephemerals`.
    pub fn expired(
        &mut self,
        now_ms: u64,
        mut budget: usize,
        heard_ms: impl Fn(Due) -> Option<u64>,
        ephemerals: impl Fn(SessionId) -> usize,
    ) -> Vec<SessionId> {
        let mut expired = Vec::new();
        while let Some(bucket) = self.buckets.first_entry().filter(|b| *b.key() <= now_ms) {
            let deadline_ms = *bucket.key();
            let mut due = bucket.remove();
            while budget > 0
                && let Some(id) = due.pop_first()
            {
                budget -= 1;
                let session = self.sessions.get(&id).expect("buckets name only live sessions");
                let heard =
                    heard_ms(session.due(id)).map(|ms| session.extended_ms(ms, self.tick_ms));
                let later = heard.filter(|later| *later > deadline_ms);
                let session = self.sessions.get_mut(&id).expect("looked up above");
                match later {
                    Some(later) => {
                        session.deadline_ms = later;
                        self.buckets.entry(later).or_default().insert(id);
                    }
                    None => {
                        session.closing = true;
                        expired.push(id);
                        budget = budget.saturating_sub(EXPIRY_COST + ephemerals(id));
                    }
                }
            }
            if !due.is_empty() {
                self.buckets.insert(deadline_ms, due);
                self.resume_ms = now_ms + 1;
                break;
            }
        }
        expired
    }
}

fn remove_from_bucket(buckets: &mut Buckets, deadline_ms: u64, id: SessionId) {
    if let Some(bucket) = buckets.get_mut(&deadline_ms) {
        bucket.remove(&id);
        if bucket.is_empty() {
            buckets.remove(&deadline_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_session_expires_within_one_tick_after_its_timeout_not_sooner() {
        let mut tracker = SessionTracker::new(1000);
        tracker.insert(1, 5000, None, 300);
        assert!(tracker.expired(5300, usize::MAX, |_| None, |_| 0).is_empty());
        assert_eq!(tracker.next_deadline(), Some(6000));
        assert_eq!(tracker.expired(6000, usize::MAX, |_| None, |_| 0), [1]);
        assert!(!tracker.touch(1, None, 6000), "a closing session cannot be revived");
    }

    #[test]
    fn a_later_heartbeat_moves_a_session_to_a_later_bucket() {
        let mut tracker = SessionTracker::new(1000);
        tracker.insert(1, 5000, None, 0);
        assert!(tracker.expired(6000, usize::MAX, |_| Some(2500), |_| 0).is_empty());
        assert_eq!(tracker.next_deadline(), Some(8000));
        assert_eq!(tracker.expired(8000, usize::MAX, |_| Some(2500), |_| 0), [1]);
    }

    #[test]
    fn the_previous_leader_can_advance_a_deadline_but_not_postpone_it() {
        let mut tracker = SessionTracker::new(1000);
        tracker.inherit([(1, 5000)].into_iter(), 0, 0);
        let previous = Due { session: 1, owner: None, timeout_ms: 5000, touched_ms: 0 };
        for (passed_ms, expected_ms) in [(9000, 6000), (2500, 2500)] {
            tracker.continue_timeout(previous, passed_ms);
            assert_eq!(tracker.next_deadline(), Some(expected_ms));
        }
    }

    #[test]
    fn a_passed_heartbeat_is_no_later_than_the_deadline_allows() {
        let mut tracker = SessionTracker::new(1000);
        tracker.inherit([(1, 5000)].into_iter(), 0, 0);
        let previous = Due { session: 1, owner: None, timeout_ms: 5000, touched_ms: 4000 };
        tracker.continue_timeout(previous, 10_000);
        let (due, deadline_ms) = tracker.deadlines(|_| None).next().unwrap();
        assert!(due.alive_until_ms() < deadline_ms);
    }

    #[test]
    fn a_request_from_another_server_than_the_owner_has_moved() {
        let mut tracker = SessionTracker::new(1000);
        tracker.insert(1, 5000, Some(Owner::Learner(7)), 0);
        assert_eq!(tracker.check(1, Owner::Local), Err(ErrorCode::SessionMoved));
        tracker.set_owner(1, Owner::Local);
        assert_eq!(tracker.check(1, Owner::Local), Ok(()));
        assert_eq!(tracker.check(2, Owner::Local), Err(ErrorCode::SessionExpired));
    }

    #[test]
    fn after_a_leader_change_the_first_request_settles_the_owner() {
        let mut tracker = SessionTracker::new(1000);
        tracker.inherit([(1, 5000)].into_iter(), 0, 0);
        assert_eq!(tracker.check(1, Owner::Learner(2)), Ok(()));
        assert_eq!(tracker.check(1, Owner::Local), Err(ErrorCode::SessionMoved));
    }
}
