//! Disks that lose power in the middle of their work, fail, lie, rot, fill up, hang, or are replaced.

use oxkeeper_storage::mem_disk::Lie;

use crate::disk::rot::Rot;
use crate::disk::trust::CorruptionKind;
use crate::disk::{Phase, apache, deleted, hang, rot};
use crate::faults::leader_of;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::server::Death;
use crate::world::{Event, World};

/// What happens to a server's disk.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum DiskFault {
    /// The power goes at the `nth` change from now, whatever the storage is doing then.
    CrashPoint { server: usize, nth: u64 },
    /// The power goes at the `nth` change from where somebody's storage next begins this.
    Aim { phase: Phase, nth: u64 },
    /// The `nth` sync from now fails although the power is there.
    FailSync { server: usize, nth: u64 },
    /// The `nth` write from now finds no space, and leaves half of its bytes.
    FailWrite { server: usize, nth: u64 },
    /// The `nth` read from now fails.
    FailRead { server: usize, nth: u64 },
    /// No write and no creation of a file finds space.
    Full { server: usize, us: u64 },
    /// All takes `factor` times as long.
    Slow { server: usize, factor: u64, us: u64 },
    /// Nothing is done, by the leader's disk or that of a server. `killed`: until somebody ends the process.
    Hang { server: Option<usize>, us: u64, killed: bool },
    /// Syncs say that all is durable, which a loss of power after `us` shows to be wrong. `power`: there is
    /// one; else the disk writes all of it in the end.
    Lie { server: usize, lie: Lie, us: u64, power: bool },
    /// The `nth` write from now goes to another place.
    Misdirect { server: usize, nth: u64, sectors: i64, file: usize },
    /// The power goes at the `nth` change, and tears within sectors.
    TearSectors { server: usize, nth: u64 },
    /// A file is damaged. `killed`: while no process runs.
    Rot { server: usize, rot: Rot, killed: bool },
    /// An empty disk takes the place of the old one.
    Replace { server: usize },
    /// Only the separate log directory is emptied.
    LoseLogs { server: usize },
    /// The files of a running server are deleted.
    DeleteFiles { server: usize },
    /// The directory is as another server leaves it.
    Apache { server: usize, pick: u64 },
}

/// A state of a disk that ends.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum Ailment {
    Full,
    Hang { incarnation: u64, killed: bool },
    Lie { power: bool },
}

impl DiskFault {
    /// Draws one of those that every run has.
    pub fn draw(rng: &mut Rng, plan: &Plan) -> DiskFault {
        let server = rng.below(plan.servers() as u64) as usize;
        match rng.below(8) {
            0..5 => DiskFault::CrashPoint { server, nth: rng.between(1, 60) },
            5 => DiskFault::FailSync { server, nth: rng.between(1, 40) },
            6 => DiskFault::FailWrite { server, nth: rng.between(1, 40) },
            _ => {
                let (factor, us) = (rng.between(2, 60), rng.between(100_000, 2_000_000));
                DiskFault::Slow { server, factor, us }
            }
        }
    }

    /// Draws one of the others. Those that a run does not allow find nothing to do when they strike.
    pub fn draw_special(rng: &mut Rng, plan: &Plan) -> DiskFault {
        let server = rng.below(plan.servers() as u64) as usize;
        match rng.below(20) {
            0..5 => {
                let (phase, most) = rng.pick(&Phase::AIMS);
                DiskFault::Aim { phase, nth: rng.between(1, most) }
            }
            5 => DiskFault::FailRead { server, nth: rng.between(1, 12) },
            6 => DiskFault::Full { server, us: rng.between(10_000, 2_000_000) },
            7 => DiskFault::Hang {
                server: rng.one_in(3).then_some(server),
                us: rng.between(100_000, 6_000_000),
                killed: rng.one_in(2),
            },
            8..10 => DiskFault::Lie {
                server,
                lie: rng.pick(&[Lie::Logs, Lie::Logs, Lie::Everything]),
                us: rng.between(100_000, 3_000_000),
                power: !rng.one_in(5),
            },
            10 => DiskFault::Misdirect {
                server,
                nth: rng.between(1, 20),
                sectors: rng.between(0, 16) as i64 - 8,
                file: rng.below(4) as usize,
            },
            11 => DiskFault::TearSectors { server, nth: rng.between(1, 40) },
            12..15 => DiskFault::Rot { server, rot: Rot::draw(rng), killed: !rng.one_in(3) },
            15 => DiskFault::Replace { server },
            16 | 17 => DiskFault::LoseLogs { server },
            18 => DiskFault::DeleteFiles { server },
            _ => DiskFault::Apache { server, pick: rng.any() },
        }
    }

