//! The server: everything that touches sockets, files, clocks and threads.
//!
//! There are two ways to run it. [`Server::start`] runs a server inside any process and returns a
//! [`Handle`]. [`main`] takes over the whole process, as `oxkeeper server` does. For tests, the
//! crate `oxkeeper-testkit` adds free ports and temporary data.
//!
//! # Layers
//!
//! The folders are layers, listed here from the lowest to the highest. A folder imports only from
//! the rows before its own, and a test enforces that. A lower layer reaches a higher one through a
//! callback or a trait.
//!
//! | folder | job |
//! |---|---|
//! | `base/` | clocks, mailboxes, and the state that ends a server and its threads |
//! | `net/` | listening sockets, TCP and TLS |
//! | `auth/` | keys, certificates and logins of clients and peers |
//! | `quorum/` | connections to the other servers |
//! | `driver/` | the replica task, the disk's threads and the backup |
//! | `client/` | client connections and the audit log |
//! | `monitor/` | four-letter commands, metrics and the AdminServer |
//! | `server/` | assembles one server from all of these |
//! | `process/` | signals, the global logger, resource limits and `exit`; used by [`main`] and [`Sidecar`] |
//!
//! # Failures
//!
//! After a failed write or fsync, or a panic in the replica task or the log thread, the server
//! acknowledges nothing more. It makes no orderly shutdown. Under [`main`] the process exits. An
//! embedded server closes its clients and peers, and its handle reports the [`Failure`].

mod auth;
mod base;
mod client;
mod driver;
mod monitor;
mod net;
mod process;
mod quorum;
mod server;

pub use auth::security::SecurityError;
pub use auth::security::check as check_security;
pub use auth::security::check_outgoing;
pub use auth::security::host_names::own_certificate_mismatch;
pub use base::failure::{Failure, FailureCause, OnFatal};
pub use base::mailbox;
pub use monitor::backup::{backup_health_metrics, backup_metrics};
pub use monitor::four_letter::Mode;
pub use monitor::http::HttpError;
pub use monitor::metrics;
pub use net::listen::{BindError, Purpose};
pub use oxkeeper_config as config;
pub use oxkeeper_config::{LogFormat, catalog, properties};
pub use oxkeeper_host::{control_group, port_owner, termination};
pub use process::{Sidecar, main};
pub use quorum::election_links::ElectionError;
pub use server::{Addresses, Handle, Options, Server, StartError};

/// Turns `user:password` into `user:hash`, the form that ACLs and
/// `DigestAuthenticationProvider.superDigest` use.
pub fn digest(user_and_password: &str) -> String {
    oxkeeper_state::auth::digest_identity(Default::default(), user_and_password.as_bytes())
        .id
        .into()
}
