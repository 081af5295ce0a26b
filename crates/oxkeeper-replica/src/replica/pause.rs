//! Leadership passes on, and clients stay connected.
//!
//! The old leader has committed and answered all that it took. What it did not take, the servers where clients
//! are have kept: they send it again, to the next leader, and in front of what has come since. Source:
//! `docs/spec/quorum-protocol.md` 15.8.

use std::sync::Arc;

use oxkeeper_proto::client::Id;
use oxkeeper_proto::ids::session_password;
use oxkeeper_proto::{Decode, ErrorCode, ServerId, SessionId};

use oxkeeper_state::prepare::may_change_members;

use super::in_flight::{Answer, Asked, InFlight, InFlightKind};
use super::resumed::SYNC_ROOT;
use super::work::Work;
use super::{Input, Mode, Now, Output, Replica, Revalidating};
use crate::client::Client;
use crate::session::Owner;

/// Clients wait for the next role.
#[derive(Debug)]
pub(super) struct Pause {
    /// The work of clients that is left for the next role, in the order of each connection.
    waiting: Vec<Work>,
    /// The last role has ended. When they are let go, if no other serves before, in monotonic ms.
    until_ms: Option<u64>,
}

impl Replica {
    /// Gives leadership away, if this server has it.
    pub(super) fn hand_over(&mut self, now: Now, to: Option<ServerId>, out: &mut Vec<Output>) {
        let Mode::Ensemble(zab) = &self.mode else { return };
        if zab.next_zxid().is_some_and(|next| next.counter() == 1) {
            // An epoch without a transaction cannot be handed over; this one changes nothing.
            self.propose_error(now, 0, 0, ErrorCode::Unimplemented, out);
        }
        self.zab_input(now, oxkeeper_zab::Input::Handover(to), out);
    }

    /// A client asks the leader to give leadership to a member (its id; -1: the best). The answer says whether it
    /// tries.
    pub(super) fn on_handover_request(
        &mut self,
        now: Now,
        client: Arc<Client>,
        xid: i32,
        body: &[u8],
        ids: &[Id],
        out: &mut Vec<Output>,
    ) {
        let settings = &self.shared.settings.auth;
        let allowed = may_change_members(&self.shared.state.read(), settings, ids);
        let to = i64::from_bytes(body);
        let code = match self.zab().filter(|zab| zab.serving() && self.leading()) {
            None => ErrorCode::Unimplemented,
            Some(_) if !allowed => ErrorCode::NoAuth,
            Some(zab) => match to {
                Ok(-1) => ErrorCode::Ok,
                Ok(to) if zab.members().is_voter(to) && zab.follows_now(to) => ErrorCode::Ok,
                _ => ErrorCode::BadArguments,
            },
        };
        self.decide(now, client, xid, Answer::Code(code));
        if code == ErrorCode::Ok {
            self.hand_over(now, to.ok().filter(|to| *to != -1), out);
        }
    }

    /// Is it about to give leadership away?
    pub fn gives_way(&self) -> bool {
        self.zab().is_some_and(oxkeeper_zab::Zab::is_transferring)
    }

    /// Clients' requests wait from now on: nothing more is proposed here.
    pub(super) fn pause(&mut self, now: Now) {
        self.unavailable_since_ms = now.mono_ms;
        // The role that was about to resume the clients may be the one that ends now.
        self.resumes = false;
        let pause = self.pause.get_or_insert(Pause { waiting: Vec::new(), until_ms: None });
        pause.until_ms = None;
        pause.waiting.extend(self.backlog.take_local());
        self.next_reap_ms = u64::MAX;
        self.reaping = Default::default();
        self.closes = Default::default();
    }

    /// The same, and the role has ended.
    pub(super) fn pause_between_roles(&mut self, now: Now) {
        self.apply_committed(now);
        self.pause_until(now, now.mono_ms + self.shared.settings.tick_ms);
        // These leave the queues now, so that no transaction of the next role can answer them.
        self.requeue_unanswered(now);
    }

    /// Lets requests wait for the next role, which must serve by `until_ms`.
    pub(super) fn pause_until(&mut self, now: Now, until_ms: u64) {
        self.pause(now);
        self.close_left_connections();
        self.pause.as_mut().expect("the pause began above").until_ms = Some(until_ms);
    }

