//! One server: a disk that lives on, and a process that comes and goes.

use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_node::{LoadedState, Node, NodeSettings, Op, RoleId, Started, TreeStream};
use oxkeeper_proto::client::Id;
use oxkeeper_proto::quorum::{Notification, ServerState};
use oxkeeper_proto::{Epochs, ServerId, Zxid};
use oxkeeper_replica::replica::RefusedWrite;
use oxkeeper_replica::{Client, ClientPortSettings, Input, Output, Replica, ReplicaConfig, Shared};
use oxkeeper_state::auth::AuthSettings;
use oxkeeper_state::prepare::PrepareSettings;
use oxkeeper_storage::StorageError;
use oxkeeper_zab::{CloseReason, DiskRequest, LinkId, LogRead, Membership, Zab};

use crate::check::diagnostics::Diagnostics;
use crate::check::{kept, refusals, replication, storage, warnings};
use crate::clients::ops::OPERATOR;
use crate::clients::port::Accepted;
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::disk::apache::Attic;
use crate::disk::deleted::CHECK_INTERVAL;
use crate::disk::{Aims, CrashingDisk, DiskPlan, Phase, Trust};
use crate::members::MemberFiles;
use crate::net::ConnId;
use crate::overheard;
use crate::plan::SYNC_LIMIT;
use crate::quorum_port::{Listener, QuorumPort};
use crate::rng::Rng;
use crate::store::Queue;
use crate::violation::Violation;
use crate::world::{Due, Event, World};

/// What waits for the node.
pub use oxkeeper_node::Event as Mail;

/// A running process.
#[derive(Debug)]
pub struct Process {
    /// The server as a value; away only while it takes a step.
    node: Option<Node>,
    /// What its clients' connections see.
    pub shared: Arc<Shared>,
    mailbox: Vec<Mail>,
    wake_at: Option<u64>,
    /// The process was asked to stop, and ends when it is not transferring leadership.
    stopping: bool,
    /// Its disk queue.
    pub queue: Queue,
    /// Its quorum port.
    pub port: QuorumPort,
    /// Its clients.
    pub clients: BTreeMap<ConnId, Accepted>,
    /// Closed connections whose watches are not all removed yet.
    pub unwatching: Vec<ConnId>,
    /// For the checks.
    pub seen: Seen,
    /// When `seen` last changed, in µs.
    pub changed_at: u64,
    /// Whether it held its clients through an election after its last step.
    pub holds_clients: bool,
    /// Whether a vote for a server that has data has arrived.
    pub has_mail_of_data: bool,
    /// Whether it had handled such a vote before its current step.
    pub has_heard_of_data: bool,
    /// The diagnostic commands that an operator runs.
    pub diagnostics: Diagnostics,
}

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// The disk loses what was not synced.
    Power,
    /// At once; perhaps the whole machine is away.
    Kill,
    /// Asked to, by somebody who waits; its peers learn it at once.
    Stop,
}

/// What a server was seen doing last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Its state.
    pub state: ServerState,
    /// Does it serve clients?
    pub serving: bool,
}

impl Seen {
    /// Does it lead, with a quorum behind it?
    pub fn leads(self) -> bool {
        self.state == ServerState::Leading && self.serving
    }
}

impl Process {
    /// Whether inputs wait for its next step.
    pub fn has_mail(&self) -> bool {
        !self.mailbox.is_empty()
    }

    /// Whether it has no client connection, and nothing waits for its replica.
    pub fn has_no_clients(&self) -> bool {
        self.clients.is_empty() && self.mailbox.is_empty()
    }

    /// The replica, between steps.
    pub fn replica(&self) -> &Replica {
        self.node.as_ref().expect("no step is under way").replica()
    }
}

