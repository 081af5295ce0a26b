//! The state that only a leader or a standalone server has.
//!
//! It is created when the server begins to serve in that role, and dropped when the role ends, so
//! nothing in it needs a reset. [`super::proposals`] and [`super::maintenance`] drive it.

pub mod backlog;
mod bursts;
pub mod closes;
pub mod contacts;
mod reaper;

use std::sync::atomic::Ordering;

use oxkeeper_proto::{ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::prepare::{Members, Prepare, Prepared, SessionCheck, WriteRequest};
use oxkeeper_zab::{LinkId, Proposal, Zab};

use super::connections::Connections;
use super::deadlines::PassedDeadlines;
use super::work::{ClientWork, Work};
use super::{EnsembleRules, ReplicaConfig};
use crate::session::{Due, Owner, SessionTracker};
use crate::shared::Shared;
use backlog::Backlog;
use bursts::Bursts;
use closes::Closes;
use contacts::Contacts;
use reaper::Reaper;

#[derive(Debug)]
pub(super) struct Leading {
    /// Turns requests into transactions, and remembers the changes that are not applied yet.
    pub prepare: Prepare,
    /// The owner and the expiry time of every global session.
    pub tracker: SessionTracker,
    /// When the timeouts of the inherited sessions start, in ms.
    pub expiry_start_ms: u64,
    /// The previous leader's deadlines, until its members have joined this leader.
    pub passed_deadlines: Vec<PassedDeadlines>,
    pub contacts: Contacts,
    pub bursts: Bursts,
    pub backlog: Backlog,
    pub closes: Closes,
    pub reaper: Reaper,
    /// The zxid of this leader's newest proposal that logs a session's move to another server.
    pub last_move: Option<Zxid>,
    /// Whether this leader has logged that a sequence counter is at its end.
    has_logged_exhaustion: bool,
}

impl Leading {
    /// Creates the leader's state. Every global session gets a full timeout. Session closes that an
    /// earlier leader has begun are continued.
    pub fn new(shared: &Shared, config: &ReplicaConfig, zab: Option<&Zab>, now_ms: u64) -> Leading {
        let state = shared.state.read();
        let mut tracker = SessionTracker::new(shared.settings.tick_ms);
        let expiry_start_ms = now_ms.max(zab.map_or(0, Zab::expiry_start_ms));
        tracker.inherit(state.sessions(), now_ms, expiry_start_ms);
        if now_ms < expiry_start_ms {
            tracing::info!(
                "Session expiry is delayed by {} ms (syncLimit), because the previous leader went \
                 silent and may still have clients. The locks of dead clients stay that much longer",
                expiry_start_ms - now_ms
            );
        }
        let mut closes = Closes::default();
        for session in state.ending_sessions() {
            tracker.set_closing(session);
            closes.take_over(session);
        }
        Leading {
            prepare: Prepare::new(&state, config.prepare.clone()),
            tracker,
            expiry_start_ms,
            passed_deadlines: Vec::new(),
            contacts: Contacts::default(),
            bursts: Bursts::new(zab, shared.settings.tick_ms),
            backlog: Backlog::default(),
            closes,
            reaper: Reaper::starting_at(now_ms + config.reap_interval_ms),
            last_move: None,
            has_logged_exhaustion: false,
        }
    }

    /// Ends all activities that make proposals. Returns the waiting requests of local clients.
    pub fn stop_proposing(&mut self) -> impl Iterator<Item = ClientWork> + use<> {
        (self.closes, self.reaper) = Default::default();
        std::mem::take(&mut self.backlog).into_client_work()
    }

    /// Turns a request into a transaction, which the caller must submit.
    pub fn prepare_request(
        &mut self,
        request: &WriteRequest<'_>,
        check: SessionCheck,
        shared: &Shared,
        zab: Option<&Zab>,
        rules: &EnsembleRules,
    ) -> Result<Proposal, ErrorCode> {
        shared.metrics.prep_processor_request_queued.fetch_add(1, Ordering::Relaxed);
        if request.op == OpCode::CloseSession.code()
            && let Some(beginning) = self.closes.begin(request, &mut self.prepare, shared, zab)
        {
            return Ok(beginning);
        }
        let state = shared.state.read();
        let reconfigures = request.op == OpCode::Reconfig.code();
        let prepared = match zab.filter(|zab| reconfigures && zab.members().is_dynamic()) {
            Some(zab) => {
                let members = Members {
                    last_seen: zab.members().last_seen(),
                    changing: zab.members().proposed().is_some(),
                    min_voters: if rules.standalone_enabled { 2 } else { 1 },
                    multi_address: rules.multi_address,
                    follows: &|server| zab.follows_now(server),
                };
                self.prepare.prepare_reconfig(&state, request, check, &members)
            }
            None => self.prepare.prepare_checked(&state, request, check),
        };
        drop(state);
        if let Some(path) = self.prepare.take_over_quota() {
            shared.activity.over_quota(&path);
        }
        if let Some(path) = self.prepare.take_exhausted()
            && !std::mem::replace(&mut self.has_logged_exhaustion, true)
        {
            tracing::warn!(
                "Refusing sequential creates below {path:?}, because its counter has reached \
                 2147483647. Delete that znode while it has no children, and create it again"
            );
        }
        match prepared {
            Prepared::Txn(payload) => Ok(Proposal { zxid: request.zxid, payload }),
            Prepared::Refused(code) => Err(code),
        }
    }

    /// Returns the sessions that expire now. The caller must propose their closeSession.
    pub fn expired_sessions(
        &mut self,
        connections: &Connections,
        shared: &Shared,
        now_ms: u64,
    ) -> Vec<SessionId> {
        if self.tracker.next_deadline().is_none_or(|deadline| now_ms < deadline) {
            return Vec::new();
        }
        let heard = |due: Due| match self.backlog.silences(due.session) {
            true => Some(now_ms),
            false => match connections.current(due.session) {
                Some(client) => Some(client.heard_ms()),
                None => self.contacts.timeout_start_ms(&due, shared.settings.tick_ms),
            },
        };
        let budget = shared.settings.maintenance.expiry_checks;
        let ephemerals = |session| shared.state.read().ephemerals_count_of(session);
        self.tracker.expired(now_ms, budget, heard, ephemerals)
    }

    /// Gives the sessions of a learner's closed link to its new one. Clients that the learner has
    /// disconnected meanwhile keep their time to reconnect.
    pub fn continue_link(&mut self, old: LinkId, new: LinkId, tick_ms: u64) {
        let start_ms = |due: Due| self.contacts.timeout_start_ms(&due, tick_ms);
        self.tracker.replace_owner(Owner::Learner(old), Owner::Learner(new), start_ms);
    }

    /// Whether all writes must wait until the close of a session has made progress.
    pub fn waits_for_close(&self) -> bool {
        self.prepare.has_repeated_deletes() || self.backlog.is_stalled || self.closes.is_beginning()
    }

    /// Whether new work must be added to the backlog instead of running now.
    pub fn must_queue(&self, work: &Work, is_congested: bool, shared: &Shared) -> bool {
        (self.backlog.oldest().is_some() || is_congested || self.is_blocked(work, shared))
            && self.backlog.applies_to(work)
    }

    /// Whether `work` must wait for a session to close, directly or behind other waiting work.
    fn is_blocked(&self, work: &Work, shared: &Shared) -> bool {
        self.backlog.parked().precedes(work)
            || self.closes.blocks(work, &self.prepare, shared)
            || self.closes.exceeds_limits(work, &self.prepare, shared)
    }

    /// Removes the oldest work in the backlog that may run now. Older work that waits for a session
    /// to close is set aside (parked).
    pub fn next_work(&mut self, shared: &Shared, zab: Option<&Zab>) -> Option<Work> {
        loop {
            let oldest = self.backlog.oldest()?;
            if !self.is_blocked(oldest, shared) {
                return self.backlog.pop();
            }
            if !may_be_overtaken(oldest, zab) {
                self.backlog.is_stalled = true;
                return None;
            }
            self.backlog.park_oldest();
        }
    }

    /// Removes the oldest parked (postponed) work, if the limits on concurrent closes now allow it.
    /// Unlike [`Backlog::unpark`], this does not recheck thousands of other parked closes.
    pub fn next_parked_work(&mut self, is_congested: bool, shared: &Shared) -> Option<Work> {
        let oldest = self.backlog.parked().oldest()?;
        if self.closes.exceeds_limits(oldest, &self.prepare, shared) {
            return None;
        }
        if is_congested || self.closes.blocks(oldest, &self.prepare, shared) {
            self.backlog.unpark();
            return None;
        }
        self.backlog.pop_parked()
    }
}

/// Whether later writes of other sessions may be committed before `work`. An Apache ZooKeeper
/// learner needs its forwarded writes to be committed in order. Any observer that is not connected
/// directly could be such a learner behind an observer master.
fn may_be_overtaken(work: &Work, zab: Option<&Zab>) -> bool {
    let (Some(link), Some(zab)) = (work.link(), zab) else { return true };
    let is_linked = |server| zab.learners().any(|learner| learner.server == server);
    let members = zab.members().committed();
    // The work of a closed link is dropped when it runs, so its order does not matter.
    zab.learner(link).is_none_or(|it| it.capabilities.ending_sessions)
        && members.servers.keys().all(|id| members.is_voter(*id) || is_linked(*id))
}
