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
use crate::grey::plan::Activity;
use crate::violation::Violation;
use crate::world::World;

/// The observations for these rules.
#[derive(Debug, Default)]
pub struct GreyChecks {
    live: live::LiveSessions,
    reach: reach::Reach,
    pause: Option<pause::Pause>,
    dead: dead::DeadSessions,
    writes: minority::HealthyWrites,
}

impl World<'_> {
    /// Samples the ensemble, and checks the rules that limit a delay.
    pub fn check_grey(&mut self) -> Result<(), Violation> {
        let view = self.view_contact();
        self.follow_live_sessions(&view);
        self.follow_reach();
        self.count_armed_sessions(&view);
        self.check_reach()?;
        self.check_pause()?;
        self.check_dead_sessions(&view)?;
        self.check_healthy_writes(&view)
    }

    /// Notes that the leader is about to pause for `us`. The disk of the member `hung` hangs too.
    pub fn follow_leader_pause(&mut self, leader: usize, us: u64, hung: Option<usize>) {
        self.begin_pause(leader, us, hung);
        if hung.is_none() {
            self.count_through_pause(us);
        }
    }

    /// Notes a further fault, after which the last pause is not the only cause of what follows.
    pub fn end_pause(&mut self) {
        self.checks.grey.pause = None;
    }

    /// Checks a session whose expiry `leader` has just proposed.
    pub(super) fn check_expiry(&mut self, leader: usize, session: i64) -> Result<(), Violation> {
        self.follow_expiry_in_reach(leader, session);
        self.check_not_live(leader, session)
    }

    /// Counts which rules protect the well-behaved clients while a member is unhealthy.
    fn count_armed_sessions(&mut self, view: &View) {
        if !self.is_during_faults() || view.members.iter().all(|it| *it == Contact::Healthy) {
            return;
        }
        for index in 0..self.clients.len() {
            let activity = self.clients[index].bystander.as_ref().map(|it| it.activity);
            if activity.is_none_or(|it| it == Activity::Bulk) || self.clients[index].session.id == 0
            {
                continue;
            }
            let (is_live, is_in_reach) =
                (self.checks.grey.live.covers(index), self.is_in_reach(index));
            let armed = &mut self.summary.armed;
            armed.count("LiveSession", is_live);
            armed.count("LiveSession or ReachableQuorum", is_live || is_in_reach);
            if activity == Some(Activity::Roaming) {
                armed.count("ReachableQuorum", is_in_reach);
            }
        }
    }
}
