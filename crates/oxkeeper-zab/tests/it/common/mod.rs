//! A deterministic ensemble of [`Zab`] values, without files and sockets. A schedule chooses each
//! [`Event`], and `check.rs` checks the invariants meanwhile.

pub mod alone;
pub mod check;
pub mod disk;
mod faults;
pub mod random;
pub mod trace;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::quorum::{Notification, Packet, PacketKind, Request, ServerState};
use oxkeeper_proto::txn::{Txn, TxnHeader};
use oxkeeper_proto::{Encode, Epochs, OpCode, ServerId, Zxid};
use oxkeeper_zab::{
    Config, DiskRequest, Effect, ElectionRequest, Input, LinkId, LogRead, Membership,
    ObserverRules, Output, PortRequest, Proposal, Voted, Zab,
};

use check::Checker;
use disk::{Disk, DiskOp};

/// Settings of all servers of a world.
#[derive(Clone, Debug)]
pub struct Settings {
    pub voters: i64,
    pub observers: i64,
    /// Followers serve the observers.
    pub masters: bool,
    /// Observers write nothing.
    pub in_memory: bool,
    pub commit_log_count: usize,
    pub force_snapshot_sync: bool,
    pub fast_election: bool,
    /// Members can change.
    pub dynamic: bool,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            voters: 3,
            observers: 0,
            masters: false,
            in_memory: false,
            commit_log_count: 500,
            force_snapshot_sync: false,
            fast_election: false,
            dynamic: false,
        }
    }
}

pub const TICK_MS: u64 = 200;
/// The delay between two attempts to connect to a leader that does not listen yet.
const DIAL_PAUSE_MS: u64 = 100;

/// A message on a quorum link.
#[derive(Clone, Debug)]
pub enum Message {
    Packet(Packet),
    /// The tree that follows a SNAP packet.
    Stream(Vec<Proposal>),
    Closed,
}

/// One quorum connection. An end that is gone receives nothing.
#[derive(Debug)]
pub struct Link {
    pub learner: ServerId,
    pub leader: ServerId,
    pub learner_open: bool,
    pub leader_open: bool,
    pub to_leader: VecDeque<Message>,
    pub to_learner: VecDeque<Message>,
}

/// A series of attempts to connect to a leader.
#[derive(Clone, Copy, Debug)]
pub struct Dial {
    leader: ServerId,
    tries_left: u32,
    at_ms: u64,
}

pub struct Server {
    pub id: ServerId,
    pub config: Config,
    pub zab: Option<Zab>,
    pub disk: Disk,
    /// The applied transactions, from the first one on.
    pub tree: Vec<Proposal>,
    received: Option<Vec<Proposal>>,
    /// Whether an operator has asked this server to restore a tree.
    restores: bool,
    pub serving: bool,
    pub leading: bool,
    pub listening: bool,
    /// The link this server has opened to its leader.
    pub my_link: Option<LinkId>,
    /// The leader that this server is trying to connect to.
    pub connecting: Option<Dial>,
    /// Log reads under way.
    pub reads: VecDeque<(LinkId, Zxid, Zxid)>,
    /// For each unanswered sync, the number of transactions that must be applied before its answer.
    pub syncs: VecDeque<usize>,
    /// The numbers of the unanswered forwarded requests. They are kept if clients stay connected.
    pub waiting: VecDeque<i32>,
    /// Whether this leader is draining, and must propose nothing.
    pub draining: bool,
}

/// Something that can happen next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Election(ServerId, ServerId),
    ToLeader(LinkId),
    ToLearner(LinkId),
    Connect(ServerId),
    Disk(ServerId),
    Read(ServerId),
    Timeout(ServerId),
}