/// A server.
#[derive(Debug)]
pub struct Server {
    /// Its disk.
    pub disk: CrashingDisk,
    /// Counts processes.
    pub incarnation: u64,
    /// `None`: down.
    pub process: Option<Process>,
    /// zxid up to which the disk has told that everything is durable.
    pub durable: Zxid,
    /// Factor of disk latency.
    pub disk_slow: u64,
    /// The time of each fsync in µs while they are slow, or else 0.
    pub slow_fsync_us: u64,
    /// When the last operation with slow fsyncs ends, which can be after the fault.
    pub slow_operation_until: u64,
    /// What it relies on of its disk.
    pub trust: Trust,
    /// Who the members are, by its configuration.
    pub files: MemberFiles,
    /// What Apache would have kept.
    pub attic: Attic,
    /// Its disk does nothing before this, in µs.
    pub hangs_until: u64,
    /// The process does not run before this, in µs.
    pub paused_until: u64,
    /// A leader has sent it a tree in which some of the transactions up to here were done already.
    pub fuzzy_until: Zxid,
    /// The machine does not run before this, in µs.
    pub frozen_until: u64,
    /// No process starts before this, in µs.
    pub down_until: u64,
    /// After the loss of a majority of disks, it does not have the survivors' ensemble id.
    pub foreign: bool,
    /// The machine's.
    pub clock: Clock,
}

impl Server {
    /// A server that never ran.
    pub fn new(index: usize, drift: i64, plan: &DiskPlan, aims: Aims) -> Server {
        Server {
            disk: CrashingDisk::new(plan.disk(&format!("s{}", index + 1)), aims),
            incarnation: 0,
            process: None,
            durable: Zxid::ZERO,
            disk_slow: 1,
            slow_fsync_us: 0,
            slow_operation_until: 0,
            trust: Trust::default(),
            files: MemberFiles::default(),
            attic: Attic::default(),
            hangs_until: 0,
            paused_until: 0,
            fuzzy_until: Zxid::ZERO,
            frozen_until: 0,
            down_until: 0,
            foreign: false,
            clock: Clock::new(index, drift),
        }
    }

    /// The Zab core of its process, unless it is down or standalone.
    pub fn zab(&self) -> Option<&Zab> {
        self.process.as_ref()?.replica().zab()
    }

    /// Does a process run?
    pub fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// All that its disk has told durable, also if that was not true.
    pub fn reported_durable(&self) -> Zxid {
        self.trust
            .corruption
            .as_ref()
            .map_or(self.durable, |corruption| corruption.reported.max(self.durable))
    }

    /// Does this very process run?
    pub fn is_running(&self, incarnation: u64) -> bool {
        self.process.is_some() && self.incarnation == incarnation
    }
}

/// Maximum time that a graceful stop waits for the leadership transfer, in µs.
const HANDOVER_LIMIT: u64 = 1_000_000;

/// `minSessionTimeout` in runs without applications.
pub const MIN_TIMEOUT_MS: i32 = 200;
/// `maxSessionTimeout` in runs without applications.
pub const MAX_TIMEOUT_MS: i32 = 4_000;

impl Cluster {
    fn zab_config(&self, server: usize, members: Membership) -> oxkeeper_zab::Config {
        oxkeeper_zab::Config {
            me: server as i64 + 1,
            members,
            tick_ms: self.plan.tick_ms,
            init_limit: self.plan.init_limit,
            sync_limit: SYNC_LIMIT,
            commit_log_count: self.plan.commit_log_count,
            force_snapshot_sync: self.plan.shape.force_snapshot_sync,
            observers: self.plan.features.observer_rules(server),
            fast_election: self.plan.shape.fast_election,
            failover: self.plan.features.failover(server, self.plan.tick_ms),
            keeper_writes: self.plan.features.keeper_settings(server).enabled,
            limits: self.plan.shape.limits,
        }
    }

    /// Settings of a server's client port.
    pub fn client_port_settings(&self, server: usize) -> ClientPortSettings {
        ClientPortSettings {
            server: server as i64 + 1,
            tick_ms: self.plan.tick_ms,
            min_session_timeout_ms: self.plan.min_session_ms,
            max_session_timeout_ms: self.plan.max_session_ms_at(self.now),
            auth: AuthSettings {
                super_digest: Some(Id::new("digest", OPERATOR.1)),
                ..AuthSettings::default()
            },
            activity: true,
            limits: self.plan.features.limits.clone(),
            flow: self.plan.features.flow_limits,
            maintenance: self.plan.work.maintenance,
            keeper: self.plan.features.keeper_settings(server),
        }
    }
}

