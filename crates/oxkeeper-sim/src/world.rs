//! The event queue, and everything that events change.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use oxkeeper_node::RoleId;
use oxkeeper_zab::LogRead;

use crate::backup::Backups;
use crate::check::excuses::Excuses;
use crate::check::ledger::Ledger;
use crate::check::{Checks, end, kept, recipes};
use crate::clients::aimed::Aimed;
use crate::clients::port::Woken;
use crate::cluster::Cluster;
use crate::controls::Controls;
use crate::disk::{Aims, hang, heritage};
use crate::faults::{Ailment, Fault, disk};
use crate::features::Feature;
use crate::narration::Line;
use crate::net::{ConnId, Cut};
use crate::plan::{Plan, Wishes};
use crate::rng::Rng;
use crate::run::Summary;
use crate::server::Death;
use crate::trace::Trace;
use crate::uploads::{UploadEvent, Uploads};
use crate::violation::Violation;
use crate::{backup, controls, disaster, faults, scaling};

/// The time between two samples of the checks, in µs.
const SAMPLE_INTERVAL: u64 = 50_000;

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
    /// A leader looks at the progress of a transfer.
    Transfer {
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

/// Drives a run: it changes the cluster event by event, and shows each change to the checks.
#[derive(Debug)]
pub struct World<'t> {
    agenda: Agenda,
    /// The source of all randomness during the run.
    pub rng: Rng,
    /// The record of the run.
    pub trace: &'t mut Trace,
    /// The machines.
    pub cluster: Cluster,
    /// The history so far, which the checks share.
    pub ledger: Ledger,
    /// The checks.
    pub checks: Checks,
    /// Client connections whose tasks are to run.
    pub woken: Woken,
    /// Backups and restores.
    pub backups: Backups,
    /// Closed sessions and rate limits.
    pub controls: Controls,
    /// The continuous backup, if the run has one.
    pub uploads: Option<Uploads>,
    /// Counters.
    pub summary: Summary,
    /// Phases of storage in which the power will go.
    pub aims: Aims,
    /// Numbers of the strikes that do not take place.
    pub without: BTreeSet<usize>,
    /// See [`Wishes::last_hang`].
    pub wants_last_hang: bool,
}

impl Cluster {
    /// The server whose machine must run for this.
    fn machine(&self, event: &Event) -> Option<usize> {
        let of = |conn: &ConnId, end: usize| self.conns.get(conn).map(|conn| conn.nodes[end]);
        match event {
            Event::Process { server, .. } | Event::Restart { server } => Some(*server),
            Event::Deliver { conn, end } => of(conn, *end),
            Event::Stream { conn } | Event::Transfer { conn } | Event::ClientTask { conn } => {
                of(conn, 1)
            }
            _ => None,
        }
    }
}

