//! The event queue, and everything that events change.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use oxkeeper_node::RoleId;
use oxkeeper_zab::LogRead;

use crate::backup::Backups;
use crate::check::Checks;
use crate::clients::SimClient;
use crate::clients::aimed::Aimed;
use crate::clients::port::Woken;
use crate::controls::Controls;
use crate::disaster::Disaster;
use crate::disk::Aims;
use crate::election_port::ElectionPort;
use crate::faults::{Ailment, Fault, FaultState};
use crate::features::Feature;
use crate::narration::Line;
use crate::net::{Conn, ConnId, Cut, Network};
use crate::plan::{Plan, Wishes};
use crate::rng::Rng;
use crate::run::Summary;
use crate::scaling::Scaling;
use crate::server::{Death, Server};
use crate::trace::Trace;
use crate::uploads::{UploadEvent, Uploads};
use crate::violation::{Rule, Violation};

/// What can be due.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum Event {
    /// In a process; nothing, if that one is gone.
    Process {
        server: usize,
        incarnation: u64,
        due: Due,
    },
    Deliver {
        conn: ConnId,
        end: usize,
    },
    ElectionDial {
        from: usize,
        to: usize,
    },
    Stream {
        conn: ConnId,
    },
    ClientTask {
        conn: ConnId,
    },
    Client {
        client: usize,
    },
    Aimed {
        client: usize,
        action: Aimed,
    },
    Restart {
        server: usize,
    },
    Strike {
        number: usize,
    },
    /// A restore that overlaps with another one.
    Upload {
        server: usize,
    },
    /// The operator runs `oxkeeper recover`.
    Recover,
    /// The next step of the operator who controls clients.
    Control,
    /// The next step of a run that scales its installation.
    Scale,
    /// Memory or disk space becomes short, or is no longer short.
    Shortage,
    FaultsEnd,
    Heal {
        cut: Cut,
    },
    /// Bytes that arrived nowhere since `since`.
    Unacknowledged {
        conn: ConnId,
        end: usize,
        since: u64,
    },
    /// A fault that comes again.
    Again {
        fault: Fault,
    },
    /// Lines from one server to another are as they should be again.
    Widened {
        from: usize,
        to: usize,
    },
    /// TCP has sent all packets again that a loss has dropped.
    LossEnds,
    /// The checks sample the cluster.
    Sample,
    SlowDiskEnds {
        server: usize,
    },
    SlowFsyncsEnd {
        server: usize,
    },
    /// A disk works again, has space again, keeps its word again.
    DiskHeals {
        server: usize,
        from: Ailment,
    },
    LastHang,
    /// An event of the continuous backup.
    Backup(UploadEvent),
}

/// What can be due in a process.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum Due {
    Wake,
    Disk,
    /// The time has passed that the fsyncs and bytes of the disk's last operation take.
    DiskDone,
    CheckFiles,
    /// The thread that prepares space for the log runs.
    Preallocate,
    SnapshotStep,
    LogRead {
        read: LogRead,
    },
    Dial {
        role: RoleId,
        target: usize,
        begun: u64,
    },
    ReapIdle,
    Purge,
    PollSpace,
    SyncMark,
    Verify,
    /// A graceful stop has waited long enough for the leadership transfer.
    Stop,
}

/// Events by time; those of the same time in the order in which they were put in.
#[derive(Debug, Default)]
struct Agenda {
    count: u64,
    /// Time, count, slot: small, since the heap moves them much.
    heap: BinaryHeap<Reverse<(u64, u64, usize)>>,
    slots: Vec<Event>,
    free: Vec<usize>,
}

impl Agenda {
    fn push(&mut self, at: u64, event: Event) {
        self.count += 1;
        let slot = match self.free.pop() {
            Some(slot) => {
                self.slots[slot] = event;
                slot
            }
            None => {
                self.slots.push(event);
                self.slots.len() - 1
            }
        };
        self.heap.push(Reverse((at, self.count, slot)));
    }

    fn pop(&mut self) -> Option<(u64, Event)> {
        let Reverse((at, _, slot)) = self.heap.pop()?;
        self.free.push(slot);
        Some((at, self.slots[slot]))
    }
}

