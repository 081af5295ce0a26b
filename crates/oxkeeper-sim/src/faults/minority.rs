//! Runs whose faults strike only a minority of the servers.
//!
//! Such a run has as many faults as any other. Its majority stays healthy for longer than the time
//! limits of the rules `Liveness` and `Answered`, so that these rules can fire during the faults.

use crate::faults::{DiskFault, Fault, NetworkFault, ProcessFault, Strike, Target, schedule};
use crate::features::Feature;
use crate::plan::{Plan, Wishes};
use crate::rng::Rng;

/// Selects an RNG stream of its own.
const STREAM: u64 = 0x6d69_6e6f_7269_7479;
/// One in this many of the runs that can spare a server confines its faults.
const ONE_IN: u64 = 3;
/// The faults of such a run last at least this many times `initLimit` and `syncLimit` together.
const LENGTH: u64 = 5;

/// Decides whether a plan whose faults are not drawn yet confines them, and to which servers.
pub fn adjust_plan(seed: u64, wishes: &Wishes, plan: &mut Plan) {
    let mut rng = Rng::new(seed ^ STREAM);
    let is_drawn = rng.one_in(ONE_IN) && !wishes.no_grey_faults && !wishes.no_other_features;
    let loses_majority = plan.features.has(Feature::Recover) || plan.shape.growth.is_some();
    if !(is_drawn || wishes.minority) || loses_majority {
        return;
    }
    let mut candidates: Vec<_> = (0..plan.servers()).collect();
    while !candidates.is_empty() {
        plan.minority.push(candidates.swap_remove(rng.below(candidates.len() as u64) as usize));
        if !plan.ensemble.is_quorum(|id| !plan.minority.contains(&(id as usize - 1))) {
            plan.minority.pop();
        }
    }
    if !plan.minority.is_empty() {
        let least_us = LENGTH * (plan.init_limit_us() + plan.sync_limit_us());
        let more_us = least_us.saturating_sub(plan.faults_end);
        plan.faults_end += more_us;
        plan.work_end += more_us;
    }
}

/// Replaces each fault that could strike the majority with one that strikes the minority. In half
/// of the runs, a server of the minority also becomes the leader, and is then gone for long.
pub fn confine_strikes(seed: u64, plan: &mut Plan) {
    let mut rng = Rng::new(!seed ^ STREAM);
    for number in 0..plan.strikes.len() {
        let Strike { at, fault } = plan.strikes[number];
        if 0 < at && !may_stay(plan, fault) {
            plan.strikes[number].fault = draw(&mut rng, plan);
        } else if matches!(fault, Fault::Backup(_)) {
            // A restore interrupts the whole ensemble, so backups and restores come early.
            plan.strikes[number].at = at.min(2_000_000 + at / 4);
        }
    }
    if rng.one_in(2) {
        let (server, at) = (rng.pick(&plan.minority), 2_000_000 + rng.below(plan.faults_end / 8));
        let us = plan.service_within_us() + rng.below(plan.init_limit_us());
        let absence = rng.pick(&[
            Fault::Process(ProcessFault::Freeze { server, us, stands: false }),
            Fault::Network(NetworkFault::Isolate { server, us, clients: false }),
        ]);
        let transfer = Fault::Process(ProcessFault::Handover { to: Some(server) });
        plan.strikes.push(Strike { at: at - rng.below(1_000_000), fault: transfer });
        plan.strikes.push(Strike { at, fault: absence });
    }
    plan.strikes.sort_by_key(|strike| strike.at);
}

/// Whether a fault leaves the majority healthy, or a feature of the run depends on it.
fn may_stay(plan: &Plan, fault: Fault) -> bool {
    match (fault, fault.target()) {
        (Fault::Backup(_) | Fault::Process(ProcessFault::RollingRestart { .. }), _) => true,
        (Fault::Disk(_), Target::Undecided) | (_, Target::Ensemble) => false,
        (_, Target::Server(server)) => plan.minority.contains(&server),
        (_, Target::Undecided) => true,
    }
}

/// Draws a fault of a server of the minority.
fn draw(rng: &mut Rng, plan: &Plan) -> Fault {
    loop {
        let fault = match rng.one_in(4) {
            true => Fault::Disk(DiskFault::draw_special(rng, plan)),
            false => schedule::fault(rng, plan),
        };
        if matches!(fault.target(), Target::Server(server) if plan.minority.contains(&server)) {
            return fault;
        }
    }
}
