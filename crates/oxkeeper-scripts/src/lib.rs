//! Replacements for the scripts of Apache ZooKeeper and for the entry points of its container
//! images, with their arguments, variables, output and exit codes.
//!
//! In an image, `zkServer.sh` and the others are symbolic links to the `oxkeeper` program, and
//! [`links::run`] picks the replacement by the name of the link. None of them needs a shell or
//! another program, although they run environment files in Bash if there is one.
//! They start a server by running `oxkeeper server` as a process.
//!
//! | module | replaces | also available as |
//! |---|---|---|
//! | [`start`] | `start-zookeeper` and the entry points of images | `oxkeeper start` |
//! | [`control`] | `zkServer.sh` | `oxkeeper control` |
//! | [`ready`] | `zookeeper-ready`, `zkOk.sh` | `oxkeeper ready` |
//! | [`metrics`] | `zookeeper-metrics`, `zkMetrics.sh` | `oxkeeper metrics` |
//! | [`gen_config`] | `zkGenConfig.sh` | `oxkeeper gen-config` |
//! | [`purge`] | `zkCleanup.sh` | `oxkeeper purge` |
//! | [`zkcli`] | `zkCli.sh` | `oxkeeper cli` |
//! | [`toolkit`] | `zkTxnLogToolkit.sh` and the snapshot tools | |
//! | `initialize` | `zkServer-initialize.sh` | |
//! | `kafka` | `zookeeper-server-start.sh` | |
//!
//! The scripts pass settings to Java as `-D` flags. `script_env` runs or reads the environment
//! files that hold them, and `flags` collects the result. Other commands use this through
//! [`environment`], [`launch`] and [`migration`].
//!
//! Source: `docs/spec/kubernetes.md` 3 and 4, `docs/spec/operations.md` 6.
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

// `println!` and its relatives panic on a closed pipe.
#![warn(clippy::print_stdout, clippy::print_stderr, clippy::dbg_macro)]

pub mod control;
pub mod environment;
mod fatal;
mod flags;
pub mod gen_config;
mod initialize;
mod kafka;
pub mod launch;
pub mod links;
pub mod metrics;
pub mod migration;
mod own_access;
pub mod purge;
mod query;
pub mod ready;
mod script;
mod script_env;
mod server_process;
pub mod start;
mod supervise;
pub mod toolkit;
pub mod zkcli;
