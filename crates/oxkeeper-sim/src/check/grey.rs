//! The rules that tell a slow member or client from a dead one.
//!
//! The rules use true time and the faults that are in force, and none of the servers' own timers.
//! The ensemble is sampled periodically and after each fault.

mod contact;
mod dead;
mod live;
mod minority;

use crate::violation::Violation;
use crate::world::World;

/// The observations for these rules.
#[derive(Debug, Default)]
pub struct GreyChecks {
    live: live::LiveSessions,
    dead: dead::DeadSessions,
    writes: minority::HealthyWrites,
}

impl World<'_> {
    /// Samples the ensemble, and checks the rules that limit a delay.
    pub fn check_grey(&mut self) -> Result<(), Violation> {
        let view = self.view_contact();
        self.follow_live_sessions(&view);
        self.check_dead_sessions(&view)?;
        self.check_healthy_writes(&view)
    }
}
