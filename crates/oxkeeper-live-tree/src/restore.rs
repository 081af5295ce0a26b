//! Makes a live subtree equal to a saved one, with a plan that can be shown before it is applied.
//!
//! 1. [`saved`] keeps the wanted subtree in memory, without most of its data.
//! 2. [`live`] reads the servers, and [`diff`] decides what happens to each znode.
//! 3. [`plan`] orders the writes according to what the servers allow.
//! 4. The caller fills a [`spool`] with the data to write, and [`apply`] carries the plan out.

pub mod apply;
pub mod diff;
pub mod live;
pub mod paths;
pub mod plan;
pub mod problem;
mod recheck;
mod rights;
pub mod saved;
mod send;
pub mod session;
pub mod spool;
pub mod temporary;
#[cfg(test)]
mod tests;
pub mod value;

use std::sync::Arc;

use oxkeeper_client::Client;

use crate::link::Link;

/// News from a running restore, for its user.
#[derive(Debug)]
pub enum Event {
    /// Describes the current work.
    Status(String),
    /// A sentence about a fault after which the restore goes on.
    Warning(String),
    /// The restore was interrupted, and completes the znodes that have temporary ACL entries.
    Completing,
}

/// Receives the events of a restore.
pub type Notify<'a> = &'a (dyn Fn(Event) + Sync);

/// The link of a restore, whose progress messages go to `notify`.
fn link<'a>(client: &'a Client, notify: Notify<'a>) -> Link<'a> {
    let progress = Arc::new(|message: &str| notify(Event::Status(message.to_owned())));
    Link { progress, ..Link::new(client) }
}