    /// Puts the requests that the last leader has not committed before those that are waiting.
    pub(super) fn requeue_unanswered(&mut self, now: Now) {
        let unanswered = self.unanswered(now);
        let pause = self.pause.as_mut().expect("requests are queued again only in a pause");
        pause.waiting.splice(..0, unanswered);
    }

    pub(super) fn is_between_roles(&self) -> bool {
        self.pause_timeout_ms().is_some()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    /// Keeps what must wait; gives back the rest.
    pub(super) fn wait_if_paused(&mut self, work: Work) -> Option<Work> {
        match &mut self.pause {
            Some(pause) if work.client().is_some() => {
                pause.waiting.push(work);
                None
            }
            _ => Some(work),
        }
    }

    /// When clients have waited too long.
    pub(super) fn pause_timeout_ms(&self) -> Option<u64> {
        // The next role may have begun in this very moment.
        self.pause.as_ref().filter(|_| !self.resumes).and_then(|pause| pause.until_ms)
    }

    /// Drops all work that waits for the next role or in the backlog, and closes the connections
    /// that wait for a session. The caller closes the others.
    pub(super) fn drop_waiting_work(&mut self) {
        self.resumes = false;
        let paused = self.pause.take().into_iter().flat_map(|pause| pause.waiting);
        for work in paused.chain(self.backlog.take_local()) {
            if let Work::Input(Input::Connect { client, .. }) = work {
                self.close_client(&client);
            }
        }
    }

    /// The next role serves: goes on where the last one stopped.
    pub(super) fn resume(&mut self, now: Now, out: &mut Vec<Output>) {
        if !std::mem::take(&mut self.resumes) {
            return;
        }
        if self.is_behind_master() {
            // An observer master cannot tell which sessions have moved since the transfer.
            return self.close_clients();
        }
        let pause = self.pause.take().expect("only a pause is resumed");
        self.renew_barriers(now, out);
        for work in pause.waiting {
            self.admit(now, work, out);
        }
    }

    /// Takes the requests that the last leader has not answered, in the order of each session.
    fn unanswered(&mut self, now: Now) -> Vec<Work> {
        let mut work = Vec::new();
        for (session, requests) in std::mem::take(&mut self.in_flight) {
            if self.sessions.contains_key(&session) && !self.knows(session) {
                // It was about to be made global.
                let timeout_ms = self.sessions[&session].timeout_ms();
                self.local.insert(session, timeout_ms, Some(Owner::Local), now.mono_ms);
            }
            let here = |request: &InFlight| self.clients.contains_key(&request.client.id);
            work.extend(requests.into_iter().filter(here).map(InFlight::into_work));
        }
        self.syncs.clear();
        work.extend(std::mem::take(&mut self.resumed).into_values().flatten());
        for (session, waiting) in std::mem::take(&mut self.revalidating) {
            let password = Some(session_password(session));
            work.extend(waiting.into_iter().filter_map(|asks| match asks {
                Revalidating::Client { client, timeout_ms } => {
                    Some(Work::Input(Input::Connect { client, session, password, timeout_ms }))
                }
                // Its link or connection is closed.
                Revalidating::Observer(_) | Revalidating::Gone => None,
            }));
        }
        work
    }

    fn knows(&self, session: SessionId) -> bool {
        self.local.contains(session) || self.shared.state.read().session(session).is_some()
    }
}

impl InFlight {
    /// The request as it came in, to be submitted again.
    fn into_work(self) -> Work {
        let InFlight { xid, client, kind } = self;
        Work::Input(match kind {
            InFlightKind::Connect { timeout_ms } => {
                Input::Connect { client, session: 0, password: None, timeout_ms }
            }
            InFlightKind::Write(write) => {
                let Asked { op, body, ids } = write.asked;
                Input::Request { client, xid, op, body, ids }
            }
            // The connection has kept the path for the reply, and the leader ignores it.
            InFlightKind::Sync { .. } => Input::Sync { client, xid, body: SYNC_ROOT },
            InFlightKind::Decided(answer) => return Work::Decided { client, xid, answer },
        })
    }
}
