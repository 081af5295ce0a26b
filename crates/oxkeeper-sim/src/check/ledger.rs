//! The history of a run, which the checks write and share.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::{Epoch, Zxid};

use crate::check::clients::ClientChecks;
use crate::check::delivery::Deliveries;
use crate::check::excuses::{Excuse, Excuses, LastExcuse};
use crate::check::leaders::Leaders;
use crate::check::majority::Majority;
use crate::check::members::Members;
use crate::cluster::Cluster;
use crate::net::ConnId;
use crate::plan::Plan;
use crate::violation::Violation;

/// What has happened so far. Faults and clients also read it, to stay within the guarantees.
#[derive(Debug, Default)]
pub struct Ledger {
    /// The committed transactions, the model of the tree, and what clients may see.
    pub clients: ClientChecks,
    /// The configurations of the ensemble.
    pub members: Members,
    /// What servers log and deliver.
    pub deliveries: Deliveries,
    /// The packets and proposals of each leader.
    pub leader_roles: Leaders,
    /// The digest of the tree by zxid.
    pub(super) digests: BTreeMap<i64, Digest>,
    /// The server and incarnation that has led each epoch.
    pub(super) leaders: BTreeMap<Epoch, (usize, u64)>,
    /// The bytes of the longest request that a client has sent.
    pub longest_request: usize,
    /// The largest zxid that a serving leader has applied.
    pub committed: Zxid,
    /// When a fault last began, ended or was in force, in µs.
    pub disturbed_at: u64,
    /// Which servers the faults have spared.
    pub majority: Majority,
    /// The limit of the product that has last delayed the service although nothing was wrong.
    pub hindered: LastExcuse,
    /// When a role or a link last ended because a queue was full, in µs.
    pub full_queue_at: Option<u64>,
    /// Whether a replaced leader has returned only after its successor was replaced too.
    pub have_pauses_overlapped: bool,
    /// When each server last began to send or to receive a snapshot, or found that it needs one
    /// because it cannot truncate its log, in µs.
    pub snapshot_at: BTreeMap<usize, u64>,
    /// The excuses of the run.
    pub excuses: Excuses,
    /// The connections that the guard has closed.
    pub closed_by_guard: BTreeSet<ConnId>,
    /// The sessions that an operator has begun to close.
    pub banned: BTreeSet<i64>,
    /// The connections that were open when their server was asked to shed clients.
    pub sheddable: BTreeSet<ConnId>,
}

/// The first digest that was seen at a zxid, and the server that had it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Digest {
    pub value: u64,
    pub server: usize,
}

impl Ledger {
    /// Creates the ledger of a run that has not begun.
    pub fn new(plan: &Plan, excuses: Excuses) -> Ledger {
        let members = Members::new(plan.ensemble.clone());
        let majority = Majority::new(plan.servers());
        let mut ledger = Ledger { members, majority, excuses, ..Ledger::default() };
        ledger.clients.rules = plan.work.rules;
        ledger.clients.new_sessions = plan.features.new_sessions;
        ledger.clients.history.begins_with(plan.shape.last_zxid.unwrap_or_default());
        ledger
    }

    /// Since when neither a fault nor a documented limit has hindered the service, in µs.
    pub fn healthy_since(&self) -> u64 {
        self.disturbed_at.max(self.hindered.at())
    }

    /// Whether a wait that began at `since` has lasted more than `limit` µs without a fault, and
    /// has no excuse.
    pub fn is_overdue(&self, now: u64, since: u64, limit: u64) -> bool {
        self.has_lasted(now, since.max(self.disturbed_at), limit)
    }

    /// Whether a wait that began at `since` has lasted more than `limit` µs, and has no excuse.
    pub fn has_lasted(&self, now: u64, since: u64, limit: u64) -> bool {
        since + limit < now && !self.excuses.accept(self.hindered.since(now - limit))
    }

    /// The excuse for the end of a connection that the guard has closed in or after a refusal.
    pub fn guard_excuse(&self, conn: ConnId) -> Option<Excuse> {
        let shortages = self.clients.shortages;
        let applies = self.closed_by_guard.contains(&conn)
            && (shortages.has_occurred() || shortages.has_lacked_logs);
        applies.then_some(Excuse::GuardCloses)
    }

    /// Whether a role or a link has ended for a full queue at the time `since` or later.
    pub fn has_had_full_queue(&self, since: u64) -> bool {
        Some(since) <= self.full_queue_at
    }

    /// Whether an operator has closed this session, or has let its server shed this connection.
    pub fn is_closed_by_operator(&self, session: i64, conn: ConnId) -> bool {
        self.banned.contains(&session) || self.sheddable.contains(&conn)
    }

    /// The server that has led the newest epoch.
    pub fn newest_leader(&self) -> Option<usize> {
        self.leaders.values().next_back().map(|(server, _)| *server)
    }

    /// Whether a member cannot learn what is committed, although it may still serve: it is in an
    /// old epoch, or has no sound line to the newest leader.
    pub fn is_cut_off(&self, cluster: &Cluster, server: usize) -> bool {
        let newest = self.leaders.last_key_value().zip(cluster.servers[server].zab());
        newest.is_some_and(|((epoch, (leader, _)), zab)| {
            let is_reached = server == *leader
                || cluster.servers[*leader].is_up() && cluster.net.lines.is_sound(server, *leader);
            zab.epoch() < *epoch || !is_reached
        })
    }

    /// The digest of the tree after this zxid.
    pub fn digest_at(&self, zxid: Zxid) -> Option<u64> {
        self.digests.get(&zxid.0).map(|digest| digest.value)
    }

    /// Forgets that anything after `last` was committed, because a recovered ensemble goes on
    /// without it in `epoch`.
    pub fn roll_back(&mut self, last: Zxid, epoch: Epoch) -> Result<(), Violation> {
        self.committed = self.committed.min(last);
        self.deliveries.roll_back(last, epoch);
        self.clients.roll_back(last, &self.members)
    }
}