/// The simulated world.
#[derive(Debug)]
pub struct World<'t> {
    /// Virtual time in µs.
    pub now: u64,
    agenda: Agenda,
    /// Randomness.
    pub rng: Rng,
    /// Record.
    pub trace: &'t mut Trace,
    /// Settings.
    pub plan: Plan,
    /// Servers; index + 1 is the id.
    pub servers: Vec<Server>,
    /// Clients; node number is the number of servers plus the index.
    pub clients: Vec<SimClient>,
    /// Partitions and delays.
    pub net: Network,
    /// Connections.
    pub conns: BTreeMap<ConnId, Conn>,
    /// Client connections whose tasks are to run.
    pub woken: Woken,
    /// Election connections.
    pub elections: ElectionPort,
    /// What must hold.
    pub checks: Checks,
    /// Backups and restores.
    pub backups: Backups,
    /// Closed sessions and rate limits.
    pub controls: Controls,
    /// The continuous backup, if the run has one.
    pub uploads: Option<Uploads>,
    /// The loss of a majority of disks, once it has happened.
    pub disaster: Option<Disaster>,
    /// The growth of the installation.
    pub scaling: Scaling,
    /// Counters.
    pub summary: Summary,
    /// Faults under way.
    pub faults: FaultState,
    /// Phases of storage in which the power will go.
    pub aims: Aims,
    /// Numbers of the strikes that do not take place.
    pub without: BTreeSet<usize>,
    /// See [`Wishes::last_hang`].
    pub wants_last_hang: bool,
}

