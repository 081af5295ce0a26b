//! Integration tests of the transaction log, snapshots and the other data files.
//!
//! They are modules of one test binary, so that the crate is linked once.

#![allow(clippy::unwrap_used, reason = "a failure in a test helper fails the test")]

mod common;
mod continuity;
mod corruption;
mod covered_log;
mod crash;
mod damage;
mod golden;
mod installation;
mod large;
mod lost_tail;
mod many_logs;
mod mem_disk;
mod pairing;
mod preallocation;
mod prepared_epochs;
mod purge;
mod rules;
mod set_aside;
mod tools;
