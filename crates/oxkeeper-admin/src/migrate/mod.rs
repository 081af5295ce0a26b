//! Migration from Apache ZooKeeper to Oxkeeper, one server at a time, and back.
//!
//! | module | job |
//! |---|---|
//! | [`readiness`] | finds what must change before the first member is replaced |
//! | [`steps`], [`plan`] | the order of the members, and the commands that replace each of them |
//! | [`systemd`] | the drop-in file that makes an existing unit run Oxkeeper |
//! | [`verify`] | checks after each step that all members serve the same data |
//! | [`expectation`] | checks that a step has started the server that it should |
//! | [`trees`] | compares trees that may be changing |
//! | [`import`] | copies and follows the tree of servers that Oxkeeper cannot join |
//! | [`memory`] | the memory that the conversion of a Keeper snapshot may use |
//!
//! Only [`import`] writes znodes, and only at its target.

pub mod expectation;
pub mod import;
mod keeper;
pub mod memory;
pub mod plan;
pub mod readiness;
pub mod steps;
pub mod systemd;
pub mod trees;
pub mod verify;
mod versions;
