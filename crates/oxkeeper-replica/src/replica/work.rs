//! Decides whether a request runs now or waits, and runs it.
//!
//! A request can wait in three places: for the next leader ([`super::pause`]), for the barrier of
//! a resumed session ([`super::resumed`]), or for a congested leader ([`super::backlog`]). Each of
//! them keeps all later work of the same connection too, so the order never changes.

use std::sync::Arc;

use oxkeeper_proto::quorum::{PacketKind, Request};
use oxkeeper_proto::{OpCode, SessionId};
use oxkeeper_zab::LinkId;

use super::in_flight::Answer;
use super::{Input, Now, Output, Replica};
use crate::client::Client;

/// Something that the replica has to do and that may have to wait.
#[derive(Debug)]
pub(super) enum Work {
    /// An input from the driver.
    Input(Input),
    /// A write of a local client whose answer is already known.
    Decided { client: Arc<Client>, xid: i32, answer: Answer },
    /// A forwarded write that did not fit into the backlog and fails with `ThrottledOp`.
    Throttled { link: LinkId, session: SessionId, cxid: i32 },
    /// The closeSession of an expired session.
    Expire(SessionId),
}

impl Work {
    /// The connection that the work came from, if it came from a client of this server.
    pub fn client(&self) -> Option<&Arc<Client>> {
        match self {
            Work::Input(
                Input::Connect { client, .. }
                | Input::Request { client, .. }
                | Input::Sync { client, .. }
                | Input::Disconnected(client),
            )
            | Work::Decided { client, .. } => Some(client),
            _ => None,
        }
    }

    /// The link that the work came from, if it came from a learner.
    pub fn link(&self) -> Option<LinkId> {
        match self {
            Work::Input(Input::Zab(oxkeeper_zab::Input::FromLearner(link, _)))
            | Work::Throttled { link, .. } => Some(*link),
            _ => None,
        }
    }

    /// The session that the work ends, if it is a closeSession or an expiry.
    pub fn closed_session(&self) -> Option<SessionId> {
        let (op, session) = match self {
            Work::Expire(session) => return Some(*session),
            Work::Input(Input::Request { client, op, .. }) => (*op, client.session()),
            Work::Input(Input::Zab(oxkeeper_zab::Input::FromLearner(_, packet)))
                if packet.known_kind() == Some(PacketKind::Request) =>
            {
                let request = Request::decode(packet.data.as_deref()?).ok()?;
                (request.op, request.session)
            }
            _ => return None,
        };
        (op == OpCode::CloseSession.code()).then_some(session)
    }
}

impl Replica {
    /// Runs the work now, or queues it if it must wait.
    pub(super) fn admit(&mut self, now: Now, work: Work, out: &mut Vec<Output>) {
        if let Some(work) = self.wait_if_paused(work)
            && let Some(work) = self.wait_for_barrier(now, work, out)
            && let Some(work) = self.wait_if_congested(now, work, out)
        {
            self.run(now, work, out);
        }
    }

    /// Runs work whose turn has come.
    pub(super) fn run(&mut self, now: Now, work: Work, out: &mut Vec<Output>) {
        match work {
            Work::Input(input) => self.on_input(now, input, out),
            Work::Decided { client, xid, answer } => {
                if self.accepts_request(&client) {
                    self.decide(now, client, xid, answer);
                }
            }
            Work::Throttled { link, session, cxid } => {
                self.fail_throttled(now, link, session, cxid, out);
            }
            Work::Expire(session) => {
                // The client's own closeSession may have waited in the backlog before the expiry.
                if self.tracker.is_expiring(session) {
                    self.close_session(now, session, out);
                }
            }
        }
    }
}
