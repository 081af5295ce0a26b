//! Shows a running server to operators: four-letter commands, metrics and the AdminServer.
//!
//! [`view::Inspector`] gathers the facts from the replica task and from counters. The other modules
//! format them. No other folder waits for this one, so monitoring cannot delay a write.
//!
//! | module | job |
//! |---|---|
//! | [`view`] | gathers the state of the server |
//! | [`evidence`] | remembers the recent troubles that `oxst` reports |
//! | [`four_letter`] | formats the answers to `srvr`, `mntr` and the other commands |
//! | [`backup`] | describes the state of the continuous backup |
//! | [`metrics`] | defines metrics and their Prometheus text format |
//! | [`http`] | serves health checks, metrics and the AdminServer |
//! | [`admin_stats`] | counts the requests to the AdminServer |

pub mod admin_stats;
pub mod backup;
pub mod evidence;
pub mod four_letter;
pub mod http;
pub mod metrics;
pub mod view;
