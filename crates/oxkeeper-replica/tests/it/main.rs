//! Integration tests of the replica core, with simulated clients, disks and peers.
//!
//! They are modules of one test binary, so that the crate is linked once. The loom tests are apart.

mod maintenance;
mod order;
mod scenarios;
mod world;
