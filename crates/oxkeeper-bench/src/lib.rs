//! Load generators for any server that speaks ZooKeeper's client protocol.
//!
//! | module | command | question |
//! |---|---|---|
//! | [`load`] | `oxkeeper bench` | What are the throughput and the latency under this workload? |
//! | [`journal`] | `oxkeeper journal` | Is every acknowledged write still there after a failure? |
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

// `println!` and its relatives panic on a closed pipe. Use `outln!` and `errln!` instead.
#![warn(clippy::print_stdout, clippy::print_stderr, clippy::dbg_macro)]

pub mod journal;
pub mod load;

/// The wall clock, in ms since 1970.
fn unix_ms() -> u64 {
    oxkeeper_common::now_ms().unsigned_abs()
}
