//! Watch events, and the states of a session.

pub use oxkeeper_proto::client::EventKind;

/// A notification about the session or about a watched znode. See
/// [`Client::events`](crate::Client::events).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The session has entered this state.
    State(State),
    /// The SASL login has succeeded. This follows the state event of each new connection.
    LoggedIn,
    /// A watch has fired.
    Changed {
        /// The kind of change.
        kind: EventKind,
        /// The path of the znode, relative to the chroot.
        path: String,
        /// The zxid of the change. It is -1 if the change happened while the client was
        /// disconnected, or if the server is older than 3.9.
        zxid: i64,
    },
}

/// The state of a session. See [Sessions](crate#sessions).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The client has no connection and is trying the servers. This is also the initial state. An
    /// existing session may have expired without the client knowing.
    Connecting,
    /// The client is connected to a standalone server, or to a server that has a quorum.
    Connected,
    /// The client is connected to a server without a quorum. Writes fail, and reads may be stale.
    /// The client moves to a server with a quorum when it finds one. This state needs
    /// [`Settings::read_only`](crate::Settings::read_only).
    ConnectedReadOnly,
    /// Authentication has failed. This state is final.
    AuthFailed,
    /// The servers have expired the session and deleted its ephemeral znodes. This state is final.
    Expired,
    /// [`Client::close`](crate::Client::close) was called. This state is final.
    Closed,
}

impl State {
    /// Returns whether the client has a connection, even a read-only one.
    pub fn is_connected(self) -> bool {
        matches!(self, State::Connected | State::ConnectedReadOnly)
    }

    /// Returns whether the client has stopped for good, so that every request fails.
    pub fn is_final(self) -> bool {
        matches!(self, State::AuthFailed | State::Expired | State::Closed)
    }
}
