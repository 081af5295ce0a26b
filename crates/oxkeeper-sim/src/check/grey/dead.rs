//! The session of a dead client ends within a bound that does not depend on `initLimit`.
//!
//! Time counts while a healthy leader has a healthy quorum. The count begins when the session has
//! no connection left and its last sign of life has reached the leader. An outage begins it again,
//! unless its only cause is a pause of the leader that Apache ZooKeeper would have sat out.

use std::collections::BTreeMap;

use oxkeeper_proto::Epoch;

use crate::check::excuses::Excuse;
use crate::check::grey::contact;
use crate::check::grey::contact::{Contact, View};
use crate::check::grey::minority::HealthyWrites;
use crate::check::leases::NETWORK_SLACK;
use crate::check::ledger::Ledger;
use crate::clients::session::Purpose;
use crate::cluster::Cluster;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// The observations for this rule. Times are in µs.
#[derive(Debug, Default)]
pub(super) struct DeadSessions {
    /// The count of each session that has no client.
    counts: BTreeMap<i64, Count>,
    sampled_at: u64,
    /// The epoch of the last such leader.
    epoch: Epoch,
    /// Until then, an outage is the result of a short pause of the leader.
    short_pause_until: u64,
    /// Until then, the members may still be joining the successor of a paused leader.
    rejoin_until: u64,
}

/// For how long a session has outlived its client, in µs with a healthy leader and quorum.
#[derive(Clone, Copy, Debug, Default)]
struct Count {
    /// The epoch in which the count began.
    epoch: Epoch,
    served: u64,
    /// The part of `served` that has an excuse, and the last such excuse.
    excused: u64,
    excuse: Option<Excuse>,
    /// Whether the time until the next sample has that excuse too.
    restarts: bool,
}

impl Count {
    fn add(&mut self, elapsed: u64, is_paced: bool) {
        self.served += elapsed;
        if std::mem::take(&mut self.restarts) {
            self.excused = self.served;
        } else if is_paced {
            self.excused += elapsed;
            self.excuse = Some(Excuse::PacedFlood);
        }
    }
}

impl DeadSessions {
    /// Notes that the product restarts the timeouts of all sessions, for a documented reason.
    pub fn restart_counts(&mut self, excuse: Excuse) {
        for count in self.counts.values_mut() {
            count.excuse = Some(excuse);
            count.restarts = true;
        }
    }

    /// Keeps the counts running through a pause of the leader for `us`, if that is short.
    pub(super) fn count_through_pause(&mut self, cluster: &Cluster, ledger: &Ledger, us: u64) {
        let sync_limit = cluster.plan.sync_limit_us();
        // A leader that uses up its zxids as it wakes up would lose its role on Apache ZooKeeper too.
        let is_short = us <= cluster.plan.short_pause_us()
            && !cluster.plan.shape.has_few_zxids()
            && contact::view_contact(cluster, ledger)
                .members
                .iter()
                .all(|it| *it == Contact::Healthy)
            && cluster.are_servers_in_contact();
        self.short_pause_until = if is_short { cluster.now + sync_limit } else { 0 };
        self.rejoin_until = self.short_pause_until;
    }

    /// Notes an event after which Apache ZooKeeper might hold an election too.
    pub fn follow_outage(&mut self) {
        self.short_pause_until = 0;
    }

    /// Notes that a member has lost its process or its disk. If that follows a pause of the leader,
    /// it may never join the next one, whose restarted timeouts then stand.
    pub fn follow_lost_member(&mut self, now: u64) {
        if now < self.rejoin_until {
            self.restart_counts(Excuse::MemberLostAfterPause);
        }
        self.follow_outage();
    }

    pub(super) fn check_dead_sessions(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        writes: &HealthyWrites,
        summary: &mut Summary,
        view: &View,
    ) -> Result<(), Violation> {
        let works = contact::has_working_leader(cluster, view)
            && ledger.is_quorum(cluster, |server| view.members[server] == Contact::Healthy);
        // An expiry is a write, so it waits behind a flood that a slow member paces.
        let is_paced = writes.is_flooded(cluster)
            && view.members.iter().any(|it| matches!(it, Contact::Slow(_)));
        if cluster.is_during_faults() {
            summary.armed.count("DeadSession", works && !is_paced);
        }
        let leader = view.leader.filter(|_| works);
        let elapsed = cluster.now - std::mem::replace(&mut self.sampled_at, cluster.now);
        let is_outage = leader.is_none_or(|(_, epoch)| epoch != self.epoch);
        if is_outage && self.short_pause_until <= cluster.now {
            self.counts.clear();
        }
        let Some((leader, epoch)) = leader else { return Ok(()) };
        self.epoch = epoch;
        let mut earlier = std::mem::take(&mut self.counts);
        let touched = std::mem::take(&mut ledger.clients.lives.newly_touched);
        for (session, timeout_ms) in ledger.clients.lives.open_sessions(leader) {
            if touched.contains(&session) || has_connection(cluster, session) {
                continue;
            }
            let count =
                earlier.get_mut(&session).map_or(Count { epoch, ..Count::default() }, |it| {
                    it.add(elapsed, is_paced);
                    *it
                });
            self.counts.insert(session, count);
            let limit = cluster.plan.expiry_within_us(timeout_ms) + NETWORK_SLACK;
            let is_excused =
                || count.served - count.excused <= limit && ledger.excuses.accept(count.excuse);
            if limit < count.served && !is_excused() {
                return Err(Rule::DeadSession.broken(format!(
                    "{session:#x} has outlived its client by {} ms of service and {} elections; its \
                     timeout is {timeout_ms} ms, tickTime {} and initLimit {}",
                    count.served / 1000,
                    epoch - count.epoch,
                    cluster.plan.tick_ms,
                    cluster.plan.init_limit
                )));
            }
        }
        Ok(())
    }
}

/// Whether a client or a server still has a connection for the session.
fn has_connection(cluster: &Cluster, session: i64) -> bool {
    let processes = cluster.servers.iter().filter_map(|server| server.process.as_ref());
    cluster.clients.iter().any(|it| it.session.id == session && it.link(Purpose::Work).is_some())
        || processes.flat_map(|it| it.clients.values()).any(|it| it.client.session() == session)
}
