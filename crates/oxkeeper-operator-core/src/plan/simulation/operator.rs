//! A model of the operator's I/O, in which it can stall or crash between any two requests.

use super::actions::Request;
use super::{TICK, World};
use crate::api::Phase;
use crate::model::{
    ACTION_LIMIT, Failures, Goal, OBSERVATION_LIMIT, Observation, Plan, Pod, Seconds,
};
use crate::plan::{plan, status};

/// One reconciliation in progress.
#[derive(Default)]
struct Pass {
    /// The number of [`READS`] and [`WRITES`] that are done.
    done: usize,
    began: Seconds,
    goal: Goal,
    seen: Observation,
    record_version: Option<u64>,
    plan: Option<Plan>,
}

const READS: [fn(&mut Pass, &World); 8] = [
    |pass, world| {
        pass.began = world.now;
        (pass.seen.record, pass.record_version) = world.record.clone().unzip();
    },
    |pass, world| {
        (pass.goal, pass.seen.reported_id) = (world.goal.clone(), world.status.ensemble_id.clone());
    },
    |pass, world| {
        let open = world.tasks.iter().filter(|task| !task.status.phase.is_final());
        pass.seen.tasks = open.cloned().collect();
    },
    |pass, world| pass.seen.set = world.read_set(pass.goal.volumes[0].size),
    |pass, world| pass.seen.claims = world.claims.values().map(|it| it.object.clone()).collect(),
    |pass, world| pass.seen.pods = world.pods.values().map(|it| it.object.clone()).collect(),
    |pass, world| pass.seen.pods.iter_mut().for_each(|it| it.answer = world.ask(&it.identity.uid)),
    |pass, world| {
        let can_list = |pod: &Pod| pod.is_empty() && pod.template.revision == pass.goal.revision;
        let is_needed = pass.goal.has_backup && !pass.seen.pods.iter().any(Pod::is_serving);
        pass.seen.timelines =
            (is_needed && pass.seen.pods.iter().any(can_list)).then(|| world.list_backup());
    },
];

/// A write of a pass. `None` ends the pass.
type Write = fn(&mut Operator, &mut World) -> Option<()>;
const WRITES: [Write; 4] =
    [Operator::write_record, Operator::write_statuses, Operator::send, Operator::unlock];

impl World {
    /// Reads everything at one moment.
    pub fn observe(&self) -> Observation {
        let mut pass = Pass::default();
        READS.iter().for_each(|read| read(&mut pass, self));
        pass.seen
    }
}

#[derive(Default)]
pub struct Operator {
    pass: Pass,
    has_faults: bool,
    stalled_until: Seconds,
    /// Requests on their way, with their times of arrival. They outlive a crash.
    in_flight: Vec<(Seconds, Request)>,
}

impl Operator {
    /// Works until the pass ends, or until the operator stalls or crashes.
    pub fn run(&mut self, world: &mut World, has_faults: bool, may_begin: bool) {
        let now = world.now;
        self.has_faults = has_faults;
        // No pass lasts from before the loss of a namespace until after its rebuild.
        if self.pass.began <= world.last_rebuild {
            self.pass = Pass::default();
        }
        for (_, request) in self.in_flight.extract_if(.., |(arrival, _)| *arrival <= now) {
            world.carry_out(request);
        }
        while self.stalled_until <= now && (may_begin || self.pass.done > 0) {
            let has_crashed = has_faults && world.chance(1);
            if has_crashed || self.step(world).is_none() {
                self.pass = Pass::default();
                return;
            }
            if has_faults && world.chance(6) {
                let limit = world.pick(&[TICK, TICK, 3 * TICK, 20 * TICK]);
                self.stalled_until = self.stalled_until.max(world.within(limit));
            }
        }
    }

    fn step(&mut self, world: &mut World) -> Option<()> {
        let index = self.pass.done;
        self.pass.done += 1;
        match READS.get(index) {
            Some(read) => read(&mut self.pass, world),
            None => WRITES.get(index - READS.len())?(self, world)?,
        }
        Some(())
    }

    fn write_record(&mut self, world: &mut World) -> Option<()> {
        let pass = &mut self.pass;
        if let Some(record) = &pass.plan.insert(plan(&pass.goal, &pass.seen, pass.began)).record {
            if world.record.as_ref().map(|(_, version)| *version) != pass.record_version {
                return None;
            }
            let version = *pass.record_version.insert(world.next_number());
            world.record = Some((record.clone(), version));
        }
        Some(())
    }

    fn write_statuses(&mut self, world: &mut World) -> Option<()> {
        let Pass { goal, seen, plan, began, .. } = &self.pass;
        let plan = plan.as_ref()?;
        for (identity, status) in &plan.tasks {
            let version = world.next_number().to_string();
            if let Some(task) = world.tasks.iter_mut().find(|task| task.identity == *identity) {
                (task.status, task.identity.version) = (status.clone(), version);
            }
        }
        let mut replayed = world.tasks.iter().take(world.replayed_tasks);
        assert!(replayed.all(|task| task.status.phase != Phase::Running), "an old task runs");
        for (identity, size) in &plan.expansions {
            for claim in world.claims.values_mut().filter(|it| it.object.identity == *identity) {
                claim.object.requested = claim.object.requested.max(*size);
            }
        }
        world.status = status(goal, seen, plan, &Failures::default(), &world.status, *began);
        let has_all_members = world.status.members.len() == goal.replicas as usize;
        assert!(
            has_all_members || plan.progress.passed != Some(true),
            "UpToDate is true too early"
        );
        Some(())
    }

    fn send(&mut self, world: &mut World) -> Option<()> {
        let Plan { action, progress, .. } = self.pass.plan.take()?;
        let (goal, observed) = (self.pass.goal.clone(), self.pass.began);
        let request = Request { action: action?, reason: progress.reason, goal, observed };
        if world.now > observed + OBSERVATION_LIMIT {
            return Some(());
        }
        if self.has_faults && world.chance(20) {
            self.stalled_until = world.within(ACTION_LIMIT);
            self.in_flight.push((self.stalled_until, request));
        } else {
            world.carry_out(request);
        }
        Some(())
    }

    fn unlock(&mut self, world: &mut World) -> Option<()> {
        let next = world.next_number();
        let (record, version) = world.record.as_mut()?;
        (Some(*version) == self.pass.record_version)
            .then(|| (record.locked_until, *version) = (None, next))
    }
}
