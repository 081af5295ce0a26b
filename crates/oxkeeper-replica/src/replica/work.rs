//! The requests that may have to wait before the replica runs them. See [`super::dispatch`].

use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::client::Id;
use oxkeeper_proto::quorum::{Packet, PacketKind, RevalidateRequest};
use oxkeeper_proto::{Decode, ErrorCode, OpCode, SessionId};
use oxkeeper_state::Outcome;
use oxkeeper_zab::{Forwarded, LinkId};

use crate::client::Client;

/// A request from a client, from a learner or from the server itself.
#[derive(Debug)]
pub(super) enum Work {
    /// A request from a client of this server.
    Client(ClientWork),
    /// A write or sync that a learner has forwarded.
    Forwarded(Forwarded),
    /// A learner's request to resume a session.
    Revalidate { link: LinkId, session: SessionId, packet: Packet },
    /// A forwarded write that did not fit into the backlog and fails with `ThrottledOp`.
    Throttled { link: LinkId, session: SessionId, cxid: i32 },
    /// The closeSession of an expired session.
    Expire(SessionId),
}

/// A request from a client of this server.
#[derive(Debug)]
pub(super) struct ClientWork {
    pub client: Arc<Client>,
    pub action: Action,
}

/// The kinds of request that a connection passes to the replica.
#[derive(Debug)]
pub(super) enum Action {
    CreateSession { timeout_ms: i32 },
    ResumeSession(Resume),
    Write { xid: i32, request: ClientRequest },
    Sync { xid: i32, body: Bytes },
    Decided { xid: i32, answer: Answer },
    Disconnect,
}

/// A handshake that asks for an existing session.
#[derive(Clone, Copy, Debug)]
pub(super) struct Resume {
    pub session: SessionId,
    pub timeout_ms: i32,
    pub has_valid_password: bool,
}

/// A write as the client sent it, with the connection's identities at that time.
#[derive(Debug)]
pub(super) struct ClientRequest {
    pub op: i32,
    pub body: Bytes,
    pub ids: Arc<Vec<Id>>,
}

impl ClientRequest {
    pub fn closes_session(&self) -> bool {
        self.op == OpCode::CloseSession.code()
    }
}

/// The answer to a write that is decided without a transaction.
#[derive(Clone, Copy, Debug)]
pub(super) enum Answer {
    /// A reply without a body, with this code.
    Code(ErrorCode),
    /// The reply to the closeSession of a local session. The session ends when the reply is sent.
    EndLocalSession,
    /// The guard has refused the write. `operations` is their number if it is a multi.
    Refused { operations: Option<usize> },
}

/// The outcome of [`Answer::Refused`]. A multi fails with its first operation.
pub(super) fn refused_outcome(operations: Option<usize>) -> Outcome {
    let code = ErrorCode::BadArguments.code();
    let Some(count) = operations else { return Outcome::Failed(code) };
    let others = std::iter::repeat(ErrorCode::RuntimeInconsistency.code());
    Outcome::MultiFailed(std::iter::once(code).chain(others).take(count).collect())
}

impl Work {
    /// Decodes a learner's REQUEST or REVALIDATE. Other packets and malformed packets are never
    /// queued, so they are handed back in `Err`.
    pub fn from_learner(link: LinkId, packet: Packet) -> Result<Work, Packet> {
        if packet.known_kind() == Some(PacketKind::Request) {
            let forwarded = Forwarded::decode(link, packet);
            return forwarded.map(Work::Forwarded).map_err(|(packet, _)| packet);
        }
        if packet.known_kind() == Some(PacketKind::Revalidate)
            && let Some(Ok(request)) = packet.data.as_deref().map(RevalidateRequest::from_bytes)
        {
            return Ok(Work::Revalidate { link, session: request.session, packet });
        }
        Err(packet)
    }

    /// The link that the work came from, if it came from a learner.
    pub fn link(&self) -> Option<LinkId> {
        match self {
            Work::Forwarded(forwarded) => Some(forwarded.link),
            Work::Revalidate { link, .. } | Work::Throttled { link, .. } => Some(*link),
            Work::Client(_) | Work::Expire(_) => None,
        }
    }

    /// The session that the work ends, if it is a closeSession or an expiry.
    pub fn closed_session(&self) -> Option<SessionId> {
        match self {
            Work::Expire(session) => Some(*session),
            Work::Client(ClientWork { client, action: Action::Write { request, .. } }) => {
                request.closes_session().then(|| client.session())
            }
            Work::Forwarded(forwarded) => {
                (forwarded.op == OpCode::CloseSession.code()).then_some(forwarded.session)
            }
            Work::Client(_) | Work::Revalidate { .. } | Work::Throttled { .. } => None,
        }
    }

    /// The session that the work resumes, if the password is valid. A learner checks the password
    /// before it sends a REVALIDATE.
    pub fn resumed_session(&self) -> Option<SessionId> {
        match self {
            Work::Client(ClientWork { action: Action::ResumeSession(resume), .. }) => {
                resume.has_valid_password.then_some(resume.session)
            }
            Work::Revalidate { session, .. } => Some(*session),
            Work::Client(_) | Work::Forwarded(_) | Work::Throttled { .. } | Work::Expire(_) => None,
        }
    }
}