pub struct World {
    pub now: u64,
    pub servers: BTreeMap<ServerId, Server>,
    pub links: BTreeMap<LinkId, Link>,
    next_link: LinkId,
    /// Election messages under way: one slot per direction.
    pub slots: BTreeMap<(ServerId, ServerId), Notification>,
    last_sent: BTreeMap<(ServerId, ServerId), Notification>,
    election_links: BTreeSet<(ServerId, ServerId)>,
    /// Pairs that cannot talk.
    pub cut: BTreeSet<(ServerId, ServerId)>,
    pub check: Checker,
    pub trace: trace::Trace,
    /// Values proposed so far.
    pub proposed: u64,
    /// Number of the last request of a learner's client.
    pub asked: i32,
    /// Answer log reads with "cannot serve".
    pub no_log_reads: bool,
    /// Appends that one flush covers at most.
    pub flush_group: usize,
    /// Servers that ignore HANDOVER, as Apache ZooKeeper does.
    pub without_handover: BTreeSet<ServerId>,
    /// Servers that exchange ensemble ids from their next start on. The others ignore them.
    pub with_ids: BTreeSet<ServerId>,
    /// Whether servers are not notified when election connections open or close.
    pub mute_links: bool,
    /// The number of server starts so far. Each start derives a fresh ensemble id from it.
    starts: u64,
    /// Disks that do nothing for now.
    pub stalled: BTreeSet<ServerId>,
    /// How long the ensemble took to recover at the end of a random schedule.
    pub recovered_ms: u64,
}

fn pair(a: ServerId, b: ServerId) -> (ServerId, ServerId) {
    (a.min(b), a.max(b))
}

/// A transaction as it would be logged.
pub fn payload(zxid: Zxid, value: &str) -> Bytes {
    let header = TxnHeader {
        client_id: 0x1234,
        cxid: 1,
        zxid: zxid.0,
        time_ms: 1,
        kind: OpCode::SetData.code(),
    };
    let mut out = header.to_bytes().to_vec();
    let (op, data) = (OpCode::SetData, Some(value.as_bytes()));
    Txn::SetData { op, path: "/a".into(), data, version: 1 }.encode_record(&mut out);
    out.into()
}

pub fn proposal(epoch: u32, counter: u32) -> Proposal {
    let zxid = Zxid::new(epoch, counter);
    Proposal { zxid, payload: payload(zxid, &format!("{zxid}")) }
}

pub fn ensemble(voters: i64, observers: i64) -> EnsembleConfig {
    let mut text = String::new();
    for id in 1..=voters + observers {
        let role = if id <= voters { "participant" } else { "observer" };
        text +=
            &format!("server.{id}=127.0.0.1:{}:{}:{role};{}\n", 2000 + id, 3000 + id, 4000 + id);
    }
    text += "version=0";
    EnsembleConfig::parse(&text).expect("a valid ensemble")
}

impl World {
    pub fn new(settings: &Settings) -> World {
        let ensemble = ensemble(settings.voters, settings.observers);
        let servers = ensemble.servers.keys().map(|&id| {
            let config = Config {
                me: id,
                members: match settings.dynamic {
                    true => Membership::dynamic(ensemble.clone(), None),
                    false => Membership::fixed(ensemble.clone()),
                },
                tick_ms: TICK_MS,
                init_limit: 10,
                sync_limit: 5,
                commit_log_count: settings.commit_log_count,
                force_snapshot_sync: settings.force_snapshot_sync,
                observers: ObserverRules {
                    masters: settings.masters,
                    in_memory: settings.in_memory,
                    seed: id as u64,
                    ..ObserverRules::default()
                },
                fast_election: settings.fast_election,
                failover: oxkeeper_zab::Failover::default(),
                keeper_writes: false,
                limits: oxkeeper_zab::Limits::default(),
            };
            (id, Server::new(id, config))
        });
        World {
            now: 1_000,
            servers: servers.collect(),
            links: BTreeMap::new(),
            next_link: 1,
            slots: BTreeMap::new(),
            last_sent: BTreeMap::new(),
            election_links: BTreeSet::new(),
            cut: BTreeSet::new(),
            check: Checker::default(),
            trace: trace::Trace::default(),
            proposed: 0,
            asked: 1_000_000,
            no_log_reads: false,
            flush_group: usize::MAX,
            without_handover: BTreeSet::new(),
            with_ids: BTreeSet::new(),
            mute_links: false,
            starts: 0,
            stalled: BTreeSet::new(),
            recovered_ms: 0,
        }
    }

    pub fn server(&self, id: ServerId) -> &Server {
        &self.servers[&id]
    }

    pub fn zab(&self, id: ServerId) -> &Zab {
        self.servers[&id].zab.as_ref().expect("the server is up")
    }

    fn mut_server(&mut self, id: ServerId) -> &mut Server {
        self.servers.get_mut(&id).expect("a known server")
    }