impl<'t> World<'t> {
    /// A world in which nothing has happened.
    pub fn new(seed: u64, wishes: &Wishes, trace: &'t mut Trace) -> World<'t> {
        let plan = Plan::of(seed, wishes);
        let servers = plan.servers();
        let first_bystander = plan.clients + plan.applications.len();
        let aims = Aims::default();
        World {
            now: 0,
            agenda: Agenda::default(),
            // Another stream than the plan's.
            rng: Rng::new(!seed),
            trace,
            servers: (0..servers)
                .map(|index| Server::new(index, plan.shape.drifts[index], &plan.disk, aims.clone()))
                .collect(),
            clients: (0..plan.clients)
                .map(|index| SimClient::new(index, servers + index, &plan))
                .chain(plan.applications.iter().zip(plan.clients..).map(|(application, index)| {
                    SimClient::for_application(index, servers + index, &plan, *application)
                }))
                .chain(plan.bystanders.iter().zip(first_bystander..).map(|(bystander, index)| {
                    SimClient::for_bystander(index, servers + index, &plan, *bystander)
                }))
                .collect(),
            checks: Checks::new(&plan),
            uploads: plan.features.has(Feature::Uploads).then(|| Uploads::new(seed, &plan)),
            plan,
            net: Network::default(),
            conns: BTreeMap::new(),
            woken: Woken::default(),
            elections: ElectionPort::default(),
            backups: Backups::default(),
            controls: Controls::default(),
            disaster: None,
            scaling: Scaling::default(),
            summary: Summary::default(),
            faults: FaultState::default(),
            aims,
            without: wishes.without.clone(),
            wants_last_hang: wishes.last_hang,
        }
    }

    /// Puts an event into the queue, `delay` µs from now.
    pub fn after(&mut self, delay: u64, event: Event) {
        self.agenda.push(self.now + delay, event);
    }

    /// The same, in the process that `server` has now.
    pub fn after_for(&mut self, server: usize, delay: u64, due: Due) {
        let incarnation = self.servers[server].incarnation;
        self.after(delay, Event::Process { server, incarnation, due });
    }

    /// Adds a line to the record.
    pub fn note(&mut self, text: impl FnOnce() -> String) {
        self.trace.line(self.now, text);
    }

    /// Adds lines of a conversation to the record.
    pub fn narrate(&mut self, lines: impl FnOnce(&Self) -> Vec<Line>) {
        if self.trace.recording {
            for line in lines(self) {
                self.trace.narrate(self.now, line);
            }
        }
    }

    /// Runs from the first start to the quiet end.
    pub fn run(&mut self) -> Result<(), Violation> {
        let features: Vec<_> = self.plan.features.all().map(Feature::name).collect();
        let kind = self.plan.kind();
        let tick_ms = self.plan.tick_ms;
        self.note(|| format!("{kind}, tickTime {tick_ms}, with {features:?}"));
        self.inherit()?;
        for server in 0..self.servers.len() {
            let mut delay = self.rng.below(200_000);
            if self.is_outsider(server) {
                delay = self.rng.between(500_000, 6_000_000);
            }
            self.after(delay, Event::Restart { server });
        }
        for client in 0..self.clients.len() {
            let delay = self.rng.between(300_000, 900_000);
            self.after(delay, Event::Client { client });
        }
        for number in 0..self.plan.strikes.len() {
            self.after(self.plan.strikes[number].at, Event::Strike { number });
        }
        if self.plan.features.has(Feature::Controls) {
            self.after(0, Event::Control);
        }
        if self.plan.shape.growth.is_some() {
            self.after(0, Event::Scale);
        }
        self.after(self.plan.faults_end, Event::FaultsEnd);
        self.after(0, Event::Sample);
        self.start_shortages();
        self.start_uploads();
        let mut next_quiet_check = self.plan.work_end;
        while let Some((at, event)) = self.agenda.pop() {
            self.now = at;
            self.handle(event)?;
            self.schedule_woken();
            if self.now >= next_quiet_check {
                next_quiet_check = self.now + 200_000;
                if self.is_quiet() && self.guard_has_lifted() && !self.awaits_abandoned_requests() {
                    self.check_end()?;
                    self.check_idle_memory()?;
                    return self.check_mismatch_is_logged();
                }
            }
            if self.now > self.plan.give_up {
                self.check_progress()?;
                return Err(Rule::Liveness
                    .broken(format!("not quiet after the faults: {}", self.describe())));
            }
        }
        Err(Rule::Liveness.broken("nothing is due any more"))
    }

    /// The server whose machine must run for this.
    fn machine(&self, event: &Event) -> Option<usize> {
        let of = |conn: &ConnId, end: usize| self.conns.get(conn).map(|conn| conn.nodes[end]);
        match event {
            Event::Process { server, .. } | Event::Restart { server } => Some(*server),
            Event::Deliver { conn, end } => of(conn, *end),
            Event::Stream { conn } | Event::ClientTask { conn } => of(conn, 1),
            _ => None,
        }
    }

    fn handle(&mut self, event: Event) -> Result<(), Violation> {
        if let Some(server) = self.machine(&event).and_then(|server| self.servers.get(server))
            && self.now < server.frozen_until
        {
            let delay = server.frozen_until - self.now;
            self.after(delay, event);
            return Ok(());
        }
        match event {
            Event::Process { server, incarnation, due } => {
                if self.servers[server].is_running(incarnation) {
                    return self.handle_due(server, due);
                }
            }
            Event::Deliver { conn, end } => return self.deliver(conn, end),
            Event::Client { client } => return self.client_step(client),
            Event::Restart { server } => return self.restart(server),
            Event::ElectionDial { from, to } => self.election_dial(from, to),
            Event::Stream { conn } => self.stream_step(conn),
            Event::ClientTask { conn } => return self.client_task(conn),
            Event::Aimed { client, action } => self.act_aimed(client, action),
            Event::Strike { number } => {
                self.strike(number);
                return self.check_grey();
            }
            Event::Upload { server } => self.upload(server, false),
            Event::Control => return self.control_step(),
            Event::Recover => self.recover(),
            Event::Scale => return self.scale(),
            Event::Shortage => self.change_shortage(),
            Event::FaultsEnd => self.end_faults(),
            Event::Heal { cut } => {
                self.faults.disturbed = self.now;
                self.heal(cut);
            }
            Event::Unacknowledged { conn, end, since } => self.unacknowledged(conn, end, since),
            Event::Again { fault } => {
                self.strike_again(fault);
                return self.check_grey();
            }
            Event::LossEnds => self.net.lines.end_losses(self.now),
            Event::Widened { from, to } => {
                self.faults.disturbed = self.now;
                self.net.lines.set_far(from, to, 0);
                self.net.lines.set_rate(from, to, 0);
            }
            Event::Sample => return self.check_calm(),
            Event::SlowDiskEnds { server } => self.servers[server].disk_slow = 1,
            Event::SlowFsyncsEnd { server } => self.servers[server].slow_fsync_us = 0,
            Event::DiskHeals { server, from } => self.disk_heals(server, from),
            Event::LastHang => return self.check_last_hang(),
            Event::Backup(event) => return self.upload_event(event),
        }
        Ok(())
    }

    fn handle_due(&mut self, server: usize, due: Due) -> Result<(), Violation> {
        match due {
            Due::Wake => return self.wake(server),
            Due::Disk => return self.disk_due(server),
            Due::DiskDone => return self.disk_done(server),
            Due::CheckFiles => return self.check_files(server),
            Due::SnapshotStep => return self.snapshot_step(server),
            Due::SyncMark => return self.sync_mark(server),
            Due::LogRead { read } => self.log_read(server, read),
            Due::Dial { role, target, begun } => self.dial(server, role, target, begun),
            Due::ReapIdle => self.reap_idle(server),
            Due::Stop => self.crash(server, Death::Stop),
            Due::PollSpace => self.poll_space(server)?,
            Due::Preallocate => self.preallocate(server)?,
            Due::Purge => self.purge(server)?,
            Due::Verify => return self.verify(server),
        }
        Ok(())
    }
}
