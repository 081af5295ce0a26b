//! Who belongs to the ensemble, where that changes during a run: what an operator asks for, and the files that
//! a server starts from.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::ensemble::{EnsembleConfig, Role};
use oxkeeper_proto::{ErrorCode, ServerId, Zxid};
use oxkeeper_zab::{Membership, Voted};

use crate::check::ledger::Ledger;
use crate::clients::ops::Op;
use crate::cluster::Cluster;
use crate::faults::leader_of;
use crate::net::ConnId;
use crate::rng::Rng;
use crate::server::Server;
use crate::world::World;

/// What stands in `zoo.cfg` and the dynamic files of a server, as `oxkeeper-server/src/driver/member_files.rs` writes
/// them, on the log thread.
#[derive(Clone, Debug, Default)]
pub struct MemberFiles {
    /// Of the file that zoo.cfg names; version 0: zoo.cfg itself, as an operator wrote it.
    committed: EnsembleConfig,
    /// `zoo.cfg.dynamic.next`.
    next: Option<EnsembleConfig>,
    /// `voters`, beside `myid`.
    pub voted: BTreeSet<ServerId>,
}

impl MemberFiles {
    /// The members are these from now on, or are about to be.
    pub fn write(&mut self, members: &Membership) {
        if members.committed().version != 0 {
            self.committed = EnsembleConfig::clone(members.committed());
        }
        self.next = members.proposed().map(|config| EnsembleConfig::clone(config));
        self.voted = members.voted.ids().clone();
    }

    /// The version of the members that a start finds.
    pub fn version(&self) -> i64 {
        self.committed.version
    }

    /// What a start finds.
    fn read(&self) -> Membership {
        // Only a zoo.cfg that names a dynamic file has one beside it.
        let next = self.next.clone().filter(|_| self.committed.version != 0);
        Membership::dynamic(self.committed.clone(), next)
    }

    /// What it notes of the others' votes.
    fn voted(&self) -> Voted {
        Voted::new(self.voted.clone(), false)
    }
}

/// A request to change the members.
#[derive(Clone, Debug)]
pub struct Change {
    leaving: Vec<ServerId>,
    joining: BTreeMap<ServerId, Role>,
    /// Those who join tell where their clients are served; else the request must be refused.
    complete: bool,
    /// All of them, anew, instead.
    members: Option<EnsembleConfig>,
    /// Of the configuration that it is about; -1: any.
    version: i64,
}

fn entry(id: ServerId, role: Role) -> (String, String) {
    let role = if role == Role::Observer { "observer" } else { "participant" };
    (format!("server.{id}"), format!("host{id}:2888:3888:{role};2181"))
}

fn add(config: &mut EnsembleConfig, id: ServerId, role: Role) {
    let (key, value) = entry(id, role);
    config.set(&key, &value, false).expect("the simulator's own entry");
}

impl Change {
    /// Body of the request: joining, leaving, all members.
    pub fn texts(&self) -> [Option<String>; 3] {
        let joining = self.joining.iter().map(|(id, role)| {
            let (key, value) = entry(*id, *role);
            let value = if self.complete { &value } else { value.trim_end_matches(";2181") };
            format!("{key}={value}")
        });
        let leaving = self.leaving.iter().map(ServerId::to_string);
        let list = |words: Vec<String>| (!words.is_empty()).then(|| words.join(","));
        let members = self.members.as_ref().map(EnsembleConfig::to_string);
        [list(joining.collect()), list(leaving.collect()), members]
    }

    /// Of the configuration that it is about; -1: any.
    pub fn version(&self) -> i64 {
        self.version
    }

    /// The members after it, or why there are none (`docs/spec/quorum-protocol.md` 15.2).
    pub fn after(&self, base: &EnsembleConfig) -> Result<EnsembleConfig, ErrorCode> {
        if self.version != -1 && self.version != base.version {
            return Err(ErrorCode::BadVersion);
        }
        let mut next = self.members.clone().unwrap_or_else(|| base.clone());
        if self.members.is_none() {
            if !base.groups.is_empty() || !self.complete && !self.joining.is_empty() {
                return Err(ErrorCode::BadArguments);
            }
            next.servers.retain(|id, _| !self.leaving.contains(id));
            self.joining.iter().for_each(|(id, role)| add(&mut next, *id, *role));
        }
        if next.voters().count() < 2 { Err(ErrorCode::BadArguments) } else { Ok(next) }
    }

