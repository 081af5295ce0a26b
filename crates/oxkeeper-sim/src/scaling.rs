//! An installation that grows during a run, and then loses a minority of its volumes.
//!
//! The servers are pods of a StatefulSet. An empty pod knows only the members of the first start,
//! and [`founding::decide`] says whether it may found an ensemble. No second history may serve.
//!
//! [`Growth::StandaloneOnHosts`] has no such guard. Its new members do found an ensemble, which
//! must not replace the old server's data, and the run continues as in [`crate::disaster`].

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_node::founding::{self, Decision, Pod};
use oxkeeper_proto::identity::EnsembleId;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_replica::lineage::has_client_znodes;
use oxkeeper_zab::Input as Z;

use crate::features::Feature;
use crate::members::MemberFiles;
use crate::net::Kind;
use crate::plan::Wishes;
use crate::rng::Rng;
use crate::server::Death;
use crate::violation::{Rule, Violation};
use crate::world::{Event, World};

/// Selects an RNG stream of its own, so that the other runs stay as they are.
const STREAM: u64 = 0x7363_616c_696e_6721;
/// Interval at which the operator acts and empty pods ask the others, in µs.
const STEP: u64 = 250_000;

/// How the installation of a run grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Growth {
    /// A standalone pod is restarted with a fixed list of three members.
    StandaloneInPods,
    /// The same on hosts, where the new members elect each other first.
    StandaloneOnHosts,
    /// An ensemble of one gets two members by reconfiguration.
    OneToThree,
    /// An ensemble of three gets two members by reconfiguration.
    ThreeToFive,
}

impl Growth {
    /// The growth of a seed, if it has one.
    pub fn of(seed: u64, wishes: &Wishes) -> Option<Growth> {
        use Growth::{OneToThree, StandaloneInPods, StandaloneOnHosts, ThreeToFive};
        let mut rng = Rng::new(seed ^ STREAM);
        let grows = rng.one_in(10) || wishes.features.contains(&Feature::Scaling);
        (grows && wishes.servers.is_none() && !wishes.changes)
            .then(|| rng.pick(&[StandaloneInPods, StandaloneOnHosts, OneToThree, ThreeToFive]))
    }

    /// Whether the first server begins as a standalone server.
    pub fn begins_standalone(self) -> bool {
        matches!(self, Growth::StandaloneInPods | Growth::StandaloneOnHosts)
    }
}

/// How far the growth of a run has come.
#[derive(Debug, Default)]
pub struct Scaling {
    /// Whether the new members of a standalone server may start.
    has_new_members: bool,
    /// Whether the standalone server has been given the member list.
    has_member_list: bool,
    /// The id that all members had when the first volumes were lost.
    id: Option<EnsembleId>,
    /// The observations of empty pods, by server and incarnation.
    searches: BTreeMap<(usize, u64), Search>,
}

/// The observations of one process of an empty pod.
#[derive(Debug, Default)]
struct Search {
    waited_ms: u64,
    with_data: BTreeSet<usize>,
    /// Whether it has found the client port of the standalone server open.
    has_seen_standalone: bool,
}

