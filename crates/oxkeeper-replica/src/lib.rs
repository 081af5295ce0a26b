//! One server's state machine: Zab, the replicated state, and the order of its clients' requests.
//! Sockets, files, clocks and threads belong to the driver, which is the server or the simulator.
//!
//! There are two entry points, which communicate through [`Shared`]:
//!
//! - A connection's task passes bytes to its [`Client`]. Reads are answered at once under the
//!   state's read lock. Other requests become an [`Input`] for the replica task.
//! - The replica task passes inputs to the [`Replica`] and performs its [`Output`]s. The replica
//!   applies committed transactions in batches, under the state's write lock.
//!
//! Locks are taken in this order: the state, one client, the watches. The replica takes the watches
//! before clients, which is safe under the write lock. It also queues notifications under that
//! lock, so no client can read a change before its watchers are notified.
//!
//! | module | what it holds |
//! |---|---|
//! | [`client`] | one connection: handshake, request order, output |
//! | [`shared`] | the data that connections share with the replica |
//! | [`replica`] | inputs, outputs, roles, application of commits |
//! | [`session`] | who owns a session and when it expires |
//! | [`limits`] | throttles of the client port |
//! | [`control`], [`rate_limits`] | an operator's requests; the rates of single hosts and identities |
//! | [`guard`] | refuses growth before the memory or the disk ends |
//! | `admission` | back-pressure by bytes on writes and syncs |
//! | [`metrics`], [`summary`], [`histogram`] | counters and distributions for operators |
//! | [`activity`] | counts of operations, and the traffic of each namespace |
//! | [`usage`] | the traffic and failures of each host; the writers behind notifications |
//! | [`events`], [`ended`] | recent elections and other events; recently ended sessions |
//! | [`identities`] | the names of a client's identities, without secrets |
//! | [`hot_paths`] | the busiest paths, sampled on request |
//! | [`large_lists`] | reads of child lists near `jute.maxbuffer` |
//! | [`audit`] | events for the audit log |
//!
//! A *pinned read* is a read whose reply takes several turns of its connection, and which keeps its
//! own view of the tree. Later writes of its session therefore do not wait for it.
//!
//! This crate is internal. Only the types that appear in the API of `oxkeeper-server` are stable.

pub mod activity;
mod admission;
pub mod audit;
pub mod client;
pub mod control;
mod debt;
pub mod ended;
pub mod events;
mod fairness;
pub mod guard;
pub mod histogram;
pub mod hot_paths;
pub mod identities;
pub mod keeper;
pub mod large_lists;
mod lease;
pub mod limits;
pub mod lineage;
pub mod metrics;
pub mod rate_limits;
pub mod replica;
pub mod session;
pub mod shared;
pub mod summary;
mod sync;
pub mod usage;

pub use audit::{Audit, AuditEvent};
pub use client::wake::Written;
pub use client::{Client, Connection, Login, Progress};
pub use histogram::Histogram;
pub use keeper::KeeperSettings;
pub use limits::FlowLimits;
pub use metrics::Metrics;
pub use replica::{EnsembleRules, Input, NewSessions, Now, Output, Replica, ReplicaConfig};
pub use shared::{ClientPortSettings, Service, Shared, StateId};
pub use summary::Summary;

/// A map whose order does not depend on the machine or the run.
pub type Map<K, V> = hashbrown::HashMap<K, V, foldhash::fast::FixedState>;
