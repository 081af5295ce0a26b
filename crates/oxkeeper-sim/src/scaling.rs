//! An installation that grows during a run, and then loses a minority of its volumes.
//!
//! The servers are pods of a StatefulSet. An empty pod knows only the members of the first start,
//! and [`founding::decide`] says whether it may found an ensemble. No second history may serve.
//!
//! [`Growth::StandaloneOnHosts`] has no such guard. Its new members do found an ensemble, which
//! must not replace the old server's data, and the run continues as in [`crate::disaster`].

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_node::founding;
use oxkeeper_node::founding::{Decision, Pod};
use oxkeeper_proto::identity::EnsembleId;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_replica::lineage::has_client_znodes;
use oxkeeper_zab::Input as Z;

use crate::cluster::Cluster;
use crate::disaster;
use crate::features::Feature;
use crate::members::MemberFiles;
use crate::net::Kind;
use crate::plan::Wishes;
use crate::rng::Rng;
use crate::server::Death;
use crate::violation::Violation;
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
    pub id: Option<EnsembleId>,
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

impl Cluster {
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
}

/// Takes the next step of the operator and of the empty pods.
pub fn scale(world: &mut World<'_>) -> Result<(), Violation> {
    world.after(STEP, Event::Scale);
    if world.cluster.awaits_member_list() {
        grow_standalone(world)?;
    } else if world.cluster.disaster.is_some() {
        disaster::recover_once_refused(world);
    } else if world.cluster.now < world.cluster.plan.faults_end
        && world.rng.one_in(4 * world.cluster.plan.time_scale)
    {
        lose_volumes(world);
    }
    for server in 0..world.cluster.servers.len() {
        if world.cluster.servers[server].is_up() && world.cluster.is_empty_pod(server) {
            ask_other_pods(world, server);
        }
    }
    Ok(())
}

/// Starts the new members, and restarts the standalone server with them at once or later.
fn grow_standalone(world: &mut World<'_>) -> Result<(), Violation> {
    let is_ready = world.cluster.servers[0].process.as_ref().is_some_and(|process| {
        process.seen.serving && has_client_znodes(&process.shared.state.read())
    });
    let is_late = world.cluster.plan.faults_end / 2 < world.cluster.now;
    if !is_ready || !(is_late || world.rng.one_in(6)) {
        return Ok(());
    }
    world.cluster.scaling.has_new_members = true;
    let on_hosts = world.cluster.plan.shape.growth == Some(Growth::StandaloneOnHosts);
    if !on_hosts && !is_late && world.rng.one_in(2) {
        return Ok(());
    }
    world.summary.count_event("standalone server scaled to three");
    world.note(|| "s1 gets the member list".to_owned());
    world.ledger.deliveries.delivers(0, world.ledger.committed, true)?;
    world.crash(0, Death::Stop);
    world.cluster.scaling.has_member_list = true;
    world.cluster.plan.give_up += 2 * world.cluster.plan.service_within_us();
    if on_hosts {
        disaster::start_new_members_first(world);
    }
    Ok(())
}

/// Empties a minority of the pods once all have joined, and may pause another one.
fn lose_volumes(world: &mut World<'_>) {
    let (count, members) = (world.cluster.servers.len(), world.ledger.members.newest());
    let id = world.cluster.stored_id(0);
    let has_joined = |at: usize| {
        let me = &world.cluster.servers[at];
        members.is_voter(at as ServerId + 1)
            && me.files.version() == members.version
            && me.trust.corruption.is_none()
            && me.durable > Zxid::ZERO
            && world.ledger.is_remembered(&world.cluster, at)
            && world.cluster.stored_id(at) == id
    };
    if id.is_none() || !(0..count).all(has_joined) {
        return;
    }
    world.cluster.scaling.id = id;
    // The first pods are a quorum of the first member list.
    let from = if world.rng.one_in(2) { 0 } else { world.rng.below(count as u64) as usize };
    let lost: Vec<_> = (from..from + count / 2).map(|at| at % count).collect();
    for &server in &lost {
        if world.cluster.servers[server].is_up() {
            world.crash(server, Death::Kill);
        }
        world.replace_disk(server);
        world.cluster.servers[server].files = MemberFiles::default();
    }
    let is_quorum = world.cluster.plan.ensemble.is_quorum(|id| lost.contains(&(id as usize - 1)));
    world.summary.count_event(match is_quorum {
        true => "quorum of the first members emptied after growth",
        false => "other minority emptied after growth",
    });
    if world.rng.one_in(2) {
        let until =
            (world.cluster.now + world.rng.below(5_000_000)).min(world.cluster.plan.faults_end);
        let other = &mut world.cluster.servers[(from + count / 2) % count];
        other.frozen_until = other.frozen_until.max(until);
    }
}

