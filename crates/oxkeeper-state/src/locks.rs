//! Recognizes the layouts of lock recipes, for diagnostics only.
//!
//! The server's search and the tools' fallback for other servers share these rules.

mod scan;
mod tally;

pub use oxkeeper_proto::recipes as names;
pub use scan::{Listed, Listing, LockScan, MAX_LISTED};
pub use tally::{Rank, Summary, Tally};

/// A sequence counter from this value on is near its end, which is `i32::MAX`. At 1,000 creations a
/// second, the remaining numbers last for 40 hours.
pub const COUNTER_NEAR_END: i32 = 2_000_000_000;
