//! The leader's background work: expiring sessions, deleting container and TTL znodes, and closing
//! large sessions in steps.

use std::sync::atomic::Ordering;

use oxkeeper_proto::{Encode, OpCode, Zxid};
use oxkeeper_zab::Zab;

use super::leading::closes::{NextStep, Progress, Step};
use super::proposals::Requester;
use super::work::Work;
use super::{Now, Output, Replica};

/// The retry delay when the leader cannot propose the next step of closing a large session.
const CLOSE_RETRY_MS: u64 = 10;

impl Replica {
    /// When [`Self::run_maintenance`] is due.
    pub(super) fn next_maintenance_ms(&self) -> Option<u64> {
        let leading = self.leading.as_ref()?;
        let expiry = leading.tracker.next_deadline().filter(|_| self.expires_sessions());
        [expiry, leading.reaper.next_ms, leading.closes.next_ms].into_iter().flatten().min()
    }

    pub(super) fn run_maintenance(&mut self, now: Now, out: &mut Vec<Output>) {
        if self.expires_sessions() {
            self.expire_sessions(now, out);
        }
        if self.proposes() {
            self.reap_containers(now, out);
        }
        if let Some(leading) = &mut self.leading {
            // Only clear the timer here. `finish` runs the close step and schedules the next one.
            leading.closes.next_ms.take_if(|at_ms| *at_ms <= now.mono_ms);
        }
    }

    /// Whether this server may expire sessions now. False for a leader removed by a reconfig: it
    /// cannot propose the closeSession, so it would reject a session that is still alive.
    pub(super) fn expires_sessions(&self) -> bool {
        self.proposes() && !self.zab().is_some_and(Zab::is_retiring)
    }

    fn expire_sessions(&mut self, now: Now, out: &mut Vec<Output>) {
        let Some(leading) = &mut self.leading else { return };
        let expired = leading.expired_sessions(&self.connections, &self.shared, now.mono_ms);
        self.record_expiries(now, expired.len());
        for session in expired {
            tracing::info!(
                session = format_args!("{session:#x}"),
                "A session expired, because its client sent nothing within the session timeout"
            );
            self.shared.metrics.stale_sessions_expired.fetch_add(1, Ordering::Relaxed);
            self.admit(now, Work::Expire(session), out);
        }
    }

    /// Proposes the next deletions of empty containers and expired TTL znodes, if they are due.
    fn reap_containers(&mut self, now: Now, out: &mut Vec<Output>) {
        let (is_congested, Some(leading)) = (self.is_congested(), &mut self.leading) else {
            return;
        };
        if leading.reaper.next_ms.is_none_or(|at_ms| now.mono_ms < at_ms) {
            return;
        }
        if is_congested {
            leading.reaper.next_ms = Some(now.mono_ms + self.shared.settings.tick_ms);
            return;
        }
        let mut budget = leading.reaper.begin_step(&self.shared, &self.config, now);
        while budget > 0
            && self.proposes()
            && !self.is_congested()
            && let Some(leading) = &mut self.leading
            && let Some(path) = leading.reaper.next_candidate(&self.config, now.mono_ms)
        {
            budget -= 1;
            // If the znode has gained children or new data, the delete is refused and uses no zxid.
            let op = OpCode::DeleteContainer.code();
            if let Ok(Some(zxid)) = self.propose(now, Requester::SERVER, op, &path.to_bytes(), out)
                && let Some(leading) = &mut self.leading
            {
                leading.reaper.proposed(zxid);
            }
        }
        if self.proposes()
            && let Some(leading) = &mut self.leading
        {
            leading.reaper.end_step(&self.config, now.mono_ms);
        }
    }

    /// Runs the work that waited for sessions that are now closed, and proposes the next step for a
    /// session that is still closing. Call this after the committed transactions are applied.
    pub(super) fn continue_closes(&mut self, now: Now, out: &mut Vec<Output>) {
        let Some(leading) = self.leading.as_mut().filter(|it| !it.closes.is_idle()) else { return };
        let state = self.shared.state.read();
        let (progress, applied) = (leading.closes.update(&state, now.mono_ms), state.last_zxid());
        drop(state);
        match progress {
            Progress::SessionClosed => leading.backlog.unpark(),
            Progress::LimitsFreed => self.release_parked_closes(now, out),
            Progress::None => {}
        }
        self.release_backlog(now, out);
        let next_ms = self.propose_close_step(now, applied, out);
        if let Some(leading) = &mut self.leading {
            leading.closes.next_ms = next_ms;
        }
    }

    /// Proposes one step of closing a large session. Returns when the next step is due, or `None`
    /// if that step must wait for a commit.
    fn propose_close_step(
        &mut self,
        now: Now,
        applied: Zxid,
        out: &mut Vec<Output>,
    ) -> Option<u64> {
        let leading = self.leading.as_ref()?;
        let session = match leading.closes.next_step(applied, now.mono_ms) {
            NextStep::Now(session) => session,
            NextStep::At(at_ms) => return Some(at_ms),
            NextStep::AfterCommit => return None,
        };
        if self.queues_are_full() || leading.prepare.has_repeated_deletes() || !self.proposes() {
            return Some(now.mono_ms + CLOSE_RETRY_MS);
        }
        let zxid = self.next_zxid(now, out)?;
        match self.leading.as_mut()?.close_step(session, zxid, &self.shared, now.wall_ms) {
            Step::Delete(proposal) => self.submit(now, proposal, out),
            Step::Close { cxid } => self.propose_close(now, session, cxid, out),
            Step::Wait => {}
        }
        Some(now.mono_ms + 1)
    }
}