    /// What it is counted as.
    pub fn kind(self) -> &'static str {
        match self {
            DiskFault::CrashPoint { .. } => "loss of power in a disk operation",
            DiskFault::Aim { .. } => "loss of power aimed at",
            DiskFault::FailSync { .. } => "failed sync",
            DiskFault::FailWrite { .. } => "failed write",
            DiskFault::FailRead { .. } => "failed read",
            DiskFault::Full { .. } => "full disk",
            DiskFault::Slow { .. } => "slow disk",
            DiskFault::Hang { .. } => "hanging disk",
            DiskFault::Lie { .. } => "lying disk",
            DiskFault::Misdirect { .. } => "misdirected write",
            DiskFault::TearSectors { .. } => "torn sector",
            DiskFault::Rot { .. } => "rot",
            DiskFault::Replace { .. } => "replaced disk",
            DiskFault::LoseLogs { .. } => "lost log directory",
            DiskFault::DeleteFiles { .. } => "deleted data files",
            DiskFault::Apache { .. } => "other server's directory",
        }
    }

    /// The server that it strikes, if that is known in advance.
    pub fn server(self) -> Option<usize> {
        match self {
            DiskFault::CrashPoint { server, .. }
            | DiskFault::FailSync { server, .. }
            | DiskFault::FailWrite { server, .. }
            | DiskFault::FailRead { server, .. }
            | DiskFault::Full { server, .. }
            | DiskFault::Slow { server, .. }
            | DiskFault::Lie { server, .. }
            | DiskFault::Misdirect { server, .. }
            | DiskFault::TearSectors { server, .. }
            | DiskFault::Rot { server, .. }
            | DiskFault::Apache { server, .. }
            | DiskFault::Replace { server }
            | DiskFault::LoseLogs { server }
            | DiskFault::DeleteFiles { server } => Some(server),
            DiskFault::Hang { server, .. } => server,
            DiskFault::Aim { .. } => None,
        }
    }

    /// Performs it.
    pub fn strike(self, world: &mut World<'_>) {
        match self {
            DiskFault::CrashPoint { server, nth } => {
                world.cluster.servers[server].disk.set_crash_point(nth)
            }
            DiskFault::Aim { phase, nth } => world.aims.add(phase, nth),
            DiskFault::FailSync { server, nth } => {
                world.cluster.servers[server].disk.mem.fail_sync(nth)
            }
            DiskFault::FailWrite { server, nth } => {
                world.cluster.servers[server].disk.mem.fail_write(nth)
            }
            DiskFault::FailRead { server, nth } => {
                world.cluster.servers[server].disk.mem.fail_read(nth)
            }
            DiskFault::Full { server, us } => {
                world.cluster.servers[server].disk.mem.set_full(true);
                world.after(us, Event::DiskHeals { server, from: Ailment::Full });
            }
            DiskFault::Slow { server, factor, us } => {
                world.cluster.servers[server].disk_slow = factor;
                world.after(us, Event::SlowDiskEnds { server });
            }
            DiskFault::Hang { server, us, killed } => {
                if let Some(server) = server.or_else(|| leader_of(&world.cluster.servers)) {
                    hang::hang_disk(world, server, us, killed);
                }
            }
            DiskFault::Lie { server, lie, us, power }
                if world.ledger.may_corrupt(&world.cluster, server) =>
            {
                world.summary.count_disk("lies");
                world.cluster.servers[server].disk.mem.set_lie(Some(lie));
                world.mark_corrupt(server, CorruptionKind::Lying, Vec::new());
                world.after(us, Event::DiskHeals { server, from: Ailment::Lie { power } });
            }
            // Not while it is down: a loss of power may have set the mark back that would tell of the damage.
            DiskFault::Misdirect { server, nth, sectors, file }
                if world.ledger.may_corrupt(&world.cluster, server)
                    && world.cluster.servers[server].is_up() =>
            {
                world.summary.count_disk("misdirected write");
                world.cluster.servers[server].disk.mem.misdirect_write(nth, sectors, file);
                world.mark_corrupt(server, CorruptionKind::Damaged, Vec::new());
            }
            DiskFault::TearSectors { server, nth }
                if world.ledger.may_corrupt(&world.cluster, server) =>
            {
                world.summary.count_disk("torn sectors");
                world.cluster.servers[server].disk.mem.tear_sectors();
                world.cluster.servers[server].disk.set_crash_point(nth);
                world.mark_corrupt(server, CorruptionKind::Damaged, Vec::new());
            }
            DiskFault::LoseLogs { server } => deleted::lose_log_directory(world, server),
            DiskFault::DeleteFiles { server } => deleted::delete_data_files(world, server),
            DiskFault::Rot { server, rot, killed } => rot::rot(world, server, rot, killed),
            DiskFault::Replace { server }
                if world.ledger.may_corrupt(&world.cluster, server)
                    && world.ledger.may_forget(&world.cluster, server) =>
            {
                if world.cluster.servers[server].is_up() {
                    world.crash(server, Death::Kill);
                }
                world.replace_disk(server);
            }
            DiskFault::Apache { server, pick } if world.cluster.plan.disk.apache => {
                apache::leave_to_apache(world, server, pick);
            }
            DiskFault::Lie { .. }
            | DiskFault::Apache { .. }
            | DiskFault::Misdirect { .. }
            | DiskFault::TearSectors { .. }
            | DiskFault::Replace { .. } => {}
        }
    }
}

/// What was wrong with a disk ends.
pub fn disk_heals(world: &mut World<'_>, server: usize, from: Ailment) {
    match from {
        Ailment::Full => world.cluster.servers[server].disk.mem.set_full(false),
        Ailment::Hang { incarnation, killed } => {
            if killed && world.cluster.servers[server].is_running(incarnation) {
                world.crash(server, Death::Kill);
            }
        }
        Ailment::Lie { power } if world.cluster.servers[server].disk.mem.lie().is_some() => {
            if power
                && world.cluster.servers[server].is_up()
                && world.cluster.now < world.cluster.plan.faults_end
            {
                world.crash(server, Death::Power);
            } else {
                world.cluster.servers[server].disk.mem.set_lie(None);
                world.cluster.servers[server].trust.corruption = None;
            }
        }
        Ailment::Lie { .. } => {}
    }
}

/// No disk fails, lies or loses power any more; at most one goes on to hang.
pub fn end_disk_faults(world: &mut World<'_>) {
    world.aims.clear();
    for server in 0..world.cluster.servers.len() {
        world.cluster.servers[server].disk.set_crash_point(0);
        disk_heals(world, server, Ailment::Full);
        disk_heals(world, server, Ailment::Lie { power: false });
        if world.cluster.servers[server].hangs_until > world.cluster.now {
            world.crash(server, Death::Kill);
        }
    }
    hang::begin_last_hang(world);
}
