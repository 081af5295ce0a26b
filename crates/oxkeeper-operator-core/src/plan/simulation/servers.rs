//! A model of the servers: founding, elections, synchronization and their answers.

use super::World;
use super::kubernetes::SimPod;
use crate::api::Mode;
use crate::model::{Answer, Ordinal, Role, Template};

/// A revision whose container does not start.
pub const CRASHES: &str = "crashes";
/// A revision whose server runs, but never joins a quorum.
pub const ISOLATED: &str = "isolated";
/// A revision whose server works, but fails its readiness probe.
pub const NEVER_READY: &str = "never ready";

/// What a volume holds.
#[derive(Clone, Copy, Debug)]
pub struct Data {
    pub id: u64,
    /// Tells apart the histories that have used the same zxids for different writes.
    pub branch: u64,
    pub zxid: i64,
    pub voters: u32,
}

#[derive(Clone, Copy, Debug)]
pub struct Ensemble {
    /// The committed state.
    pub data: Data,
    pub leader: Option<Ordinal>,
    /// The member that may be elected with the votes of empty ones.
    pub recovering: Option<Ordinal>,
}

fn can_communicate(one: &Template, other: &Template) -> bool {
    one.tls.step().abs_diff(other.tls.step()) <= 1
        && one.sasl.step().abs_diff(other.sasl.step()) <= 1
}

impl SimPod {
    fn works(&self) -> bool {
        self.object.stopped.is_none() && self.object.template.revision != ISOLATED
    }
}

impl World {
    pub fn voters(&self) -> u32 {
        self.ensemble.map_or(0, |ensemble| ensemble.data.voters)
    }

    pub fn leader(&self) -> Option<Ordinal> {
        self.ensemble?.leader
    }

    pub fn recorded_id(&self) -> Option<&String> {
        self.record.as_ref()?.0.ensemble_id.as_ref()
    }

    /// Whether the members file has the id of the current ensemble.
    pub fn is_recorded(&self) -> bool {
        self.ensemble.is_some_and(|it| Some(&it.data.id.to_string()) == self.recorded_id())
    }

    pub fn data(&self, ordinal: Ordinal) -> Option<Data> {
        self.claims.get(&ordinal)?.data
    }

    /// Whether a member's volume has data of the current ensemble.
    pub fn has_copy(&self, ordinal: Ordinal) -> bool {
        self.data(ordinal).zip(self.ensemble).is_some_and(|(data, it)| data.id == it.data.id)
    }

    /// Whether a majority of the voters serves, and is not about to stop.
    pub fn has_quorum(&self) -> bool {
        let voters = self.pods.range(..self.voters());
        let staying = voters.filter(|(_, pod)| pod.is_serving && !pod.object.is_deleting);
        staying.count() > self.voters() as usize / 2
    }

    pub fn run_servers(&mut self) {
        self.found();
        let Some(mut ensemble) = self.ensemble else {
            self.last_without_quorum = self.now;
            return;
        };
        if ensemble.leader.is_some() {
            ensemble.leader.take_if(|leader| !self.can_lead(*leader));
        } else {
            let candidates = (0..self.voters()).filter(|it| self.can_lead(*it));
            ensemble.leader = candidates.max_by_key(|it| self.data(*it).map(|data| data.zxid));
        }
        let is_elected = ensemble.leader != self.leader();
        if let Some(own) = ensemble.leader.and_then(|leader| self.data(leader))
            && !self.contains(own, ensemble.data)
        {
            // The new epoch lies above all earlier zxids.
            let Data { zxid, voters, .. } = ensemble.data;
            ensemble.data = Data { zxid: zxid + 1, voters, ..self.fork(own) };
        }
        ensemble.recovering.take_if(|it| ensemble.leader.is_some() || !self.has_copy(*it));
        self.ensemble = Some(ensemble);

        for ordinal in self.pods.keys().copied().collect::<Vec<_>>() {
            let is_serving = ensemble.leader.is_some_and(|leader| self.can_follow(ordinal, leader))
                && (is_elected || self.pods[&ordinal].is_serving || self.chance(70));
            self.pods.get_mut(&ordinal).unwrap().is_serving = is_serving;
        }
        let serving = self.pods.iter().filter(|(_, pod)| pod.is_serving);
        let serving: Vec<_> = serving.map(|(ordinal, _)| *ordinal).collect();
        if serving.iter().filter(|it| **it < self.voters()).count() > self.voters() as usize / 2 {
            ensemble.data.zxid += 1;
            self.ensemble = Some(ensemble);
            if self.goal.has_backup && self.store_down_until <= self.now && self.chance(50) {
                self.upload(ensemble.data);
            }
        }
        serving.into_iter().for_each(|ordinal| self.synchronize(ordinal, ensemble.data));
        if !self.has_quorum() {
            self.last_without_quorum = self.now;
        }
    }

