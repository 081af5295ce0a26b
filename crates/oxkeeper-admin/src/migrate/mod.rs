//! Migration from Apache ZooKeeper to Oxkeeper, one server at a time, and back.
//!
//! | module | job |
//! |---|---|
//! | [`readiness`] | finds what must change before the first member is replaced |
//! | [`surroundings`] | names the jobs and scripts around the server that must change |
//! | [`way_back`] | finds settings with which a rollback would fail |
//! | [`steps`], [`plan`] | the order of the members, and the commands that replace each of them |
//! | [`systemd`] | the drop-in file that makes an existing unit run Oxkeeper |
//! | [`verify`] | checks after each step that all members serve the same data |
//! | [`expectation`] | checks that a step has started the server that it should |
//! | [`survey`] | finds what the copy of a live tree will cost, and what it cannot keep |
//! | [`memory`] | the memory that the conversion of a Keeper snapshot may use |
//!
//! Nothing here writes znodes. [`oxkeeper_live_tree`] compares and copies trees.

pub mod expectation;
pub mod memory;
pub mod plan;
pub mod readiness;
pub mod steps;
pub mod surroundings;
pub mod survey;
pub mod systemd;
pub mod timeouts;
pub mod tools;
pub mod verify;
mod versions;
pub mod way_back;
