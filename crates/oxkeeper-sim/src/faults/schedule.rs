//! When what goes wrong: periods with many faults, and with few.

use crate::backup::BackupAction;
use crate::disk::Phase;
use crate::faults::{
    ClockFault, DiskFault, Fault, NetworkFault, ProcessFault, RecipeFault, Strike,
};
use crate::features::Feature;
use crate::plan::Plan;
use crate::rng::Rng;

/// The first fault, in µs: an ensemble has had the time to elect.
const FIRST: u64 = 1_000_000;
/// Own stream for what the weather is.
const STREAM: u64 = 0x5ba9_e0f3_0000_0002;

/// Draws the faults of a run. In a storm they follow each other closely, so that one meets what another
/// has left; otherwise there is time to come back. Behind some weather nothing goes wrong for so long that
/// all must be well again, which [`crate::check::availability`] requires.
pub fn draw(seed: u64, rng: &mut Rng, plan: &Plan) -> Vec<Strike> {
    let mut weather = Rng::new(seed ^ STREAM);
    if weather.one_in(16) {
        return maintenance(&mut weather, plan);
    }
    let mut strikes = Vec::new();
    let (mut at, mut weather_ends, mut longest) = (FIRST, 0, 0);
    while at < plan.faults_end {
        if weather_ends <= at {
            if weather_ends > 0 && weather.one_in(4) {
                at += weather.between(2, 6) * plan.init_limit_us();
            }
            weather_ends = at + rng.between(1_000_000, 6_000_000) * plan.time_scale;
            longest = weather.pick(&[200_000, 600_000, 2_000_000, 2_000_000, 5_000_000]);
        }
        strikes.push(Strike { at, fault: fault(rng, plan) });
        at += rng.between(longest / 10, longest) * plan.time_scale;
    }
    strikes.extend(draw_disks(seed, plan));
    strikes.extend(draw_absences(seed, plan));
    strikes.extend(draw_streams(seed, plan));
    strikes.extend(draw_handovers(seed, plan));
    strikes.extend(draw_for_features(seed, plan));
    if plan.features.has(Feature::Recipes) {
        aim_at_recipes(seed, plan, &mut strikes);
    }
    strikes.extend(heir(plan));
    strikes.sort_by_key(|strike| strike.at);
    strikes
}

/// Only what operators do: nothing may be lost, and the service is away only shortly.
fn maintenance(rng: &mut Rng, plan: &Plan) -> Vec<Strike> {
    let at = rng.between(FIRST, plan.faults_end / 3);
    let fault = Fault::Process(ProcessFault::ROLLING_RESTART);
    vec![Strike { at, fault }]
}

/// Draws what is special to disks, from a stream of its own.
fn draw_disks(seed: u64, plan: &Plan) -> Vec<Strike> {
    const STREAM: u64 = 0x6469_736b_5f66_6175;
    let mut rng = Rng::new(seed ^ STREAM);
    let (mut strikes, mut at) = (Vec::new(), FIRST);
    if rng.one_in(5) {
        return strikes;
    }
    // What happens seldom is waited for from the beginning.
    for phase in [Phase::Cut, Phase::Cut, Phase::Adoption] {
        let nth = rng.between(1, 16);
        if rng.one_in(2) {
            let fault = Fault::Disk(DiskFault::Aim { phase, nth });
            strikes.push(Strike { at: FIRST, fault });
        }
    }
    let longest = rng.pick(&[600_000, 1_500_000, 4_000_000]);
    while at < plan.faults_end {
        strikes.push(Strike { at, fault: Fault::Disk(DiskFault::draw_special(&mut rng, plan)) });
        at += rng.between(100_000, longest) * plan.time_scale;
    }
    strikes
}

/// Draws leaders that are away while another one comes, from a stream of its own.
fn draw_absences(seed: u64, plan: &Plan) -> Vec<Strike> {
    const STREAM: u64 = 0xc11e_0475_0000_0002;
    let mut rng = Rng::new(seed ^ STREAM);
    let (mut strikes, mut at) = (Vec::new(), FIRST);
    if rng.one_in(2) {
        return strikes;
    }
    while at < plan.faults_end {
        at += rng.between(1_000_000, 8_000_000) * plan.time_scale;
        let fault = NetworkFault::draw_absence(&mut rng, plan);
        strikes.push(Strike { at, fault: Fault::Network(fault) });
    }
    strikes.pop();
    strikes
}

/// Draws leaders that are lost while they send their tree, from a stream of its own.
fn draw_streams(seed: u64, plan: &Plan) -> Vec<Strike> {
    const STREAM: u64 = 0x5ba9_e0f3_0000_0003;
    let mut rng = Rng::new(seed ^ STREAM);
    let times = rng.pick(&[0, 0, 1, 3]);
    (0..times)
        .map(|_| Strike {
            at: rng.between(FIRST, plan.faults_end),
            fault: Fault::Network(NetworkFault::draw_stream(&mut rng, plan)),
        })
        .collect()
}

