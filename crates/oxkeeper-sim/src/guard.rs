//! Shortages of memory and disk space, and the rules for what the guard may refuse.
//!
//! A server reports the writes that it refuses. The other checkers then require that such a
//! write is never committed, and that its error keeps its place among the replies. A refused read
//! must leave no watch, a lock is never refused, and a run does not end before the guard has lifted
//! everywhere.

use std::fmt::Debug;

use oxkeeper_proto::client::MultiHeader;
use oxkeeper_proto::{Encode, ErrorCode};
use oxkeeper_replica::Input;
use oxkeeper_replica::guard::{Level, MemorySample};
use oxkeeper_state::memory::rules::CONNECTION_LOSS;

use crate::clients::keeper::{KeeperWrite, List};
use crate::clients::ops::Op;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::server::Mail;
use crate::world::{Event, World};

const PLENTY: MemorySample = MemorySample::with_limit(256 << 20);
/// With this limit, a session's allowance is 4 KiB, so that some become culprits.
const SMALL_LIMIT: i64 = 2 << 20;
/// After this many µs without a shortage, a server has disconnected all clients that it refused.
const PLENTY_US: u64 = 16_000_000;

/// The worst levels that any server has had so far, and the present period without a shortage.
#[derive(Clone, Copy, Debug, Default)]
pub struct Shortages {
    memory: Level,
    disk: Level,
    /// No shortage begins before this time, in µs.
    plenty_until: u64,
    /// Whether every severe shortage has [`SMALL_LIMIT`]. The own limit is configured, so it does
    /// not fall a hundredfold while the memory is full.
    has_small_limit: bool,
    /// Whether a leader has refused writes because no quorum had intact logs.
    pub has_lacked_logs: bool,
}

impl Shortages {
    /// Whether there has been a shortage.
    pub fn has_occurred(self) -> bool {
        Level::Short <= self.memory.max(self.disk)
    }

    /// Notes the level that a server has found on its disk by itself.
    pub fn follow_disk(&mut self, level: Level) {
        self.disk = self.disk.max(level);
    }

    /// Whether the guard may refuse this write.
    pub fn may_refuse(self, op: &Op) -> bool {
        let is_short = self.has_occurred();
        match op {
            // The sessions of the recipes are no culprits.
            Op::Create(it) if it.path.starts_with("/lock") || it.path.starts_with("/latch") => {
                false
            }
            op if only_checks(op) => self.disk == Level::Full,
            Op::Multi(ops) => is_short && ops.iter().any(stores),
            op => is_short && stores(op),
        }
    }

    /// Whether the guard may refuse this write, given the version and the number of children of
    /// each znode. Checks and failing deletes are logged, so they pay from a short disk's allowance.
    pub fn may_refuse_in(self, op: &Op, znode: impl Fn(&str) -> Option<(i32, i32)>) -> bool {
        let misses = |op: &Op| {
            matches!(op, Op::Delete { path, version }
                if znode(path).is_none_or(|(actual, _)| ![-1, actual].contains(version)))
        };
        let is_futile = match op {
            Op::Delete { path, .. } => misses(op) || znode(path).is_some_and(|it| it.1 > 0),
            // Children do not count here, because an earlier part may delete them.
            Op::Multi(ops) if ops.iter().any(misses) => true,
            op => only_checks(op),
        };
        self.may_refuse(op) || Level::Short <= self.disk && is_futile
    }

    /// Whether `err` may be the guard's answer to this read.
    pub fn may_refuse_watch(self, op: &Op, err: i32) -> bool {
        let codes = [ErrorCode::BadArguments.code(), CONNECTION_LOSS];
        Level::Short <= self.memory && codes.contains(&err) && sets_watch(op)
    }
}

fn stores(op: &Op) -> bool {
    matches!(
        op,
        Op::Create(_)
            | Op::SetData { .. }
            | Op::SetAcl { .. }
            | Op::KeeperWrite(KeeperWrite::CreateIfNotExists(_))
    )
}

fn only_checks(op: &Op) -> bool {
    match op {
        Op::Multi(ops) => ops.iter().all(only_checks),
        Op::KeeperWrite(KeeperWrite::CheckNotExists { .. } | KeeperWrite::CheckStat { .. })
        | Op::Check { .. } => true,
        _ => false,
    }
}