    pub fn ids(&self) -> Vec<ServerId> {
        self.servers.keys().copied().collect()
    }

    pub fn is_up(&self, id: ServerId) -> bool {
        self.servers[&id].zab.is_some()
    }

    pub fn can_talk(&self, a: ServerId, b: ServerId) -> bool {
        self.is_up(a) && self.is_up(b) && !self.cut.contains(&pair(a, b))
    }

    // ---- events

    /// All events that can happen now, including the timeouts that are due.
    pub fn events(&self) -> Vec<Event> {
        let mut events = Vec::new();
        for &(from, to) in self.slots.keys() {
            if self.can_talk(from, to) {
                events.push(Event::Election(from, to));
            }
        }
        for (&id, link) in &self.links {
            if link.leader_open && !link.to_leader.is_empty() {
                events.push(Event::ToLeader(id));
            }
            if link.learner_open && !link.to_learner.is_empty() {
                events.push(Event::ToLearner(id));
            }
        }
        for (&id, server) in &self.servers {
            if server.connecting.is_some_and(|dial| dial.at_ms <= self.now) {
                events.push(Event::Connect(id));
            }
            if !server.disk.queue.is_empty() && !self.stalled.contains(&id) {
                events.push(Event::Disk(id));
            }
            if !server.reads.is_empty() {
                events.push(Event::Read(id));
            }
            if self.deadline(id).is_some_and(|at| at <= self.now) {
                events.push(Event::Timeout(id));
            }
        }
        events
    }

    fn deadline(&self, id: ServerId) -> Option<u64> {
        self.servers[&id].zab.as_ref().and_then(Zab::next_timeout)
    }

    /// The next time at which a timeout is due.
    pub fn next_deadline(&self) -> Option<u64> {
        let dials = self.servers.values().filter_map(|server| Some(server.connecting?.at_ms));
        self.ids().into_iter().filter_map(|id| self.deadline(id)).chain(dials).min()
    }

    pub fn run(&mut self, event: Event) {
        match event {
            Event::Election(from, to) => {
                if let Some(notification) = self.slots.remove(&(from, to)) {
                    self.input(to, Input::Notified { from, notification });
                }
            }
            Event::ToLeader(id) => self.deliver_to_leader(id),
            Event::ToLearner(id) => self.deliver_to_learner(id),
            Event::Connect(id) => self.connect(id),
            Event::Disk(id) => self.disk_step(id),
            Event::Read(id) => self.read_log(id),
            Event::Timeout(id) => {
                let now = self.now;
                let mut out = Vec::new();
                if let Some(zab) = &mut self.mut_server(id).zab {
                    zab.on_timeout(now, &mut out);
                }
                self.perform(id, out);
            }
        }
    }

    fn deliver_to_leader(&mut self, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let leader = link.leader;
        match link.to_leader.pop_front() {
            Some(Message::Packet(packet)) => self.input(leader, Input::FromLearner(id, packet)),
            Some(Message::Closed) => {
                link.leader_open = false;
                self.input(leader, Input::LearnerClosed(id));
            }
            Some(Message::Stream(_)) | None => unreachable!("learners send packets"),
        }
    }

    fn deliver_to_learner(&mut self, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let learner = link.learner;
        match link.to_learner.pop_front() {
            Some(Message::Packet(packet)) => {
                self.check.leader_packet(learner, &packet);
                self.input(learner, Input::FromLeader(packet));
            }
            Some(Message::Stream(tree)) => {
                self.mut_server(learner).received = Some(tree);
                self.input(learner, Input::SnapshotProgress);
                self.input(learner, Input::SnapshotReceived);
            }
            Some(Message::Closed) => {
                link.learner_open = false;
                self.mut_server(learner).my_link = None;
                self.input(learner, Input::LeaderClosed);
            }
            None => unreachable!("only links with messages deliver"),
        }
    }

