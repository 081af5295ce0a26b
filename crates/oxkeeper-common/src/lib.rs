//! Small parts that many of Oxkeeper's crates share. This crate depends on none of them.
//!
//! | module | job |
//! |---|---|
//! | [`bounded`] | limits how much of a file is read |
//! | [`text`] | decodes text files |
//! | [`files`] | replaces files atomically |
//! | [`escape`] | makes untrusted text safe to print |
//!
//! It is published because `oxkeeper-client` needs it. It is internal to Oxkeeper, and its API may
//! change in any release.

pub mod bounded;
mod error;
pub mod escape;
pub mod files;
mod quoting;
#[cfg(feature = "tasks")]
mod tasks;
pub mod text;

pub use error::{Error, ErrorKind};
pub use quoting::{quote, quote_literal, shell_word};
#[cfg(feature = "tasks")]
pub use tasks::join_all;

/// The sentence that every tool adds to the error BadArguments, which is also the guard's refusal.
pub const GUARD_HINT: &str = "`oxkeeper status` shows whether the server is out of memory or disk space, or has lost its log.";

/// Returns this machine's Unix time in milliseconds, or 0 if its clock is before 1970.
pub fn now_ms() -> i64 {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64
}
