//! The feature `flow`: notifications are shared and sent in tiny parts, and a few writes make a
//! client heavy. The other checks then show that no event or reply is lost, late or out of order.

use oxkeeper_replica::flow::pause::{Limit, Pause};
use oxkeeper_replica::replica::slow_readers;
use oxkeeper_replica::{Client, FlowLimits};
use oxkeeper_state::serve::work;

use crate::rng::Rng;
use crate::violation::{Rule, Violation};
use crate::world::World;

/// Selects an RNG stream of its own, so that the other draws of a seed stay as they are.
pub const STREAM: u64 = 0x666c_6f77;

/// Lowers the limits so that ordinary requests reach them.
pub fn lower_limits(seed: u64, limits: &mut FlowLimits) {
    let mut rng = Rng::new(!seed ^ STREAM);
    limits.notification_part_bytes = rng.pick(&[33, 50, 100, 400]);
    limits.fair_work = rng.pick(&[1, 2, 10]);
    limits.unreserved_bytes = rng.pick(&[0, 150, 1_000]);
}

impl World<'_> {
    /// Checks a server after a connection's task has submitted this many `requests`.
    pub fn check_flow(
        &mut self,
        server: usize,
        client: &Client,
        requests: usize,
        pause: Option<Pause>,
    ) -> Result<(), Violation> {
        let Some(process) = &self.servers[server].process else { return Ok(()) };
        let broken = |text| Err(Rule::Bounds.broken(format!("s{} {text}", server + 1)));
        if let Some(limit) = process.shared.fair_limit(self.clocks(server).mono_ms)
            && limit < requests.saturating_sub(1) * work::REQUEST
        {
            return broken(format!("takes {requests} requests under a limit of {limit} units"));
        }
        if pause.and_then(Pause::limit) == Some(Limit::Fairness) {
            self.summary.count_event("pipeline filled the fair window");
        }
        if client.has_backlog() {
            self.summary.count_event("output taken in parts");
        }
        // A read in progress holds notifications back.
        let may_need_blocks = |it: &Client| it.has_backlog() || it.queued() > 0;
        let bytes = slow_readers::shared_memory(&process.shared);
        if bytes > 0 && !process.clients.values().any(|it| may_need_blocks(&it.client)) {
            return broken(format!("keeps {bytes} bytes of notifications that all have read"));
        }
        let bytes = process.shared.output_budget.charged();
        let may_reserve = |it: &Client| it.has_large_output() || it.queued() > 0;
        if bytes > 0 && !process.clients.values().any(|it| may_reserve(&it.client)) {
            return broken(format!("reserves {bytes} bytes for replies that no client awaits"));
        }
        Ok(())
    }
}