fn sets_watch(op: &Op) -> bool {
    match op {
        Op::Exists { watch, .. } | Op::GetData { watch, .. } | Op::GetChildren { watch, .. } => {
            *watch
        }
        Op::List(List::Children { watch, .. }) => *watch,
        Op::MultiRead(ops) => ops.iter().any(sets_watch),
        op => matches!(op, Op::AddWatch { .. }),
    }
}

/// The error and the body of the reply to a refused request, whose reply has the error `got`.
pub fn refusal_of(op: &Op, got: i32) -> (i32, Vec<u8>) {
    if sets_watch(op) {
        return (got, Vec::new());
    }
    let (mut err, mut body) = (ErrorCode::BadArguments.code(), Vec::new());
    let Op::Multi(ops) = op else { return (err, body) };
    for _ in ops {
        MultiHeader { kind: -1, done: false, err }.encode(&mut body);
        err.encode(&mut body);
        err = ErrorCode::RuntimeInconsistency.code();
    }
    MultiHeader::END.encode(&mut body);
    (0, body)
}

impl Cluster {
    /// Whether no server that serves refuses anything.
    pub fn guard_has_lifted(&self) -> bool {
        let mut processes = self.servers.iter().filter_map(|server| server.process.as_ref());
        !processes.any(|it| it.replica().is_serving() && it.shared.guard.is_refusing())
    }
}

impl World<'_> {
    /// Schedules the first shortage, if the run has any.
    pub fn start_shortages(&mut self) {
        if self.cluster.plan.features.has(Feature::Guard) {
            self.ledger.clients.shortages.has_small_limit = self.rng.one_in(2);
            self.after(2_000_000, Event::Shortage);
        }
    }

    /// Ends the shortages. Until the faults end, it may also begin new ones.
    pub fn change_shortage(&mut self) {
        let left = self.cluster.plan.faults_end.saturating_sub(self.cluster.now);
        let (is_disk, one_in) = (self.rng.one_in(3), self.rng.between(1, 4));
        let seen = &mut self.ledger.clients.shortages;
        if seen.plenty_until <= self.cluster.now
            && Level::Short <= seen.memory.max(seen.disk)
            && self.rng.one_in(8)
        {
            seen.plenty_until = self.cluster.now + PLENTY_US;
        }
        let may_begin =
            left > 0 && seen.plenty_until <= self.cluster.now && self.ledger.clients.setup_done;
        for server in 0..self.cluster.servers.len() {
            let (mut sample, mut disk) = (PLENTY, Level::Normal);
            if self.rng.one_in(one_in) && may_begin {
                let seen = &mut self.ledger.clients.shortages;
                if is_disk {
                    disk = self.rng.pick(&[Level::Low, Level::Short, Level::Short, Level::Full]);
                    seen.disk = seen.disk.max(disk);
                } else {
                    // Overhead takes the whole budget except for `room` bytes.
                    let room = self.rng.pick(&[-1, 500, 5_000, 50_000, 20 << 20]);
                    if room < SMALL_LIMIT / 2 && seen.has_small_limit {
                        sample.limit = SMALL_LIMIT;
                    }
                    sample.resident = sample.limit;
                    sample.resident -= sample.overhead(0) - (sample.thresholds().full - room);
                    if self.rng.one_in(3) {
                        sample.machine_limit = std::mem::replace(&mut sample.limit, 1 << 40);
                        // The neighbors are in the same control group, or elsewhere on the machine.
                        let taken = sample.limit - sample.machine_limit;
                        sample.taken_by_group = self.rng.pick(&[0, taken]);
                    }
                    seen.memory = Level::Full;
                }
                self.note(|| format!("s{} has {sample:?}, and its disk is {disk:?}", server + 1));
            }
            self.mail(server, Mail::Input(Input::Memory(sample)));
            if self.cluster.small_disks().is_none() {
                self.mail(server, Mail::Input(Input::DiskLevel(disk)));
            }
        }
        if left > 0 {
            let delay = self.rng.between(100_000, 2_500_000) * self.cluster.plan.time_scale;
            self.after(delay.min(left), Event::Shortage);
        }
    }
}
