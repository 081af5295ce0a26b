//! Decides whether an input runs now or waits, and runs it.
//!
//! A request can wait for three things, which are checked in this order: the next leader
//! ([`super::serving`]), the barrier of its connection ([`super::moves`]), and a congested leader
//! ([`super::leading::backlog`]). Each of these queues also takes all later requests of the same
//! connection, so their order never changes.

use oxkeeper_proto::ids::session_password;
use oxkeeper_zab::Input::FromLearner;
use oxkeeper_zab::{CloseReason, LinkId, Misbehaved, PortRequest};

use super::connections::Barrier;
use super::work::{Action, ClientRequest, ClientWork, Resume, Work};
use super::{Input, Now, Output, Replica};

impl Replica {
    /// Handles one input. Some of its outputs appear only in the next [`Self::finish`].
    pub fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        let (client, action) = match input {
            Input::Connect { client, session: 0, password: _, timeout_ms } => {
                (client, Action::CreateSession { timeout_ms })
            }
            Input::Connect { client, session, password, timeout_ms } => {
                let has_valid_password = password == Some(session_password(session));
                (client, Action::ResumeSession(Resume { session, timeout_ms, has_valid_password }))
            }
            Input::Request { client, xid, op, body, ids } => {
                (client, Action::Write { xid, request: ClientRequest { op, body, ids } })
            }
            Input::Sync { client, xid, body } => (client, Action::Sync { xid, body }),
            Input::Disconnected(client) => (client, Action::Disconnect),
            Input::Zab(FromLearner(link, packet)) => match Work::from_learner(link, packet) {
                Ok(work) => return self.admit(now, work, out),
                Err(packet) => return self.on_zab(now, FromLearner(link, packet), out),
            },
            Input::Zab(input) => return self.on_zab(now, input, out),
            Input::Reloaded(state, history) => {
                self.replace_state(now, *state);
                return self.zab_input(now, oxkeeper_zab::Input::Reloaded(history), out);
            }
            Input::SnapshotReceived(state) => return self.on_snapshot_received(now, state, out),
            Input::Control(request) => return self.on_control(now, *request, out),
            Input::DiskLevel(level) => return self.on_disk_level(now, level, out),
            Input::OpenLogLost(is_lost) => return self.on_open_log(now, is_lost, out),
            Input::Memory(sample) => return self.on_memory(now, sample, out),
            Input::Handover(to) => return self.transfer_leadership(now, to, out),
            Input::Restore(state) => return self.restore(now, state, out),
        };
        self.admit_client_work(now, ClientWork { client, action }, out);
    }

    /// Runs a client's request now, or queues it if it must wait.
    pub(super) fn admit_client_work(&mut self, now: Now, work: ClientWork, out: &mut Vec<Output>) {
        if let Some(waiting) = self.serving.paused_work() {
            return waiting.push(work);
        }
        match self.connections.check_barrier(work) {
            Barrier::Passed(work) => self.admit(now, Work::Client(work), out),
            Barrier::Needed(client) => self.send_barrier(now, &client, out),
            Barrier::Pending => {}
        }
    }

    /// Runs work now, or adds it to the leader's backlog.
    pub(super) fn admit(&mut self, now: Now, work: Work, out: &mut Vec<Output>) {
        let (is_congested, shared) = (self.is_congested(), &self.shared);
        let leading = self.leading.as_mut().filter(|it| it.must_queue(&work, is_congested, shared));
        let Some(leading) = leading else { return self.run(now, work, out) };
        if let Some(session) = work.resumed_session() {
            // The handshake proves that the client is alive, so count it as a heartbeat right away.
            leading.tracker.touch(session, None, now.mono_ms);
        }
        if let Err(link) = leading.backlog.push(work) {
            self.disconnect_flooding_learner(now, link, out);
        }
    }

    fn run(&mut self, now: Now, work: Work, out: &mut Vec<Output>) {
        match work {
            Work::Client(ClientWork { client, action }) => match action {
                Action::CreateSession { timeout_ms } => {
                    self.create_session(now, client, timeout_ms, out)
                }
                Action::ResumeSession(resume) => self.on_resume(now, client, resume, out),
                Action::Disconnect => self.on_disconnected(&client),
                Action::Write { .. } | Action::Sync { .. } | Action::Decided { .. }
                    if !self.accepts_request(&client) => {}
                Action::Write { xid, request } => self.on_write(now, client, xid, request, out),
                Action::Sync { xid, body } => self.on_sync(now, client, xid, &body, out),
                Action::Decided { xid, answer } => self.decide(now, client, xid, answer),
            },
            Work::Forwarded(forwarded) => {
                if !self.drops_late_write(now, &forwarded, out) {
                    self.on_zab(now, oxkeeper_zab::Input::Request(forwarded), out);
                }
            }
            Work::Revalidate { link, packet, session: _ } => {
                self.on_zab(now, FromLearner(link, packet), out)
            }
            Work::Throttled { link, session, cxid } => {
                self.fail_throttled(now, link, session, cxid, out)
            }
            Work::Expire(session) => {
                // Skip the expiry if the client's own closeSession has run in the meantime.
                if self.tracker().is_some_and(|tracker| tracker.is_expiring(session)) {
                    self.propose_close(now, session, 0, out);
                }
            }
        }
    }

    /// Whether this is a leader or standalone server that takes no further request for now.
    pub fn is_congested(&self) -> bool {
        let Some(leading) = &self.leading else { return false };
        (self.queues_are_full() || leading.waits_for_close()) && self.proposes()
    }

    /// Whether proposals must wait until earlier ones are committed, or a burst has passed.
    pub(super) fn queues_are_full(&self) -> bool {
        self.leading.as_ref().is_some_and(|leading| {
            self.sequencer.is_full()
                || leading.bursts.is_full()
                || self.guarding.delays_proposals(self.sequencer.uncommitted_bytes())
        })
    }

    /// Runs the work in the backlog, oldest first, until the server is congested again.
    pub(super) fn release_backlog(&mut self, now: Now, out: &mut Vec<Output>) {
        let Some(leading) = &mut self.leading else { return };
        if let Some(zab) = self.sequencer.zab() {
            leading.bursts.update(zab, &self.shared.guard, now.mono_ms);
        }
        leading.backlog.is_stalled = false;
        self.propose_repeated_deletes(now, out);
        while !self.is_congested()
            && let Some(leading) = &mut self.leading
            && let Some(work) = leading.next_work(&self.shared, self.sequencer.zab())
        {
            self.run(now, work, out);
        }
    }

    /// Runs the postponed closeSession requests that the limits on concurrent closes now allow.
    pub(super) fn release_parked_closes(&mut self, now: Now, out: &mut Vec<Output>) {
        while let (is_congested, Some(leading)) = (self.is_congested(), &mut self.leading)
            && let Some(work) = leading.next_parked_work(is_congested, &self.shared)
        {
            self.run(now, work, out);
        }
    }

    fn disconnect_flooding_learner(&mut self, now: Now, link: LinkId, out: &mut Vec<Output>) {
        let Some(learner) = self.zab().and_then(|zab| zab.learner(link)) else { return };
        let got =
            format!("request ({} bytes of requests are already waiting)", self.backlog_bytes());
        let error = Misbehaved::Unexpected { phase: "congested", got };
        let reason = CloseReason::Misbehaved { server: Some(learner.server), error };
        if let Some(zab) = self.sequencer.zab() {
            self.role_events.learner_lost(now, zab, link, Some(&reason));
        }
        out.push(Output::Port(PortRequest::CloseLearner { link, reason }));
        self.zab_input(now, oxkeeper_zab::Input::LearnerClosed(link), out);
    }
}
