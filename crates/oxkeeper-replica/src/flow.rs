//! The limits that all connections share. None of them knows a connection's requests or its output.
//!
//! | module | what it limits |
//! |---|---|
//! | [`limits`] | the settings of all others, and the rate of new sessions |
//! | `admission` | the bytes of writes and syncs in flight |
//! | `fairness` | a heavy client's pipeline while a quiet client is active |
//! | [`rate_limits`], `debt` | the rates of single hosts and identities |
//! | [`budget`], `reply_bodies` | the memory for replies |
//! | `input_budget` | the memory for requests above `jute.maxbuffer` |
//! | `long_reads`, `pins` | the reads that keep a view of the tree |
//! | [`pause`] | the reasons for which a connection waits |

pub(crate) mod admission;
pub mod budget;
pub(crate) mod debt;
pub(crate) mod fairness;
pub(crate) mod input_budget;
pub mod limits;
pub(crate) mod long_reads;
pub mod pause;
pub(crate) mod pins;
pub mod rate_limits;
pub(crate) mod reply_bodies;