/// Draws leaders that give leadership away, from a stream of its own.
fn draw_handovers(seed: u64, plan: &Plan) -> Vec<Strike> {
    const STREAM: u64 = 0x6861_6e64_6f76_6572;
    let mut rng = Rng::new(seed ^ STREAM);
    let times = rng.pick(&[0, 0, 2, 8]);
    (0..times)
        .map(|_| Strike {
            at: rng.between(FIRST, plan.faults_end),
            fault: Fault::Process(ProcessFault::draw_handover(&mut rng, plan)),
        })
        .collect()
}

/// Draws the faults that the features of the run need, from a stream of its own.
fn draw_for_features(seed: u64, plan: &Plan) -> Vec<Strike> {
    const STREAM: u64 = 0x6665_6174_5f66_6c74;
    let mut rng = Rng::new(seed ^ STREAM);
    let mut faults = Vec::new();
    for _ in 0..rng.pick(&[0, 0, 1, 3]) {
        faults.push(Fault::Network(NetworkFault::draw_lag(&mut rng, plan)));
    }
    if plan.features.has(Feature::ReadOnly) {
        for _ in 0..rng.between(1, 2) {
            faults.push(Fault::Network(NetworkFault::draw_long_isolation(&mut rng, plan)));
        }
    }
    let restores = plan.features.has(Feature::Restores);
    if restores || plan.features.has(Feature::Backups) {
        for _ in 0..rng.between(2, 8) {
            faults.push(Fault::Backup(BackupAction::draw_backup(&mut rng, plan)));
        }
    }
    if restores {
        for _ in 0..rng.between(1, 3) {
            faults.push(Fault::Backup(BackupAction::draw_restore(&mut rng)));
        }
    }
    let strike = |fault| Strike { at: rng.between(FIRST, plan.faults_end), fault };
    let mut strikes: Vec<_> = faults.into_iter().map(strike).collect();
    if plan.features.has(Feature::Recover) {
        let at = rng.between(2 * FIRST, plan.faults_end / 2);
        // The isolated server misses the last writes, and often is the survivor.
        let (server, us) = (rng.below(plan.servers() as u64) as usize, rng.between(0, 300_000));
        let fault = Fault::Network(NetworkFault::Isolate { server, us, clients: false });
        strikes.push(Strike { at: at - us, fault });
        strikes.push(Strike { at, fault: Fault::LoseMajority });
    }
    if restores && rng.one_in(3) {
        // A restore into a new ensemble, as soon as that has a leader.
        let fault = Fault::Backup(BackupAction::Restore { foreign: true, overlapping: 0 });
        strikes.push(Strike { at: 0, fault });
    }
    strikes
}

/// Adds faults that are aimed at applications, from a stream of its own. A session expires only if
/// one leader stays for its whole timeout, so most runs lose some of their other faults.
fn aim_at_recipes(seed: u64, plan: &Plan, strikes: &mut Vec<Strike>) {
    const STREAM: u64 = 0x7265_6369_5f66_6c74;
    let mut rng = Rng::new(seed ^ STREAM);
    strikes.retain(|strike| strike.at < plan.faults_end);
    let keep_one_in = rng.pick(&[1, 2, 4, 16]);
    strikes.retain(|strike| {
        matches!(strike.fault, Fault::Backup(_) | Fault::LoseMajority) || rng.one_in(keep_one_in)
    });
    let mut at = 2 * FIRST;
    while at < plan.faults_end {
        strikes.push(Strike { at, fault: Fault::Recipe(RecipeFault::draw(&mut rng, plan)) });
        at += rng.between(500_000, 12_000_000);
    }
}

/// Who led before the run began is missing when it does.
fn heir(plan: &Plan) -> Option<Strike> {
    let heritage = plan.heritage.as_ref()?;
    let (server, alone, unseen) = (heritage.led, heritage.alone, heritage.unseen);
    let fault = Fault::Network(NetworkFault::Strand { server, alone, unseen });
    Some(Strike { at: 0, fault })
}

/// Draws a fault of those that every run has.
pub(super) fn fault(rng: &mut Rng, plan: &Plan) -> Fault {
    match rng.below(16) {
        0..3 => Fault::Process(ProcessFault::draw(rng, plan)),
        3..9 => Fault::Network(NetworkFault::draw(rng, plan)),
        9 => Fault::Clock(ClockFault::draw(rng, plan)),
        _ => Fault::Disk(DiskFault::draw(rng, plan)),
    }
}
