//! Serves `oxsu`: authenticates the super user, and answers one diagnostic query.
//!
//! The exchange opens no session. It therefore writes nothing to the transaction log, and does not
//! wait behind the writes of an overloaded ensemble. Source: `docs/spec/operations.md` 2.4.

use oxkeeper_proto::client::{AuthRequest, Id, ReplyHeader, RequestHeader};
use oxkeeper_proto::diagnostics::OP_QUERY;
use oxkeeper_proto::jute::put_buffer;
use oxkeeper_proto::{Decode, Encode, ErrorCode, OpCode, Reader};
use oxkeeper_replica::{Client, Login, control};
use oxkeeper_state::auth::{authenticate, ip_identity};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, sink};

use super::close_reason::CloseReason;
use super::port::ClientPort;
use crate::auth::identities::Exchange;
use crate::base::logging::connection_line;

/// Maximum number of requests in one exchange. It bounds the identities that a caller can collect.
const MAX_REQUESTS: usize = 16;
/// Maximum size of a request, in bytes. A large Kerberos ticket fits.
const MAX_REQUEST_BYTES: usize = 64 << 10;

/// The body of a reply, or its error.
type Outcome = Result<Vec<u8>, ErrorCode>;

/// Answers requests until the query or the first error. Returns the reply to that last request,
/// which the caller sends before it closes the connection. The caller bounds the time until the
/// query, and the query bounds its own.
pub(super) async fn serve(
    port: &ClientPort,
    client: &Client,
    mut input: impl AsyncRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
) -> Result<Vec<u8>, CloseReason> {
    let mut caller =
        Caller { port, client, ids: client.identities().to_vec(), login: Exchange::default() };
    let mut discarded = sink();
    for _ in 0..MAX_REQUESTS {
        let frame = read_frame(&mut input).await?;
        let mut reader = Reader::new(&frame);
        let RequestHeader { xid, op } = RequestHeader::decode(&mut reader).map_err(|error| {
            CloseReason::Refused(format!("an oxsu request is malformed: {error}"))
        })?;
        let outcome = match OpCode::from_code(op) {
            Some(OpCode::Auth) => caller.add_auth(reader.rest()),
            Some(OpCode::Sasl) => caller.log_in(reader.rest()).await,
            _ if op == OP_QUERY => tokio::select! {
                biased;
                outcome = caller.query(reader.rest()) => outcome,
                // A query that has to wait is cancelled when its client goes away.
                _ = copy(&mut input, &mut discarded) => return Err(CloseReason::ClosedByClient),
            },
            _ => Err(ErrorCode::Unimplemented),
        };
        if op == OP_QUERY || outcome.is_err() {
            return Ok(reply(xid, outcome));
        }
        output.write_all(&reply(xid, outcome)).await?;
        output.flush().await?;
    }
    Err(CloseReason::Refused(format!("the client sent {MAX_REQUESTS} oxsu requests, but no query")))
}

async fn read_frame(input: &mut (impl AsyncRead + Unpin)) -> Result<Vec<u8>, CloseReason> {
    let len = input.read_u32().await? as usize;
    if len > MAX_REQUEST_BYTES {
        return Err(CloseReason::Refused(format!(
            "an oxsu request has {len} bytes, but the limit is {MAX_REQUEST_BYTES}"
        )));
    }
    let mut frame = vec![0; len];
    input.read_exact(&mut frame).await?;
    Ok(frame)
}

fn reply(xid: i32, outcome: Outcome) -> Vec<u8> {
    let err = outcome.as_ref().err().map_or(0, |error| error.code());
    let mut header = Vec::new();
    ReplyHeader { xid, zxid: 0, err }.encode(&mut header);
    // The body can have many megabytes, so it is extended in place instead of being copied.
    let mut frame = outcome.unwrap_or_default();
    let len = (header.len() + frame.len()) as u32;
    frame.splice(..0, len.to_be_bytes().into_iter().chain(header));
    frame
}

/// The client of an exchange, with the identities that it has proved so far.
struct Caller<'a> {
    port: &'a ClientPort,
    client: &'a Client,
    ids: Vec<Id>,
    login: Exchange,
}

impl Caller<'_> {
    fn add_auth(&mut self, body: &[u8]) -> Outcome {
        let AuthRequest { scheme, auth, .. } =
            AuthRequest::from_bytes(body).map_err(|_| ErrorCode::MarshallingError)?;
        // Only the TLS handshake grants an x509 identity.
        if scheme.as_deref() != Some("x509") {
            let address = ip_identity(self.client.peer.ip());
            let ids =
                authenticate(&self.port.shared.logins.read(), scheme.as_deref(), auth, &address);
            self.ids.extend(ids.map_err(|_| ErrorCode::AuthFailed)?);
        }
        Ok(Vec::new())
    }

    async fn log_in(&mut self, body: &[u8]) -> Outcome {
        let token = Reader::new(body).buffer().ok().flatten().ok_or(ErrorCode::MarshallingError)?;
        if !self.port.shared.settings.auth.sasl_logins {
            return Err(ErrorCode::AuthFailed);
        }
        let step = self.login.step(&self.port.identities, token.to_vec()).await;
        let login = step.unwrap_or_else(|error| {
            tracing::warn!("Client /{} failed to SASL authenticate: {error}", self.client.peer);
            Login::Failed
        });
        let token = match login {
            Login::Continues(token) => Some(token),
            Login::Done { token, ids } => {
                self.ids.extend(ids);
                token
            }
            Login::Failed => return Err(ErrorCode::AuthFailed),
        };
        let mut body = Vec::new();
        put_buffer(&mut body, token.as_deref());
        Ok(body)
    }

    /// Returns the error for a caller that does not count as the super user.
    fn check_super_user(&self) -> Result<(), ErrorCode> {
        // This is not an ACL check, so that neither `skipACL` nor an open ACL lifts the whitelist.
        if !self.ids.iter().any(Id::is_super) || self.port.are_withdrawn(&self.ids) {
            return Err(ErrorCode::NoAuth);
        }
        if !self.port.shared.settings.auth.enforcement_met(&self.ids) {
            return Err(ErrorCode::SessionClosedRequireAuth);
        }
        Ok(())
    }

    async fn query(&mut self, body: &[u8]) -> Outcome {
        let super_user = self.check_super_user();
        let malformed = super_user.err().unwrap_or(ErrorCode::MarshallingError);
        let text = String::from(Reader::new(body).string().map_err(|_| malformed)?);
        let caller = control::Caller { address: self.client.peer.ip(), ids: self.ids.clone() };
        let outcome = self.port.query(self.client, text, super_user.map(|()| caller)).await;
        if super_user.is_ok() || outcome.is_ok() {
            let peer = self.client.peer;
            connection_line!("Processing oxsu command from /{peer}");
        }
        outcome
    }
}
