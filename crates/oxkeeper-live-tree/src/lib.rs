//! Walks, compares and writes the trees of running servers: Oxkeeper, Apache ZooKeeper and
//! ClickHouse Keeper. The crate prints nothing. It is internal, so its API may change at any time.
//!
//! Every read of a subtree is a [`walk::Walk`], and every series of writes goes through a
//! [`write::Writer`]. Both pipeline their requests, go on at a refused znode, and continue after a
//! lost connection as their [`link::Link`] allows. The jobs only decide what to do with each znode:
//!
//! | module | job |
//! |---|---|
//! | [`compare`] | compares trees that may be changing |
//! | [`delete`], [`prune`] | delete a subtree, or its old and empty znodes |
//! | [`import`] | writes the znodes of an export |
//! | [`mirror`] | copies a tree and follows its changes |
//! | [`protect`] | changes the ACLs of a subtree |
//! | [`restore`] | plans a restore, and applies it in multis that check versions |
//! | [`survey`] | measures and searches a subtree within limits |

#![warn(clippy::print_stdout, clippy::print_stderr, clippy::dbg_macro)]

pub mod acl;
pub mod compare;
mod counter;
pub mod delete;
pub mod import;
pub mod keeper;
pub mod link;
pub mod lockdown;
pub mod mirror;
pub mod path;
pub mod protect;
pub mod prune;
pub mod quota;
pub mod restore;
pub mod survey;
pub mod walk;
pub mod write;
