//! The applications of a run, and the timing of the ensemble that they use.

use crate::plan::Plan;
use crate::rng::Rng;

/// Selects an RNG stream of its own.
const STREAM: u64 = 0x7265_6369_7065_7321;
/// The shortest session timeout of an application, in ms.
const SHORTEST_SESSION_MS: i32 = 4_000;
/// The longest session timeout of an application, in ms.
const LONGEST_SESSION_MS: i32 = 40_000;

/// The part that an application plays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Takes and releases a lock.
    Lock,
    /// Takes part in a leader latch.
    Latch,
    /// Puts items into a queue.
    Producer,
    /// Takes items from that queue.
    Consumer,
}

impl Role {
    /// Whether it belongs to the queue recipe.
    pub fn is_queue(self) -> bool {
        matches!(self, Role::Producer | Role::Consumer)
    }

    /// The recipe's znode after `generation` restores and recoveries.
    pub fn parent(self, generation: u64) -> String {
        match self {
            Role::Lock => format!("/lock{generation}"),
            Role::Latch => format!("/latch{generation}"),
            Role::Producer | Role::Consumer => format!("/fifo{generation}"),
        }
    }
}

/// Whether a path belongs to a lock or a latch.
pub fn is_lock_znode(path: &str) -> bool {
    path.starts_with("/lock") || path.starts_with("/latch")
}

/// The client library whose timers and retries an application has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Library {
    /// Curator, on Apache ZooKeeper's Java client.
    Curator,
    /// The Python client kazoo.
    Kazoo,
}

/// One application.
#[derive(Clone, Copy, Debug)]
pub struct ApplicationPlan {
    /// The part that it plays.
    pub role: Role,
    /// Its client library.
    pub library: Library,
    /// Its session timeout.
    pub timeout_ms: i32,
}

/// Adds applications to a plan whose faults are not drawn yet. Most such runs get the default
/// timing of a real ensemble, and little other traffic so that they stay cheap.
pub fn add_applications(seed: u64, plan: &mut Plan) {
    let mut rng = Rng::new(seed ^ STREAM);
    let mut roles = vec![Role::Lock; rng.between(2, 3) as usize];
    roles.extend(vec![Role::Latch; rng.pick(&[0, 2, 3])]);
    if rng.one_in(2) {
        roles.extend([Role::Producer, Role::Consumer, Role::Consumer]);
    }
    for role in roles {
        let library = rng.pick(&[Library::Curator, Library::Kazoo]);
        // Only sessions shorter than syncLimit can expire while a cut-off member still follows.
        let longest =
            rng.pick(&[SHORTEST_SESSION_MS, SHORTEST_SESSION_MS, 10_000, LONGEST_SESSION_MS]);
        let timeout_ms = rng.between(SHORTEST_SESSION_MS as u64, longest as u64) as i32;
        plan.applications.push(ApplicationPlan { role, library, timeout_ms });
    }
    plan.max_session_ms = LONGEST_SESSION_MS;
    if !rng.one_in(8) {
        plan.tick_ms = 2_000;
        plan.min_session_ms = SHORTEST_SESSION_MS;
        plan.features.use_default_failover();
        plan.time_scale = 4;
        plan.faults_end *= plan.time_scale;
        plan.work_end = plan.faults_end + 4_000_000;
    }
    plan.pause_scale = plan.time_scale;
    if !rng.one_in(16) {
        plan.clients = 2;
        plan.pause_scale *= 6;
    }
}
