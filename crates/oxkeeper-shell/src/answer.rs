//! What a command has found or done, before anybody puts it into words.

use oxkeeper_client::{Acl, Event, Id, Stat, WatchKind};
use serde_json::Value;

use crate::command::Parsed;
use crate::fail::{Done, Fail};

/// What a command has found or done. How it is shown also depends on the command's options, such as `-s`.
#[derive(Debug)]
pub enum Answer<'a> {
    /// Data of a znode: none is not the same as empty.
    Data { path: &'a str, data: Option<Vec<u8>>, stat: Stat },
    /// Names of the children, sorted.
    Children { path: &'a str, names: Vec<String>, stat: Stat },
    /// The next paths of a subtree. As text, a command may draw or describe them.
    Paths(Vec<String>),
    /// The stat was asked for.
    Stat { path: &'a str, stat: Stat },
    /// Something was changed, which has this stat now.
    Changed { path: &'a str, stat: Stat },
    /// A znode was made, perhaps by a longer name than was asked for.
    Created { path: String },
    /// Who may do what.
    Acl { path: &'a str, acl: Vec<Acl>, stat: Stat },
    /// For whom the server takes this client.
    Identities(Vec<Id>),
    /// The server knows every earlier write.
    Synced,
    /// The members as text, and shorter: version and connect string.
    Members { text: String, short: Option<(i64, String)>, stat: Stat },
    /// The members after a change.
    Reconfigured { text: String, short: Option<(i64, String)>, stat: Stat },
    /// Paths of this session's ephemeral znodes, sorted.
    Ephemerals(Vec<String>),
    /// So many znodes are below.
    Count(i32),
    /// A watch was removed.
    WatchRemoved { kind: WatchKind, path: &'a str },
    /// Where the limits of a subtree would be.
    QuotaNode(String),
    /// Limits and use of a subtree as the server stores them.
    Quota { path: &'a str, limits: String, used: Option<String> },
    /// There are none.
    NoQuota(&'a str),
    /// Numbered lines.
    History(Vec<(usize, &'a str)>),
    /// Are events shown?
    Watches(bool),
    /// `help` was typed.
    Help,
    /// Something to know that is no failure.
    Remark(String),
    /// One more row of what only the plain shell has: for programs, and for people.
    Row(Value, String),
}

/// Puts answers into words. Results go to stdout, all else to stderr.
pub trait Presenter: Send + Sync {
    /// Shows a result. Fails if nobody reads it, or if part of it is missing.
    fn show(&self, command: &Parsed, answer: Answer<'_>) -> Done;

    /// Tells something beside the result.
    fn note(&self, text: &str);

    /// Tells why a command failed, and gives the exit code.
    fn failed(&self, command: &str, fail: &Fail) -> u8;

    /// Tells what the session tells, at once and before any reply that came behind it.
    fn event(&self, event: &Event);

    /// Selects JSON or text for the next command. `None` selects the shell's default.
    fn select_json(&self, _json: Option<bool>) {}

    /// Whether the current command prints JSON.
    fn is_json(&self) -> bool {
        false
    }

    /// Says what the command is doing. The message appears only if the work takes long.
    fn progress(&self, _message: &str) {}

    /// Removes the progress message, if there is one.
    fn end_progress(&self) {}

    /// Shows events, or not.
    fn switch(&self, on: bool);

    /// Are events shown?
    fn is_on(&self) -> bool;
}