impl World<'_> {
    /// Whether a server runs without the quorum protocol at present.
    pub fn runs_standalone(&self, server: usize) -> bool {
        self.plan.shape.is_standalone() || server == 0 && self.awaits_member_list()
    }

    /// Whether the first server is still standalone, and will become a member.
    pub fn awaits_member_list(&self) -> bool {
        self.plan.shape.begins_standalone() && !self.scaling.has_member_list
    }

    /// Whether a server must not start yet, because of the order in which the operator scales.
    pub fn is_held_back(&self, server: usize) -> bool {
        if !self.plan.shape.begins_standalone() {
            return false;
        }
        let is_founder = |at: usize| self.stored_id(at).is_some() && self.has_data(at);
        match server {
            0 => self.awaits_operator() && !(1..self.servers.len()).all(is_founder),
            _ => !self.scaling.has_new_members,
        }
    }

    /// Whether this is an empty pod that cannot serve until the former standalone server is back.
    pub fn awaits_old_server(&self, server: usize) -> bool {
        self.plan.shape.begins_standalone()
            && !self.has_data(server)
            && (self.awaits_member_list() || !self.servers[0].is_up())
    }

    /// Whether a server needs permission to found an ensemble. The first start of an installation
    /// is exempt, because its waits would take up much of a run.
    pub fn is_empty_pod(&self, server: usize) -> bool {
        self.plan.shape.growth.is_some()
            && self.disaster.is_none()
            && !self.has_data(server)
            && !self.runs_standalone(server)
            && (0..self.servers.len()).any(|other| self.has_data(other))
    }

    fn has_data(&self, server: usize) -> bool {
        let me = &self.servers[server];
        me.trust.current > 0 || me.durable > Zxid::ZERO
    }

    /// Takes the next step of the operator and of the empty pods.
    pub fn scale(&mut self) -> Result<(), Violation> {
        self.after(STEP, Event::Scale);
        if self.awaits_member_list() {
            self.grow_standalone()?;
        } else if self.disaster.is_some() {
            self.recover_once_refused();
        } else if self.now < self.plan.faults_end && self.rng.one_in(4 * self.plan.time_scale) {
            self.lose_volumes();
        }
        for server in 0..self.servers.len() {
            if self.servers[server].is_up() && self.is_empty_pod(server) {
                self.ask_other_pods(server);
            }
        }
        Ok(())
    }

    /// Starts the new members, and restarts the standalone server with them at once or later.
    fn grow_standalone(&mut self) -> Result<(), Violation> {
        let is_ready = self.servers[0].process.as_ref().is_some_and(|process| {
            process.seen.serving && has_client_znodes(&process.shared.state.read())
        });
        let is_late = self.plan.faults_end / 2 < self.now;
        if !is_ready || !(is_late || self.rng.one_in(6)) {
            return Ok(());
        }
        self.scaling.has_new_members = true;
        let on_hosts = self.plan.shape.growth == Some(Growth::StandaloneOnHosts);
        if !on_hosts && !is_late && self.rng.one_in(2) {
            return Ok(());
        }
        self.summary.count_event("standalone server scaled to three");
        self.note(|| "s1 gets the member list".to_owned());
        self.checks.deliveries.delivers(0, self.checks.committed, true)?;
        self.crash(0, Death::Stop);
        self.scaling.has_member_list = true;
        self.plan.give_up += 2 * self.plan.service_within_us();
        if on_hosts {
            self.start_new_members_first();
        }
        Ok(())
    }

    /// Empties a minority of the pods once all have joined, and may pause another one.
    fn lose_volumes(&mut self) {
        let (count, members) = (self.servers.len(), self.checks.members.newest());
        let id = self.stored_id(0);
        let has_joined = |at: usize| {
            let me = &self.servers[at];
            members.is_voter(at as ServerId + 1)
                && me.files.version() == members.version
                && me.trust.corruption.is_none()
                && me.durable > Zxid::ZERO
                && self.is_remembered(at)
                && self.stored_id(at) == id
        };
        if id.is_none() || !(0..count).all(has_joined) {
            return;
        }
        self.scaling.id = id;
        // The first pods are a quorum of the first member list.
        let from = if self.rng.one_in(2) { 0 } else { self.rng.below(count as u64) as usize };
        let lost: Vec<_> = (from..from + count / 2).map(|at| at % count).collect();
        for &server in &lost {
            if self.servers[server].is_up() {
                self.crash(server, Death::Kill);
            }
            self.replace_disk(server);
            self.servers[server].files = MemberFiles::default();
        }
        let is_quorum = self.plan.ensemble.is_quorum(|id| lost.contains(&(id as usize - 1)));
        self.summary.count_event(match is_quorum {
            true => "quorum of the first members emptied after growth",
            false => "other minority emptied after growth",
        });
        if self.rng.one_in(2) {
            let until = (self.now + self.rng.below(5_000_000)).min(self.plan.faults_end);
            let other = &mut self.servers[(from + count / 2) % count];
            other.frozen_until = other.frozen_until.max(until);
        }
    }

    /// Does what the driver of an empty pod does: sends its vote to all pods, and decides.
    fn ask_other_pods(&mut self, server: usize) {
        let key = (server, self.servers[server].incarnation);
        let mut search = self.scaling.searches.remove(&key).unwrap_or_default();
        let last_created = self.servers.iter().rposition(|it| it.incarnation > 0).unwrap_or(server);
        let mut pods = Vec::new();
        for other in 0..=last_created {
            let pod = if other == server { Pod::Empty } else { self.observe_pod(server, other) };
            if pod == Pod::HasData {
                search.with_data.insert(other);
            }
            if other != server && matches!(pod, Pod::Empty | Pod::HasData) {
                self.zab_input(server, Z::SendVote(other as ServerId + 1));
            }
            pods.push(if search.with_data.contains(&other) { Pod::HasData } else { pod });
        }
        search.has_seen_standalone |= self.awaits_member_list()
            && self.servers[0].is_up()
            && !self.is_blocked(server, 0, Kind::Client)
            && !self.is_blocked(0, server, Kind::Client);
        if self.plan.shape.begins_standalone() && pods[0] == Pod::Down {
            if search.has_seen_standalone {
                pods[0] = Pod::Silent;
            } else if founding::GRACE_MS <= search.waited_ms {
                // This looks like a first start (`docs/spec/kubernetes.md` 8.6). The pod waits
                // here, because the runs on hosts cover the ensemble that it would found.
                self.summary.count_event("empty pod cannot know of the standalone server");
                pods[0] = Pod::Silent;
            }
        }
        let (first, dynamic) =
            (self.plan.ensemble.servers.len(), self.plan.shape.joiners.is_some());
        // Half of the ensembles have a members file. It must suffice if the search overlooks the
        // added pods and the silent ones.
        let is_recorded = self.scaling.id.is_some_and(|id| id.0.is_multiple_of(2));
        if is_recorded {
            pods.truncate(first);
            pods.iter_mut().filter(|pod| **pod == Pod::Silent).for_each(|pod| *pod = Pod::Down);
        }
        let decision = founding::decide(&pods, first, dynamic, is_recorded, search.waited_ms);
        self.zab_input(server, Z::MayFound(decision == Decision::Found));
        search.waited_ms += STEP / 1000;
        self.scaling.searches.insert(key, search);
    }

    fn observe_pod(&self, from: usize, server: usize) -> Pod {
        let pod = &self.servers[server];
        if self.is_blocked(from, server, Kind::Election)
            || self.is_blocked(server, from, Kind::Election)
            || self.now < pod.paused_until.max(pod.frozen_until)
        {
            Pod::Silent
        } else if !pod.is_up() {
            Pod::Down
        } else if self.runs_standalone(server) {
            Pod::Silent
        } else if self.has_data(server) {
            Pod::HasData
        } else {
            Pod::Empty
        }
    }

    /// Checks after a step that a server does not serve a second history. It could otherwise
    /// acknowledge writes there, or has given up its data for it.
    pub fn check_one_history(&self, server: usize) -> Result<(), Violation> {
        let me = &self.servers[server];
        let zab = me.process.as_ref().and_then(|process| process.replica().zab());
        let Some(zab) = zab.filter(|zab| zab.serving() && !me.foreign) else { return Ok(()) };
        let identity = zab.identity();
        if self.plan.shape.begins_standalone() && identity.founded
            || self.scaling.id.is_some_and(|id| id != identity.id)
        {
            let (number, id) = (server + 1, identity.id);
            return Err(
                Rule::OneHistory.broken(format!("s{number} serves a second ensemble, {id}"))
            );
        }
        Ok(())
    }
}