    fn connect(&mut self, learner: ServerId) {
        let Some(dial) = self.servers[&learner].connecting else { return };
        let Dial { leader, tries_left, .. } = dial;
        if self.can_talk(learner, leader) && self.servers[&leader].listening {
            let id = self.next_link;
            self.next_link += 1;
            let link = Link {
                learner,
                leader,
                learner_open: true,
                leader_open: true,
                to_leader: VecDeque::new(),
                to_learner: VecDeque::new(),
            };
            self.links.insert(id, link);
            let server = self.mut_server(learner);
            server.connecting = None;
            server.my_link = Some(id);
            self.input(leader, Input::LearnerConnected(id));
            self.input(learner, Input::LeaderConnected);
        } else if tries_left == 0 {
            self.mut_server(learner).connecting = None;
            self.input(learner, Input::LeaderClosed);
        } else {
            let at_ms = self.now + DIAL_PAUSE_MS;
            let next = Dial { leader, tries_left: tries_left - 1, at_ms };
            self.mut_server(learner).connecting = Some(next);
        }
    }

    /// Carries out the next disk request; appends that follow each other are one group.
    pub fn disk_step(&mut self, id: ServerId) {
        let server = self.servers.get_mut(&id).expect("a known server");
        let limit = server.config.commit_log_count;
        let Some(op) = server.disk.queue.pop_front() else { return };
        let answer = server.disk.carry_out(op, limit, self.flush_group);
        if self.trace.verbose
            && let disk::Answer::Input(input) = &answer
        {
            self.trace.note(format!("{id} disk: {input:?}"));
        }
        match answer {
            disk::Answer::Input(input) => self.input(id, input),
            disk::Answer::Loaded(tree, history) => {
                self.mut_server(id).tree = tree;
                self.input(id, Input::Reloaded(history));
            }
            disk::Answer::Nothing => {}
        }
        self.check.disk(id, &self.servers[&id].disk);
    }

    fn read_log(&mut self, id: ServerId) {
        let refuse = self.no_log_reads;
        let server = self.mut_server(id);
        let Some((link, from, to)) = server.reads.pop_front() else { return };
        let proposals = if refuse { None } else { server.disk.read(from, to) };
        self.input(id, Input::LogRead { link, proposals });
    }

    // ---- the driver

    pub fn input(&mut self, id: ServerId, input: Input) {
        let now = self.now;
        let mut out = Vec::new();
        let server = self.mut_server(id);
        match &mut server.zab {
            Some(zab) => {
                zab.handle(now, input, &mut out);
            }
            None => return,
        }
        self.perform(id, out);
    }

    fn perform(&mut self, id: ServerId, out: Vec<Output>) {
        for output in out {
            self.trace.output(id, &output);
            self.check.output(id, &output, &self.servers);
            self.perform_one(id, output);
        }
    }

