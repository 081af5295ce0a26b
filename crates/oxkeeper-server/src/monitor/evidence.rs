//! Remembers a server's recent troubles, so that a single query can show them.
//!
//! One task samples the existing counters each second, so requests do no additional work.
//! Source: `docs/spec/operations.md` 3.8.
//!
//! | module | job |
//! |---|---|
//! | [`window`] | turns a counter into counts for the last minute and the last hour |
//! | [`guard`] | shows the state of the guard |
//! | [`loopback`] | notices an own name that the other members cannot reach |
//! | [`runs`] | remembers the unplanned restarts in a file |
//! | [`settings`] | lists the settings that members should share |
//! | [`znodes`] | reports large child lists and high sequence counters |

pub mod guard;
mod loopback;
pub mod runs;
pub mod settings;
mod window;
mod znodes;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use oxkeeper_api::report;
use oxkeeper_api::report::{Evidence, Recent};
use oxkeeper_proto::{ErrorCode, OpCode};
use oxkeeper_replica::Shared;
use oxkeeper_replica::metrics::Waits;
use parking_lot::Mutex;
use tokio::time::sleep;

use self::window::Window;
use crate::client::port::ClientPort;
use crate::driver::disk::DiskStats;
use crate::driver::task::Event;
use crate::monitor::view::Inspector;
use crate::quorum::election_links::PROBE_INTERVAL;

/// A field of the evidence, and the counter that it is sampled from.
type Source = (fn(&mut Evidence) -> &mut Recent, fn(&Shared) -> u64);

const SOURCES: [Source; 17] = [
    (|it| &mut it.refusals.tls, |it| load(&it.metrics.refused_tls)),
    (|it| &mut it.refusals.authentication, |it| load(&it.metrics.refused_authentication)),
    (|it| &mut it.refusals.newer_zxid, |it| load(&it.metrics.refused_newer_zxid)),
    (
        |it| &mut it.guard.get_or_insert_default().refused_writes,
        |it| load(&it.metrics.guard_refused_writes_total),
    ),
    (
        |it| &mut it.guard.get_or_insert_default().refused_watches,
        |it| load(&it.metrics.guard_refused_watches_total),
    ),
    (
        |it| &mut it.guard.get_or_insert_default().refused_sessions,
        |it| load(&it.metrics.guard_refused_sessions_total),
    ),
    (|it| &mut it.unplanned_rejoins, |it| load(&it.metrics.unplanned_rejoins_total)),
    (|it| &mut it.expired_owners, |it| load(&it.metrics.sessions_expired_with_ephemerals_total)),
    (|it| &mut it.unplanned_elections, |it| load(&it.metrics.unplanned_elections_total)),
    (|it| &mut it.expired_sessions, |it| load(&it.metrics.sessions_expired_total)),
    (|it| &mut it.oversized_requests, |it| load(&it.metrics.oversized_requests_total)),
    (|it| &mut it.refused_connections, refused_connections),
    (|it| &mut it.requests, requests),
    (|it| &mut it.failed_requests, |it| failures(it, |code| !is_unmet_condition(code))),
    (
        |it| &mut it.quota_refusals,
        |it| failures(it, |code| code == ErrorCode::QuotaExceeded.code()),
    ),
    (
        |it| &mut it.throttled_requests,
        |it| failures(it, |code| code == ErrorCode::ThrottledOp.code()),
    ),
    (|it| &mut it.unmet_conditions, |it| failures(it, is_unmet_condition)),
];

/// Whether correct applications provoke this error, as in "create it unless it exists".
fn is_unmet_condition(code: i32) -> bool {
    use ErrorCode::{BadVersion, NoNode, NoWatcher, NodeExists, NotEmpty};
    matches!(
        ErrorCode::from_code(code),
        Some(NoNode | NodeExists | BadVersion | NotEmpty | NoWatcher)
    )
}

fn failures(shared: &Shared, counts: fn(i32) -> bool) -> u64 {
    shared.usage.failures().iter().filter(|(code, _)| counts(*code)).map(|(_, count)| count).sum()
}

