//! A whole ensemble in one thread from one seed: the production cores under a virtual clock, a virtual
//! network and disks that lose power, watched by checkers.
//!
//! A run is a queue of events ordered by virtual time. Everything random comes from `rng::Rng`, so
//! the same seed gives the same run. What a driver owes to the cores is done here as the server does
//! it: outputs in order, one disk queue, packets of a link in order, stale events dropped.
//!
//! | module | what it holds |
//! |---|---|
//! | `world` | the event queue and the run |
//! | `cluster` | the servers, disks, clients and network, which the checks only read |
//! | `steps` | shows each step of a server to the checks |
//! | `server` | one server process: mailbox, replica, outputs |
//! | `store` | its disk queue, periodic snapshots |
//! | `disk` | disks that fail, lie and rot; what a start must find |
//! | `net` | connections, delays, partitions, resets |
//! | `quorum_port`, `election_port`, `clients::port` | what arrives on the three ports |
//! | `shape` | which ensemble, with which settings |
//! | `features` | which optional features of the product a run uses |
//! | `members` | who belongs to the ensemble, where that changes |
//! | `clock` | clocks that drift, stand and jump |
//! | `plan` | what the seed decides before the run begins |
//! | `faults` | what goes wrong: processes, network, disks |
//! | `grey` | members, links and clients that are slow but not dead |
//! | `guard` | shortages of memory and disk space, and what may be refused then |
//! | `backup` | backups and restores |
//! | `uploads` | continuous backup to a store with faults |
//! | `controls` | an operator who closes sessions, limits rates and spreads clients |
//! | `scaling` | installations that grow, and then lose volumes |
//! | `disaster` | the loss of a majority of disks, and `oxkeeper recover` |
//! | `clients` | what they send, what they may see |
//! | `recipes` | applications that use locks, leader latches and queues |
//! | `check`, `violation` | what must hold, by name, and the table of excuses |
//! | `scripts` | scripted runs, which are tests of the checks |
//! | `overheard` | servers that accuse each other |
//! | `trace`, `narration`, `rng` | record, its words, and randomness |
//! | `run`, `shrink` | one seed; a failing one made smaller |
//!
//! An *incarnation* is one run of a server's process, from its start to its end.
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

mod backup;
mod check;
mod clients;
mod clock;
mod cluster;
mod controls;
mod disaster;
mod disk;
mod election_port;
mod faults;
pub mod features;
mod flow;
mod grey;
mod guard;
mod members;
mod narration;
mod net;
mod overheard;
mod plan;
mod quorum_port;
mod recipes;
mod rng;
pub mod run;
mod scaling;
#[cfg(test)]
mod scripts;
mod server;
mod shape;
pub mod shrink;
mod steps;
mod store;
mod trace;
mod uploads;
mod violation;
mod world;

pub use check::excuses::Excuse;
pub use plan::Wishes;
pub use run::{Failure, Summary, run_seed};
pub use violation::{Rule, Violation};
