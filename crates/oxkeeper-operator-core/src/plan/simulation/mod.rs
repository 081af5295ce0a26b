//! Drives [`super::plan`] in a model of Kubernetes and of an ensemble.
//!
//! Two operators work at once. They stall between their reads, crash between their writes, and
//! their requests arrive late. Meanwhile a user edits the spec, and pods, nodes and volumes fail.
//! [`disasters`] take the members file or the namespace, and [`writes`] guards the last copies.
//! [`actions`] checks each action against the true state. When the faults end, the cluster must
//! reach its spec with no more help than its status asks for.

mod actions;
mod disasters;
mod kubernetes;
mod operator;
mod rebuilding;
mod scenarios;
mod servers;
mod user;
mod writes;

use std::collections::BTreeMap;

use rand::RngExt;
use rand::rand_core::SeedableRng;
use rand_chacha::ChaCha8Rng;

use self::kubernetes::{SimClaim, SimPod, SimSet};
use self::operator::Operator;
use self::servers::{Data, Ensemble};
use crate::api::ClusterStatus;
use crate::model::{Action, Goal, Identity, Ordinal, Record, Seconds, Task, VolumeGoal};

const TICK: Seconds = 3;
const FAULTY_TICKS: usize = 80;
/// The ticks within which a cluster without faults must converge.
const CONVERGENCE_TICKS: usize = 800;

/// The true state of everything.
struct World {
    random: ChaCha8Rng,
    now: Seconds,
    /// The last UID or resource version.
    counter: u64,
    goal: Goal,
    status: ClusterStatus,
    /// The members file and its resource version.
    record: Option<(Record, u64)>,
    tasks: Vec<Task>,
    set: Option<SimSet>,
    pods: BTreeMap<Ordinal, SimPod>,
    claims: BTreeMap<Ordinal, SimClaim>,
    ensemble: Option<Ensemble>,
    /// The data from which each branch has started, unless it began empty.
    forks: BTreeMap<u64, Data>,
    /// The end of each timeline.
    backup: Vec<Data>,
    store_down_until: Seconds,
    /// Whether the members file was lost since the ensemble was founded.
    is_forgotten: bool,
    /// The number of tasks, from the first, that a rebuild has brought back.
    replayed_tasks: usize,
    last_rebuild: Seconds,
    /// The highest zxid at which the voters have changed.
    last_reconfig: i64,
    /// The disasters and the user's decisions, for the summary.
    events: Vec<&'static str>,
    /// The time of the last fault that the disruption budget cannot prevent.
    last_fault: Seconds,
    last_drain: Seconds,
    /// Until when a quota refuses new pods.
    refuses_pods_until: Seconds,
    last_without_quorum: Seconds,
    /// The actions that have taken effect, with their reasons.
    history: Vec<(&'static str, Action)>,
}

impl World {
    fn chance(&mut self, percent: u32) -> bool {
        self.random.random_ratio(percent, 100)
    }

    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.random.random_range(..values.len())]
    }

    /// Returns a random time within `limit` from now.
    fn within(&mut self, limit: Seconds) -> Seconds {
        self.now + self.random.random_range(1..=limit)
    }

    fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    fn identity(&mut self, name: String) -> Identity {
        let uid = self.next_number().to_string();
        Identity { name, version: uid.clone(), uid }
    }

    fn matches_spec(&self) -> bool {
        let goal = &self.goal;
        let is_current = |pod: &SimPod| {
            let template = &pod.object.template;
            (&template.revision, template.tls, template.sasl)
                == (&goal.revision, goal.tls, goal.sasl)
                && pod.is_serving
                && self.claims[&pod.object.ordinal].object.capacity == Some(goal.volumes[0].size)
        };
        self.voters() == goal.replicas
            && self.pods.keys().copied().eq(0..goal.replicas)
            && self.pods.values().all(is_current)
            && self.tasks.iter().all(|task| task.status.phase.is_final())
    }
}

struct Simulation {
    seed: u64,
    world: World,
    operators: [Operator; 2],
}

