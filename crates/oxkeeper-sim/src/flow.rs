//! The feature `flow`: notifications are shared and sent in tiny parts, and a few writes make a
//! client heavy. The other checks then show that no event or reply is lost, late or out of order.

use oxkeeper_replica::FlowLimits;

use crate::rng::Rng;

/// Selects an RNG stream of its own, so that the other draws of a seed stay as they are.
pub const STREAM: u64 = 0x666c_6f77;

/// Lowers the limits so that ordinary requests reach them.
pub fn lower_limits(seed: u64, limits: &mut FlowLimits) {
    let mut rng = Rng::new(!seed ^ STREAM);
    limits.notification_part_bytes = rng.pick(&[33, 50, 100, 400]);
    limits.fair_work = rng.pick(&[1, 2, 10]);
    limits.free_bytes = rng.pick(&[0, 150, 1_000]);
    limits.spare_bytes = rng.pick(&[0, 0, 3_000]);
    limits.upload_bytes = rng.pick(&[1, 3_000]);
}
