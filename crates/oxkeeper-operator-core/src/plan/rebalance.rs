//! Spreads the clients once after members have restarted, if the spec asks for that.

use super::Step;
use super::view::View;
use crate::model::{Action, Pod, Seconds};

/// How long all members must have been ready. Until then, clients may have cached an old address.
const SETTLING_TIME: Seconds = 60;

/// Returns the step that is due when nothing else remains to be done.
pub fn after_restarts(view: &View<'_>) -> Option<Step> {
    let ready_since = view.member_pods().filter_map(|pod| pod.ready_since).max()?;
    let is_due = view.goal.rebalance_clients
        && view.members().len() > 1
        && view.record.rebalanced_for < Some(ready_since)
        && ready_since + SETTLING_TIME <= view.now
        && view.wait_for(view.members()).is_none()
        && !view.member_pods().any(Pod::may_be_apache);
    let action = Action::Rebalance { pod: view.leader?.ordinal, ready_since };
    is_due.then(|| Step::act(action, "RebalancingClients", "Spreading the clients evenly."))
}
