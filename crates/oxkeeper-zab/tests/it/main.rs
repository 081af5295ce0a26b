//! Integration tests of the Zab core, in a simulated ensemble.
//!
//! They are modules of one test binary, so that the crate is linked once.

#![allow(clippy::unwrap_used, reason = "a failure in a test helper fails the test")]

mod common;
mod conformance;
mod damaged;
mod election_links;
mod forming;
mod founding;
mod garbage;
mod handover;
mod histories;
mod identity;
mod late_learners;
mod lost_disk;
mod lost_tail;
mod members;
mod observer_masters;
mod pace;
mod queues;
mod random;
mod regressions;
mod restore;
mod rules;
mod scenarios;
mod slow_fsyncs;
mod slow_snapshots;
mod syncs;
mod uplink;
mod wire;
