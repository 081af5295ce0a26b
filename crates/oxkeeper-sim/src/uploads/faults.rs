//! The faults of the feature `backup-faults`: clones, clock jumps, and stores that are emptied,
//! slow, full or write-once.

use super::Uploads;
use super::clone::ClonePlan;
use crate::faults::{Fault, Strike, leader_of};
use crate::features::Feature;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::world::{Event, World};

/// Selects an RNG stream of its own.
const STREAM: u64 = 0x7570_6c64_5f66_6c74;
/// Time after which a fault that cannot take place now is tried again, in µs.
const RETRY: u64 = 200_000;

/// The servers whose wall clocks jump.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    /// The member that uploads, and so writes the times of the manifest.
    Uploader,
    /// The leader, which writes the times of the transactions.
    Leader,
    /// All servers, as with a wrong time server.
    All,
}

/// A fault that is aimed at the continuous backup.
#[derive(Clone, Copy, Debug)]
pub enum UploadFault {
    /// A server starts on a copy of a member's disk.
    Clone(ClonePlan),
    /// Wall clocks jump by this many ms.
    Jump(Target, i64),
    /// All wall clocks are set right.
    SetClocksRight,
    /// All objects are deleted.
    Empty,
    /// One object is deleted.
    DeleteObject,
    /// For the rest of the run, a request takes up to this percentage of the upload interval.
    StaySlow(u64),
    /// The store has space for only this many more bytes, until the faults end.
    Fill(usize),
    /// For the rest of the run, no object can be replaced or deleted.
    WriteOnce,
}

impl UploadFault {
    /// The name in the summary.
    pub fn kind(self) -> &'static str {
        match self {
            UploadFault::Clone(_) => "disk cloned",
            UploadFault::Jump(_, ..0) => "backup's clock set back",
            UploadFault::Jump(..) => "backup's clock set forward",
            UploadFault::SetClocksRight => "backup's clock set right",
            UploadFault::Empty => "store emptied",
            UploadFault::DeleteObject => "object deleted",
            UploadFault::StaySlow(_) => "store stays slow",
            UploadFault::Fill(_) => "store full",
            UploadFault::WriteOnce => "write-once store",
        }
    }

    /// Performs a fault of the backup.
    pub fn strike(self, world: &mut World<'_>) {
        let mut uploads = world.uploads.take().expect("only a backup has such faults");
        if try_upload_fault(world, &mut uploads, self).is_none() {
            world.after(RETRY, Event::Again { fault: Fault::Upload(self) });
        }
        world.uploads = Some(uploads);
    }
}

/// Whether the wall clocks agree unless they jump. The rules about times are strictest then.
pub(super) fn has_synchronized_clocks(seed: u64, plan: &Plan) -> bool {
    plan.features.has(Feature::BackupFaults) && !Rng::new(seed.rotate_left(32) ^ STREAM).one_in(4)
}

/// Gives most runs clocks that hardly drift, and little traffic so that they stay cheap.
pub fn adjust_plan(seed: u64, plan: &mut Plan) {
    if has_synchronized_clocks(seed, plan) {
        plan.shape.drifts.iter_mut().for_each(|drift| *drift /= 50);
    }
    if !plan.features.has(Feature::Recipes) && !Rng::new(!seed ^ STREAM).one_in(64) {
        // With shorter ticks, pings take half of the time of a run.
        plan.tick_ms = 200;
        plan.clients = 2;
        plan.pause_scale *= 12;
    }
}

