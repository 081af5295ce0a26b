//! The znode and the client that an event is about.

use std::net::SocketAddr;

use oxkeeper_proto::{OpCode, SessionId};

/// A longer path is cut to this many bytes, and ends with `...`.
pub const MAX_PATH_BYTES: usize = 512;

/// The part of an event that only the log and authorized callers may show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// The operation of the client's request.
    pub operation: Option<OpCode>,
    /// The znode's path. A client has chosen it, so it may contain any character.
    pub path: Option<String>,
    /// Whether the request has further paths, of which `path` is only the first.
    pub is_first_path: bool,
    /// The client's address and session.
    pub client: Option<(SocketAddr, SessionId)>,
    /// A sentence that replaces the one made from the other fields. It must be escaped.
    pub text: Option<String>,
}

impl Subject {
    /// Names a znode.
    pub fn znode(path: &[u8]) -> Subject {
        let mut text =
            String::from_utf8_lossy(&path[..path.len().min(MAX_PATH_BYTES)]).into_owned();
        if MAX_PATH_BYTES < path.len() {
            text.push_str("...");
        }
        Subject { path: Some(text), ..Subject::default() }
    }

    /// Adds the address and the session of the client that has sent a request.
    pub fn sent_by(self, client: (SocketAddr, SessionId), operation: Option<OpCode>) -> Subject {
        Subject { operation, client: Some(client), ..self }
    }

    /// Returns one sentence with all that is known. The path is quoted and escaped.
    pub fn sentence(&self) -> String {
        if let Some(text) = &self.text {
            return text.clone();
        }
        let Some((address, session)) = self.client else {
            return format!("The znode is {:?}.", self.path.as_deref().unwrap_or_default());
        };
        let operation = self.operation.map_or("an unknown operation", OpCode::name);
        let path = match &self.path {
            Some(path) if self.is_first_path => format!(", whose first path is {path:?}"),
            Some(path) => format!(" for {path:?}"),
            None => String::new(),
        };
        format!("Client {address} (session {session:#x}) sent {operation}{path}.")
    }
}
