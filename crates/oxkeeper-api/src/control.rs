//! The requests with which an operator controls one running server, and their answers.
//!
//! Only the super user may send them. Source: `docs/spec/controls.md`.

mod closing;

use std::net::{IpAddr, SocketAddr};

use oxkeeper_proto::{ServerId, SessionId};
use serde::{Deserialize, Serialize};

pub use self::closing::{Closing, ROUND_MS};
use crate::rate::{Rate, RateLimit, Target};

/// A caller puts at most this many sessions into one request, so that it fits an `oxsu` frame.
pub const MAX_SESSIONS: usize = 1000;

/// An operator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Control {
    /// Changes nothing, and returns the fields that every answer has.
    Show,
    /// Lists sessions in [`Answer::found`].
    Find(Sessions),
    /// Disconnects these sessions, and accepts no further connection for them, so that they expire.
    /// A local session ends at once. Fills [`Answer::banned`].
    Ban(Vec<SessionId>),
    /// Makes the leader end these banned sessions without waiting for their timeouts.
    End(Vec<SessionId>),
    /// Sets a rate limit until the server restarts. An unlimited rate lifts it.
    Limit(Target, Rate),
    /// Replaces the limits of `oxkeeper.rateLimits`. Only a reload sends this.
    #[serde(skip)]
    ConfigureLimits(Vec<(Target, Rate)>),
    /// Sets `enforceQuota` until the server restarts.
    EnforceQuota(bool),
    /// Disconnects clients that can resume their sessions on another member.
    Shed {
        /// The maximum number of clients.
        count: usize,
        /// Younger connections are spared, so that one command disconnects a client only once.
        min_age_ms: u64,
    },
    /// Records that the caller deletes znodes in bulk, which it does with ordinary requests.
    Prune {
        /// The znode below which the caller deletes.
        path: String,
        /// The number of deleted znodes, or `None` at the beginning.
        deleted: Option<u64>,
    },
}

/// Selects sessions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Sessions {
    /// The session with this id.
    One(SessionId),
    /// The sessions whose current or last connection has this address, and this port if given.
    From(IpAddr, Option<u16>),
    /// The sessions whose current or last connection has this identity, as `oxkeeper sessions`
    /// shows it.
    Identity(String),
}

/// The state of a server after a [`Control`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Answer {
    /// The server's id.
    pub server: ServerId,
    /// Whether the server is the serving leader, or standalone.
    pub leads: bool,
    /// Whether the server accepts every kind of client.
    pub serves: bool,
    /// The members, and the other servers that follow this one. Any of them may have clients.
    pub peers: Vec<ServerId>,
    /// The number of sessions that are connected to the server.
    pub clients: usize,
    /// The rate limits in effect.
    pub limits: Vec<RateLimit>,
    /// The result of [`Control::Find`].
    pub found: Vec<Found>,
    /// The result of [`Control::Ban`].
    pub banned: Vec<Banned>,
    /// The number of clients that [`Control::Shed`] has disconnected.
    pub shed: usize,
}

/// A live session.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Found {
    /// The session's id.
    pub session: SessionId,
    /// The address of its current or last connection to this server.
    pub address: Option<SocketAddr>,
    /// Whether that connection is open.
    pub is_connected: bool,
    /// The session timeout in ms, or 0 if it is unknown.
    pub timeout_ms: i32,
    /// The number of its ephemeral znodes.
    pub ephemerals: usize,
}

/// One server's knowledge of a banned session.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Banned {
    /// The session's id.
    pub session: SessionId,
    /// Whether the session still exists.
    pub exists: bool,
    /// Whether the session was not banned here before this request.
    pub is_new: bool,
    /// Whether the ban has closed a connection.
    pub was_connected: bool,
    /// Whether the client had closed its last connection to this server itself.
    pub had_left: bool,
    /// Whether the client has tried to reconnect since the previous request.
    pub has_retried: bool,
}