impl<'t> World<'t> {
    /// A world in which nothing has happened.
    pub fn new(seed: u64, plan: Plan, wishes: &Wishes, trace: &'t mut Trace) -> World<'t> {
        let aims = Aims::default();
        World {
            agenda: Agenda::default(),
            // Another stream than the plan's.
            rng: Rng::new(!seed),
            trace,
            ledger: Ledger::new(&plan, Excuses::except(wishes.refused.clone())),
            checks: Checks::new(&plan),
            uploads: plan.features.has(Feature::Uploads).then(|| Uploads::new(seed, &plan)),
            cluster: Cluster::new(plan, &aims),
            woken: Woken::default(),
            backups: Backups::default(),
            controls: Controls::default(),
            summary: Summary::default(),
            aims,
            without: wishes.without.clone(),
            wants_last_hang: wishes.last_hang,
        }
    }

    /// Puts an event into the queue, `delay` µs from now.
    pub fn after(&mut self, delay: u64, event: Event) {
        self.agenda.push(self.cluster.now + delay, event);
    }

    /// The same, in the process that `server` has now.
    pub fn after_for(&mut self, server: usize, delay: u64, due: Due) {
        let incarnation = self.cluster.servers[server].incarnation;
        self.after(delay, Event::Process { server, incarnation, due });
    }

    /// Adds a line to the record.
    pub fn note(&mut self, text: impl FnOnce() -> String) {
        self.trace.line(self.cluster.now, text);
    }

    /// Adds lines of a conversation to the record.
    pub fn narrate(&mut self, lines: impl FnOnce(&Cluster) -> Vec<Line>) {
        if self.trace.recording {
            for line in lines(&self.cluster) {
                self.trace.narrate(self.cluster.now, line);
            }
        }
    }

    /// Prepares the disks, and schedules the first starts and the faults of the plan.
    pub fn prepare(&mut self) -> Result<(), Violation> {
        let features: Vec<_> = self.cluster.plan.features.all().map(Feature::name).collect();
        let kind = self.cluster.plan.kind();
        let tick_ms = self.cluster.plan.tick_ms;
        self.note(|| format!("{kind}, tickTime {tick_ms}, with {features:?}"));
        heritage::inherit(self)?;
        for server in 0..self.cluster.servers.len() {
            let mut delay = self.rng.below(200_000);
            if self.cluster.is_outsider(server) {
                delay = self.rng.between(500_000, 6_000_000);
            }
            self.after(delay, Event::Restart { server });
        }
        for client in 0..self.cluster.clients.len() {
            let delay = self.rng.between(300_000, 900_000);
            self.after(delay, Event::Client { client });
        }
        for number in 0..self.cluster.plan.strikes.len() {
            self.after(self.cluster.plan.strikes[number].at, Event::Strike { number });
        }
        if self.cluster.plan.features.has(Feature::Controls) {
            self.after(0, Event::Control);
        }
        if self.cluster.plan.shape.growth.is_some() {
            self.after(0, Event::Scale);
        }
        self.after(self.cluster.plan.faults_end, Event::FaultsEnd);
        self.after(0, Event::Sample);
        self.start_shortages();
        self.start_uploads();
        Ok(())
    }

    /// Handles the next event.
    pub fn step(&mut self) -> Result<(), Violation> {
        let (at, event) = self.agenda.pop().expect("the checks always have a next sample");
        self.cluster.now = at;
        self.handle(event)?;
        self.schedule_woken();
        Ok(())
    }

    /// Handles events until the work is over and the ensemble is quiet, and checks that state.
    pub fn finish(&mut self) -> Result<(), Violation> {
        let mut next_quiet_check = self.cluster.plan.work_end;
        loop {
            self.step()?;
            if self.cluster.now >= next_quiet_check {
                next_quiet_check = self.cluster.now + 200_000;
                if end::is_quiet(&self.cluster, &self.ledger) && self.unfinished_backup().is_none()
                {
                    break;
                }
            }
            if self.cluster.now > self.cluster.plan.give_up {
                recipes::check_progress(&self.cluster)?;
                let backup = self.unfinished_backup().unwrap_or_default();
                return Err(end::not_quiet(&self.cluster, &backup));
            }
        }
        for server in 0..self.cluster.servers.len() {
            if self.cluster.is_turned_away(server) {
                self.summary.count_event("removed server turned away");
                self.cluster.servers[server].process = None;
            }
        }
        end::check_trees(&self.cluster, &self.ledger)?;
        kept::check_kept(&self.cluster, &self.ledger, &mut self.summary)?;
        self.check_backup()?;
        end::check_equal_trees(&self.cluster)?;
        end::check_idle_memory(&self.cluster)?;
        end::check_mismatch_is_logged(&self.cluster)
    }

    fn handle(&mut self, event: Event) -> Result<(), Violation> {
        if let Some(server) =
            self.cluster.machine(&event).and_then(|server| self.cluster.servers.get(server))
            && self.cluster.now < server.frozen_until
        {
            let delay = server.frozen_until - self.cluster.now;
            self.after(delay, event);
            return Ok(());
        }
        match event {
            Event::Process { server, incarnation, due } => {
                if self.cluster.servers[server].is_running(incarnation) {
                    return self.handle_due(server, due);
                }
            }
            Event::Deliver { conn, end } => return self.deliver(conn, end),
            Event::Client { client } => return self.client_step(client),
            Event::Restart { server } => return self.restart(server),
            Event::ElectionDial { from, to } => self.election_dial(from, to),
            Event::Stream { conn } => self.stream_step(conn),
            Event::Transfer { conn } => self.report_transfer(conn),
            Event::ClientTask { conn } => return self.client_task(conn),
            Event::Aimed { client, action } => self.act_aimed(client, action),
            Event::Strike { number } => {
                faults::strike(self, number);
                return self.checks.grey.check_grey(
                    &self.cluster,
                    &mut self.ledger,
                    &self.checks.leases,
                    &mut self.summary,
                );
            }
            Event::Upload { server } => backup::upload(self, server, false),
            Event::Control => return controls::control_step(self),
            Event::Recover => disaster::recover(self),
            Event::Scale => return scaling::scale(self),
            Event::Shortage => self.change_shortage(),
            Event::FaultsEnd => faults::end_faults(self),
            Event::Heal { cut } => {
                self.ledger.disturbed_at = self.cluster.now;
                self.heal(cut);
            }
            Event::Unacknowledged { conn, end, since } => self.unacknowledged(conn, end, since),
            Event::Again { fault } => {
                faults::strike_again(self, fault);
                return self.checks.grey.check_grey(
                    &self.cluster,
                    &mut self.ledger,
                    &self.checks.leases,
                    &mut self.summary,
                );
            }
            Event::LossEnds => self.cluster.net.lines.end_losses(self.cluster.now),
            Event::Widened { from, to } => {
                self.ledger.disturbed_at = self.cluster.now;
                self.cluster.net.lines.set_far(from, to, 0);
                self.cluster.net.lines.set_rate(from, to, 0);
            }
            Event::Sample => {
                self.after(SAMPLE_INTERVAL, Event::Sample);
                return self.checks.sample(&self.cluster, &mut self.ledger, &mut self.summary);
            }
            Event::SlowDiskEnds { server } => self.cluster.servers[server].disk_slow = 1,
            Event::SlowFsyncsEnd { server } => self.cluster.servers[server].slow_fsync_us = 0,
            Event::DiskHeals { server, from } => disk::disk_heals(self, server, from),
            Event::LastHang => return hang::end_last_hang(self),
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
