//! The client ports: accepts connections and moves their bytes.
//!
//! Each connection has one task. It reads what has arrived, lets `oxkeeper_replica::Client` answer
//! the reads at once, sends the writes to the replica task in one batch, and writes all output with
//! one system call. Source: `docs/spec/client-protocol.md` 2.
//!
//! | module | job |
//! |---|---|
//! | [`listeners`] | owns the listening sockets, which a reconfig can move |
//! | [`port`] | admits connections, and closes idle ones |
//! | [`recorder`] | records requests so that they can be replayed |
//! | [`audit`] | writes the audit log |
//! | [`registry`] | counts the open connections and enforces their limits |
//! | [`connection`] | runs the task of one connection |
//! | [`diagnostics`] | authenticates the super user for a diagnostic query |
//! | [`socket`] | writes a connection's output, from its task or from the replica task |
//! | [`parked`] | holds the output of stalled clients, and stores equal replies once |
//! | [`large_buffers`] | frees large output in steps |
//! | [`liveness`] | keeps the session of a connection alive while it is held back |
//! | [`oversized`] | names the operation and the path of a request above `jute.maxbuffer` |
//! | [`close_reason`] | says why a connection ended |

pub mod audit;
pub mod close_reason;
pub mod connection;
pub mod diagnostics;
mod handshakes;
pub mod large_buffers;
pub mod listeners;
pub mod liveness;
pub mod oversized;
pub mod parked;
pub mod port;
pub mod recorder;
pub mod registry;
pub mod socket;
mod unsent;
