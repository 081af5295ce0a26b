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
//! | `door`, `stream` | connections in and out, in the open or over TLS |
//! | `security`, `identities`, `peer_access` | keys and their files, who clients are, who members are |
//! | `patience` | logins that must wait for others |
//! | `election_links`, `quorum_links`, `outbox`, `peers` | the other servers |
//! | `member_files`, `client_listeners` | what follows when the members change |
//! | `driver`, [`mailbox`] | the replica task, and what wakes it |
//! | `disk` | the log thread, snapshots, old proposals |

mod audit;
mod client_listeners;
mod client_port;
mod clock;
pub mod control_group;
mod crowd;
mod descriptors;
mod disk;
mod door;
mod driver;
mod election_links;
mod http;
mod identities;
mod listen;
mod logging;
pub mod mailbox;
mod member_files;
pub mod metrics;
mod outbox;
mod patience;
mod peer_access;
mod peers;
pub mod port_owner;
mod quorum_links;
mod recorder;
mod security;
mod server;
mod signals;
mod stream;
pub mod termination;
mod view;
mod voters_file;
mod words;
mod writers;

pub use oxkeeper_config as config;
pub use oxkeeper_config::{LogFormat, catalog, properties};
pub use security::check as check_security;
pub use security::host_names::own_certificate_mismatch;
pub use server::main;
pub use words::VERSION;

use oxkeeper_names as names;

/// `user:password` as `DigestAuthenticationProvider.superDigest` and ACLs have it: with the password's hash.
pub fn digest(user_and_password: &str) -> String {
    oxkeeper_state::auth::digest_identity(Default::default(), user_and_password.as_bytes())
        .id
        .into()
}

/// Bytes that nobody can guess, for nonces.
fn secret_bytes() -> [u8; 30] {
    let mut bytes = [0; 30];
    let source = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    source.fill(&mut bytes).expect("the system has randomness");
    bytes
}

/// A random number from the operating system, for thresholds and seeds.
fn random() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0)
}
