//! Small helpers that both the server and the tools need, most of them about the host that they run
//! on.
//!
//! | module | job |
//! |---|---|
//! | [`control_group`] | finds the memory limit of a container or a systemd unit |
//! | [`heap`] | tunes the allocator |
//! | `http` | sends one HTTP GET; needs the feature `http` |
//! | `listener` | accepts and bounds HTTP connections; needs the feature `http` |
//! | [`machine`] | reads the memory of the machine |
//! | [`memory`] | reads how much memory this process uses and may use |
//! | [`port_owner`] | finds the process that listens on a TCP port |
//! | [`process`] | reads facts about running processes |
//! | `tcp` | limits TCP's backoff on Linux |
//! | [`termination`] | tells Kubernetes why the process ends |
//! | [`units`] | parses and formats durations, sizes and counts |
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

pub mod control_group;
pub mod heap;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "http")]
pub mod listener;
pub mod machine;
pub mod memory;
pub mod port_owner;
pub mod process;
#[cfg(target_os = "linux")]
pub mod tcp;
pub mod termination;
pub mod units;
