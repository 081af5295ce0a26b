//! The rules that tell a slow member or client from a dead one.
//!
//! The rules use true time and the faults that are in force, and none of the servers' own timers.
//! The ensemble is sampled periodically and after each fault.

mod contact;
mod dead;
mod live;
mod minority;
mod pause;
mod reach;

use self::contact::{Contact, View};
use crate::check::excuses::Excuse;
use crate::check::leases::Leases;
use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::grey::plan::Activity;
use crate::run::Summary;
use crate::violation::Violation;

/// The observations for these rules.
#[derive(Debug, Default)]
pub struct GreyChecks {
    live: live::LiveSessions,
    reach: reach::Reach,
    pauses: pause::Pauses,
    dead: dead::DeadSessions,
    pub(super) writes: minority::HealthyWrites,
}

impl GreyChecks {
    /// Samples the ensemble, and checks the rules that limit a delay.
    pub fn check_grey(
        &mut self,
        cluster: &Cluster,
        ledger: &mut Ledger,
        leases: &Leases,
        summary: &mut Summary,
    ) -> Result<(), Violation> {
        let view = contact::view_contact(cluster, ledger);
        self.live.follow_live_sessions(cluster, ledger, &view);
        self.reach.follow_reach(cluster, ledger);
        self.count_armed_sessions(cluster, ledger, summary, &view);
        self.reach.check_reach(ledger, leases)?;
        self.pauses.check_pause(cluster, ledger)?;
        self.dead.check_dead_sessions(cluster, ledger, &self.writes, summary, &view)?;
        self.writes.check_healthy_writes(cluster, ledger, summary, &view)
    }

    /// Notes that the leader is about to pause for `us`. The disk of the member `hung` hangs too.
    pub fn follow_leader_pause(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        leader: usize,
        us: u64,
        hung: Option<usize>,
    ) {
        self.pauses.begin_pause(cluster, ledger, summary, leader, us, hung);
        if hung.is_none() {
            self.dead.count_through_pause(cluster, ledger, us);
        }
    }

    /// Notes a further fault, after which the last pause is not the only cause of what follows.
    pub fn end_pause(&mut self) {
        self.pauses.end();
    }

    /// Notes an event after which Apache ZooKeeper might hold an election too.
    pub fn follow_outage(&mut self) {
        self.dead.follow_outage();
    }

    /// Notes that a server has installed a backup.
    pub fn follow_restore(&mut self) {
        self.dead.restart_counts(Excuse::RestoreRestartsTimeouts);
    }

    /// Notes that a member has lost its process or its disk.
    pub fn follow_lost_member(&mut self, cluster: &Cluster) {
        self.dead.follow_lost_member(cluster.now);
        self.end_pause();
    }

    /// Checks a session whose expiry `leader` has just proposed.
    pub(super) fn check_expiry(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        leader: usize,
        session: i64,
    ) -> Result<(), Violation> {
        self.reach.follow_expiry_in_reach(cluster, ledger, &self.pauses, leader, session);
        self.live.check_not_live(cluster, ledger, leader, session)
    }

    /// Counts which rules protect the well-behaved clients while a member is unhealthy.
    fn count_armed_sessions(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        view: &View,
    ) {
        if !cluster.is_during_faults() || view.members.iter().all(|it| *it == Contact::Healthy) {
            return;
        }
        for index in 0..cluster.clients.len() {
            let activity = cluster.clients[index].bystander.as_ref().map(|it| it.activity);
            if activity.is_none_or(|it| it == Activity::Bulk)
                || cluster.clients[index].session.id == 0
            {
                continue;
            }
            let is_live = self.live.covers(index);
            let is_in_reach =
                self.reach.cover(cluster, ledger, &self.pauses, index) == reach::Cover::Full;
            let armed = &mut summary.armed;
            armed.count("LiveSession", is_live);
            armed.count("LiveSession or ReachableQuorum", is_live || is_in_reach);
            if activity == Some(Activity::Roaming) {
                armed.count("ReachableQuorum", is_in_reach);
            }
        }
    }
}
