//! What the seed decides before a run begins: the ensemble, its settings, and what will go wrong when.

use std::collections::BTreeSet;

use oxkeeper_proto::ensemble::EnsembleConfig;

use crate::check::excuses::Excuse;
use crate::clients::workload::WorkPlan;
use crate::disk::DiskPlan;
use crate::disk::heritage::Heritage;
use crate::faults::{Strike, minority, schedule};
use crate::features::{Feature, Features};
use crate::grey::plan::{BystanderPlan, TimeoutChange};
use crate::recipes::plan::{ApplicationPlan, add_applications};
use crate::rng::Rng;
use crate::server::{MAX_TIMEOUT_MS, MIN_TIMEOUT_MS};
use crate::shape::Shape;
use crate::{grey, uploads};

/// What an election takes, in µs.
pub const ELECTION: u64 = 1_000_000;
/// The usual `initLimit`, in ticks.
pub const INIT_LIMIT: u64 = 10;
/// Ticks.
pub const SYNC_LIMIT: u64 = 5;

/// What the caller asks of a run, beside its seed.
#[derive(Clone, Debug, Default)]
pub struct Wishes {
    /// This many voters, instead of what the seed says.
    pub servers: Option<usize>,
    /// The members change, whatever the seed says.
    pub changes: bool,
    /// Strikes that do not take place, by their number in the plan: how a run is made smaller.
    pub without: BTreeSet<usize>,
    /// Features that every run uses if its ensemble can, whatever the seed says.
    pub features: BTreeSet<Feature>,
    /// The leader's disk hangs after the other faults if the run allows it, whatever the seed says.
    pub last_hang: bool,
    /// The faults strike only a minority if the run allows it, whatever the seed says.
    pub minority: bool,
    /// The seed draws neither grey faults nor a minority, which would replace most of its faults.
    pub no_grey_faults: bool,
    /// The seed draws no features at all.
    pub no_other_features: bool,
    /// The excuses that the checks do not accept.
    pub refused: BTreeSet<Excuse>,
}

/// Settings of a run that the seed chose.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Members and their quorum rule. Standalone: a single one.
    pub ensemble: EnsembleConfig,
    /// What the servers are like.
    pub shape: Shape,
    /// The optional features that the run uses.
    pub features: Features,
    /// Unit of the limits in ms.
    pub tick_ms: u64,
    /// Proposals in memory.
    pub commit_log_count: usize,
    /// `snapCount`.
    pub snap_count: i64,
    /// `snapshotSizeFactor`.
    pub snapshot_size_factor: f64,
    /// The storage, and what its disks are like.
    pub disk: DiskPlan,
    /// What all disks begin with, if it comes from Apache's servers.
    pub heritage: Option<Heritage>,
    /// `minSessionTimeout`.
    pub min_session_ms: i32,
    /// The highest `maxSessionTimeout` of the run.
    pub max_session_ms: i32,
    /// The change of `maxSessionTimeout`, if the run has one.
    pub timeout_change: Option<TimeoutChange>,
    /// The `initLimit` of the servers, in ticks.
    pub init_limit: u64,
    /// The bystanders. Their clients come after those of the applications.
    pub bystanders: Vec<BystanderPlan>,
    /// The factor by which the run and the intervals between its faults are longer than usual.
    pub time_scale: u64,
    /// The factor by which the pauses between random requests are longer than usual.
    pub pause_scale: u64,
    /// The applications. Their clients come after those that send random requests.
    pub applications: Vec<ApplicationPlan>,
    /// Number of clients that send random requests.
    pub clients: usize,
    /// What they do, and the settings that matter for it.
    pub work: WorkPlan,
    /// The servers to which the faults are confined. It is empty if they strike all.
    pub minority: Vec<usize>,
    /// What goes wrong, by time.
    pub strikes: Vec<Strike>,
    /// End of the faults, in µs.
    pub faults_end: u64,
    /// End of the clients' work, in µs.
    pub work_end: u64,
    /// The run must be quiet before this, in µs.
    pub give_up: u64,
}

impl Plan {
    /// `tickTime` in µs.
    pub fn tick_us(&self) -> u64 {
        self.tick_ms * 1000
    }

    /// The `maxSessionTimeout` of a server that starts at the time `now`.
    pub fn max_session_ms_at(&self, now: u64) -> i32 {
        match self.timeout_change {
            Some(change) if now < change.at => change.before_ms,
            Some(change) => change.after_ms,
            None => self.max_session_ms,
        }
    }

    /// The µs of service within which the session of a dead client ends. A silent learner extends
    /// the timeout by two thirds, and a slow clock makes the whole time longer by a ninth.
    pub fn expiry_within_us(&self, timeout_ms: u64) -> u64 {
        let delay = self.sync_limit_us().max(timeout_ms * 1000 * 2 / 3);
        (timeout_ms * 1000 + delay + 2 * self.tick_us()) * 10 / 9
    }

    /// The usual `initLimit` in µs. Faults and time limits use it even if the servers have a longer
    /// one.
    pub fn init_limit_us(&self) -> u64 {
        INIT_LIMIT * self.tick_ms * 1000
    }

    /// syncLimit in µs.
    pub fn sync_limit_us(&self) -> u64 {
        SYNC_LIMIT * self.tick_ms * 1000
    }

    /// The longest pause of a leader that Apache ZooKeeper is certain to sit out, in µs.
    pub fn short_pause_us(&self) -> u64 {
        self.sync_limit_us() * 3 / 5
    }

