//! Replicas with links, disks and clients, all in memory. A script sends requests and injects
//! faults. After each of its commands, all pending events run in one fixed, fair order.

pub mod client;
pub mod disk;
pub mod transcript;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::identity::EnsembleId;
use oxkeeper_proto::quorum::{Notification, Packet, PacketKind};
use oxkeeper_proto::{Epochs, ServerId, SessionId, Zxid};
use oxkeeper_replica::flow::pause::Pause;
use oxkeeper_replica::{
    Client, ClientPortSettings, EnsembleRules, Input, NewSessions, Now, Output, Replica,
    ReplicaConfig, Service, Shared,
};
use oxkeeper_zab::{
    DiskRequest, ElectionRequest, Failover, IdentityAtStart, Input as Z, LinkId, LogRead,
    Membership, PortRequest, Proposal,
};

use client::{Open, Scheduled, ScriptedClient};
use disk::{Disk, DiskOp};
use transcript::{line, show};

const TICK_MS: u64 = 200;

/// The configuration of a [`World`].
pub struct Rules {
    /// The number of voting members, or 0 for a standalone server.
    pub voters: i64,
    pub leader_serves: bool,
    /// Learners always synchronize by SNAP.
    pub snapshots: bool,
    /// Sessions are local, until they make an ephemeral.
    pub local_sessions: bool,
    /// The number of observers. Their ids follow those of the voters, and they write no log.
    pub observers: i64,
    /// Observers connect to followers instead of the leader.
    pub masters: bool,
    /// Replaces the default of `Limits::queued_bytes`.
    pub queue_limit: Option<usize>,
    /// Replaces the default of `jute.maxbuffer`.
    pub max_buffer: Option<usize>,
    /// A server without a leader serves clients that only read.
    pub read_only_mode: bool,
    /// Any client may change the members.
    pub reconfig: bool,
    /// The members hold their clients through elections, and exchange heartbeats.
    pub failover: bool,
    /// A member to which `failover` does not apply.
    pub without_failover: Option<ServerId>,
    /// A member that does not serve ClickHouse Keeper's writes as the leader.
    pub without_keeper_writes: Option<ServerId>,
    /// A member that, as the leader, announces no capability in UPTODATE and sends no TURNED.
    pub earlier_release: Option<ServerId>,
    /// Replaces the default of `Limits::last_counter`.
    pub last_counter: Option<u32>,
    /// Replaces the default of `MaintenanceLimits::close_at_once`.
    pub close_at_once: Option<usize>,
}

/// A message on a quorum link.
enum Message {
    Packet(Packet),
    /// The snapshot that follows a SNAP packet, represented by the transactions that built it.
    Tree(Vec<Proposal>),
    Closed,
}

struct Link {
    learner: ServerId,
    leader: ServerId,
    learner_open: bool,
    leader_open: bool,
    to_leader: VecDeque<Message>,
    to_learner: VecDeque<Message>,
}

#[derive(Default)]
struct Server {
    replica: Option<Replica>,
    disk: Disk,
    listening: bool,
    my_link: Option<LinkId>,
    /// The leader to which the server is connecting, and the number of attempts left.
    connecting: Option<(ServerId, u32)>,
    reads: VecDeque<(LinkId, Zxid, Zxid)>,
    /// The transactions of the last snapshot that the server received.
    received: Vec<Proposal>,
    /// The last role that was written to the transcript.
    role: String,
}