fn load(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

fn refused_connections(shared: &Shared) -> u64 {
    load(&shared.metrics.connection_rejected) + load(&shared.metrics.connection_drop_count)
}

fn requests(shared: &Shared) -> u64 {
    let counts = shared.activity.operations();
    counts.filter(|(name, _)| Some(*name) != OpCode::Ping.metric()).map(|(_, count)| count).sum()
}

/// The connections that have ended without a usable session, by reason.
pub fn refusals(shared: &Shared) -> [(&'static str, u64); 4] {
    [
        ("tls", load(&shared.metrics.refused_tls)),
        ("authentication", load(&shared.metrics.refused_authentication)),
        ("newer_zxid", load(&shared.metrics.refused_newer_zxid)),
        ("limit", refused_connections(shared)),
    ]
}

/// The waits of clients, by cause.
pub fn waits<'a>(shared: &'a Shared, disk: &'a DiskStats) -> [(&'static str, &'a Waits); 4] {
    [
        ("disk", &disk.waits),
        ("network", &shared.metrics.network_waits),
        ("rate_limit", &shared.metrics.rate_limit_waits),
        ("guard", &shared.metrics.guard_waits),
    ]
}

/// The recent history of the counters.
#[derive(Default)]
pub struct Windows {
    counters: Mutex<[Window; SOURCES.len()]>,
    /// The count and the time of each cause, in the order of [`waits`].
    waits: Mutex<[[Window; 2]; 4]>,
}

impl Windows {
    /// Adds the growth of each counter since the last call. `now_ms` is monotonic.
    pub fn sample(&self, shared: &Shared, now_ms: u64) {
        // The counters are read under the lock, or an older value could pass for a reset.
        for (window, (_, counter)) in self.counters.lock().iter_mut().zip(SOURCES) {
            window.sample(now_ms, counter(shared));
        }
    }

    /// Fills in the recent counts, up to this moment.
    pub fn fill(&self, shared: &Shared, now_ms: u64, evidence: &mut Evidence) {
        self.sample(shared, now_ms);
        for (window, (field, _)) in self.counters.lock().iter().zip(SOURCES) {
            *field(evidence) = window.read(now_ms);
        }
    }

    /// Samples the waits, and returns the recent ones.
    pub fn sample_waits(&self, shared: &Shared, disk: &DiskStats, now_ms: u64) -> report::Waits {
        let (mut recent, mut windows) = (report::Waits::default(), self.waits.lock());
        let fields =
            [&mut recent.disk, &mut recent.network, &mut recent.rate_limit, &mut recent.guard];
        let causes = windows.iter_mut().zip(waits(shared, disk));
        for (field, ([count, ms], (_, totals))) in fields.into_iter().zip(causes) {
            count.sample(now_ms, totals.count());
            ms.sample(now_ms, totals.ms());
            field.count = count.read(now_ms);
            field.ms = ms.read(now_ms);
        }
        recent
    }
}

/// Gathers the evidence for as long as the server runs.
pub async fn gather(inspector: Arc<Inspector>, port: Arc<ClientPort>) {
    tokio::spawn(loopback::watch(inspector.clone()));
    let mut znodes = znodes::Reporter::default();
    for second in 1..=u64::MAX {
        let now = inspector.now();
        inspector.windows.sample(&port.shared, now.mono_ms);
        inspector.windows.sample_waits(&port.shared, &inspector.disk, now.mono_ms);
        znodes.report(&port.shared, &inspector.events, now);
        for event in port.shared.denials.take(now.mono_ms) {
            let detail = event.subject.as_ref().map(|it| it.sentence()).unwrap_or_default();
            tracing::info!("{} {detail}", event.message);
            inspector.events.record(now, event);
        }
        if inspector.config().quorum.is_some() && second.is_multiple_of(PROBE_INTERVAL.as_secs()) {
            port.mailbox.push(Event::Query(Box::new(|replica, io| {
                let zab = replica.zab().filter(|zab| zab.serving() && !zab.is_transferring());
                if let Some(election) = &io.election {
                    election.probe_voters(zab.and_then(|zab| zab.leader()));
                }
            })));
        }
        sleep(Duration::from_secs(1)).await;
    }
}
