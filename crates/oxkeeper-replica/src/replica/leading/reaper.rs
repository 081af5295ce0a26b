//! Deletes empty containers and expired TTL znodes, on a leader or standalone server.
//!
//! A pass begins `znode.container.checkIntervalMs` after the previous one has ended. It searches
//! one page of znodes at a time, and deletes that page's candidates before it reads the next.
//! Each step does a bounded amount of work (`MaintenanceLimits`), and the next step follows a
//! millisecond later at the earliest, so that clients are served in between.
//!
//! Source: `docs/spec/client-protocol.md` 7.4.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;
use oxkeeper_state::prepare::ReapSearch;

use crate::replica::{Now, ReplicaConfig};
use crate::shared::Shared;

const NS_PER_MS: u64 = 1_000_000;
const NS_PER_MINUTE: u64 = 60_000 * NS_PER_MS;
/// A late step catches up on at most this much lost time. Timers are usually a few
/// milliseconds late, but a long stall must not be followed by a burst.
const MAX_CATCH_UP_NS: u64 = 10 * NS_PER_MS;
/// The reaper pauses after proposing this many full steps of deletions, until they are applied.
/// This bounds the deletions ahead of a client's write, however slow the disks are.
const MAX_STEPS_IN_FLIGHT: usize = 4;

/// The progress of the current pass. In the default value, no pass is scheduled.
#[derive(Debug, Default)]
pub struct Reaper {
    /// When the next step is due.
    pub next_ms: Option<u64>,
    /// Where the search for znodes to delete continues, or `None` if no search is in progress.
    search: Option<ReapSearch>,
    /// Paths that were found and not proposed yet.
    candidates: VecDeque<String>,
    /// Monotonic time from which `znode.container.maxPerMinute` allows the next deletion, in ns.
    allowed_ns: u64,
    /// The number of deletions proposed since the reaper last found all its deletions applied.
    in_flight: usize,
    /// The zxid of the last deletion that was proposed.
    last_zxid: Zxid,
}

impl Reaper {
    /// Schedules a new pass.
    pub fn starting_at(at_ms: u64) -> Reaper {
        Reaper { next_ms: Some(at_ms), ..Reaper::default() }
    }

    fn is_idle(&self) -> bool {
        self.search.is_none() && self.candidates.is_empty()
    }

    /// Begins a pass if there is none, and searches one page if no candidate is waiting. Returns
    /// the maximum number of deletions in this step.
    pub fn begin_step(&mut self, shared: &Shared, config: &ReplicaConfig, now: Now) -> usize {
        let (state, limits) = (shared.state.read(), &shared.settings.maintenance);
        if self.is_idle() {
            self.search = Some(ReapSearch::begin(&state, now.wall_ms, &config.prepare));
            self.allowed_ns = now.mono_ms * NS_PER_MS;
        }
        if self.last_zxid <= state.last_zxid() {
            self.in_flight = 0;
        }
        if self.candidates.is_empty()
            && let Some(search) = self.search
        {
            let page = search.page(&state, limits.reap_search);
            (self.candidates, self.search) = (page.items.into(), page.next);
        }
        let earliest_ns = (now.mono_ms * NS_PER_MS).saturating_sub(MAX_CATCH_UP_NS);
        self.allowed_ns = self.allowed_ns.max(earliest_ns);
        let window = MAX_STEPS_IN_FLIGHT * limits.reap_deletions;
        limits.reap_deletions.min(window - self.in_flight)
    }

    /// Returns the next path to delete, if the rate allows it in the current millisecond.
    pub fn next_candidate(&mut self, config: &ReplicaConfig, now_ms: u64) -> Option<String> {
        let too_early = (now_ms + 1) * NS_PER_MS <= self.allowed_ns;
        let path = self.candidates.pop_front_if(|_| !too_early)?;
        self.allowed_ns += NS_PER_MINUTE.div_ceil(config.reap_per_minute.max(1).into());
        Some(path)
    }

    /// Records that a deletion was proposed.
    pub fn proposed(&mut self, zxid: Zxid) {
        self.in_flight += 1;
        self.last_zxid = zxid;
    }

    /// Schedules the next step, or the next pass if this one is complete.
    pub fn end_step(&mut self, config: &ReplicaConfig, now_ms: u64) {
        if self.is_idle() {
            *self = Reaper::starting_at(now_ms + config.reap_interval_ms.max(1));
        } else if self.candidates.is_empty() {
            self.next_ms = Some(now_ms + 1);
        } else {
            self.next_ms = Some((self.allowed_ns / NS_PER_MS).max(now_ms + 1));
        }
    }
}
