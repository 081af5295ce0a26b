//! The shell of Oxkeeper, in two dialects.
//!
//! Both dialects share the line splitter (`line`), the table of commands and their parser
//! (`command`), and the code that runs the commands (`run`, `bulk`). A command produces an
//! `answer::Answer` or a `fail::Fail`, which a `Presenter` prints:
//!
//! - [`plain`] is `oxkeeper shell`. It prints text for people, or JSON.
//! - [`zkcli`] prints the same bytes as Apache ZooKeeper's `zkCli.sh`, for scripts that parse them.
//!
//! `docs/spec/operations.md` 5 specifies `zkCli.sh`, and `compat/zkcli` has its recorded output.
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

// `println!` and its relatives panic on a closed pipe.
#![warn(clippy::print_stdout, clippy::print_stderr, clippy::dbg_macro)]

mod answer;
mod bulk;
mod command;
mod confirm;
mod fail;
mod format;
mod line;
mod run;
mod servers;
mod session;
mod shell;

pub mod plain;
pub mod zkcli;

use std::time::Duration;

use oxkeeper_client::Access;

pub use self::format::date;

/// Returns whether `name` is a command of `oxkeeper shell`.
pub fn is_command(name: &str) -> bool {
    command::find(name, Dialect::Plain).is_some()
}

/// Returns whether a command of `oxkeeper shell` fails because it does not know its last word as an
/// option.
pub fn ends_with_unknown_option(words: &[String]) -> bool {
    let [name, .., last] = words else { return false };
    command::find(name, Dialect::Plain).is_some_and(|spec| {
        spec.parse(&words[1..], Dialect::Plain) == Err(command::Misuse::Unknown(last.clone()))
    })
}

/// Which of the two shells it is, where more than the words differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// `oxkeeper shell`.
    Plain,
    /// The imitation of `zkCli.sh`.
    ZkCli,
}

/// Finds servers that have a name of their own: their connect string, and how they are entered.
pub type Book = fn(&str) -> Option<Result<(String, Access), String>>;

/// How sessions are opened.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Connect string, perhaps with a chroot.
    pub server: String,
    /// What people call these servers.
    pub name: Option<String>,
    /// Session timeout that is asked for, and limit of a round through all servers.
    pub timeout: Duration,
    /// Accept a server without a quorum, for reads.
    pub read_only: bool,
    /// Wait for a connection until the timeout instead of failing once every server has refused.
    pub wait: bool,
    /// How long a reply may take; none: as long as the connection lives.
    pub request_timeout: Option<Duration>,
    /// TLS, login, identities.
    pub access: Access,
    /// Other servers by name.
    pub book: Book,
    /// Whether `connect` may take the passwords in `access` along to this connect string.
    pub passwords_may_go_to: fn(&str) -> bool,
    /// What `version` answers.
    pub version: String,
}

impl Settings {
    /// For the servers of a connect string, in the open, without a book.
    pub fn new(server: impl Into<String>) -> Settings {
        Settings {
            server: server.into(),
            name: None,
            timeout: Duration::from_secs(30),
            read_only: false,
            wait: false,
            request_timeout: None,
            access: Access::default(),
            book: |_| None,
            passwords_may_go_to: |_| true,
            version: concat!("oxkeeper ", env!("CARGO_PKG_VERSION")).to_owned(),
        }
    }

    /// For other servers: by a name of the book, or by a connect string. What enters servers of the book is shown to
    /// no others.
    fn turn_to(&mut self, servers: &str) -> Result<(), String> {
        match (self.book)(servers) {
            Some(found) => {
                (self.server, self.access) = found?;
                self.name = Some(servers.to_owned());
            }
            None => {
                servers.clone_into(&mut self.server);
                if self.name.take().is_some() {
                    self.access = Access::default();
                } else if !(self.passwords_may_go_to)(servers) {
                    self.access = self.access.without_credentials();
                }
            }
        }
        Ok(())
    }
}
