//! The driver of a server: everything that touches sockets, files, clocks and threads.
//!
//! | module | what it does |
//! |---|---|
//! | [`main`] (`server`) | start-up, signals, shutdown |
//! | [`config`] | zoo.cfg and process properties |
//! | `logging`, [`termination`] | log lines, the last word |
//! | `audit` | who changed what |
//! | `client_port`, `words`, `view` | clients, four-letter words |
//! | `crowd` | thousands of clients that come or go at once |
//! | `descriptors` | the reserve of file descriptors for the disk and for peers |
//! | [`control_group`] | the memory limit of a container or a systemd unit |
//! | `recorder` | what clients ask for, kept to be sent again |
//! | `http` | health and metrics |
//! | `listen` | ports to listeners |
//! | `acceptor`, `stream` | connections in and out, in the open or over TLS |
//! | `security`, `identities`, `peer_access` | keys and their files, who clients are, who members are |
//! | `patience` | logins that must wait for others |
//! | `election_links`, `quorum_links`, `outbox`, `peers` | the other servers |
//! | `member_files`, `client_listeners` | what follows when the members change |
//! | `driver`, [`mailbox`] | the replica task, and what wakes it |
//! | `disk` | the log thread, snapshots, old proposals |

mod auth;
mod base;
mod client;
mod driver;
mod monitor;
mod net;
mod process;
mod quorum;
mod server;

pub use auth::security::check as check_security;
pub use auth::security::host_names::own_certificate_mismatch;
pub use base::mailbox;
pub use monitor::metrics;
pub use oxkeeper_config as config;
pub use oxkeeper_config::{LogFormat, VERSION, catalog, properties};
pub use oxkeeper_host::{control_group, port_owner, termination};
pub use server::main;

/// `user:password` as `DigestAuthenticationProvider.superDigest` and ACLs have it: with the password's hash.
pub fn digest(user_and_password: &str) -> String {
    oxkeeper_state::auth::digest_identity(Default::default(), user_and_password.as_bytes())
        .id
        .into()
}