pub struct World {
    rules: Rules,
    now_ms: u64,
    servers: BTreeMap<ServerId, Server>,
    links: BTreeMap<LinkId, Link>,
    next_link: LinkId,
    votes: BTreeMap<(ServerId, ServerId), Notification>,
    last_vote: BTreeMap<(ServerId, ServerId), Notification>,
    election_links: BTreeSet<(ServerId, ServerId)>,
    cut: BTreeSet<(ServerId, ServerId)>,
    /// Learners that receive no packets from their leader for now.
    stalled: BTreeSet<ServerId>,
    /// Learners whose packets do not reach their leader for now.
    muted: BTreeSet<ServerId>,
    /// Servers whose process does not run for now. Their connections stay open.
    frozen: BTreeSet<ServerId>,
    /// While set, SYNC packets are kept here instead of being delivered.
    late_syncs: Option<Vec<(LinkId, Packet)>>,
    clients: BTreeMap<String, ScriptedClient>,
    /// The client whose requests are kept in `late` instead of reaching the replica.
    delayed_client: Option<String>,
    late: Vec<(ServerId, Input)>,
    next_client: u64,
    woken: VecDeque<Arc<Client>>,
    pub lines: Vec<String>,
}

fn ensemble(voters: i64, observers: i64) -> EnsembleConfig {
    let member = |id| {
        let kind = if id <= voters { "participant" } else { "observer" };
        format!("server.{id}=127.0.0.1:{}:{}:{kind}\n", 2000 + id, 3000 + id)
    };
    let text: String = (1..=voters + observers).map(member).collect();
    EnsembleConfig::parse(&(text + "version=0")).expect("a valid ensemble")
}

impl World {
    pub fn new(rules: Rules) -> World {
        let ids = 1..=rules.voters.max(1) + rules.observers;
        World {
            rules,
            now_ms: 1_000,
            servers: ids.map(|id| (id, Server::default())).collect(),
            links: BTreeMap::new(),
            next_link: 1,
            votes: BTreeMap::new(),
            last_vote: BTreeMap::new(),
            election_links: BTreeSet::new(),
            cut: BTreeSet::new(),
            stalled: BTreeSet::new(),
            muted: BTreeSet::new(),
            frozen: BTreeSet::new(),
            late_syncs: None,
            clients: BTreeMap::new(),
            delayed_client: None,
            late: Vec::new(),
            next_client: 1,
            woken: VecDeque::new(),
            lines: Vec::new(),
        }
    }

    fn note(&mut self, line: String) {
        self.lines.push(line);
    }

    fn now(&self) -> Now {
        Now::from_ms(self.now_ms, 1_700_000_000_000 + self.now_ms as i64)
    }

    pub fn ids(&self) -> Vec<ServerId> {
        self.servers.keys().copied().collect()
    }

    fn server(&mut self, id: ServerId) -> &mut Server {
        self.servers.get_mut(&id).expect("a known server")
    }

    fn is_up(&self, id: ServerId) -> bool {
        self.servers[&id].replica.is_some()
    }

    fn can_talk(&self, a: ServerId, b: ServerId) -> bool {
        self.is_up(a) && self.is_up(b) && !self.cut.contains(&(a.min(b), a.max(b)))
    }

    // ---- servers