    /// Adds the first of so many servers that has no vote yet, as `oxkeeper members scale` does.
    fn grow(now: &EnsembleConfig, servers: usize) -> Option<Change> {
        let id = (1..=servers as ServerId).find(|id| !now.is_voter(*id))?;
        let joining = BTreeMap::from([(id, Role::Participant)]);
        Some(Change {
            leaving: Vec::new(),
            joining,
            complete: true,
            members: None,
            version: now.version,
        })
    }

    /// Draws one, for members as they are, of so many servers.
    pub fn draw(rng: &mut Rng, now: &EnsembleConfig, servers: usize) -> Change {
        let id = rng.between(1, servers as u64) as ServerId;
        let member = |id: &ServerId| now.servers.contains_key(id);
        let strangers: Vec<_> = (1..=servers as ServerId).filter(|id| !member(id)).collect();
        let members: Vec<_> = now.servers.keys().copied().collect();
        let role = if rng.one_in(4) { Role::Observer } else { Role::Participant };
        let mut change = Change {
            leaving: Vec::new(),
            joining: BTreeMap::new(),
            complete: !rng.one_in(20),
            members: None,
            version: match rng.below(8) {
                0 => now.version - 1,
                1..4 => now.version,
                _ => -1,
            },
        };
        match rng.below(12) {
            0..4 if !strangers.is_empty() => {
                change.joining.insert(rng.pick(&strangers), role);
            }
            4..7 => change.leaving.push(rng.pick(&members)),
            7 => {
                change.leaving.push(rng.pick(&members));
                change.joining.insert(id, Role::Participant);
            }
            8..10 => {
                let other = if now.is_voter(id) { Role::Observer } else { Role::Participant };
                change.joining.insert(id, other);
            }
            _ => change.members = Some(anew(rng, servers)),
        }
        change
    }
}

/// Any members, two voters at least, at times in groups and with weights.
fn anew(rng: &mut Rng, servers: usize) -> EnsembleConfig {
    let mut config = EnsembleConfig::default();
    while config.voters().count() < 2 {
        config = EnsembleConfig::default();
        for id in 1..=servers as ServerId {
            match rng.below(5) {
                0 => {}
                1 => add(&mut config, id, Role::Observer),
                _ => add(&mut config, id, Role::Participant),
            }
        }
    }
    if rng.one_in(4) {
        let voters: Vec<_> = config.voters().collect();
        let groups = if voters.len() > 2 && rng.one_in(2) { voters.len().min(3) } else { 1 };
        for (nth, voter) in voters.iter().enumerate() {
            config.groups.entry((nth % groups) as i64 + 1).or_default().push(*voter);
            // Somebody must be fit to lead.
            let weight = if nth == 0 { 1 } else { rng.pick(&[0, 1, 1, 1, 2]) };
            config.weights.insert(*voter, weight);
        }
    }
    config
}

impl Cluster {
    /// Whether a removed server has promised a newer epoch than the leader's, and so cannot follow
    /// it. A leader steps down for that only for members (`docs/spec/quorum-protocol.md` 9.4).
    pub fn is_turned_away(&self, server: usize) -> bool {
        let zab = |server: usize| self.servers[server].process.as_ref()?.replica().zab();
        let (Some(own), Some(leader)) = (zab(server), leader_of(&self.servers).and_then(zab))
        else {
            return false;
        };
        !leader.members().contains(server as ServerId + 1)
            && own.accepted_epoch() > leader.accepted_epoch()
    }

    /// Is it a server that its own files do not name?
    pub fn is_outsider(&self, server: usize) -> bool {
        let me = &self.servers[server];
        let names =
            |config: &EnsembleConfig| config.servers.contains_key(&(server as ServerId + 1));
        match me.incarnation {
            0 => !names(&self.plan.ensemble),
            _ => self.plan.shape.joiners.is_some() && !names(&me.files.committed),
        }
    }

    /// Has it lost, or never had, what makes its vote count with those who know that it had one?
    pub fn is_blank(&self, server: usize) -> bool {
        let served = |server: &Server| server.trust.current > 0;
        !served(&self.servers[server]) && self.servers.iter().any(served)
            || self.has_only_a_failed_founding(server)
            || self.awaits_old_server(server)
    }

