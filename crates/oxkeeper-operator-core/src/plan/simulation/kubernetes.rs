//! A model of the StatefulSet controller, the kubelets, the volumes and the disruption budget.

use super::servers::{CRASHES, Data, NEVER_READY};
use super::{TICK, World};
use crate::model::{Claim, Difference, Ordinal, Pod, Seconds, Shape, StatefulSet};

pub struct SimSet {
    pub object: StatefulSet,
    /// The size in the claim template.
    pub size: u64,
    /// The shape in the controller's cache, which lags.
    pub cached: Shape,
}

pub struct SimPod {
    pub object: Pod,
    /// `--servers`.
    pub servers: u32,
    /// When the container starts, or starts again.
    pub starts: Seconds,
    /// When a terminating pod is gone.
    pub ends: Seconds,
    /// Until when the operator cannot reach the server, although it runs.
    pub hidden_until: Seconds,
    pub is_serving: bool,
}

#[derive(Default)]
pub struct SimClaim {
    pub object: Claim,
    pub data: Option<Data>,
    /// Histories that a leader's has replaced.
    pub set_aside: Vec<Data>,
    /// When the claim gets its volume. Its pod cannot start before that.
    pub binds: Seconds,
}

impl World {
    pub fn run_kubernetes(&mut self) {
        let now = self.now;
        self.pods.retain(|_, pod| now < pod.ends);
        self.claims.retain(|at, claim| !claim.object.is_deleting || self.pods.contains_key(at));
        for claim in self.claims.values_mut() {
            claim.object.capacity = (claim.binds <= now).then_some(claim.object.requested);
        }
        self.run_controller();
        let probes_run = self.chance(60);
        for pod in self.pods.values_mut() {
            let object = &mut pod.object;
            let is_bound = self.claims[&object.ordinal].binds <= now;
            let runs = is_bound && pod.starts <= now && object.template.revision != CRASHES;
            let was_ready = object.ready_since.is_some();
            let passes_probe = pod.is_serving && object.template.revision != NEVER_READY;
            let is_ready = runs && if probes_run { passes_probe } else { was_ready };
            if (runs, is_ready) != (object.stopped.is_none(), was_ready) {
                object.stopped = (!runs).then(|| "CrashLoopBackOff".to_owned());
                object.ready_since = is_ready.then_some(now);
                object.unready_since = object.unready_since.or(Some(now)).filter(|_| !is_ready);
                object.identity.version = format!("at {now}");
            }
        }
    }

    fn run_controller(&mut self) {
        let catches_up = self.chance(70);
        let Some(set) = &mut self.set else { return };
        if set.object.is_deleting {
            self.set.take_if(|_| catches_up);
            return;
        }
        if catches_up && !set.object.is_observed {
            (set.cached, set.object.is_observed) = (set.object.shape.clone(), true);
            set.object.identity.version = format!("at {}", self.now);
        }
        let (shape, size) = (set.cached.clone(), set.size);
        for ordinal in 0..shape.pods {
            if !self.pods.contains_key(&ordinal) && self.refuses_pods_until <= self.now {
                self.create_pod(ordinal, &shape, size);
            }
        }
        let surplus: Vec<_> = self.pods.range(shape.pods..).map(|(ordinal, _)| *ordinal).collect();
        surplus.into_iter().for_each(|ordinal| self.terminate(ordinal));
    }

    pub fn create_set(&mut self, shape: Shape, size: u64, is_managed: bool) {
        let identity = self.identity("zk".to_owned());
        let cached = shape.clone();
        let object = StatefulSet { identity, is_managed, shape, ..StatefulSet::default() };
        self.set = Some(SimSet { object, size, cached });
    }

    fn create_pod(&mut self, ordinal: Ordinal, shape: &Shape, size: u64) {
        let name = self.goal.pod_name(ordinal);
        let identity = self.identity(format!("datadir-{name}"));
        let object = Claim { identity, ordinal, requested: size, ..Claim::default() };
        self.claims.entry(ordinal).or_insert(SimClaim { object, ..SimClaim::default() });
        let object = Pod {
            identity: self.identity(name),
            ordinal,
            created: self.now,
            is_deleting: false,
            is_scheduled: true,
            template: shape.template.clone(),
            bootstrap: shape.bootstrap.clone(),
            stopped: Some("ContainerCreating".to_owned()),
            ready_since: None,
            unready_since: Some(self.now),
            unready_cause: None,
            answer: Err(String::new()),
        };
        let (servers, starts, ends) = (shape.members, self.within(2 * TICK), Seconds::MAX);
        let pod = SimPod { object, servers, starts, ends, hidden_until: 0, is_serving: false };
        self.pods.insert(ordinal, pod);
    }

    /// Deletes a pod. Its server keeps running for a moment.
    pub fn terminate(&mut self, ordinal: Ordinal) {
        let ends = self.within(2 * TICK);
        if let Some(pod) = self.pods.get_mut(&ordinal).filter(|pod| !pod.object.is_deleting) {
            (pod.object.is_deleting, pod.ends) = (true, ends);
        }
    }

    /// Deletes a pod if all others are ready, as a budget with `maxUnavailable: 1` does.
    pub fn evict(&mut self, ordinal: Ordinal) -> Option<()> {
        let expected = self.set.as_ref()?.object.shape.pods as usize;
        let others = self.pods.values().map(|pod| &pod.object).filter(|pod| pod.ordinal != ordinal);
        let ready = others.filter(|pod| pod.ready_since.is_some() && !pod.is_deleting).count();
        (expected <= ready + 1).then(|| self.terminate(ordinal))
    }

    /// Returns the StatefulSet as an operator sees it whose spec has volumes of `size`.
    pub fn read_set(&self, size: u64) -> Option<StatefulSet> {
        let set = self.set.as_ref()?;
        let difference = if set.size == size { Difference::None } else { Difference::Immutable };
        Some(StatefulSet { difference, ..set.object.clone() })
    }
}