    pub fn start(&mut self, id: ServerId) {
        let mut settings = ClientPortSettings {
            server: id,
            tick_ms: TICK_MS,
            min_session_timeout_ms: 400,
            max_session_timeout_ms: 100_000,
            ..Default::default()
        };
        let mut config = ReplicaConfig {
            awaits_founding: false,
            prepare: Default::default(),
            reap_interval_ms: 60_000,
            reap_per_minute: 60,
            leader_serves: self.rules.leader_serves,
            ensemble: EnsembleRules {
                new_sessions: match self.rules.local_sessions {
                    true => NewSessions::LocalAtFirst,
                    false => NewSessions::Global,
                },
                read_only_mode: self.rules.read_only_mode,
                ..EnsembleRules::default()
            },
            audit: None,
        };
        if let Some(bytes) = self.rules.max_buffer {
            settings.limits.max_buffer = bytes;
            config.prepare.max_txn_bytes = 2 * bytes;
        }
        let (voters, snapshots, now) = (self.rules.voters, self.rules.snapshots, self.now());
        let Rules { observers, masters, queue_limit, reconfig, close_at_once, .. } = self.rules;
        config.prepare.auth.skip_acl = reconfig;
        let mut limits = oxkeeper_zab::Limits::default();
        limits.queued_bytes = queue_limit.unwrap_or(limits.queued_bytes);
        limits.last_counter = self.rules.last_counter.unwrap_or(limits.last_counter);
        let has_failover = self.rules.failover && self.rules.without_failover != Some(id);
        let keeper_writes = self.rules.without_keeper_writes != Some(id);
        let server = self.server(id);
        let history = server.disk.history();
        let mut state = disk::tree(&server.disk.log);
        state.set_last_zxid(history.last_zxid);
        if let Some(close_at_once) = close_at_once {
            settings.maintenance.close_at_once = close_at_once;
        }
        let shared = Arc::new(Shared::new(*state, settings, 1));
        let mut out = Vec::new();
        server.replica = Some(if voters == 0 {
            Replica::standalone(shared, config, now, &mut out)
        } else {
            let mut members = match reconfig {
                true => Membership::dynamic(ensemble(voters, observers), None),
                false => Membership::fixed(ensemble(voters, observers)),
            };
            // A leader offers heartbeats only to learners that report an identity.
            let fresh = EnsembleId(id as u64);
            let identity = IdentityAtStart { stored: Default::default(), fresh, recover: false };
            members.identity = has_failover.then_some(identity);
            let zab = oxkeeper_zab::Config {
                me: id,
                members,
                tick_ms: TICK_MS,
                init_limit: 10,
                sync_limit: 5,
                commit_log_count: 500,
                force_snapshot_sync: snapshots,
                observers: oxkeeper_zab::ObserverRules {
                    masters,
                    in_memory: true,
                    ..Default::default()
                },
                fast_election: false,
                failover: match has_failover {
                    true => Failover { hold_ms: 2_000, leader_timeout_ms: 300 },
                    false => Failover::default(),
                },
                keeper_writes,
                limits,
            };
            let epochs = Epochs { accepted: server.disk.accepted, current: server.disk.current };
            Replica::member(shared, config, zab, epochs, history, now, &mut out)
        });
        self.perform(id, out);
        self.update_election_links();
    }

    /// Ends the process; what was not flushed is lost, and the clients notice.
    pub fn crash(&mut self, id: ServerId) {
        let server = self.server(id);
        let disk = std::mem::take(&mut server.disk);
        *server = Server { disk, ..Server::default() };
        self.server(id).disk.queue.clear();
        self.votes.retain(|(from, to), _| *from != id && *to != id);
        self.break_links(|link| link.learner == id || link.leader == id);
        for scripted in self.clients.values_mut() {
            scripted.open.take_if(|open| open.server == id);
        }
        self.note(format!("{id} crashes"));
        self.update_election_links();
    }

    pub fn isolate(&mut self, id: ServerId) {
        let others: Vec<_> = self.ids().into_iter().filter(|other| *other != id).collect();
        self.cut.extend(others.iter().map(|other| (id.min(*other), id.max(*other))));
        self.votes.retain(|(from, to), _| *from != id && *to != id);
        self.break_links(|link| link.learner == id || link.leader == id);
        self.update_election_links();
    }

    pub fn heal(&mut self) {
        self.cut.clear();
        self.update_election_links();
    }

    pub fn hold(&mut self, id: ServerId, held: bool) {
        self.server(id).disk.held = held;
    }

    pub fn stall(&mut self, id: ServerId, stalled: bool) {
        if stalled {
            self.stalled.insert(id)
        } else {
            self.stalled.remove(&id)
        };
    }

    pub fn mute(&mut self, id: ServerId, muted: bool) {
        if muted {
            self.muted.insert(id);
        } else {
            self.muted.remove(&id);
        }
    }

    pub fn freeze(&mut self, id: ServerId, frozen: bool) {
        if frozen {
            self.frozen.insert(id);
        } else {
            self.frozen.remove(&id);
        }
    }

