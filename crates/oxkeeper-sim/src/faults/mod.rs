//! What goes wrong. A run's faults are drawn before it begins ([`schedule`]), so that single ones can be
//! left out when a failing run is made smaller.

pub mod clock;
pub mod disk;
pub mod minority;
pub mod network;
pub mod process;
pub mod recipes;
pub mod schedule;

pub use clock::ClockFault;
pub use disk::{Ailment, DiskFault};
pub use network::NetworkFault;
pub use process::ProcessFault;
pub use recipes::RecipeFault;

use std::collections::BTreeSet;

use crate::backup::BackupAction;
use crate::disaster;
use crate::grey::faults::GreyFault;
use crate::net::ConnId;
use crate::server::Server;
use crate::uploads::faults::UploadFault;
use crate::world::{Event, World};

/// One thing that goes wrong.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum Fault {
    Process(ProcessFault),
    Network(NetworkFault),
    Disk(DiskFault),
    Clock(ClockFault),
    Backup(BackupAction),
    Upload(UploadFault),
    Recipe(RecipeFault),
    Grey(GreyFault),
    LoseMajority,
}

impl Fault {
    /// What it is counted as.
    pub fn kind(self) -> &'static str {
        match self {
            Fault::Process(fault) => fault.kind(),
            Fault::Network(fault) => fault.kind(),
            Fault::Disk(fault) => fault.kind(),
            Fault::Clock(fault) => fault.kind(),
            Fault::Upload(fault) => fault.kind(),
            Fault::Backup(action) => action.kind(),
            Fault::Recipe(fault) => fault.kind(),
            Fault::Grey(fault) => fault.kind(),
            Fault::LoseMajority => "loss of a majority of disks",
        }
    }

    /// The servers that it strikes. The fault of a line counts for one of its ends.
    pub fn target(self) -> Target {
        match self {
            Fault::Process(fault) => fault.server().map_or(Target::Ensemble, Target::Server),
            Fault::Network(fault) => fault.server().map_or(Target::Ensemble, Target::Server),
            Fault::Disk(fault) => fault.server().map_or(Target::Undecided, Target::Server),
            Fault::Grey(fault) if fault.strikes_leader() => Target::Ensemble,
            Fault::Backup(BackupAction::Restore { .. })
            | Fault::Recipe(_)
            | Fault::LoseMajority => Target::Ensemble,
            Fault::Clock(_) | Fault::Backup(_) | Fault::Upload(_) | Fault::Grey(_) => {
                Target::Undecided
            }
        }
    }
}

/// The servers that a fault strikes.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    /// This one.
    Server(usize),
    /// All servers, or the leader of the moment.
    Ensemble,
    /// None, or one that is chosen later, and whose state then shows the fault.
    Undecided,
}

/// A fault and its time, in µs.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub struct Strike {
    pub at: u64,
    pub fault: Fault,
}

/// Faults under way.
#[derive(Debug, Default)]
pub struct FaultState {
    /// Connections whose one end died without a word.
    pub silent: Vec<ConnId>,
    /// Servers to which a damaged proposal will be sent.
    pub to_damage: BTreeSet<usize>,
    /// Processes that got one, and may say so.
    pub damaged: BTreeSet<(usize, u64)>,
    /// The next leader that sends a tree will lose its quorum for so long, in µs.
    pub strand_stream: Option<u64>,
    /// The next learner that receives a SNAP will be isolated for this many µs.
    pub isolate_after_snap: Option<u64>,
    /// The next write of an application will be delayed for this many µs.
    pub interrupt_write: Option<u64>,
    /// The link of the next learner that synchronizes will stall for this many µs.
    pub stall_join: Option<u64>,
    /// The connection whose client reads nothing, and the time at which it reads again.
    pub stalled_reader: (ConnId, u64),
    /// The number of faults that have struck.
    pub strikes: u64,
    /// When a client was last sent to a server whose tree is not exact.
    pub visited: u64,
    /// Whether any wall clock has jumped.
    pub clock_jumped: bool,
    /// The link whose tree is made slowly.
    pub slow_stream: Option<ConnId>,
    /// The server whose disk goes on to hang when all other faults are over.
    pub last_hang: Option<usize>,
    /// The server whose line stays narrow after the faults, and the µs that the tree takes on it.
    pub last_narrow: Option<(usize, u64)>,
}

/// Who leads, with a quorum behind it.
pub fn leader_of(servers: &[Server]) -> Option<usize> {
    let leads =
        |server: &Server| server.process.as_ref().is_some_and(|process| process.seen.leads());
    servers.iter().position(leads)
}

/// The strike with this number takes place.
pub fn strike(world: &mut World<'_>, number: usize) {
    break_silence(world);
    if world.without.contains(&number) {
        return;
    }
    let fault = world.cluster.plan.strikes[number].fault;
    world.note(|| format!("fault {number}: {fault:?}"));
    world.summary.count_fault(fault.kind());
    perform_fault(world, fault);
}

/// A fault that goes on.
pub fn strike_again(world: &mut World<'_>, fault: Fault) {
    if world.cluster.now < world.cluster.plan.faults_end {
        world.note(|| format!("again: {fault:?}"));
        perform_fault(world, fault);
    }
}

fn perform_fault(world: &mut World<'_>, fault: Fault) {
    let now = world.cluster.now;
    world.ledger.disturbed_at = now;
    match fault.target() {
        Target::Server(server) => world.ledger.majority.disturb_member(now, server),
        Target::Ensemble => world.ledger.majority.disturb(now),
        Target::Undecided => {}
    }
    world.cluster.faults.strikes += 1;
    world.checks.grey.end_pause();
    world.checks.grey.follow_outage();
    match fault {
        Fault::Process(fault) => fault.strike(world),
        Fault::Network(fault) => fault.strike(world),
        Fault::Disk(fault) => fault.strike(world),
        Fault::Clock(fault) => {
            world.cluster.faults.clock_jumped = true;
            fault.strike(world);
        }
        Fault::Upload(fault) => fault.strike(world),
        Fault::Backup(action) => action.strike(world),
        Fault::Recipe(fault) => fault.strike(world),
        Fault::Grey(fault) => fault.strike(world),
        Fault::LoseMajority => disaster::lose_majority(world),
    }
}

/// Machines that died without a word are back, or their addresses are taken back: the peers learn
/// that they are gone.
fn break_silence(world: &mut World<'_>) {
    for conn in std::mem::take(&mut world.cluster.faults.silent) {
        world.reset(conn);
    }
}

/// All is well again; what is down starts.
pub fn end_faults(world: &mut World<'_>) {
    world.note(|| "the faults end".to_owned());
    world.checks.grey.end_pause();
    world.cluster.net.slow = 0;
    world.heal_all();
    world.cluster.faults.to_damage.clear();
    world.cluster.faults.strand_stream = None;
    world.cluster.faults.slow_stream = None;
    world.cluster.faults.isolate_after_snap = None;
    network::narrow_at_the_end(world);
    world.ledger.disturb(world.cluster.now);
    for server in &mut world.cluster.servers {
        server.disk_slow = 1;
        server.slow_fsync_us = 0;
    }
    disk::end_disk_faults(world);
    break_silence(world);
    for server in 0..world.cluster.servers.len() {
        world.after(10_000, Event::Restart { server });
    }
}
