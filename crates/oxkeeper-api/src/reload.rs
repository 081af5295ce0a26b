//! The messages between `oxkeeper reload` or `oxkeeper save` and a server on the same host.
//!
//! The server listens on a Unix socket in Linux's abstract namespace. Such a socket needs no
//! writable directory, and leaves no file behind. The command sends a [`Request`] and receives an
//! [`Answer`], each as one line of JSON. See `docs/spec/operations.md` 9.2.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The beginning of a socket's name, with the version of this protocol.
const SOCKET_PREFIX: &str = "oxkeeper/reload/v1/";

/// Returns the name of the socket of the process `pid`. The number `random` keeps other users from
/// taking that name first.
pub fn socket_name(pid: u32, random: u64) -> String {
    format!("{SOCKET_PREFIX}{pid}/{random:016x}")
}

/// Returns the process id in a name that [`socket_name`] has made. Any user can create such a name,
/// so only the peer credentials of a connection prove the id.
pub fn pid_in_socket_name(name: &str) -> Option<u32> {
    name.strip_prefix(SOCKET_PREFIX)?.split_once('/')?.0.parse().ok()
}

/// Asks the server to read its files again. It cannot name a file or carry a setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Request {
    /// If true, the server only reopens its audit file.
    pub audit_only: bool,
    /// If true, the server reloads nothing, and saves its data. Release 0.5.0 refuses this key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub save: bool,
}

/// The outcome of a reload, or the reason why no setting has changed.
pub type Answer = Result<Outcome, String>;

/// The effects of a reload. Its lists name settings, and never hold their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Outcome {
    /// The process id of the server.
    pub pid: u32,
    /// The settings that this reload has changed.
    pub applied: BTreeSet<String>,
    /// The outputs that the server opens again: `audit log` and `backup store`.
    pub reopened: Vec<String>,
    /// The settings that have changed since the start, and apply only after a restart.
    pub needs_restart: BTreeSet<String>,
    /// The warnings about the configuration that the server did not have at its start.
    pub warnings: Vec<String>,
    /// The number of client connections that were closed because they have lost an identity.
    pub closed_connections: usize,
    /// The path of the snapshot that the server has written for [`Request::save`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
}