    /// Whether this server has no transaction, and an id that a later epoch did not take over. Its
    /// peers cannot tell it from a member that has lost its disk and then met other empty ones.
    fn has_only_a_failed_founding(&self, server: usize) -> bool {
        let me = &self.servers[server];
        let mut later = (0..self.servers.len())
            .filter(|other| me.trust.current < self.servers[*other].trust.current);
        let id = |server| self.stored_identity(server).map(|identity| identity.id);
        me.durable <= Zxid::ZERO
            && later.any(|other| id(server).zip(id(other)).is_some_and(|(mine, its)| mine != its))
    }
}

impl Ledger {
    /// Do all others that have a vote know that this one had one?
    pub fn is_remembered(&self, cluster: &Cluster, server: usize) -> bool {
        let me = server as ServerId + 1;
        let knows = |id: ServerId| {
            let other = &cluster.servers[(id - 1) as usize];
            other.trust.current > 0 && other.files.voted.contains(&me)
        };
        self.members.newest().voters().all(|id| id == me || knows(id))
    }

    /// Do these servers form a quorum, whoever of them goes by which members? If nobody who is there knows that
    /// the newest are in force, the older ones are needed, too; and those that are only proposed always are.
    pub fn can_agree(&self, cluster: &Cluster, mut has: impl FnMut(ServerId) -> bool) -> bool {
        let newest = self.members.newest();
        if !newest.is_quorum(&mut has) {
            return false;
        }
        let there = cluster.servers.iter().filter_map(|server| server.process.as_ref());
        let known: Vec<_> =
            there.filter_map(|process| Some(process.replica().zab()?.members())).collect();
        let told = known.iter().any(|members| members.committed().version == newest.version);
        known.iter().all(|members| {
            let proposed = members.proposed().filter(|config| newest.version < config.version);
            (told || members.committed().is_quorum(&mut has))
                && proposed.is_none_or(|config| config.is_quorum(&mut has))
        })
    }
}

impl World<'_> {
    /// What a server goes by at its start.
    pub fn members_at_start(&mut self, server: usize) -> Membership {
        let mut members = match self.cluster.plan.shape.joiners {
            None => Membership::fixed(self.cluster.plan.ensemble.clone()),
            Some(_) => self.members_in_files(server),
        };
        members.voted = self.cluster.servers[server].files.voted();
        members.may_found = !self.cluster.is_empty_pod(server);
        members
    }

    fn members_in_files(&mut self, server: usize) -> Membership {
        let first = &self.cluster.plan.ensemble;
        let me = server as ServerId + 1;
        // A pod's entry point knows only the members of the first start.
        let newest = if self.cluster.plan.shape.growth.is_some() {
            first
        } else {
            self.ledger.members.newest()
        };
        let Server { incarnation, files, .. } = &mut self.cluster.servers[server];
        if *incarnation == 0 {
            files.committed = first.clone();
        }
        if !files.committed.servers.contains_key(&me) {
            // It would not start: an operator writes down who the members are, and itself.
            let mut config = EnsembleConfig { version: 0, ..newest.clone() };
            (config.groups, config.weights) = Default::default();
            add(&mut config, me, Role::Participant);
            (files.committed, files.next) = (config, None);
        }
        files.read()
    }

    /// The operator's next move. Tells when to act again, in µs.
    pub fn operate(&mut self, client: usize, conn: ConnId) -> u64 {
        let now = self.ledger.members.newest().clone();
        // Then all settles, and who is left must do.
        let over = self.cluster.plan.faults_end < self.cluster.now + 1_000_000;
        let (servers, may) = (self.cluster.servers.len(), self.ledger.clients.setup_done && !over);
        let rng = &mut self.cluster.clients[client].rng;
        let delay = rng.between(50_000, 400_000);
        let ops = match rng.below(6) {
            0..4 if may && self.cluster.plan.shape.growth.is_some() => {
                vec![Change::grow(&now, servers).map_or(Op::Sync, Op::Reconfig)]
            }
            0 | 1 if may => vec![Op::Reconfig(Change::draw(rng, &now, servers))],
            0..4 => vec![Op::Sync],
            _ => vec![Op::Ping],
        };
        self.request(client, conn, ops);
        delay
    }
}