impl World<'_> {
    /// Starts a process on what the disk holds.
    pub fn restart(&mut self, server: usize) -> Result<(), Violation> {
        if self.cluster.servers[server].is_up() {
            return Ok(());
        }
        if self.cluster.now < self.cluster.servers[server].down_until {
            self.after(
                self.cluster.servers[server].down_until - self.cluster.now,
                Event::Restart { server },
            );
            return Ok(());
        }
        self.classify_at_start(server);
        let retired =
            self.cluster.servers[server].incarnation > 0 && self.cluster.is_outsider(server);
        if retired && self.cluster.now < self.cluster.plan.faults_end && self.rng.one_in(2) {
            // Nobody needs it for now.
            self.after(2_000_000, Event::Restart { server });
            return Ok(());
        }
        if self.cluster.is_held_back(server) || !self.care_for_disk(server) {
            self.after(300_000, Event::Restart { server });
            return Ok(());
        }
        let me = &mut self.cluster.servers[server];
        me.disk.repair();
        if me.incarnation == 0 && !self.cluster.plan.disk.autocreate {
            // Who starts an ensemble says so until it has started.
            me.disk.mem.put_initialize();
        }
        me.disk.enter(Phase::Start);
        if self.cluster.now < self.cluster.plan.faults_end && self.rng.one_in(8) {
            let nth = self.rng.between(1, 12);
            self.cluster.servers[server].disk.set_crash_point(nth);
        }
        self.vary_space(server);
        let files = self.cluster.files_if_corrupt(server);
        self.cluster.servers[server].trust.damaged_files = None;
        let loaded = self.load(server);
        let damage = loaded.as_ref().ok().and_then(|loaded| loaded.damage.clone());
        if let Ok(loaded) = &loaded
            && !self.cluster.servers[server].disk.has_lost_power()
        {
            let replacement = self.cluster.servers[server].trust.replacement;
            if let Some(damage) = &damage {
                self.note(|| format!("s{} finds damage: {}", server + 1, damage.description));
                self.cluster.servers[server].trust.damaged_files = files;
            } else if let Some((epoch, last)) = replacement {
                self.note_replaced(server, epoch, last);
            }
            if damage.is_none() && storage::is_mixture(&self.cluster, &self.ledger, server, loaded)
            {
                self.cluster.servers[server].trust.given_up = true;
                overheard::take();
                self.after(300_000, Event::Restart { server });
                return Ok(());
            }
            storage::check_loaded(&self.cluster, &self.ledger, server, loaded)?;
            self.note_loaded(server, loaded);
            kept::check_kept(&self.cluster, &self.ledger, &mut self.summary)?;
        }
        let Trust { accepted, current, .. } = self.cluster.servers[server].trust;
        let snapshots = self.cluster.small_disks().map(|_| self.cluster.snapshots_on_disk(server));
        let started = loaded.and_then(|loaded| self.start(server, loaded));
        self.follow_new_snapshots(server, snapshots);
        warnings::check_overheard(&self.cluster, &self.ledger, server)?;
        if let Some(damage) = damage.filter(|_| started.is_ok()) {
            // The promises of this server still bind it, whatever its files say.
            let trust = &mut self.cluster.servers[server].trust;
            (trust.accepted, trust.current) = (accepted, current);
            storage::check_promise(&self.cluster, server, &damage)?;
            self.check_untouched(server)?;
        } else if started.is_ok() {
            storage::check_epochs(
                &self.cluster,
                &self.ledger,
                server,
                Epochs { accepted, current },
            )?;
        }
        if self.survives(server, started, "start")? && self.cluster.runs_standalone(server) {
            let last = self.cluster.servers[server].durable;
            return replication::check_standalone_start(&self.cluster, &mut self.ledger, last);
        }
        Ok(())
    }

    fn start(&mut self, server: usize, loaded: LoadedState) -> Result<(), StorageError> {
        // Two processes of one machine never begin at the same time.
        self.cluster.servers[server].clock.go_on(self.cluster.now);
        let disk = self.cluster.servers[server].disk.clone();
        let members = self.members_at_start(server);
        let last = loaded.history.last_zxid;
        let mut rng = Rng::new(self.rng.any());
        let shape = &self.cluster.plan.shape;
        let settings = NodeSettings {
            store: self.cluster.store_settings(),
            clients: self.cluster.client_port_settings(server),
            replica: ReplicaConfig {
                awaits_founding: false,
                prepare: PrepareSettings {
                    extended_types: self.cluster.plan.work.rules.extended_types,
                    enforce_quota: self.cluster.plan.work.rules.enforce_quota,
                    max_txn_bytes: self.cluster.plan.work.rules.max_txn_bytes,
                    close_session_lists_paths: self.cluster.plan.work.rules.lists_ephemerals,
                    inherits_acls: self.cluster.plan.features.has_extensions(server),
                    ..PrepareSettings::default()
                },
                reap_interval_ms: self.cluster.plan.work.reap_interval_ms,
                reap_per_minute: self.cluster.plan.work.reap_per_minute,
                leader_serves: shape.leader_serves,
                ensemble: self.cluster.plan.features.ensemble_rules(),
                audit: None,
            },
            zab: (!self.cluster.runs_standalone(server))
                .then(|| self.cluster.zab_config(server, members)),
            guard: Default::default(),
            watch_seed: 11,
            random: Box::new(move || rng.any()),
        };
        let Started { shared, node, store, epochs } =
            oxkeeper_node::start(disk, loaded, settings, self.cluster.clocks_of_next(server))?;
        let queue = Queue::new(store)?;
        self.cluster.servers[server].incarnation += 1;
        self.cluster.servers[server].durable = last.max(Zxid::ZERO);
        self.ledger.deliveries.loaded(server, last.max(Zxid::ZERO));
        let trust = &mut self.cluster.servers[server].trust;
        let epochs = epochs.unwrap_or_default();
        (trust.accepted, trust.current) = (epochs.accepted, epochs.current);
        self.note(|| format!("s{} starts: last {last}, {epochs:?}", server + 1));
        self.cluster.servers[server].process = Some(Process {
            node: Some(node),
            shared,
            mailbox: Vec::new(),
            wake_at: None,
            stopping: false,
            changed_at: self.cluster.now,
            holds_clients: false,
            has_mail_of_data: false,
            has_heard_of_data: false,
            diagnostics: Diagnostics::new(self.cluster.now),
            queue,
            port: QuorumPort::default(),
            clients: BTreeMap::new(),
            unwatching: Vec::new(),
            seen: Seen { state: ServerState::Looking, serving: false },
        });
        self.checks.leases.process_starts(server);
        self.after_for(server, 1_000_000, Due::ReapIdle);
        let delay = self.rng.between(10_000, 3_000_000);
        self.after_for(server, delay, Due::Purge);
        if self.cluster.small_disks().is_some() {
            self.after_for(server, 1_000, Due::PollSpace);
        }
        self.after_for(server, delay % 1_000_000, Due::SyncMark);
        self.after_for(server, CHECK_INTERVAL, Due::CheckFiles);
        self.after_verification(server);
        // Performs what the start has left to do.
        self.wake_within(server, 0);
        Ok(())
    }

    /// Stops a process as SIGTERM does: it refuses new clients, and a leader transfers leadership
    /// before it ends.
    pub fn stop_gracefully(&mut self, server: usize) {
        let Some(process) = &mut self.cluster.servers[server].process else { return };
        process.stopping = true;
        process.shared.shut_down();
        if process.seen.leads() {
            self.summary.count_event("graceful stop of a leader");
            self.aim_pipelines(20_000);
        }
        self.mail(server, Mail::Input(Input::Handover(None)));
        self.after_for(server, HANDOVER_LIMIT, Due::Stop);
    }

    /// Ends a process.
    pub fn crash(&mut self, server: usize, death: Death) {
        self.summary.crashes += 1;
        self.checks.grey.follow_lost_member(&self.cluster);
        self.ledger.disturbed_at = self.cluster.now;
        self.note(|| format!("s{} ends: {death:?}", server + 1));
        let Some(conns) = self.end_process(server) else {
            // It was starting.
            self.power_off(server, death == Death::Power);
            return;
        };
        self.power_off(server, death == Death::Power);
        let silent = death != Death::Stop
            && self.cluster.now < self.cluster.plan.faults_end
            && self.rng.one_in(3);
        for id in conns {
            let Some(conn) = self.cluster.conns.get_mut(&id) else { continue };
            let end = usize::from(conn.nodes[1] == server);
            if silent {
                // The peers find out by silence, or when the machine is back.
                conn.open[end] = false;
                conn.pipes[1 - end].outbox.clear();
                self.cluster.faults.silent.push(id);
            } else {
                self.close_end(id, end);
            }
        }
    }

    fn power_off(&mut self, server: usize, power: bool) {
        let power = self.loses_power(server, power);
        let disk = &mut self.cluster.servers[server].disk;
        if power {
            disk.mem.crash(|n| self.rng.below(n));
        } else {
            disk.mem.kill();
        }
        disk.repair();
        self.cluster.servers[server].hangs_until = 0;
        self.cluster.servers[server].paused_until = 0;
        if power {
            self.after_power_loss(server);
        }
        let delay = self.rng.between(20_000, 1_500_000);
        self.after(delay, Event::Restart { server });
    }

    /// The connections that the process had.
    fn end_process(&mut self, server: usize) -> Option<Vec<ConnId>> {
        let process = self.cluster.servers[server].process.take()?;
        let counts = process.replica().zab().map(|zab| (zab.sync_counts(), zab.elections()));
        if let Some((counts, elections)) = counts {
            self.summary.add_syncs(counts);
            self.summary.elections += elections;
        }
        self.ledger.leader_roles.end_role(server);
        self.forget_votes(server);
        self.forget_election_conns(server);
        let ids = self.cluster.conns.iter().filter(|(_, conn)| conn.nodes.contains(&server));
        Some(ids.map(|(id, _)| *id).collect())
    }

    /// Gives a server something for its mailbox.
    pub fn mail(&mut self, server: usize, mail: Mail) {
        let delay = self.rng.below(200);
        if let Some(process) = &mut self.cluster.servers[server].process {
            process.mailbox.push(mail);
            self.wake_within(server, delay);
        }
    }

    /// Gives a server an input of the protocol.
    pub fn zab_input(&mut self, server: usize, input: oxkeeper_zab::Input) {
        self.mail(server, Mail::Input(Input::Zab(input)));
    }

    fn wake_within(&mut self, server: usize, delay: u64) {
        let at = self.cluster.now + delay;
        let Some(process) = &mut self.cluster.servers[server].process else { return };
        if process.wake_at.is_none_or(|earlier| at < earlier) {
            process.wake_at = Some(at);
            self.after_for(server, delay, Due::Wake);
        }
    }

    fn schedule_wake(&mut self, server: usize) {
        let Some(process) = &self.cluster.servers[server].process else { return };
        if let Some(deadline) = process.replica().next_timeout() {
            let at = self.cluster.when(server, deadline);
            self.wake_within(server, at.saturating_sub(self.cluster.now).max(1));
        }
    }

    /// The replica task runs once.
    pub fn wake(&mut self, server: usize) -> Result<(), Violation> {
        let paused_until = self.cluster.servers[server].paused_until;
        let clocks = self.cluster.clocks(server);
        let (now, step) = (self.cluster.now, self.rng.between(100, 2000));
        let Some(process) = &mut self.cluster.servers[server].process else { return Ok(()) };
        if process.wake_at.is_none_or(|at| now < at) {
            // An earlier one was scheduled meanwhile and has run.
            return Ok(());
        }
        process.wake_at = None;
        if paused_until > now {
            self.wake_within(server, paused_until - now + step);
            return Ok(());
        }
        let mut node = process.node.take().expect("no step is under way");
        let mailbox = std::mem::take(&mut process.mailbox);
        self.checks.follow_mail(
            &self.cluster,
            &mut self.ledger,
            &mut self.summary,
            server,
            node.replica().zab(),
            &mailbox,
        );
        for mail in mailbox {
            self.narrate(|cluster| cluster.describe_mail(server, &mail));
            self.checks.restores.follow_request(server, node.replica().restored(), &mail);
            self.checks.rates.follow_control(&self.cluster, &mut self.ledger, server, &mail);
            node.handle(clocks, mail);
        }
        let mut surroundings =
            Surroundings { world: self, server, refused: Vec::new(), violation: None };
        node.finish(clocks, &mut surroundings);
        let Surroundings { refused, violation, .. } = surroundings;
        if let Some(process) = &mut self.cluster.servers[server].process {
            process.node = Some(node);
        }
        warnings::check_overheard(&self.cluster, &self.ledger, server)?;
        refusals::check(&self.cluster, &mut self.ledger, &mut self.summary, server, &refused)?;
        violation.map_or(Ok(()), Err)?;
        self.observe_step(server)?;
        self.schedule_wake(server);
        let process = self.cluster.servers[server].process.as_ref();
        if process.is_some_and(|process| process.stopping && !process.replica().is_transferring()) {
            self.crash(server, Death::Stop);
        }
        Ok(())
    }
}

