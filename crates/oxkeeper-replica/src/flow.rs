//! The limits that all connections share. None of them knows a connection's requests or its output.
//!
//! | module | what it limits |
//! |---|---|
//! | [`limits`] | the settings of all others, and the rate of new sessions |
//! | `admission` | the memory for requests, and that for replies |
//! | `fairness` | a heavy client's pipeline while a quiet client is active |
//! | [`rate_limits`], `debt` | the rates of single hosts and identities |
//! | [`budget`], `reply_bodies` | the replies that cannot wait for their memory |
//! | `pins` | the costly reads that have a write behind them |
//! | [`pause`] | the reasons for which a connection waits |

pub(crate) mod admission;
pub mod budget;
pub(crate) mod debt;
pub(crate) mod fairness;
pub mod limits;
pub mod pause;
pub(crate) mod pins;
pub mod rate_limits;
pub(crate) mod reply_bodies;
