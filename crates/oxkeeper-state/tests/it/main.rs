//! Integration tests of the data tree.
//!
//! They are modules of one test binary, so that the crate is linked once.

#![allow(clippy::unwrap_used, reason = "a failure in a test helper fails the test")]

mod common;
mod exactness;
mod mismatch;
mod model;
mod other_writers;
mod replay;
mod vectors;
mod walk;