/// What a node reaches: the world, under watch.
struct Surroundings<'w, 't> {
    world: &'w mut World<'t>,
    server: usize,
    /// The writes that the guard has refused in this step.
    refused: Vec<RefusedWrite>,
    /// The first rule that this step has broken.
    violation: Option<Violation>,
}

impl oxkeeper_node::Driver for Surroundings<'_, '_> {
    fn performing(&mut self, output: &Output) {
        if let Output::Refused(write) = output {
            self.refused.push(*write);
        }
        if let Err(violation) = self.world.observe_output(self.server, output) {
            self.violation.get_or_insert(violation);
        }
    }

    fn notify(&mut self, to: ServerId, notification: Notification) {
        self.world.notify(self.server, (to - 1) as usize, notification);
    }

    fn connect_election(&mut self) {
        self.world.connect_elections(self.server);
    }

    fn members(&mut self, members: &Membership) {
        self.world.queue_members(self.server, members);
    }

    fn dial(&mut self, role: RoleId, leader: ServerId) {
        self.world.start_dial(self.server, role, (leader - 1) as usize, Listener::Leader);
    }

    fn dial_master(&mut self, role: RoleId, master: ServerId) {
        self.world.start_dial(self.server, role, (master - 1) as usize, Listener::Master);
    }