    /// Lets commits overtake SYNC packets, or delivers the SYNC packets that were overtaken.
    pub fn delay_syncs(&mut self, delay: bool) {
        let late = std::mem::replace(&mut self.late_syncs, delay.then(Vec::new));
        for (link, packet) in late.into_iter().flatten() {
            self.send_to_learner(link, Message::Packet(packet));
        }
    }

    /// Asks a leader to transfer leadership.
    pub fn hand_over(&mut self, from: ServerId, to: ServerId) {
        self.input(from, Input::Handover(Some(to)));
    }

    /// Gives a learner's leader a packet, as if the learner had sent it.
    pub fn learner_sends(&mut self, learner: ServerId, packet: Packet) {
        let link = self.server(learner).my_link.expect("the learner is connected");
        self.zab(self.links[&link].leader, Z::FromLearner(link, packet));
    }

    /// Tells only the learner's leader that their link is closed. Packets in flight still arrive.
    pub fn close_link_of(&mut self, learner: ServerId) {
        let link = self.server(learner).my_link.expect("the learner is connected");
        self.zab(self.links[&link].leader, Z::LearnerClosed(link));
    }

    /// Gives a learner a packet, as if its leader had sent it.
    pub fn leader_sends(&mut self, learner: ServerId, packet: Packet) {
        self.zab(learner, Z::FromLeader(packet));
    }

    /// Gives a stalled learner all waiting packets in one batch, as the server's event loop can.
    pub fn deliver_batch(&mut self, learner: ServerId) {
        let link = self.server(learner).my_link.expect("the learner is connected");
        let waiting = &mut self.links.get_mut(&link).expect("a known link").to_learner;
        let mut packets = Vec::new();
        while let Some(Message::Packet(packet)) =
            waiting.pop_front_if(|message| matches!(message, Message::Packet(_)))
        {
            packets.push(packet);
        }
        let (now, mut out) = (self.now(), Vec::new());
        let replica = self.server(learner).replica.as_mut().expect("the server is up");
        for packet in packets {
            replica.handle(now, Input::Zab(Z::FromLeader(packet)), &mut out);
        }
        replica.finish(now, &mut out);
        self.perform(learner, out);
    }

    pub fn replica(&self, id: ServerId) -> &Replica {
        self.servers[&id].replica.as_ref().expect("the server is up")
    }

    pub fn log(&self, id: ServerId) -> &[Proposal] {
        &self.servers[&id].disk.log
    }

    pub fn session_of(&self, name: &str) -> SessionId {
        self.clients[name].session
    }

    fn break_links(&mut self, broken: impl Fn(&Link) -> bool) {
        let up: BTreeSet<_> = self.ids().into_iter().filter(|id| self.is_up(*id)).collect();
        for link in self.links.values_mut().filter(|link| broken(link)) {
            link.to_leader = [Message::Closed].into();
            link.to_learner = [Message::Closed].into();
            link.learner_open &= up.contains(&link.learner);
            link.leader_open &= up.contains(&link.leader);
        }
    }

    /// Opens and closes election connections to match the servers that can reach each other.
    fn update_election_links(&mut self) {
        let ids = self.ids();
        for (&a, &b) in ids.iter().flat_map(|a| ids.iter().map(move |b| (a, b))) {
            let up = self.can_talk(a, b);
            if a == b || up == self.election_links.contains(&(a, b)) {
                continue;
            }
            if up {
                self.election_links.insert((a, b));
                if let Some(last) = self.last_vote.get(&(a, b)) {
                    self.votes.insert((a, b), last.clone());
                }
            } else {
                self.election_links.remove(&(a, b));
            }
            self.zab(a, Z::ElectionLink { peer: b, up });
        }
    }

    fn zab(&mut self, id: ServerId, input: Z) {
        self.input(id, Input::Zab(input));
    }

    pub fn input(&mut self, id: ServerId, input: Input) {
        let now = self.now();
        let Some(replica) = &mut self.server(id).replica else { return };
        let mut out = Vec::new();
        replica.handle(now, input, &mut out);
        replica.finish(now, &mut out);
        self.perform(id, out);
    }