    /// When nothing is wrong, somebody leads after this many µs. What it takes at worst: a server follows one
    /// that does not lead, and notices after syncLimit, or waits for learners that follow another one, for
    /// initLimit; then an election. Votes are sent again after 200 ms, then 400, connections made after 200.
    /// A slow clock makes a limit longer by a tenth.
    pub fn leader_within_us(&self) -> u64 {
        let limit = (self.init_limit_us() + self.sync_limit_us()) * 11 / 10 + ELECTION;
        // Who is to get a vote may not know it, and asks for the leader at its own pace: a leader or two may have
        // waited for it in vain.
        if self.shape.joiners.is_some() { 2 * limit } else { limit }
    }

    /// When nothing is wrong, every server serves after this many µs. It may have to wait as a leader does,
    /// and then to be brought up to date.
    pub fn service_within_us(&self) -> u64 {
        self.leader_within_us() + self.init_limit_us() * 11 / 10
    }

    /// Behind the end of all work and faults all sessions end, and all servers agree: a client that is gone
    /// is missed after its timeout.
    pub fn quiet_within_us(&self) -> u64 {
        // A silent leader delays that, and a silent learner extends the timeout by two thirds.
        let delay =
            if self.features.has(Feature::LeaderTimeout) { self.init_limit_us() } else { 0 };
        self.max_session_ms as u64 * 1100 * 5 / 3 + delay + self.service_within_us()
    }

    /// When nothing is wrong, a request is answered or its connection closed within this many µs.
    /// An observer master and then its observer may each need syncLimit to notice a dead leader.
    pub fn answer_within_us(&self) -> u64 {
        let hops = if self.features.has(Feature::ObserverMasters) { 2 } else { 1 };
        // A member may then hold its clients for up to syncLimit.
        let hops = hops + u64::from(self.features.has(Feature::ElectionHold));
        hops * self.sync_limit_us() * 11 / 10 + 2 * self.tick_ms * 1000 + 500_000
    }

    /// How many servers there are, the members and those who may join.
    pub fn servers(&self) -> usize {
        self.ensemble.servers.len() + self.shape.joiners.unwrap_or(0)
    }

    /// The ensemble in words, for the counters.
    pub fn kind(&self) -> String {
        if let Some(growth) = self.shape.growth {
            return format!("{growth:?}");
        }
        let changes = if self.shape.joiners.is_some() { " at first" } else { "" };
        format!("{}{changes}", self.shape.cast.name)
    }

    /// The plan of a seed.
    pub fn of(seed: u64, wishes: &Wishes) -> Plan {
        let mut rng = Rng::new(seed);
        let (shape, ensemble) = Shape::of(seed, wishes);
        let faults_end = rng.between(8_000_000, 20_000_000);
        let mut plan = Plan {
            ensemble,
            features: Features::of(seed, wishes, &shape),
            shape,
            tick_ms: rng.pick(&[50, 100, 100, 200]),
            commit_log_count: rng.pick(&[5, 20, 20, 60]),
            snap_count: rng.pick(&[20, crate::store::TREE_SNAP_COUNT, 60, 300, 100_000]),
            snapshot_size_factor: rng.pick(&[0.33, 1.0, 100.0]),
            disk: DiskPlan::of(seed),
            heritage: None,
            min_session_ms: MIN_TIMEOUT_MS,
            max_session_ms: MAX_TIMEOUT_MS,
            timeout_change: None,
            init_limit: INIT_LIMIT,
            bystanders: Vec::new(),
            time_scale: 1,
            pause_scale: 1,
            applications: Vec::new(),
            clients: rng.between(2, 5) as usize,
            work: WorkPlan::of(seed),
            minority: Vec::new(),
            strikes: Vec::new(),
            faults_end,
            work_end: faults_end + 4_000_000,
            give_up: 0,
        };
        plan.work.rules.max_txn_bytes = plan.features.max_txn_bytes;
        plan.work.rules.lists_ephemerals = !plan.features.has(Feature::UnlistedCloses);
        if plan.features.has(Feature::Recipes) {
            add_applications(seed, &mut plan);
        }
        if plan.features.has(Feature::BackupFaults) {
            uploads::faults::adjust_plan(seed, &mut plan);
        }
        if plan.features.has(Feature::GreyFaults) {
            grey::plan::adjust_plan(seed, &mut plan);
        }
        plan.disk.may_corrupt |= plan.features.has(Feature::Damage) && plan.disk.force_sync;
        if plan.shape.joiners.is_some() {
            // The operator. A disk that breaks its promises while others go is one fault too many.
            plan.clients += 1;
            plan.disk.may_corrupt = false;
        }
        if plan.shape.growth.is_some() {
            // New pods create their database, and the lost volumes are the only corruption.
            (plan.disk.autocreate, plan.disk.may_corrupt) = (true, false);
        }
        minority::adjust_plan(seed, wishes, &mut plan);
        plan.give_up = plan.work_end + plan.quiet_within_us();
        if plan.features.has(Feature::Recipes) {
            // The last round of an application may first have to wait for an abandoned session.
            plan.give_up += plan.max_session_ms as u64 * 1100;
        }
        plan.heritage = Heritage::of(seed, &plan).filter(|_| plan.shape.growth.is_none());
        plan.strikes = schedule::draw(seed, &mut rng, &plan);
        if plan.features.has(Feature::BackupFaults) {
            uploads::faults::add_strikes(seed, &mut plan);
        }
        if plan.features.has(Feature::Damage) {
            crate::disk::damage::add_strikes(seed, &mut plan);
        }
        if plan.features.has(Feature::GreyFaults) {
            grey::plan::add_strikes(seed, &mut plan);
        }
        if !plan.minority.is_empty() {
            minority::confine_strikes(seed, &mut plan);
        }
        plan
    }
}