    fn hang_up(&mut self) {
        self.world.hang_up(self.server);
    }

    fn send_to_leader(&mut self, packets: Vec<u8>) {
        self.world.send_to_leader(self.server, packets);
    }

    fn listen(&mut self, role: RoleId) {
        self.world.listen(self.server, role, Listener::Leader);
    }

    fn listen_for_observers(&mut self, role: RoleId) {
        self.world.listen(self.server, role, Listener::Master);
    }

    fn stop_listening(&mut self) {
        self.world.stop_listening(self.server);
    }

    fn send_to_learner(&mut self, link: LinkId, packets: Vec<u8>) {
        self.world.send_to_learner(link, packets);
    }

    fn watch_transfer(&mut self, link: LinkId) {
        self.world.watch_transfer(link);
    }

    fn stream(&mut self, link: LinkId, mut tree: TreeStream) {
        if self.world.imitates_fuzzy() {
            tree.imitate_fuzzy();
        }
        self.world.send_tree(link, tree);
    }

    fn close_learner(&mut self, link: LinkId, _: &CloseReason) {
        self.world.close_end(link, 1);
    }

    fn disk(&mut self, requests: &mut Vec<DiskRequest>) {
        self.world.queue_disk(self.server, requests.drain(..).map(Op::Request));
    }

    fn read_log(&mut self, read: LogRead) {
        let server = self.server;
        let delay = self.world.rng.between(200, 20_000);
        self.world.after_for(server, delay, Due::LogRead { read });
    }

    fn reply_later(&mut self, client: Arc<Client>) {
        self.reply(&client);
    }

    fn reply(&mut self, client: &Arc<Client>) {
        client.wake();
    }
}