    fn timeout(&mut self, id: ServerId) {
        let now = self.now();
        let Some(replica) = &mut self.server(id).replica else { return };
        let mut out = Vec::new();
        replica.on_timeout(now, &mut out);
        replica.finish(now, &mut out);
        self.perform(id, out);
    }

    fn perform(&mut self, id: ServerId, out: Vec<Output>) {
        self.note_role(id);
        for output in out {
            match output {
                Output::Wake(client) | Output::Notify(client) => {
                    client.wake();
                    self.woken.push_back(client);
                }
                output => {
                    if let Some(line) = line(&output) {
                        self.note(format!("{id} {line}"));
                    }
                    self.perform_protocol(id, output);
                }
            }
        }
    }

    fn note_role(&mut self, id: ServerId) {
        let server = self.server(id);
        let Some(replica) = &server.replica else { return };
        let serves =
            if replica.shared().service() == Service::Full { "serves" } else { "does not serve" };
        let role = format!("{id} is {} and {serves}", replica.mode_name().unwrap_or("looking"));
        if std::mem::replace(&mut server.role, role.clone()) != role {
            self.note(role);
        }
    }

    fn perform_protocol(&mut self, id: ServerId, output: Output) {
        let server = self.servers.get_mut(&id).expect("a known server");
        let queue = &mut server.disk.queue;
        match output {
            Output::Election(ElectionRequest::Notify { to, notification }) => {
                self.last_vote.insert((id, to), notification.clone());
                if self.can_talk(id, to) {
                    self.votes.insert((id, to), notification);
                }
            }
            Output::Port(
                PortRequest::ConnectLeader(leader) | PortRequest::ConnectMaster(leader),
            ) => server.connecting = Some((leader, 5)),
            Output::Port(PortRequest::CloseLeader) => {
                server.connecting = None;
                let link = server.my_link.take().and_then(|link| self.links.get_mut(&link));
                if let Some(link) = link {
                    link.learner_open = false;
                    link.to_leader.push_back(Message::Closed);
                }
            }
            Output::Port(PortRequest::ToLeader(packet)) => {
                let len = packet.data.as_ref().map_or(0, |data| data.len());
                assert!(self.rules.max_buffer.is_none_or(|max| len <= 2 * max), "{len} bytes");
                let link = server.my_link.and_then(|link| self.links.get_mut(&link));
                link.expect("an open link").to_leader.push_back(Message::Packet(packet));
            }
            Output::Port(PortRequest::Listen | PortRequest::ListenForObservers) => {
                server.listening = true;
            }
            Output::Port(PortRequest::StopListening) => {
                server.listening = false;
                server.reads.clear();
                for link in self.links.values_mut().filter(|link| link.leader == id) {
                    link.leader_open = false;
                    link.to_learner.push_back(Message::Closed);
                }
            }
            Output::Port(PortRequest::ToLearner(link, packet)) => match &mut self.late_syncs {
                Some(late) if packet.known_kind() == Some(PacketKind::Sync) => {
                    late.push((link, packet));
                }
                _ => self.send_to_learner(link, Message::Packet(packet)),
            },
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
                let replica = server.replica.as_ref().expect("it is up");
                let tree = server.disk.known(replica.shared().state.read().last_zxid());
                self.send_to_learner(link, Message::Tree(tree));
            }
            Output::ReadLog(LogRead { link, from, to }) => server.reads.push_back((link, from, to)),
            Output::Members(_) => {}
            Output::Port(PortRequest::CloseLearner { link, .. }) => {
                self.links.get_mut(&link).expect("an open link").leader_open = false;
                self.send_to_learner(link, Message::Closed);
            }
            Output::Disk(DiskRequest::Append(proposal)) => {
                queue.push_back(DiskOp::Append(proposal))
            }
            Output::Disk(DiskRequest::SaveAcceptedEpoch(epoch)) => {
                queue.push_back(DiskOp::SaveAccepted(epoch))
            }
            Output::Disk(DiskRequest::SaveCurrentEpoch(epoch)) => {
                queue.push_back(DiskOp::SaveCurrent(epoch))
            }
            Output::Disk(DiskRequest::SaveSnapshot) => {
                let tree = std::mem::take(&mut server.received);
                queue.push_back(DiskOp::SaveSnapshot(tree));
            }
            Output::Disk(DiskRequest::Truncate(zxid)) => queue.push_back(DiskOp::Truncate(zxid)),
            Output::Disk(DiskRequest::TruncateLog(zxid)) => {
                queue.push_back(DiskOp::TruncateLog(zxid))
            }
            Output::Disk(DiskRequest::Reload) => queue.push_back(DiskOp::Reload),
            Output::Disk(DiskRequest::SaveIdentity(_)) => queue.push_back(DiskOp::SaveIdentity),
            _ => {}
        }
    }

    fn send_to_learner(&mut self, link: LinkId, mut message: Message) {
        let link = self.links.get_mut(&link).expect("a known link");
        if let Message::Packet(packet) = &mut message
            && self.rules.earlier_release == Some(link.leader)
        {
            match packet.known_kind() {
                Some(PacketKind::UpToDate) => packet.auth = None,
                Some(PacketKind::Turned) => return,
                _ => {}
            }
        }
        link.to_learner.push_back(message);
    }

    // ---- clients

    pub fn connect(&mut self, name: &str, server: ServerId, resume: bool, timeout_ms: i32) {
        self.send_handshake(name, server, resume, timeout_ms);
        self.deliver_late_inputs();
    }

    /// The client asks for its session, and closes the connection before the replica sees that.
    pub fn abandon_handshake(&mut self, name: &str, server: ServerId, timeout_ms: i32) {
        self.delay_inputs(name);
        self.send_handshake(name, server, true, timeout_ms);
        self.vanish_unnoticed(name);
        self.deliver_late_inputs();
    }

    fn send_handshake(&mut self, name: &str, server: ServerId, resume: bool, timeout_ms: i32) {
        let peer = SocketAddr::from(([127, 0, 0, 1], 1));
        let (id, now_ms) = (self.next_client, self.now_ms);
        self.next_client += 1;
        let client = Arc::new(Client::new(id, peer, now_ms, Arc::new(Scheduled)));
        let scripted = self.clients.entry(name.to_owned()).or_default();
        let old = scripted.open.take();
        scripted.connect(Open::new(client, server), resume, timeout_ms);
        // The client has a new connection; the server still has the old one.
        drop(old);
        self.task(name);
    }

    pub fn send(&mut self, name: &str, requests: &str) {
        let scripted = self.clients.get_mut(name).expect("a known client");
        if scripted.open.is_none() {
            return self.note(format!("{name} is not connected"));
        }
        scripted.send(requests);
        self.task(name);
    }

    /// The next request of this client has this xid.
    pub fn count_from(&mut self, name: &str, xid: i32) {
        self.clients.get_mut(name).expect("a known client").count_from(xid);
    }

    /// Gives client `name` the session of `other`, with a wrong password if `guesses` is set.
    pub fn share_session(&mut self, name: &str, other: &str, guesses: bool) {
        let session = self.clients[other].session;
        let scripted = self.clients.entry(name.to_owned()).or_default();
        (scripted.session, scripted.guesses) = (session, guesses);
    }

    /// Delays the client's requests between its task and the replica, until a client connects.
    pub fn delay_inputs(&mut self, name: &str) {
        self.delayed_client = Some(name.to_owned());
    }

    fn deliver_late_inputs(&mut self) {
        self.delayed_client = None;
        let late = std::mem::take(&mut self.late);
        late.into_iter().for_each(|(server, input)| self.input(server, input));
    }

    /// The connection breaks.
    pub fn vanish(&mut self, name: &str) {
        let scripted = self.clients.get_mut(name).expect("a known client");
        let open = scripted.open.take().expect("the client is connected");
        self.disconnected(open);
    }

    /// The connection breaks, and the replica hears of it only when another client connects.
    pub fn vanish_unnoticed(&mut self, name: &str) {
        let scripted = self.clients.get_mut(name).expect("a known client");
        let open = scripted.open.take().expect("the client is connected");
        open.client.disconnected(self.replica(open.server).shared());
        self.late.push((open.server, Input::Disconnected(open.client)));
    }

    fn disconnected(&mut self, open: Open) {
        let Some(replica) = &self.servers[&open.server].replica else { return };
        open.client.disconnected(replica.shared());
        self.input(open.server, Input::Disconnected(open.client));
    }

    /// The task of a connection runs once.
    fn task(&mut self, name: &str) {
        let now_ms = self.now_ms;
        let scripted = self.clients.get_mut(name).expect("a known client");
        let Some(open) = &mut scripted.open else { return };
        let (client, server) = (open.client.clone(), open.server);
        let Some(replica) = &self.servers[&server].replica else { return };
        let (mut inputs, mut output) = (Vec::new(), Vec::new());
        let progress = client.on_input(replica.shared(), &open.input, now_ms * 1000, &mut inputs);
        open.input.drain(..progress.consumed);
        let closing = client.take_output(&mut output);
        let mut lines = scripted.receive(&output);
        if let Some(reason) = &progress.close {
            lines.push(format!("is cut off: {reason}"));
        } else if closing {
            lines.push("is closed".to_owned());
        }
        let ended = closing || progress.close.is_some();
        let open = if ended { scripted.open.take() } else { None };
        lines.into_iter().for_each(|line| self.note(format!("{name} {line}")));
        if self.delayed_client.as_deref() == Some(name) {
            self.late.extend(inputs.into_iter().map(|input| (server, input)));
        } else {
            inputs.into_iter().for_each(|input| self.input(server, input));
        }
        if let Some(open) = open {
            self.disconnected(open);
        } else if progress.pause == Some(Pause::Turn) {
            self.task(name);
        }
    }

    /// Returns the name of the client that uses this connection, unless it has left it.
    fn name_of(&self, client: &Client) -> Option<String> {
        let is_it = |scripted: &ScriptedClient| {
            scripted.open.as_ref().is_some_and(|open| open.client.id == client.id)
        };
        self.clients.iter().find(|(_, scripted)| is_it(scripted)).map(|(name, _)| name.clone())
    }

    // ---- event loop

    /// Runs all events that are possible without advancing the time.
    pub fn run(&mut self) {
        for _ in 0..100_000 {
            if !self.step() {
                return;
            }
        }
        panic!("the world does not come to rest");
    }

    fn step(&mut self) -> bool {
        if let Some(client) = self.woken.pop_front() {
            if let Some(name) = self.name_of(&client) {
                self.task(&name);
            }
            return true;
        }
        if let Some(((from, to), notification)) = self.votes.pop_first() {
            if !self.frozen.contains(&to) {
                self.zab(to, Z::Notified { from, notification });
            }
            return true;
        }
        self.deliver_to_leader()
            || self.deliver_to_learner()
            || self.run_disks()
            || self.timeouts()
            || self.connect_learners()
    }

    fn deliver_to_leader(&mut self) -> bool {
        for (&id, link) in &mut self.links {
            if !link.leader_open
                || self.muted.contains(&link.learner)
                || self.frozen.contains(&link.leader)
            {
                continue;
            }
            let Some(message) = link.to_leader.pop_front() else { continue };
            let leader = link.leader;
            if let Message::Packet(packet) = message {
                self.zab(leader, Z::FromLearner(id, packet));
            } else {
                link.leader_open = false;
                self.zab(leader, Z::LearnerClosed(id));
            }
            return true;
        }
        false
    }

    fn deliver_to_learner(&mut self) -> bool {
        for link in self.links.values_mut() {
            if !link.learner_open
                || self.stalled.contains(&link.learner)
                || self.frozen.contains(&link.learner)
            {
                continue;
            }
            let Some(message) = link.to_learner.pop_front() else { continue };
            let learner = link.learner;
            match message {
                Message::Packet(packet) => self.zab(learner, Z::FromLeader(packet)),
                Message::Tree(proposals) => {
                    let tree = disk::tree(&proposals);
                    self.note(format!("{learner} has received a tree of {}", proposals.len()));
                    self.server(learner).received = proposals;
                    self.input(learner, Input::SnapshotReceived(tree));
                }
                Message::Closed => {
                    link.learner_open = false;
                    self.server(learner).my_link = None;
                    self.zab(learner, Z::LeaderClosed);
                }
            }
            return true;
        }
        false
    }

    fn run_disks(&mut self) -> bool {
        for id in self.ids() {
            let disk = &mut self.server(id).disk;
            if !disk.held
                && let Some(op) = disk.queue.pop_front()
            {
                let answer = disk.execute(op);
                if let Input::Zab(Z::Flushed(zxid)) = &answer {
                    self.note(format!("{id} has {} on disk", show(*zxid)));
                }
                self.input(id, answer);
                return true;
            }
            if let Some((link, from, to)) = self.server(id).reads.pop_front() {
                let proposals = self.server(id).disk.read(from, to);
                self.zab(id, Z::LogRead { link, proposals });
                return true;
            }
        }
        false
    }

    fn due_ms(&self, id: ServerId) -> Option<u64> {
        let running = self.servers[&id].replica.as_ref().filter(|_| !self.frozen.contains(&id));
        running.and_then(Replica::next_timeout)
    }

    fn timeouts(&mut self) -> bool {
        let due =
            self.ids().into_iter().find(|id| self.due_ms(*id).is_some_and(|at| at <= self.now_ms));
        due.inspect(|id| self.timeout(*id)).is_some()
    }

    /// Makes one connection attempt. These run last, so that a leader can open its port first.
    fn connect_learners(&mut self) -> bool {
        let trying = self.servers.iter().find_map(|(id, server)| Some((*id, server.connecting?)));
        let Some((learner, (leader, tries))) = trying else { return false };
        if self.can_talk(learner, leader) && self.servers[&leader].listening {
            let id = self.next_link;
            self.next_link += 1;
            let (to_leader, to_learner) = (VecDeque::new(), VecDeque::new());
            let (learner_open, leader_open) = (true, true);
            let link = Link { learner, leader, learner_open, leader_open, to_leader, to_learner };
            self.links.insert(id, link);
            self.server(learner).connecting = None;
            self.server(learner).my_link = Some(id);
            self.zab(leader, Z::LearnerConnected(id));
            self.zab(learner, Z::LeaderConnected);
        } else if tries == 0 {
            self.server(learner).connecting = None;
            self.zab(learner, Z::LeaderClosed);
        } else {
            self.server(learner).connecting = Some((leader, tries - 1));
        }
        true
    }

    /// Advances the time by `ms`, or until `done` holds. Returns whether `done` held.
    pub fn pass(&mut self, ms: u64, done: impl Fn(&World) -> bool) -> bool {
        let end_ms = self.now_ms + ms;
        loop {
            self.run();
            if done(self) {
                return true;
            }
            match self.ids().into_iter().filter_map(|id| self.due_ms(id)).min() {
                Some(at) if at <= end_ms => self.now_ms = self.now_ms.max(at),
                _ => break,
            }
        }
        self.now_ms = end_ms;
        false
    }

    /// Whether all running servers serve.
    pub fn all_have_roles(&self) -> bool {
        let mut up = self.servers.values().filter_map(|server| server.replica.as_ref());
        up.all(Replica::is_serving)
    }
}