    fn perform_one(&mut self, id: ServerId, output: Output) {
        let server = self.servers.get_mut(&id).expect("a known server");
        match output {
            Output::Election(ElectionRequest::Notify { to, notification }) => {
                self.last_sent.insert((id, to), notification.clone());
                if self.can_talk(id, to) {
                    self.slots.insert((id, to), notification);
                }
            }
            Output::Election(ElectionRequest::Connect) => {}
            Output::Port(
                PortRequest::ConnectLeader(leader) | PortRequest::ConnectMaster(leader),
            ) => {
                server.connecting = Some(Dial { leader, tries_left: 5, at_ms: 0 });
            }
            Output::Port(PortRequest::CloseLeader) => {
                server.connecting = None;
                server.received = None;
                if let Some(link) = server.my_link.take().and_then(|link| self.links.get_mut(&link))
                {
                    link.learner_open = false;
                    link.to_leader.push_back(Message::Closed);
                }
            }
            Output::Port(PortRequest::ToLeader(packet))
                if self.without_handover.contains(&id)
                    && packet.known_kind() == Some(PacketKind::Handover) => {}
            Output::Port(PortRequest::ToLeader(packet)) => {
                if let Some(link) = server.my_link.and_then(|link| self.links.get_mut(&link)) {
                    push(&mut link.to_leader, Message::Packet(packet));
                }
            }
            Output::Port(PortRequest::Listen | PortRequest::ListenForObservers) => {
                server.listening = true;
            }
            Output::Port(PortRequest::StopListening) => {
                server.restores = false;
                server.listening = false;
                server.reads.clear();
                for link in self.links.values_mut().filter(|link| link.leader == id) {
                    link.leader_open = false;
                    push(&mut link.to_learner, Message::Closed);
                }
            }
            Output::Port(PortRequest::ToLearner(link, packet)) => {
                self.send_to_learner(link, Message::Packet(packet))
            }
            Output::Port(PortRequest::ProposalToLearner { link, proposal }) => {
                let packet = Packet::with(PacketKind::Proposal, proposal.zxid, proposal.payload);
                self.send_to_learner(link, Message::Packet(packet));
            }
            Output::Port(PortRequest::Inform { links, proposal }) => {
                let packet = Packet::with(PacketKind::Inform, proposal.zxid, proposal.payload);
                for link in links {
                    self.send_to_learner(link, Message::Packet(packet.clone()));
                }
            }
            Output::Port(PortRequest::SnapshotToLearner(link)) => {
                let tree = server.tree.clone();
                self.send_to_learner(link, Message::Stream(tree));
            }
            Output::ReadLog(LogRead { link, from, to }) => server.reads.push_back((link, from, to)),
            // Keep the membership for the next start, as the configuration files would.
            Output::Members(members) => {
                let voted = Voted::new(members.voted.ids().clone(), false);
                server.config.members = *members;
                server.config.members.voted = voted;
            }
            Output::Port(PortRequest::CloseLearner { link, .. }) => {
                let link = self.links.get_mut(&link).expect("a link of this leader");
                link.leader_open = false;
                push(&mut link.to_learner, Message::Closed);
            }
            // The model represents a restored tree as one more transaction.
            Output::Replica(Effect::InstallSnapshot(zxid)) if server.restores => {
                server.restores = false;
                server.tree.push(Proposal { zxid, payload: Bytes::from_static(b"restored") });
            }
            Output::Replica(Effect::InstallSnapshot(_)) => {
                server.tree = server.received.take().expect("a snapshot was received");
            }
            Output::Disk(DiskRequest::Append(proposal)) => {
                server.disk.queue.push_back(DiskOp::Append(proposal))
            }
            Output::Disk(DiskRequest::SaveAcceptedEpoch(epoch)) => {
                server.disk.queue.push_back(DiskOp::SaveAccepted(epoch));
            }
            Output::Disk(DiskRequest::PrepareCurrentEpoch(epoch)) => {
                server.disk.queue.push_back(DiskOp::PrepareCurrent(epoch));
            }
            Output::Disk(DiskRequest::SaveCurrentEpoch(epoch)) => {
                server.disk.queue.push_back(DiskOp::SaveCurrent(epoch));
            }
            Output::Disk(DiskRequest::SaveSnapshot) => {
                let zxid = server.zab.as_ref().map_or(Zxid::ZERO, Zab::applied);
                let tree = server.tree.clone();
                server.disk.queue.push_back(DiskOp::SaveSnapshot(zxid, tree));
            }
            Output::Disk(DiskRequest::Truncate(zxid)) => {
                server.disk.queue.push_back(DiskOp::Truncate(zxid))
            }
            Output::Disk(DiskRequest::Reload) => server.disk.queue.push_back(DiskOp::Reload),
            Output::Disk(DiskRequest::SaveIdentity(identity)) => {
                server.disk.queue.push_back(DiskOp::SaveIdentity(identity));
            }
            Output::Disk(DiskRequest::Replacing(lineage)) => {
                server.disk.queue.push_back(DiskOp::Replacing(lineage));
            }
            Output::Disk(DiskRequest::EndRecovery) => {
                server.disk.queue.push_back(DiskOp::EndRecovery);
            }
            Output::Replica(Effect::Apply(proposal)) => {
                // Skip a transaction that the snapshot already contains.
                if server.tree.last().is_none_or(|last| last.zxid < proposal.zxid) {
                    server.waiting.retain(|number| !answers(&proposal, *number));
                    server.tree.push(proposal);
                }
            }
            Output::Replica(Effect::StartServing { leading, .. }) => {
                server.serving = true;
                server.leading = leading;
                server.draining = false;
                for number in std::mem::take(&mut server.waiting) {
                    self.forward_again(id, number);
                }
            }
            Output::Replica(Effect::Drain) => server.draining = true,
            Output::Replica(Effect::Hold(_) | Effect::Rejoined { .. })
            | Output::Disk(DiskRequest::TruncateLog(_)) => {
                unreachable!("no server here holds clients")
            }
            Output::Disk(DiskRequest::ReplaceDamaged(_)) => unreachable!("no disk here is damaged"),
            Output::Replica(Effect::Pause) => {
                server.serving = false;
                server.leading = false;
                server.syncs.clear();
            }
            Output::Replica(Effect::StopServing) => {
                server.serving = false;
                server.leading = false;
                server.draining = false;
                server.syncs.clear();
                server.waiting.clear();
            }
            Output::Replica(Effect::SyncDone) => {
                let needed = server.syncs.pop_front().expect("a sync was asked for");
                assert!(needed <= server.tree.len(), "server {id}: sync done before its data came");
            }
            Output::Replica(Effect::Forwarded(request)) => {
                self.propose_value(id, &format!("request {}", request.cxid));
            }
            Output::Replica(Effect::Pinged(zxid)) => {
                self.input(id, Input::PingReply { zxid, touches: Bytes::new() });
            }
            Output::Replica(Effect::Revalidate { .. })
            | Output::Replica(
                Effect::Touched { .. }
                | Effect::SendMovedSessions(_)
                | Effect::Deadlines(_)
                | Effect::SessionsMoved(_),
            )
            | Output::Replica(Effect::Revalidated(_)) => {}
        }
    }

