//! Ends a session in steps if its ephemerals are very many or have long paths, so that other clients
//! are served meanwhile.
//!
//! The leader logs that the session is ending, deletes its ephemerals in multis, and then closes
//! it. Each server holds back the reads that would see a remaining ephemeral, and the leader holds
//! back such writes, so clients still see one atomic change. Source: `docs/spec/large-sessions.md`.

use std::collections::{BTreeMap, VecDeque};

use oxkeeper_proto::failover::SERVER_CXID;
use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_proto::{OpCode, SessionId, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::prepare::{CloseCursor, Prepare, WriteRequest};
use oxkeeper_zab::{Proposal, Zab};

use crate::replica::work::{Action, ClientWork, Work};
use crate::shared::Shared;

/// The delay between marking a session as ending and deleting its first ephemerals. Writes that
/// learners have already forwarded can commit in this time. A pipelined read between two such
/// writes cannot wait for the close, so the read must run before any ephemeral is deleted.
const START_DELAY_MS: u64 = 10;
/// Maximum number of delete steps that are proposed and not applied. It bounds how long they can
/// delay a client's write.
const MAX_STEPS_IN_FLIGHT: usize = 3;
/// Each step deletes this many times more ephemerals while writes wait, to finish the close sooner.
const URGENT_FACTOR: usize = 4;
/// Maximum number of sessions whose ephemerals are being deleted in steps at the same time. The
/// limit exists because every request is checked against each such session. Other large sessions
/// wait to close, and keep all their ephemerals meanwhile.
const MAX_ENDING_SESSIONS: usize = 16;
/// A new closeSession waits while the closeSession transactions in flight have a total [`weight`]
/// above `close_at_once / IN_FLIGHT_DIVISOR`.
const IN_FLIGHT_DIVISOR: usize = 8;

/// The sessions that this leader or standalone server is closing in steps.
#[derive(Debug, Default)]
pub struct Closes {
    sessions: BTreeMap<SessionId, Close>,
    /// The zxids of the delete steps that are proposed and not applied yet.
    in_flight: VecDeque<Zxid>,
    /// Tracks the ordinary closeSession transactions in flight that delete ephemerals: the newest
    /// zxid, and the total of their weights. Reset to `None` when that zxid is applied.
    at_once: Option<(Zxid, usize)>,
    /// When the next step is due, or `None` if the step waits for a commit.
    pub next_ms: Option<u64>,
}

#[derive(Debug)]
struct Close {
    /// The xid that the closeSession answers, or 0 if the session has expired. It is `None` after a
    /// change of leader, until the client's server sends the request again.
    cxid: Option<i32>,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The transaction that marks the session as ending is proposed but not applied. The tree may
    /// still lack some of the session's ephemerals, so no write can be checked against them yet.
    Beginning,
    Deleting {
        cursor: CloseCursor,
        from_ms: u64,
    },
    /// All deletes are proposed, up to this zxid.
    Deleted(Zxid),
    /// The closeSession is proposed.
    Closing,
}

/// The effect of newly applied transactions on the work that waits for a close.
pub enum Progress {
    /// A session whose ephemerals were deleted in steps is now closed.
    SessionClosed,
    /// All ordinary closeSession transactions are applied, so further ones may be proposed.
    LimitsFreed,
    None,
}

/// When the next step of a close may be proposed.
pub enum NextStep {
    Now(SessionId),
    At(u64),
    AfterCommit,
}

/// The next step of a close.
pub enum Step {
    /// Submit this multi, which deletes some ephemerals.
    Delete(Proposal),
    /// Wait until the proposed deletes are applied.
    Wait,
    /// Propose the closeSession, as the answer to this xid.
    Close { cxid: i32 },
}

/// Whether the transaction deletes a batch of a session's ephemerals ahead of its closeSession.
/// Call this before the transaction is applied to `state`.
pub fn is_step(state: &State, header: &TxnHeader) -> bool {
    header.cxid == SERVER_CXID
        && header.kind == OpCode::Multi.code()
        && state.is_ending(header.client_id)
}

/// Measures the work of closing a session at once, in ephemerals. Long paths count for more than
/// one, so that the weight is above `close_at_once` if the list does not fit into one record.
fn weight(state: &State, session: SessionId, prepare: &Prepare, close_at_once: usize) -> usize {
    match state.ephemerals_count_of(session) {
        count if close_at_once < count => count,
        count => count.max(prepare.list_share(state, session, close_at_once)),
    }
}

impl Closes {
    /// Whether some close is in [`Stage::Beginning`], during which all writes must wait.
    pub fn is_beginning(&self) -> bool {
        self.sessions.values().any(|close| matches!(close.stage, Stage::Beginning))
    }

    pub fn is_idle(&self) -> bool {
        self.sessions.is_empty() && self.at_once.is_none()
    }

    /// Starts to close the session in steps, if its [`weight`] is high and all members support
    /// that. Returns the transaction to submit in place of the closeSession `request`. `None` means
    /// an ordinary closeSession, whose ephemerals count towards [`Self::exceeds_limits`].
    pub fn begin(
        &mut self,
        request: &WriteRequest<'_>,
        prepare: &mut Prepare,
        shared: &Shared,
        zab: Option<&Zab>,
    ) -> Option<Proposal> {
        let (session, zxid) = (request.session, request.zxid);
        let state = shared.state.read();
        let close_at_once = shared.settings.maintenance.close_at_once;
        let weight = weight(&state, session, prepare, close_at_once);
        if weight <= close_at_once
            || state.session(session).is_none()
            || state.is_ending(session)
            || prepare.is_closing(session)
            || !zab.is_none_or(|zab| all_members_hide_ending_sessions(zab, shared))
        {
            if weight > 0 {
                let earlier = self.at_once.map_or(0, |(_, total)| total);
                self.at_once = Some((zxid, earlier + weight));
            }
            return None;
        }
        tracing::info!(
            session = format_args!("{session:#x}"),
            ephemerals = state.ephemerals_count_of(session),
            "Deleting the ephemeral znodes of a session in steps. Requests that would see them \
             wait until all are deleted"
        );
        self.sessions.insert(session, Close { cxid: Some(request.cxid), stage: Stage::Beginning });
        Some(Proposal {
            zxid,
            payload: prepare.begin_close(&state, session, zxid, request.time_ms),
        })
    }

    /// Continues a session's close that was interrupted by a leader change or a restart.
    pub fn take_over(&mut self, session: SessionId) {
        self.sessions.insert(session, Close { cxid: None, stage: Stage::Beginning });
    }

    /// Makes a close that this leader has taken over answer the client's resent closeSession
    /// `cxid`. Returns false if the session has no such close.
    pub fn attach_request(&mut self, session: SessionId, cxid: i32) -> bool {
        let close = self.sessions.get_mut(&session).filter(|close| close.cxid.is_none());
        close.map(|close| close.cxid = Some(cxid)).is_some()
    }

    /// Whether `work` must wait for a session whose ephemerals are being deleted in steps.
    pub fn blocks(&self, work: &Work, prepare: &Prepare, shared: &Shared) -> bool {
        if self.sessions.is_empty() {
            return false;
        }
        let sees = |op, body| prepare.write_sees_ending(&shared.state.read(), op, body);
        // A closing session's own writes must wait, or they would overtake its closeSession.
        let is_ending = |session| self.sessions.contains_key(&session);
        let lacks_request =
            |session| self.sessions.get(&session).is_some_and(|close| close.cxid.is_none());
        match work {
            Work::Client(ClientWork { action: Action::Write { request, .. }, .. }) => {
                sees(request.op, &request.body)
            }
            Work::Forwarded(forwarded) => {
                let (session, op) = (forwarded.session, forwarded.op);
                let attaches = op == OpCode::CloseSession.code() && lacks_request(session);
                op != OpCode::Sync.code()
                    && !attaches
                    && (is_ending(session) || sees(op, forwarded.body()))
            }
            Work::Throttled { session, .. } => is_ending(*session),
            Work::Client(_) | Work::Revalidate { .. } | Work::Expire(_) => false,
        }
    }

    /// Whether the work ends a session with ephemerals, and must wait for earlier closes.
    /// Many sessions that close together would otherwise pause the server like one large session.
    pub fn exceeds_limits(&self, work: &Work, prepare: &Prepare, shared: &Shared) -> bool {
        let close_at_once = shared.settings.maintenance.close_at_once;
        let max_weight = match self.at_once {
            Some((_, in_flight)) if close_at_once / IN_FLIGHT_DIVISOR < in_flight => 0,
            _ if MAX_ENDING_SESSIONS <= self.sessions.len() => close_at_once,
            _ => return false,
        };
        work.closed_session().is_some_and(|session| {
            let state = shared.state.read();
            // The count is known at once, and usually decides.
            !self.sessions.contains_key(&session)
                && (max_weight < state.ephemerals_count_of(session)
                    || max_weight < weight(&state, session, prepare, close_at_once))
        })
    }

    /// Advances the closes after transactions were applied to `state`.
    pub fn update(&mut self, state: &State, now_ms: u64) -> Progress {
        let applied = state.last_zxid();
        self.in_flight.retain(|zxid| applied < *zxid);
        let before = self.sessions.len();
        self.sessions.retain(|session, close| match close.stage {
            Stage::Beginning if state.is_ending(*session) => {
                let from_ms = now_ms + START_DELAY_MS;
                close.stage = Stage::Deleting { cursor: CloseCursor::default(), from_ms };
                true
            }
            Stage::Beginning => true,
            Stage::Deleting { .. } | Stage::Deleted(_) | Stage::Closing => {
                state.is_ending(*session)
            }
        });
        let has_applied_all = self.at_once.take_if(|(zxid, _)| *zxid <= applied).is_some();
        if self.sessions.len() < before {
            Progress::SessionClosed
        } else if has_applied_all {
            Progress::LimitsFreed
        } else {
            Progress::None
        }
    }

    /// Selects the session whose close continues next. Sessions are closed one after the other.
    pub fn next_step(&self, applied: Zxid, now_ms: u64) -> NextStep {
        let is_full = MAX_STEPS_IN_FLIGHT <= self.in_flight.len();
        let next = self.sessions.iter().find_map(|(session, close)| match close.stage {
            Stage::Beginning | Stage::Closing => None,
            Stage::Deleting { from_ms, .. } if now_ms < from_ms => Some(NextStep::At(from_ms)),
            Stage::Deleted(last) if applied < last => Some(NextStep::AfterCommit),
            Stage::Deleting { .. } | Stage::Deleted(_) if is_full => Some(NextStep::AfterCommit),
            Stage::Deleting { .. } | Stage::Deleted(_) => Some(NextStep::Now(*session)),
        });
        next.unwrap_or(NextStep::AfterCommit)
    }
}

impl super::Leading {
    /// Prepares the step that [`Closes::next_step`] has selected, as the transaction `zxid`.
    pub fn close_step(
        &mut self,
        session: SessionId,
        zxid: Zxid,
        shared: &Shared,
        wall_ms: i64,
    ) -> Step {
        let close = self.closes.sessions.get_mut(&session).expect("the session was just selected");
        let Stage::Deleting { cursor, .. } = &mut close.stage else {
            close.stage = Stage::Closing;
            return Step::Close { cxid: *close.cxid.get_or_insert(0) };
        };
        let factor = if self.backlog.waits_for_close() { URGENT_FACTOR } else { 1 };
        let max = shared.settings.maintenance.close_deletions.saturating_mul(factor);
        let state = shared.state.read();
        let Some(payload) =
            self.prepare.continue_close(&state, (session, cursor), max, zxid, wall_ms)
        else {
            let last = self.closes.in_flight.back().copied().unwrap_or(state.last_zxid());
            close.stage = Stage::Deleted(last);
            return Step::Wait;
        };
        self.closes.in_flight.push_back(zxid);
        Step::Delete(Proposal { zxid, payload })
    }
}

/// Whether every other member is connected to this leader, and all learners hold back the reads
/// that would see an ending session. Apache ZooKeeper and earlier releases do not.
fn all_members_hide_ending_sessions(zab: &Zab, shared: &Shared) -> bool {
    let is_here =
        |server| server == shared.settings.server || zab.learners().any(|it| it.server == server);
    let members = [zab.members().committed(), zab.members().last_seen()];
    zab.learners().all(|learner| learner.capabilities.ending_sessions)
        && members.iter().flat_map(|config| config.servers.keys().copied()).all(is_here)
}
