//! Deletes empty containers and expired TTL znodes, on a leader or standalone server.
//!
//! A pass begins `znode.container.checkIntervalMs` after the previous one has ended. It searches
//! one page of znodes at a time, and deletes that page's candidates before it reads the next.
//! Each step does a bounded amount of work ([`MaintenanceLimits`]), and the next step follows a
//! millisecond later at the earliest, so that clients are served in between.
//!
//! Source: `docs/spec/client-protocol.md` 7.4.

use std::collections::VecDeque;

use oxkeeper_proto::{Encode, OpCode, Zxid};
use oxkeeper_state::prepare::ReapSearch;

use super::clients::Requester;
use super::{Mode, Now, Output, Replica};
use crate::shared::MaintenanceLimits;

const NS_PER_MS: u64 = 1_000_000;
const NS_PER_MINUTE: u64 = 60_000 * NS_PER_MS;
/// A step that comes late makes up for the deletions of at most this long. Timers are a few
/// milliseconds late as a rule, but a long stall must not be followed by a burst.
const MAX_CATCH_UP_NS: u64 = 10 * NS_PER_MS;
/// After the deletions of this many full steps, the reaper waits until they are applied. Clients'
/// writes therefore never queue behind more of them, however slow the disks are.
const MAX_STEPS_IN_FLIGHT: usize = 4;

/// The pass that is in progress. The default value is the state between two passes.
#[derive(Debug, Default)]
pub(super) struct Reaper {
    /// The rest of the search, unless it is complete.
    search: Option<ReapSearch>,
    /// Paths that were found and not proposed yet.
    candidates: VecDeque<String>,
    /// Monotonic time from which `znode.container.maxPerMinute` allows the next deletion, in ns.
    allowed_ns: u64,
    /// The number of deletions proposed since all earlier ones were seen to be applied.
    in_flight: usize,
    /// The zxid of the last deletion that was proposed.
    last_zxid: Zxid,
}

impl Reaper {
    fn is_idle(&self) -> bool {
        self.search.is_none() && self.candidates.is_empty()
    }
}

impl Replica {
    /// Runs the next step of the reaper if it is due, and sets the time of the step after it.
    pub(super) fn reap_containers(&mut self, now: Now, out: &mut Vec<Output>) {
        if now.mono_ms < self.next_reap_ms {
            return;
        }
        if self.is_congested() {
            self.next_reap_ms = now.mono_ms + self.shared.settings.tick_ms;
            return;
        }
        let limits = self.shared.settings.maintenance;
        self.find_candidates(now, &limits);
        self.delete_candidates(now, &limits, out);
        self.next_reap_ms = if !self.proposes() {
            // The last zxid of the epoch was used, and the role has ended.
            u64::MAX
        } else if self.reaping.is_idle() {
            self.reaping = Reaper::default();
            now.mono_ms + self.config.reap_interval_ms.max(1)
        } else if self.reaping.candidates.is_empty() {
            now.mono_ms + 1
        } else {
            (self.reaping.allowed_ns / NS_PER_MS).max(now.mono_ms + 1)
        };
    }

    /// Begins a pass if there is none, and searches one page if no candidate is waiting.
    fn find_candidates(&mut self, now: Now, limits: &MaintenanceLimits) {
        let (reaper, state) = (&mut self.reaping, self.shared.state.read());
        if reaper.is_idle() {
            reaper.search = Some(ReapSearch::begin(&state, now.wall_ms, &self.config.prepare));
            reaper.allowed_ns = now.mono_ms * NS_PER_MS;
        }
        if reaper.last_zxid <= state.last_zxid() {
            reaper.in_flight = 0;
        }
        if reaper.candidates.is_empty()
            && let Some(search) = reaper.search
        {
            let page = search.page(&state, limits.reap_search);
            (reaper.candidates, reaper.search) = (page.items.into(), page.next);
        }
    }

    /// Proposes the deletions that the rate allows in the current millisecond.
    fn delete_candidates(&mut self, now: Now, limits: &MaintenanceLimits, out: &mut Vec<Output>) {
        let now_ns = now.mono_ms * NS_PER_MS;
        let spacing_ns = NS_PER_MINUTE.div_ceil(self.config.reap_per_minute.max(1).into());
        let earliest_ns = now_ns.saturating_sub(MAX_CATCH_UP_NS);
        self.reaping.allowed_ns = self.reaping.allowed_ns.max(earliest_ns);
        let window = MAX_STEPS_IN_FLIGHT * limits.reap_deletions;
        for _ in 0..limits.reap_deletions.min(window - self.reaping.in_flight) {
            let too_early = now_ns + NS_PER_MS <= self.reaping.allowed_ns;
            if too_early || !self.proposes() || self.is_congested() {
                return;
            }
            let Some(path) = self.reaping.candidates.pop_front() else { return };
            self.reaping.allowed_ns += spacing_ns;
            let zxid = match &self.mode {
                Mode::Solo(solo) => Some(solo.next_zxid()),
                Mode::Ensemble(zab) => zab.next_zxid(),
            };
            // A znode that has got children or new data meanwhile is refused, and uses no zxid.
            let op = OpCode::DeleteContainer.code();
            if self.propose(now, Requester::SERVER, op, &path.to_bytes(), out).is_ok()
                && let Some(zxid) = zxid
            {
                self.reaping.in_flight += 1;
                self.reaping.last_zxid = zxid;
            }
        }
    }
}