    fn send_to_learner(&mut self, link: LinkId, message: Message) {
        let link = self.links.get_mut(&link).expect("a link of this leader");
        assert!(link.leader_open, "nothing is sent on a closed link");
        push(&mut link.to_learner, message);
    }

    // ---- clients

    /// The serving leader, the one of the newest epoch if there are several.
    pub fn leader(&self) -> Option<ServerId> {
        let serving = self.servers.values().filter(|server| server.leading);
        serving.max_by_key(|server| self.zab(server.id).epoch()).map(|server| server.id)
    }

    pub fn propose(&mut self, id: ServerId) {
        self.proposed += 1;
        self.propose_value(id, &format!("{}", self.proposed));
    }

    fn propose_value(&mut self, id: ServerId, value: &str) {
        let Server { zab: Some(zab), draining: false, .. } = &self.servers[&id] else { return };
        let Some(zxid) = zab.next_zxid() else { return };
        let payload = payload(zxid, value);
        self.input(id, Input::Propose(Proposal { zxid, payload }));
    }

    /// Transfers leadership, if this server leads.
    pub fn hand_over(&mut self, id: ServerId, to: Option<ServerId>) {
        self.input(id, Input::Handover(to));
    }

    /// Restores a tree with epochs up to `above`, if this server leads.
    pub fn restore(&mut self, id: ServerId, above: u32) {
        self.mut_server(id).restores = true;
        self.input(id, Input::Restore { above });
        let restores = self.servers[&id].zab.as_ref().is_some_and(Zab::is_restoring);
        self.mut_server(id).restores &= restores;
    }

    /// Proposes a reconfig. Like the replica, it refuses one while another is pending or too few of
    /// the new voters follow, and then returns false.
    pub fn change_members(&mut self, id: ServerId, config: &EnsembleConfig) -> bool {
        let Server { zab: Some(zab), draining: false, .. } = &self.servers[&id] else {
            return false;
        };
        let Some(zxid) = zab.next_zxid() else { return false };
        if zab.members().proposed().is_some() || !config.is_quorum(|id| zab.follows_now(id)) {
            return false;
        }
        let config = EnsembleConfig { version: zxid.0, ..config.clone() };
        let op = OpCode::Reconfig;
        let header = TxnHeader { client_id: 7, cxid: 1, zxid: zxid.0, time_ms: 1, kind: op.code() };
        let mut payload = header.to_bytes();
        let (path, text) = ("/zookeeper/config".into(), config.to_string());
        let data = Some(text.as_bytes());
        Txn::SetData { op, path, data, version: -1 }.encode_record(&mut payload);
        self.input(id, Input::Propose(Proposal { zxid, payload: payload.into() }));
        true
    }

    /// A client's write at a learner.
    pub fn forward(&mut self, id: ServerId) {
        if self.server(id).serving {
            self.asked += 1;
            self.forward_again(id, self.asked);
        }
    }

    fn forward_again(&mut self, id: ServerId, number: i32) {
        if self.server(id).leading {
            return self.propose_value(id, &format!("request {number}"));
        }
        self.mut_server(id).waiting.push_back(number);
        let packet = request(OpCode::SetData.code(), number);
        self.input(id, Input::Forward(packet));
    }