impl Simulation {
    fn new(seed: u64, replicas: u32) -> Simulation {
        let goal = Goal {
            name: "zk".to_owned(),
            replicas,
            revision: "first".to_owned(),
            has_certificate: true,
            has_jaas: true,
            has_backup: seed % 5 != 4,
            rebalance_clients: seed % 3 == 1,
            volumes: vec![VolumeGoal { size: 1, class: None }],
            min_ready: TICK,
            ..Goal::default()
        };
        let world = World {
            random: ChaCha8Rng::seed_from_u64(seed),
            now: 0,
            counter: 0,
            goal,
            status: ClusterStatus::default(),
            record: None,
            tasks: Vec::new(),
            set: None,
            pods: BTreeMap::new(),
            claims: BTreeMap::new(),
            ensemble: None,
            forks: BTreeMap::new(),
            backup: Vec::new(),
            store_down_until: 0,
            is_forgotten: false,
            replayed_tasks: 0,
            last_rebuild: -1,
            last_reconfig: 0,
            events: Vec::new(),
            last_fault: -1,
            last_drain: -1,
            refuses_pods_until: 0,
            last_without_quorum: -1,
            history: Vec::new(),
        };
        Simulation { seed, world, operators: Default::default() }
    }

    /// Lets time pass. The second operator starts new work only while there are faults.
    fn tick(&mut self, has_faults: bool) {
        let world = &mut self.world;
        world.now += TICK;
        world.run_kubernetes();
        world.run_servers();
        for (index, operator) in self.operators.iter_mut().enumerate() {
            operator.run(world, has_faults, has_faults || index == 0);
        }
    }

    /// Runs until the cluster matches its spec, says so, and leaves the operator nothing to write.
    fn converge(&mut self) {
        for _ in 0..CONVERGENCE_TICKS {
            self.tick(false);
            let world = &mut self.world;
            world.follow_advice();
            if world.status.health == "Healthy" && world.matches_spec() {
                let plan = super::plan(&world.goal, &world.observe(), world.now);
                if plan.record.is_none() && plan.tasks.is_empty() && plan.expansions.is_empty() {
                    return;
                }
            }
        }
        panic!("the cluster does not converge");
    }
}

impl Drop for Simulation {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let World { now, goal, ensemble, status, history, .. } = &self.world;
            eprintln!("The seed {} has failed at {now}.\n{goal:?}\n{ensemble:?}", self.seed);
            history.iter().rev().take(8).rev().for_each(|(_, action)| eprintln!("{action:?}"));
            self.world.observe().pods.iter().for_each(|pod| eprintln!("{pod:?}"));
            eprintln!("{:?}\n{:?}", self.world.record, self.world.events);
            self.world.claims.iter().for_each(|(at, it)| eprintln!("claim {at}: {:?}", it.data));
            self.world.tasks.iter().for_each(|task| eprintln!("{task:?}"));
            status.conditions.iter().for_each(|it| eprintln!("{}: {}", it.reason, it.message));
        }
    }
}

fn run(seed: u64) -> Simulation {
    let mut simulation = Simulation::new(seed, [3, 1, 3, 5][seed as usize % 4]);
    if simulation.world.chance(15) {
        simulation.world.install_apache();
    } else if simulation.world.chance(80) {
        simulation.converge();
    }
    let fault_rate = simulation.world.pick(&[0, 3, 10]);
    let disaster_rate = simulation.world.pick(&[0, 1, 3]);
    for _ in 0..FAULTY_TICKS {
        if simulation.world.chance(disaster_rate) {
            simulation.world.cause_disaster();
        }
        simulation.world.disturb(fault_rate);
        simulation.tick(true);
    }
    simulation.world.correct_spec();
    simulation.converge();
    simulation
}

/// `OPERATOR_SEEDS=0..100000` selects other seeds.
#[test]
#[expect(clippy::disallowed_methods, reason = "the seeds come from the environment")]
fn no_action_costs_the_quorum_and_every_run_converges() {
    let range = std::env::var("OPERATOR_SEEDS").unwrap_or_else(|_| "0..100".to_owned());
    let (first, end) = range.split_once("..").expect("OPERATOR_SEEDS has the form FIRST..END");
    let mut counts = BTreeMap::<_, u64>::new();
    let mut failed = Vec::new();
    for seed in first.parse::<u64>().unwrap()..end.parse().unwrap() {
        let Ok(simulation) = std::panic::catch_unwind(|| run(seed)) else {
            failed.push(seed);
            continue;
        };
        let World { history, events, .. } = &simulation.world;
        for reason in history.iter().map(|(reason, _)| reason).chain(events) {
            *counts.entry(*reason).or_default() += 1;
        }
    }
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
    eprintln!("The seeds {range} have passed, with these actions and events: {counts:?}");
}
