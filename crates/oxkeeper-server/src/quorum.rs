//! The connections between the servers of an ensemble.
//!
//! This folder only moves messages. It reports what arrives through callbacks and sends what the
//! driver gives it. All decisions of the protocol are made in `oxkeeper-zab`.
//!
//! | module | job |
//! |---|---|
//! | [`election_links`] | keeps one connection to each peer on the election port |
//! | [`election_log`] | logs elections in Apache ZooKeeper's words |
//! | [`heartbeats`] | sends heartbeats while the replica task is busy |
//! | [`peers`] | opens and closes the quorum connections of the current role |
//! | [`quorum_links`] | connects a learner to its leader, and accepts learners |
//! | [`outbox`] | writes the packets and snapshots that are queued for one peer |
//! | [`sockets`] | sets the TCP options of both ports |

pub mod election_links;
pub mod election_log;
pub mod heartbeats;
pub mod outbox;
pub mod peers;
pub mod quorum_links;
pub mod sockets;