    /// A client's sync at a server that serves.
    pub fn sync(&mut self, id: ServerId) {
        let Some(leader) = self.server(id).zab.as_ref().and_then(Zab::leader) else { return };
        if !self.server(id).serving {
            return;
        }
        let needed = if self.server(leader).leading && self.is_up(leader) {
            self.server(leader).tree.len()
        } else {
            0
        };
        self.mut_server(id).syncs.push_back(needed);
        self.input(id, Input::Sync(request(OpCode::Sync.code(), 7)));
    }

    // ---- fair schedules

    /// Runs events, and advances the time when idle, until `done` holds or `limit_ms` has passed.
    pub fn settle(&mut self, limit_ms: u64, done: impl Fn(&World) -> bool) -> bool {
        let end = self.now + limit_ms;
        loop {
            let mut rounds = 0;
            loop {
                if done(self) {
                    return true;
                }
                let events = self.events();
                let Some(&event) = events.iter().min_by_key(|event| rank(event)) else { break };
                rounds += 1;
                assert!(rounds < 100_000, "the world does not come to rest");
                self.run(event);
            }
            match self.next_deadline() {
                Some(at) if at <= end => self.now = self.now.max(at),
                _ => return false,
            }
        }
    }

    /// Lets `ms` pass.
    pub fn pass(&mut self, ms: u64) {
        let end = self.now + ms;
        self.settle(ms, |_| false);
        self.now = end;
    }

    /// Whether a leader and all running servers serve.
    pub fn all_serve(&self) -> bool {
        let Some(leader) = self.leader() else { return false };
        let epoch = self.zab(leader).epoch();
        self.servers
            .values()
            .filter(|server| server.zab.is_some())
            .all(|server| server.serving && self.zab(server.id).epoch() == epoch)
    }

    /// Writes the state of each server into the trace.
    pub fn trace_servers(&mut self) {
        for server in self.servers.values() {
            let Some(zab) = &server.zab else { continue };
            let members = zab.members();
            self.trace.lines.push(format!(
                "{}: {:?} {:?}, last {}, epochs {} {}, members {} {:?}",
                server.id,
                zab.state(),
                zab.leader(),
                trace::show(zab.applied()),
                zab.epoch(),
                zab.accepted_epoch(),
                trace::voters(members.committed()),
                members.proposed().map(|config| trace::voters(config)),
            ));
        }
    }

    /// Whether all running servers have applied and logged the same transactions.
    pub fn all_equal(&self) -> bool {
        let mut trees = self.servers.values().filter(|server| server.zab.is_some());
        let Some(first) = trees.next() else { return true };
        self.servers.values().all(|server| {
            server.zab.is_none() || server.disk.queue.is_empty() && server.tree == first.tree
        })
    }
}

/// Connection attempts wait for everything else, so that a leader can open its port.
fn rank(event: &Event) -> u8 {
    match event {
        Event::Connect(_) => 2,
        Event::Disk(_) => 1,
        _ => 0,
    }
}

fn push(queue: &mut VecDeque<Message>, message: Message) {
    if !matches!(queue.back(), Some(Message::Closed)) {
        queue.push_back(message);
    }
}

/// Whether the proposal was made from the forwarded request with this number.
fn answers(proposal: &Proposal, number: i32) -> bool {
    let value = format!("request {number}");
    proposal.payload.windows(value.len()).any(|part| part == value.as_bytes())
}

pub fn request(op: i32, cxid: i32) -> Packet {
    let mut data = Vec::new();
    Request { session: 0x1234, cxid, op, body: &[] }.encode(&mut data);
    Packet::with(PacketKind::Request, Zxid(-1), data)
}

impl Server {
    fn new(id: ServerId, config: Config) -> Server {
        Server {
            id,
            config,
            zab: None,
            disk: Disk::default(),
            tree: Vec::new(),
            received: None,
            restores: false,
            serving: false,
            leading: false,
            listening: false,
            my_link: None,
            connecting: None,
            reads: VecDeque::new(),
            syncs: VecDeque::new(),
            waiting: VecDeque::new(),
            draining: false,
        }
    }

    fn forget(&mut self) {
        self.tree.clear();
        self.received = None;
        self.restores = false;
        self.serving = false;
        self.leading = false;
        self.listening = false;
        self.reads.clear();
        self.syncs.clear();
        self.waiting.clear();
        self.draining = false;
    }
}
