//! The reasons why a client connection ends, and the log lines for them.

use std::io;
use std::net::SocketAddr;

use oxkeeper_proto::SessionId;
use oxkeeper_replica::ended::{CLOSED_BY_CLIENT, Disconnect};

use crate::base::logging::connection_line;

/// Maximum length of a reason that is kept for `ended_sessions`, in characters.
const MAX_CLAUSE_CHARS: usize = 200;

/// Why a client connection ended.
#[derive(Debug, thiserror::Error)]
pub enum CloseReason {
    /// The client closed its socket without closing its session.
    #[error("the client closed the connection")]
    ClosedByClient,
    /// The server chose to close the connection.
    #[error("the server closed the connection")]
    ClosedByServer,
    /// The connection carried a four-letter command, which has been answered.
    #[error("the four-letter command was answered")]
    CommandAnswered,
    /// The client did not ask for a session in time.
    #[error("the client did not request a session in time (nio.sessionlessCnxnTimeout)")]
    NoSession,
    /// The client began a TLS handshake on a plaintext port.
    #[error(
        "the client started a TLS handshake on a plaintext port. Connect it to secureClientPort, \
         or turn TLS off in the client"
    )]
    SpeaksTls,
    /// The client did not read its last replies after the server had decided to close.
    #[error("the client did not read its last replies in time")]
    DoesNotRead,
    /// The client's unread replies hold memory that other clients need.
    #[error(
        "the client does not read its replies in time, and the unsent output of all clients has \
         reached the limit of {limit} bytes"
    )]
    OutputBudget {
        /// The budget of all clients, in bytes.
        limit: usize,
    },
    /// The client's output cannot be parked, or keeps that of other clients from being parked.
    #[error("the client does not read its replies, and the memory for unread replies is used up")]
    UnreadReplies,
    /// The client's large request holds memory that other clients wait for.
    #[error(
        "the client sends a large request or reads its reply too slowly, and other clients wait \
         for the memory of that request"
    )]
    StalledRequest,
    /// The client's certificate or one of its requests was refused. The text is only shown to
    /// operators.
    #[error("{0}")]
    Refused(String),
    /// A request was above `jute.maxbuffer`, which has been logged already.
    #[error("{0}")]
    Oversized(String),
    /// The socket or the TLS handshake failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl CloseReason {
    /// Returns the reason as `ended_sessions` shows it if the connection's session expires.
    pub fn to_disconnect(&self) -> Disconnect {
        let text = match self {
            CloseReason::ClosedByServer | CloseReason::CommandAnswered => {
                return Disconnect::ByServer;
            }
            CloseReason::ClosedByClient => {
                return Disconnect::Because(CLOSED_BY_CLIENT.into());
            }
            CloseReason::Io(error) => format!("the connection failed ({})", error.kind()),
            other => other.to_string(),
        };
        // Some texts go on with advice, and some quote the client.
        let clause = text.split(". ").next().unwrap_or_default();
        Disconnect::Because(clause.chars().take(MAX_CLAUSE_CHARS).collect::<String>().into())
    }

    /// Logs the end of a connection.
    ///
    /// "Unable to read additional data" is Apache ZooKeeper's line, which log alerts match. The
    /// Kubernetes tutorial and its end-to-end test depend on "Closed socket connection".
    pub fn log(&self, peer: SocketAddr, session: SessionId) {
        match self {
            // Load balancers and probes connect and leave all the time.
            CloseReason::ClosedByClient if session == 0 => {}
            CloseReason::ClosedByClient => tracing::info!(
                "Unable to read additional data from client, it probably closed the socket: \
                 address = /{peer}, session = {session:#x}"
            ),
            CloseReason::CommandAnswered
            | CloseReason::ClosedByServer
            | CloseReason::Oversized(_) => {}
            _ => tracing::warn!(
                "Closing the connection of client /{peer} (session {session:#x}): {self}"
            ),
        }
        match session {
            0 => connection_line!(
                "Closed socket connection for client /{peer} (no session established for client)"
            ),
            _ => connection_line!(
                "Closed socket connection for client /{peer} which had sessionid {session:#x}"
            ),
        }
    }
}