    fn can_follow(&self, ordinal: Ordinal, leader: Ordinal) -> bool {
        self.pods.get(&ordinal).zip(self.pods.get(&leader)).is_some_and(|(pod, leader)| {
            pod.works()
                && can_communicate(&pod.object.template, &leader.object.template)
                && (self.has_copy(ordinal) || self.data(ordinal).is_none())
        })
    }

    fn can_lead(&self, leader: Ordinal) -> bool {
        let accepts_empty = self.ensemble.is_some_and(|it| it.recovering == Some(leader));
        let votes =
            |it: &Ordinal| self.can_follow(*it, leader) && (accepts_empty || self.has_copy(*it));
        (leader < self.voters() && self.has_copy(leader) && votes(&leader))
            && (0..self.voters()).filter(votes).count() > self.voters() as usize / 2
    }

    /// Lets empty pods start an ensemble. Once an id is recorded, only the members file stops them:
    /// the model leaves out that real pods also ask each other.
    fn found(&mut self) {
        let guard = self.record.as_ref().and_then(|(record, _)| record.guarding_id());
        let may_found = |pod: &&SimPod| {
            let is_allowed = match guard {
                None => self.ensemble.is_none() || (self.is_forgotten && self.record.is_some()),
                Some(id) => pod.object.bootstrap.replaces.as_ref() == Some(id),
            };
            is_allowed && pod.works() && self.data(pod.object.ordinal).is_none()
        };
        let Some(first) = self.pods.values().find(may_found) else { return };
        let voters = first.servers;
        let founders: Vec<_> = (self.pods.values().filter(may_found).map(|pod| &pod.object))
            .filter(|pod| {
                pod.ordinal < voters && can_communicate(&pod.template, &first.object.template)
            })
            .map(|pod| pod.ordinal)
            .collect();
        if founders.len() > voters as usize / 2 {
            assert!(guard.is_some() || !self.has_earlier_data(), "an empty ensemble hides data");
            // Without the members file, a user may decide against claims that have no pod.
            let known = if self.recorded_id().is_some() { self.voters() } else { voters };
            assert!(!(0..known).any(|it| self.has_copy(it)), "a second ensemble forms");
            let point = first.object.bootstrap.restore.as_ref();
            let restored = point.and_then(|it| self.backup.get(it.timeline as usize - 1).copied());
            let id = self.next_number();
            let data = match restored {
                Some(restored) => Data { id, voters, ..self.fork(restored) },
                None => Data { id, branch: id, zxid: 0, voters },
            };
            self.is_forgotten = false;
            self.ensemble = Some(Ensemble { data, leader: None, recovering: None });
            for founder in founders {
                self.claims.get_mut(&founder).unwrap().data = Some(data);
            }
        }
    }

    /// Whether a pod with `template` could communicate with every server that serves.
    pub fn modes_are_compatible(&self, template: &Template) -> bool {
        let mut serving = self.pods.values().filter(|pod| pod.is_serving);
        serving.all(|pod| can_communicate(&pod.object.template, template))
    }

    /// Returns what the server of the pod with this UID answers.
    pub fn ask(&self, uid: &str) -> Result<Answer, String> {
        let pod = (self.pods.values().find(|pod| pod.object.identity.uid == uid))
            .filter(|pod| pod.object.stopped.is_none() && pod.hidden_until <= self.now)
            .ok_or("no answer")?;
        let (ordinal, is_apache) = (pod.object.ordinal, pod.object.template.revision.is_empty());
        let data = self.data(ordinal);
        Ok(Answer {
            role: match pod.is_serving {
                true if self.leader() == Some(ordinal) => Role::Leader,
                true => Role::Follower,
                false => Role::NotServing,
            },
            is_apache,
            is_empty: data.is_none() && !is_apache,
            zxid: data.map(|data| data.zxid),
            ensemble_id: data.filter(|_| !is_apache).map(|data| data.id.to_string()),
            voters: Some((0..data.map_or(pod.servers, |data| data.voters)).collect()),
            is_recovering: self.ensemble.is_some_and(|it| it.recovering == Some(ordinal)),
            has_last_copy: !self.claims[&ordinal].set_aside.is_empty(),
            ..Answer::default()
        })
    }
}