/// Does what the driver of an empty pod does: sends its vote to all pods, and decides.
fn ask_other_pods(world: &mut World<'_>, server: usize) {
    let key = (server, world.cluster.servers[server].incarnation);
    let mut search = world.cluster.scaling.searches.remove(&key).unwrap_or_default();
    let last_created =
        world.cluster.servers.iter().rposition(|it| it.incarnation > 0).unwrap_or(server);
    let mut pods = Vec::new();
    for other in 0..=last_created {
        let pod =
            if other == server { Pod::Empty } else { observe_pod(&world.cluster, server, other) };
        if pod == Pod::HasData {
            search.with_data.insert(other);
        }
        if other != server && matches!(pod, Pod::Empty | Pod::HasData) {
            world.zab_input(server, Z::SendVote(other as ServerId + 1));
        }
        pods.push(if search.with_data.contains(&other) { Pod::HasData } else { pod });
    }
    search.has_seen_standalone |= world.cluster.awaits_member_list()
        && world.cluster.servers[0].is_up()
        && !world.cluster.is_blocked(server, 0, Kind::Client)
        && !world.cluster.is_blocked(0, server, Kind::Client);
    if world.cluster.plan.shape.begins_standalone() && pods[0] == Pod::Down {
        if search.has_seen_standalone {
            pods[0] = Pod::Silent;
        } else if founding::GRACE_MS <= search.waited_ms {
            // This looks like a first start (`docs/spec/kubernetes.md` 8.6). The pod waits
            // here, because the runs on hosts cover the ensemble that it would found.
            world.summary.count_event("empty pod cannot know of the standalone server");
            pods[0] = Pod::Silent;
        }
    }
    let (first, dynamic) =
        (world.cluster.plan.ensemble.servers.len(), world.cluster.plan.shape.joiners.is_some());
    // Half of the ensembles have a members file. It must suffice if the search overlooks the
    // added pods and the silent ones.
    let is_recorded = world.cluster.scaling.id.is_some_and(|id| id.0.is_multiple_of(2));
    if is_recorded {
        pods.truncate(first);
        pods.iter_mut().filter(|pod| **pod == Pod::Silent).for_each(|pod| *pod = Pod::Down);
    }
    let decision = founding::decide(&pods, first, dynamic, is_recorded, search.waited_ms);
    world.zab_input(server, Z::MayFound(decision == Decision::Found));
    search.waited_ms += STEP / 1000;
    world.cluster.scaling.searches.insert(key, search);
}

fn observe_pod(cluster: &Cluster, from: usize, server: usize) -> Pod {
    let pod = &cluster.servers[server];
    if cluster.is_blocked(from, server, Kind::Election)
        || cluster.is_blocked(server, from, Kind::Election)
        || cluster.now < pod.paused_until.max(pod.frozen_until)
    {
        Pod::Silent
    } else if !pod.is_up() {
        Pod::Down
    } else if cluster.runs_standalone(server) {
        Pod::Silent
    } else if cluster.has_data(server) {
        Pod::HasData
    } else {
        Pod::Empty
    }
}