/// Adds the faults of the backup to a plan. Some rules apply only while production is undisturbed,
/// so most runs lose some of their other faults.
pub fn add_strikes(seed: u64, plan: &mut Plan) {
    let mut rng = Rng::new(seed ^ STREAM);
    let keep_one_in = rng.pick(&[1, 2, 4, 16]);
    plan.strikes.retain(|strike| {
        matches!(strike.fault, Fault::LoseMajority | Fault::Recipe(_))
            || strike.at == 0
            || rng.one_in(keep_one_in)
    });
    let end = plan.faults_end;
    let mut add = |at, fault| plan.strikes.push(Strike { at, fault: Fault::Upload(fault) });
    if rng.below(5) < 2 {
        let clone = ClonePlan {
            same_addresses: rng.one_in(2),
            standalone: rng.one_in(5),
            starts_after: rng.pick(&[0, 0, 2, 10]),
            writes_after: rng.pick(&[0, 0, 3, 15]),
            burst: rng.pick(&[1, 3, 40]),
        };
        add(rng.between(end / 8, end * 3 / 4), UploadFault::Clone(clone));
    }
    for _ in 0..rng.pick(&[0, 0, 0, 0, 1, 2]) {
        let at = rng.between(end / 8, end);
        let most_ms = rng.pick(&[10_000, 3_600_000, 400 * 86_400_000]);
        let ms = rng.between(most_ms / 3, most_ms) as i64 * rng.pick(&[-1, 1]);
        add(at, UploadFault::Jump(rng.pick(&[Target::Uploader, Target::Leader, Target::All]), ms));
        if !rng.one_in(3) {
            add((at + rng.below(end / 4)).min(end), UploadFault::SetClocksRight);
        }
    }
    for _ in 0..rng.pick(&[0, 0, 0, 0, 1, 2]) {
        let fault = rng.pick(&[UploadFault::Empty, UploadFault::DeleteObject]);
        add(rng.between(end / 8, end), fault);
    }
    if rng.one_in(5) {
        add(rng.below(end) * rng.below(2), UploadFault::StaySlow(rng.pick(&[50, 100, 200])));
    }
    if rng.one_in(5) {
        add(rng.between(end / 3, end - 1), UploadFault::Fill(rng.pick(&[0, 500, 10_000])));
    }
    if rng.one_in(8) {
        add(rng.below(end) * rng.below(2), UploadFault::WriteOnce);
    }
    plan.strikes.sort_by_key(|strike| strike.at);
}

/// Returns `None` if the fault cannot take place now.
fn try_upload_fault(
    world: &mut World<'_>,
    uploads: &mut Uploads,
    fault: UploadFault,
) -> Option<()> {
    match fault {
        UploadFault::Clone(plan) => {
            let server = uploads.rng.below(world.cluster.servers.len() as u64) as usize;
            let clone = world.cluster.copy_server(uploads, server, plan)?;
            world.note(|| format!("backup: s{} is cloned at {}", server + 1, clone.shared));
            uploads.clone = Some(clone);
        }
        UploadFault::Jump(target, ms) => {
            let servers = match target {
                Target::Uploader => vec![uploads.uploaders().next()?.0],
                Target::Leader => vec![leader_of(&world.cluster.servers)?],
                Target::All => (0..world.cluster.servers.len()).collect(),
            };
            world.cluster.faults.clock_jumped = true;
            servers.into_iter().for_each(|server| world.cluster.servers[server].clock.jump(ms));
            world.checks.backup.record_moment(&world.cluster, &world.ledger, uploads);
        }
        UploadFault::SetClocksRight => {
            world.cluster.servers.iter_mut().for_each(|server| server.clock.set_right());
        }
        UploadFault::Empty => {
            world
                .checks
                .backup
                .deleted(world.cluster.now, uploads.objects.objects.take().into_keys());
        }
        UploadFault::DeleteObject => {
            let kind = uploads.rng.pick(&["/log.", "/snapshot.", "/index.", "/manifest"]);
            let mut objects = uploads.objects.objects.borrow_mut();
            // The newest objects matter most, and their names mostly sort last.
            let newest = objects.keys().rev().filter(|name| name.contains(kind));
            let name = newest.take(uploads.rng.between(1, 6) as usize).last()?.clone();
            objects.remove(&name);
            world.note(|| format!("backup: {name} is deleted from outside"));
            world.checks.backup.deleted(world.cluster.now, [name]);
        }
        UploadFault::StaySlow(percent) => {
            uploads.limits.latency_us = uploads.interval_us() * percent / 100;
            world.cluster.plan.give_up += super::SETTLING_ROUNDS * uploads.round_us();
        }
        UploadFault::Fill(free) => {
            uploads.limits.capacity = Some(super::faulty_store::used(&uploads.objects) + free);
        }
        UploadFault::WriteOnce => uploads.limits.is_write_once = true,
    }
    Some(())
}
