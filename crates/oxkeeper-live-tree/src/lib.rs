//! Walks, compares and writes the trees of running servers: Oxkeeper, Apache ZooKeeper and
//! ClickHouse Keeper. The crate prints nothing. It is internal, so its API may change at any time.
//!
//! | module | job | at a refused znode | at a lost connection |
//! |---|---|---|---|
//! | [`bulk`] | lists, reads, imports and deletes subtrees | continues | repeats the request |
//! | [`compare`] | compares trees that may be changing | compares its stat | fails |
//! | [`mirror`] | copies a tree and follows its changes | continues | fails |
//! | [`paced`] | measures and searches a subtree within limits | continues | stops |
//! | [`restore`] | plans a restore, and applies it in multis | stops | plans again |
//!
//! The other modules are the parts that these five share.

#![warn(clippy::print_stdout, clippy::print_stderr, clippy::dbg_macro)]

pub mod acl;
pub mod bulk;
pub mod compare;
mod counter;
pub mod keeper;
pub mod lockdown;
pub mod mirror;
pub mod paced;
pub mod path;
mod pipeline;
pub mod quota;
pub mod request;
pub mod restore;
