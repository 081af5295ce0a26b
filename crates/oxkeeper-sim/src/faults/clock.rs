//! Wall clocks that jump. (How fast clocks run is a server's own, see [`crate::shape`]; standing still is
//! [`ProcessFault::Freeze`](crate::faults::ProcessFault::Freeze).)

use crate::plan::Plan;
use crate::rng::Rng;
use crate::world::World;

/// What happens to clocks.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum ClockFault {
    /// Somebody sets a server's wall clock.
    Jump { server: usize, ms: i64 },
    /// Somebody sets it right.
    SetRight { server: usize },
}

impl ClockFault {
    /// Draws one.
    pub fn draw(rng: &mut Rng, plan: &Plan) -> ClockFault {
        let server = rng.below(plan.servers() as u64) as usize;
        if rng.one_in(4) {
            return ClockFault::SetRight { server };
        }
        let hours_ms = rng.between(1_000, 20 * 3_600_000) as i64;
        let ms = if rng.one_in(2) { hours_ms } else { -hours_ms };
        ClockFault::Jump { server, ms }
    }

    /// What it is counted as.
    pub fn kind(self) -> &'static str {
        match self {
            ClockFault::Jump { ms: ..0, .. } => "wall clock set back",
            ClockFault::Jump { .. } => "wall clock set forward",
            ClockFault::SetRight { .. } => "wall clock set right",
        }
    }

    /// Performs it.
    pub fn strike(self, world: &mut World<'_>) {
        match self {
            ClockFault::Jump { server, ms } => world.cluster.servers[server].clock.jump(ms),
            ClockFault::SetRight { server } => world.cluster.servers[server].clock.set_right(),
        }
    }
}
