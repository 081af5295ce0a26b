//! Integration tests of a whole node on an in-memory disk.
//!
//! They are modules of one test binary, so that the crate is linked once.

#![allow(clippy::unwrap_used, reason = "a failure in a test helper fails the test")]

mod common;
mod deleted_files;
mod gaps;
mod node;
mod restore;
mod roles;
mod space;
