//! Sessions that only this server knows: they cost no transaction, own no ephemerals, and end with the role.
//!
//! With `localSessionsUpgradingEnabled` the first ephemeral makes such a session known to all, under the id
//! that it has. Source: `docs/spec/client-protocol.md` 17.2, `docs/spec/quorum-protocol.md` 13.5.

use std::sync::Arc;

use oxkeeper_proto::quorum::Request;
use oxkeeper_proto::{ErrorCode, SessionId};
use oxkeeper_state::prepare::{SessionCheck, makes_ephemeral};

use super::{Now, Output, Replica};
use crate::client::Client;
use crate::session::{Due, Owner};

/// Who knows a new session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NewSessions {
    /// The whole ensemble.
    #[default]
    Global,
    /// The server that makes it, for ever (`localSessionsEnabled`).
    Local,
    /// The server that makes it, until it creates an ephemeral (`localSessionsUpgradingEnabled`).
    LocalAtFirst,
}

/// What a local session may not do.
pub(super) const NO_EPHEMERALS: SessionCheck =
    SessionCheck { any: Ok(()), ephemeral: Err(ErrorCode::EphemeralOnLocalSession) };

/// Of a session that a learner has and the leader does not know: it may be a local one there.
pub(super) const UNKNOWN: SessionCheck =
    SessionCheck { any: Ok(()), ephemeral: Err(ErrorCode::SessionExpired) };

impl Replica {
    /// Are new sessions local?
    pub(super) fn makes_local_sessions(&self) -> bool {
        self.config.ensemble.new_sessions != NewSessions::Global
    }

    pub(super) fn create_local_session(&mut self, now: Now, client: &Arc<Client>, timeout_ms: i32) {
        let session = self.new_session_id();
        self.local.insert(session, timeout_ms, Some(Owner::Local), now.mono_ms);
        self.establish(now, client, session, timeout_ms);
    }

    /// Could a learner have made this session, so that nobody else knows it?
    pub(super) fn may_be_local_elsewhere(&self, session: SessionId) -> bool {
        let maker = (session >> 56) as u8;
        let me = self.shared.settings.server as u8;
        self.makes_local_sessions() && maker != me && !self.tracker.contains(session)
    }

    /// A request that creates an ephemeral, if the session may have one by becoming global. True: it stays
    /// local, and gets none.
    pub(super) fn refuses_ephemeral(
        &mut self,
        now: Now,
        client: &Client,
        request: Request<'_>,
        out: &mut Vec<Output>,
    ) -> bool {
        if !makes_ephemeral(request.op, request.body) {
            return false;
        }
        if self.config.ensemble.new_sessions == NewSessions::Local {
            return true;
        }
        self.local.remove(request.session);
        self.require_lease(client, client.timeout_ms());
        self.make_global(now, request.session, client.timeout_ms(), out);
        false
    }

    /// Ends a local session at its client's request, unless it has another connection by now.
    pub(super) fn end_local_session(&mut self, session: SessionId, client: &Client) {
        if self.sessions.get(&session).is_none_or(|current| current.id == client.id) {
            self.local.remove(session);
            self.sessions.remove(&session);
        }
    }

    pub(super) fn expire_local_sessions(&mut self, now: Now) {
        let sessions = &self.sessions;
        let heard = |due: Due| sessions.get(&due.session).map(|client| client.heard_ms());
        let budget = self.shared.settings.maintenance.expiry_checks;
        for session in self.local.expired(now.mono_ms, budget, heard, |_| 0) {
            tracing::info!(
                session = format_args!("{session:#x}"),
                "A local session expired, because its client sent nothing within the session \
                 timeout"
            );
            self.local.remove(session);
            if let Some(client) = self.sessions.remove(&session) {
                client.close();
                Self::queue_wake(&mut self.woken, &client);
            }
        }
    }
}
