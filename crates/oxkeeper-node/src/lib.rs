//! Connects one server's replica to its disk and its peers.
//!
//! The real server and the simulator both run this code, through the [`Driver`] trait. The server
//! adds sockets, threads and clocks. The simulator adds faults, checks and a workload.
//!
//! | module | job |
//! |---|---|
//! | [`node`] | runs the replica, and passes its outputs to the driver in the right order |
//! | [`port`] | drops quorum port events of ended roles, and buffers the packets of each link |
//! | [`outbox`] | bounds the data that waits to be written to a peer |
//! | [`transfer`] | measures the progress of a learner's synchronization |
//! | [`store`] | orders appends, epoch files, truncations, reloads and snapshots on the disk |
//! | [`damaged`] | leaves damaged files alone until a leader's snapshot replaces them |
//! | [`snapshot`] | writes a snapshot in steps while the tree changes |
//! | `space` | watches the free disk space, reclaims it, and reports a shortage |
//! | [`stream`] | encodes the tree for a learner in steps |
//! | [`loading`] | loads the state and the history from a data directory |
//! | [`old_proposals`] | reads the log for a learner that is far behind |
//! | [`backup`] | reports how far a backup may read the log |
//! | [`founding`] | decides whether a pod without data may help to found an ensemble |
//! | [`start`](mod@start) | assembles a server from a loaded directory |
//!
//! This crate uses no socket, thread or clock. It reaches files through [`oxkeeper_storage::Disk`].
//!
//! With autopurge on, the interval between snapshots follows the size of the tree. A learner that
//! has missed more than the buffers hold gets a streamed snapshot.
//!
//! A pod without data founds no ensemble while another pod has data or runs without answering, or
//! while the operator has recorded an ensemble.
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

pub mod backup;
pub mod damaged;
pub mod founding;
pub mod loading;
pub mod node;
pub mod old_proposals;
pub mod outbox;
pub mod port;
pub mod snapshot;
mod space;
pub mod start;
pub mod store;
pub mod stream;
pub mod transfer;

pub use damaged::DiskQueue;
pub use loading::{LoadSettings, LoadedState, Milestone, load_at_start, load_state};
pub use node::{Driver, Event, Node};
pub use old_proposals::OldProposals;
pub use port::{PortEvent, RoleId};
pub use snapshot::{FinishedSnapshot, SnapshotJob, SnapshotSettings, SnapshotStep, StepSize};
pub use start::{NodeSettings, Started, start};
pub use store::{Done, HistoryId, Op, Store, StoreSettings};
pub use stream::{StreamStep, TreeStream};
