//! The settings, the bystanders and the schedule of a run with grey faults.

use crate::faults::{Fault, ProcessFault, Strike};
use crate::features::Feature;
use crate::grey::faults::{GreyFault, SLOW_BEFORE_PAUSE_TICKS};
use crate::plan::{Plan, SYNC_LIMIT};
use crate::rng::Rng;

/// Selects an RNG stream of its own.
const STREAM: u64 = 0x6772_6579_5f70_6c6e;
/// The `initLimit` of many configurations for ClickHouse, in ticks.
const LONG_INIT_LIMIT: u64 = 30_000;

/// What a bystander does besides keeping its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// It only pings.
    Idle,
    /// It only pings, and tries all members in turn, as the Java client does.
    Roaming,
    /// It sends one small write at a time.
    SmallWrites,
    /// It sends bulk traffic or stops reading when a fault tells it to.
    Bulk,
}

/// One bystander.
#[derive(Clone, Copy, Debug)]
pub struct BystanderPlan {
    /// What it does.
    pub activity: Activity,
    /// The session timeout that it asks for.
    pub timeout_ms: i32,
}

/// A change of `maxSessionTimeout`, which each server reads at its next start.
#[derive(Clone, Copy, Debug)]
pub struct TimeoutChange {
    /// When the operator edits the files, in µs.
    pub at: u64,
    /// The value until then.
    pub before_ms: i32,
    /// The value from then on.
    pub after_ms: i32,
}

/// Changes the settings of a plan whose faults are not drawn yet, and adds the bystanders. The
/// run gets little other traffic, so that it stays cheap although it is long.
pub fn adjust_plan(seed: u64, plan: &mut Plan) {
    let mut rng = Rng::new(seed ^ STREAM);
    if !plan.features.has(Feature::Recipes) {
        (plan.tick_ms, plan.time_scale) = rng.pick(&[(500, 2), (2_000, 5)]);
        plan.min_session_ms = 2 * plan.tick_ms as i32;
        plan.max_session_ms = 20 * plan.tick_ms as i32;
        plan.features.use_default_failover();
        plan.faults_end *= plan.time_scale;
        plan.work_end = plan.faults_end + 4_000_000;
        plan.clients = 2;
        plan.pause_scale = plan.pause_scale.max(6 * plan.time_scale);
    }
    let tick_ms = plan.tick_ms.max(500) as i32;
    for (activity, ticks) in [
        (Activity::Idle, rng.pick(&[2, 3, 5])),
        (Activity::Idle, rng.pick(&[5, 10, 20])),
        (Activity::SmallWrites, rng.pick(&[5, 10])),
        (Activity::Bulk, 20),
        (Activity::Roaming, rng.pick(&[4, 5, 6])),
        (Activity::Roaming, rng.pick(&[5, 10, 20])),
    ] {
        plan.bystanders.push(BystanderPlan { activity, timeout_ms: ticks * tick_ms });
    }
    if tick_ms == 2_000 {
        // The shortest timeout of a usual configuration is far below `syncLimit`.
        plan.bystanders.push(BystanderPlan { activity: Activity::Roaming, timeout_ms: 4_000 });
    }
    if plan.features.has(Feature::LongInitLimit) {
        plan.init_limit = LONG_INIT_LIMIT;
    }
    if plan.features.has(Feature::ChangedTimeouts) {
        let (low, high) = (3 * tick_ms, plan.max_session_ms);
        let (before_ms, after_ms) = if rng.one_in(3) { (high, low) } else { (low, high) };
        let at = rng.between(2_000_000, plan.faults_end / 2);
        plan.timeout_change = Some(TimeoutChange { at, before_ms, after_ms });
    }
}

/// Adds the grey faults to a plan. Their effect shows only if nothing else ends the sessions or the
/// leadership first, so most runs lose some of their other faults.
pub fn add_strikes(seed: u64, plan: &mut Plan) {
    let mut rng = Rng::new(!seed ^ STREAM);
    let keep_one_in = rng.pick(&[1, 4, 16, 64]);
    let end = plan.faults_end;
    plan.strikes.retain(|strike| {
        let is_feature =
            matches!(strike.fault, Fault::LoseMajority | Fault::Backup(_) | Fault::Upload(_));
        strike.at < end && (is_feature || strike.at == 0 || rng.one_in(keep_one_in))
    });
    let tick = plan.tick_us().max(200_000);
    let mut at = rng.between(2_000_000, 4_000_000);
    while at < end {
        let fault = GreyFault::draw(&mut rng, plan);
        let undisturbed_us = match fault {
            GreyFault::PauseWithHungDisk { hang_us, .. } => hang_us,
            GreyFault::FreezeAfterSlowFsyncs { us, .. } => SLOW_BEFORE_PAUSE_TICKS * tick + us,
            _ => 0,
        };
        // A further fault would excuse the loss of a session that this one may cause.
        plan.strikes.retain(|strike| {
            !(at..at + undisturbed_us).contains(&strike.at)
                || matches!(strike.fault, Fault::LoseMajority)
        });
        plan.strikes.push(Strike { at, fault: Fault::Grey(fault) });
        at += rng.between(tick, 12 * tick);
        at += match fault {
            GreyFault::PauseLeader { times, every, .. } => (times - 1) * every,
            GreyFault::PauseOnSlowDisks { .. } => (SLOW_BEFORE_PAUSE_TICKS + SYNC_LIMIT) * tick,
            _ => undisturbed_us,
        };
    }
    if let Some(TimeoutChange { at, .. }) = plan.timeout_change {
        plan.strikes.push(Strike { at, fault: Fault::Process(ProcessFault::ROLLING_RESTART) });
    }
    plan.strikes.sort_by_key(|strike| strike.at);
}
