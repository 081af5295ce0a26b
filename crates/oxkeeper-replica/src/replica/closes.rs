//! Ends a session with very many ephemerals in steps, so that other clients are served meanwhile.
//!
//! The leader logs that the session is ending, deletes its ephemerals in multis, and then closes
//! it. Each server holds back the reads that would see a remaining ephemeral, and the leader holds
//! back such writes, so clients still see one atomic change. Source: `docs/spec/large-sessions.md`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;

use oxkeeper_proto::failover::SERVER_CXID;
use oxkeeper_proto::quorum::{PacketKind, Request};
use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_proto::{OpCode, SessionId, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::prepare::CloseCursor;
use oxkeeper_zab::Proposal;

use super::clients::Requester;
use super::in_flight::{InFlight, InFlightKind};
use super::work::Work;
use super::{Input, Now, Output, Replica};

/// The deletes begin this long after the leader has applied the beginning of the close. A learner
/// may have forwarded writes with a read between them, which cannot wait. They should come first.
const START_DELAY_MS: u64 = 10;
/// Maximum number of multis of deletes that are proposed and not applied. A client's write queues
/// behind no more than these.
const MAX_STEPS_IN_FLIGHT: usize = 3;
/// The steps are this many times larger while writes wait for the close, which then ends sooner.
const URGENT_FACTOR: usize = 4;
/// Maximum number of sessions that end in steps at the same time, because each request is checked
/// against all of them. Further ones stay whole until their turn.
const MAX_ENDING_SESSIONS: usize = 16;
/// Closes wait once those in flight delete more ephemerals than `close_at_once` divided by this.
const IN_FLIGHT_DIVISOR: usize = 8;

/// The sessions that this leader or standalone server is closing in steps.
#[derive(Debug, Default)]
pub(super) struct Closes {
    sessions: BTreeMap<SessionId, Close>,
    /// The zxids of the proposals of these closes that are not applied yet.
    in_flight: VecDeque<Zxid>,
    /// The zxid of the last closeSession that deletes ephemerals by itself, until it is applied, and
    /// the number of ephemerals of all such transactions since none was in flight.
    at_once: Option<(Zxid, usize)>,
    /// When the next step is due. Without a time it waits for a commit.
    pub next_ms: Option<u64>,
    /// Whether the oldest work in the backlog waits for a close, and no other work may overtake it.
    pub holds_backlog: bool,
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
    /// The transaction that makes the session ending is proposed. Until it is applied, the tree may
    /// lack some of the ephemerals, so no write can be checked against them.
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

impl Closes {
    /// Whether all writes must wait now.
    pub fn holds_writes(&self) -> bool {
        let begins = |close: &Close| matches!(close.stage, Stage::Beginning);
        self.holds_backlog || self.sessions.values().any(begins)
    }
}

/// Whether the transaction is one of the steps before the closeSession of an ending session.
/// `state` is the one before it.
pub(super) fn is_step(state: &State, header: &TxnHeader) -> bool {
    header.cxid == SERVER_CXID
        && header.kind == OpCode::Multi.code()
        && state.is_ending(header.client_id)
}

impl Replica {
    /// Returns the transaction `zxid` that begins a close in steps, if the session needs one and all
    /// members can hide it. The caller must then submit it in place of the closeSession. Otherwise
    /// this counts the ephemerals that the closeSession `zxid` deletes.
    pub(super) fn begin_close_in_steps(
        &mut self,
        now: Now,
        Requester { session, cxid, .. }: Requester<'_>,
        zxid: Zxid,
    ) -> Option<Proposal> {
        let state = self.shared.state.read();
        let ephemerals = state.ephemerals_count_of(session);
        if ephemerals <= self.shared.settings.maintenance.close_at_once
            || state.session(session).is_none()
            || state.is_ending(session)
            || self.prepare.is_closing(session)
            || !self.all_members_hide_ending_sessions()
        {
            if ephemerals > 0 {
                let earlier = self.closes.at_once.map_or(0, |(_, count)| count);
                self.closes.at_once = Some((zxid, earlier + ephemerals));
            }
            return None;
        }
        tracing::info!(
            session = format_args!("{session:#x}"),
            ephemerals,
            "Deleting the ephemeral znodes of a session in steps. Requests that would see them \
             wait until all are deleted"
        );
        self.closes.sessions.insert(session, Close { cxid: Some(cxid), stage: Stage::Beginning });
        Some(Proposal {
            zxid,
            payload: self.prepare.begin_close(&state, session, zxid, now.wall_ms),
        })
    }

    /// Whether every other member is connected to this leader, and all learners hold back the reads
    /// that would see an ending session. Apache ZooKeeper and earlier releases do not.
    fn all_members_hide_ending_sessions(&self) -> bool {
        let Some(zab) = self.zab() else { return true };
        let is_here = |server| {
            server == self.shared.settings.server || zab.learners().any(|it| it.server == server)
        };
        let members = [zab.members().committed(), zab.members().last_seen()];
        zab.learners().all(|learner| learner.capabilities.ending_sessions)
            && members.iter().flat_map(|config| config.servers.keys().copied()).all(is_here)
    }

    /// Takes over the closes that an earlier leader, or this server before a restart, has begun.
    pub(super) fn take_over_closes(&mut self) {
        for session in self.shared.state.read().ending_sessions() {
            self.tracker.set_closing(session);
            self.closes.sessions.insert(session, Close { cxid: None, stage: Stage::Beginning });
        }
    }

    /// Lets a close that this leader has taken over answer a client's closeSession. Returns false if
    /// the session has no such close.
    pub(super) fn adopt_close_request(&mut self, session: SessionId, cxid: i32) -> bool {
        let close = self.closes.sessions.get_mut(&session).filter(|close| close.cxid.is_none());
        close.map(|close| close.cxid = Some(cxid)).is_some()
    }

    /// Sets whether reads wait for ending sessions in the role that begins.
    pub(super) fn set_closes_finish(&mut self, finish: bool) {
        // With the lock, no connection is about to defer a read because of the old value.
        let state = self.shared.state.write();
        self.shared.closes_finish.store(finish, Ordering::Relaxed);
        let releases_reads = !finish && state.has_ending_sessions();
        drop(state);
        if releases_reads {
            self.wake_deferred_clients();
        }
    }

    /// Whether this leader must not prepare the work before a close in steps has finished.
    pub(super) fn must_wait_for_close(&self, work: &Work) -> bool {
        if self.closes.sessions.is_empty() {
            return false;
        }
        let sees = |op, body| self.prepare.write_sees_ending(&self.shared.state.read(), op, body);
        // A transaction of the session itself would overtake its closeSession.
        let is_ending = |session| self.closes.sessions.contains_key(&session);
        let lacks_request =
            |session| self.closes.sessions.get(&session).is_some_and(|close| close.cxid.is_none());
        match work {
            Work::Input(Input::Request { op, body, .. }) => sees(*op, body),
            Work::Input(Input::Zab(oxkeeper_zab::Input::FromLearner(_, packet)))
                if packet.known_kind() == Some(PacketKind::Request) =>
            {
                let request = Request::decode(packet.data.as_deref().unwrap_or_default());
                request.is_ok_and(|Request { session, op, body, .. }| {
                    let is_adopted = op == OpCode::CloseSession.code() && lacks_request(session);
                    op != OpCode::Sync.code()
                        && !is_adopted
                        && (is_ending(session) || sees(op, body))
                })
            }
            Work::Throttled { session, .. } => is_ending(*session),
            _ => false,
        }
    }

    /// Whether the work ends a session with ephemerals, and must wait until earlier closes are done.
    /// Many sessions that close together would otherwise pause the server like one large session.
    pub(super) fn exceeds_close_limits(&self, work: &Work) -> bool {
        let close_at_once = self.shared.settings.maintenance.close_at_once;
        let max_ephemerals = match self.closes.at_once {
            Some((_, in_flight)) if close_at_once / IN_FLIGHT_DIVISOR < in_flight => 0,
            _ if MAX_ENDING_SESSIONS <= self.closes.sessions.len() => close_at_once,
            _ => return false,
        };
        work.closed_session().is_some_and(|session| {
            !self.closes.sessions.contains_key(&session)
                && max_ephemerals < self.shared.state.read().ephemerals_count_of(session)
        })
    }

    /// Whether some work in the backlog waits for the end of a session.
    pub(super) fn writes_wait_for_close(&self) -> bool {
        self.closes.holds_backlog || self.has_parked_requests()
    }

    /// Proposes one step of the closes, and runs the work that has waited for them. Call it after
    /// the committed transactions are applied.
    pub(super) fn continue_closes(&mut self, now: Now, out: &mut Vec<Output>) {
        if self.closes.sessions.is_empty() && self.closes.at_once.is_none() {
            return;
        }
        let state = self.shared.state.read();
        let (closes, applied) = (&mut self.closes, state.last_zxid());
        closes.in_flight.retain(|zxid| applied < *zxid);
        let before = closes.sessions.len();
        closes.sessions.retain(|session, close| match close.stage {
            Stage::Beginning if state.is_ending(*session) => {
                let from_ms = now.mono_ms + START_DELAY_MS;
                close.stage = Stage::Deleting { cursor: CloseCursor::default(), from_ms };
                true
            }
            Stage::Beginning => true,
            _ => state.is_ending(*session),
        });
        drop(state);
        let has_applied_all = closes.at_once.take_if(|(zxid, _)| *zxid <= applied).is_some();
        if closes.sessions.len() < before {
            self.backlog.unpark();
        } else if has_applied_all {
            self.release_parked_closes(now, out);
        }
        self.release_backlog(now, out);
        self.closes.next_ms = self.propose_close_step(now, applied, out);
    }

    /// Returns when the next step is due, unless it must wait for a commit.
    fn propose_close_step(
        &mut self,
        now: Now,
        applied: Zxid,
        out: &mut Vec<Output>,
    ) -> Option<u64> {
        let is_open =
            |close: &Close| matches!(close.stage, Stage::Deleting { .. } | Stage::Deleted(_));
        let (&session, &Close { stage, .. }) =
            self.closes.sessions.iter().find(|(_, close)| is_open(close))?;
        match stage {
            Stage::Deleting { from_ms, .. } if now.mono_ms < from_ms => return Some(from_ms),
            Stage::Deleted(last) if applied < last => return None,
            _ if MAX_STEPS_IN_FLIGHT <= self.closes.in_flight.len() => return None,
            _ => {}
        }
        if self.queues_are_full() || self.prepare.has_repeated_deletes() || !self.proposes() {
            return Some(now.mono_ms + START_DELAY_MS);
        }
        let zxid = self.next_zxid(now, out)?;
        let factor = if self.writes_wait_for_close() { URGENT_FACTOR } else { 1 };
        let close = self.closes.sessions.get_mut(&session)?;
        let Stage::Deleting { cursor, .. } = &mut close.stage else {
            close.stage = Stage::Closing;
            let cxid = *close.cxid.get_or_insert(0);
            self.close_session_for(now, session, cxid, out);
            return Some(now.mono_ms + 1);
        };
        let max = self.shared.settings.maintenance.close_deletions.saturating_mul(factor);
        let state = self.shared.state.read();
        let step = self.prepare.continue_close(&state, (session, cursor), max, zxid, now.wall_ms);
        drop(state);
        match step {
            Some(payload) => {
                self.closes.in_flight.push_back(zxid);
                self.submit(now, Proposal { zxid, payload }, out);
            }
            None => {
                close.stage =
                    Stage::Deleted(self.closes.in_flight.back().map_or(applied, |it| *it));
            }
        }
        Some(now.mono_ms + 1)
    }

    /// A session has become ending. Its client must lose its connection before it loses a lock,
    /// unless it has asked for the close and waits for the reply.
    pub(super) fn on_session_ending(&mut self, session: SessionId) {
        let closes = |it: &InFlight| matches!(&it.kind, InFlightKind::Write(write) if write.closes);
        if !self.in_flight.get(&session).is_some_and(|queue| queue.iter().any(closes)) {
            self.let_go(session);
            self.abandon_in_flight(session);
        }
    }

    /// An ending session is closed, so the reads that waited for it may go on.
    pub(super) fn wake_deferred_clients(&mut self) {
        for client in self.clients.values().filter(|client| client.has_deferred_requests()) {
            Self::queue_wake(&mut self.woken, client);
        }
    }
}
