//! Names the session timeouts that a frozen leader can cost while the ensemble is mixed.
//!
//! A mixed ensemble replaces a silent leader only after `syncLimit`. Meanwhile an Oxkeeper member
//! disconnects a client after half of its timeout at the earliest, and Curator gives up the session
//! one timeout later. Source: `docs/spec/failover.md` 5.

use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_config::ServerConfig;
use oxkeeper_host::units::{exact_duration, plain_count};

use crate::Finding;
use crate::answers::Mode;
use crate::ensemble::{CONNECTIONS, Ensemble, Inspector, SETTINGS};

/// The `syncLimit` of most configurations, in ms.
const USUAL_SYNC_LIMIT_MS: u64 = 10_000;
/// The time for the election and for the pauses between a Java client's attempts, in ms.
const RECONNECT_MS: u64 = 2_000;

/// The `syncLimit` of a member's configuration in ms, or `None` for a standalone server.
pub fn sync_limit_ms(config: &ServerConfig) -> Option<u64> {
    config.quorum.as_ref().map(|quorum| config.tick_ms.saturating_mul(quorum.sync_limit))
}

/// Asks the members for the timeouts of their clients, and for `syncLimit` unless it is `known`.
pub async fn examine(
    inspector: &Arc<Inspector>,
    ensemble: &Ensemble,
    mut known: Option<u64>,
) -> Option<Finding> {
    let servers = &ensemble.servers;
    servers.iter().find(|it| it.mode().is_some_and(|mode| mode != Mode::Standalone))?;
    if known.is_none() {
        let settings = inspector.ask_all(servers, &SETTINGS).await.into_iter().flatten();
        let limits = settings.filter_map(|settings| {
            let number = |name: &str| settings.get(name)?.parse::<u64>().ok();
            number("tickTime")?.checked_mul(number("syncLimit")?)
        });
        known = limits.max();
    }
    let answers = inspector.ask_all(servers, &CONNECTIONS).await;
    let lists: Vec<_> = answers.into_iter().flatten().collect();
    let timeouts = lists.iter().flatten().filter_map(|it| u64::try_from(it.timeout_ms?).ok());
    Some(at_risk(known, timeouts, lists.len() == servers.len()))
}

/// Names the timeouts that are at risk, and counts those among `timeouts_ms`. `is_complete` says
/// that these are the timeouts of all clients.
///
/// The finding is only a note, because even a warning changes the exit code on which a migration
/// script waits.
pub fn at_risk(
    sync_limit_ms: Option<u64>,
    timeouts_ms: impl Iterator<Item = u64>,
    is_complete: bool,
) -> Finding {
    let wait_ms = sync_limit_ms.unwrap_or(USUAL_SYNC_LIMIT_MS);
    let safe_ms = (wait_ms.saturating_add(RECONNECT_MS) / 3 * 2).div_ceil(1000) * 1000;
    let mut counts = BTreeMap::new();
    for ms in timeouts_ms.filter(|ms| (1..safe_ms).contains(ms)) {
        *counts.entry(ms).or_insert(0) += 1;
    }
    let clients: Vec<_> = (counts.into_iter())
        .map(|(ms, count)| format!("{} with {}", plain_count(count, "client"), exact_duration(ms)))
        .collect();
    let mut connected = match clients.is_empty() {
        true if is_complete => " No connected client has such a timeout.".to_owned(),
        true => String::new(),
        false => format!(" Connected now: {}.", clients.join(", ")),
    };
    if !is_complete {
        connected += " Not all members could list their clients (cons).";
    }
    let what = format!(
        "session timeouts below {} are at risk while the ensemble is mixed: if the leader freezes, \
         Curator gives up such a session before syncLimit ({}{}) has passed.{connected} Raise such \
         timeouts, or keep the migration short",
        exact_duration(safe_ms),
        if sync_limit_ms.is_none() { "assumed to be " } else { "" },
        exact_duration(wait_ms),
    );
    Finding::ok("note", what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timeouts_at_risk_follow_sync_limit() {
        let text = |limit| {
            format!("{:?}", at_risk(limit, [4_000, 6_000, 6_000, 8_000, 0].into_iter(), true))
        };
        let usual = text(Some(10_000));
        assert!(usual.contains("below 8s are at risk"), "{usual}");
        assert!(usual.contains("now: 1 client with 4s, 2 clients with 6s."), "{usual}");
        assert!(text(Some(2_500)).contains("No connected client has"));
        let unknown = format!("{:?}", at_risk(None, std::iter::empty(), false));
        assert!(
            unknown.contains("Not all members could list") && !unknown.contains("No connected")
        );
        assert!(text(None).contains("(assumed to be 10s)"));
    }
}
