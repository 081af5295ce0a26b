//! Sends four-letter commands such as `srvr`, for callers with or without a runtime.

use std::io;
use std::time::Duration;

use oxkeeper_api::report;
use oxkeeper_api::report::Report;
use oxkeeper_client::{Access, HostPort};
use tokio::runtime::Builder;
use tokio::time::timeout;

pub use oxkeeper_client::words::{Refusal, ask_any, mode};

/// Asks `word` and returns the whole answer; `limit` bounds everything together. Of several addresses the first counts
/// that takes connections.
pub fn ask(access: &Access, server: &HostPort, word: &str, limit: Duration) -> io::Result<String> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let answer = runtime.block_on(async {
        timeout(limit, ask_any(access, server, word))
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    });
    // A name that is still being resolved holds nobody up.
    runtime.shutdown_background();
    answer
}

/// Returns the report of `server` if it is an Oxkeeper leader with `leaderServes=no`, which answers
/// `srvr` like a server without a quorum.
pub fn leader_without_clients(
    access: &Access,
    server: &HostPort,
    limit: Duration,
) -> Option<Report> {
    Report::read(&ask(access, server, report::COMMAND, limit).ok()?)
        .filter(Report::leads_without_clients)
}
