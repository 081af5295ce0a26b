//! Asks the operating system about the host that a server runs on, and reports to it.
//!
//! The server and the tools that diagnose it both need these functions. They depend on no other
//! crate of Oxkeeper.
//!
//! | module | job |
//! |---|---|
//! | [`control_group`] | finds the memory limit of a container or a systemd unit |
//! | [`heap`] | tunes the allocator |
//! | [`port_owner`] | finds the process that listens on a TCP port |
//! | [`termination`] | tells Kubernetes why the process ends |

pub mod control_group;
pub mod heap;
pub mod port_owner;
pub mod termination;
