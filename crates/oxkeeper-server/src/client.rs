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

pub mod audit;
pub mod listeners;
pub mod port;
pub mod recorder;
