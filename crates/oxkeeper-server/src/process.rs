//! Everything that belongs to the process rather than to one server.
//!
//! Only [`main`] and [`Sidecar`] use this folder, and only this folder may exit, handle signals,
//! change the environment or keep mutable statics. A server that is embedded in another program
//! needs none of it.
//!
//! | module | job |
//! |---|---|
//! | [`run`] | runs one server from the command line to the exit code |
//! | [`logging`] | installs the global logger |
//! | [`reload`] | answers `oxkeeper reload` on a Unix socket |
//! | [`sidecar`] | lends the logger and the signals to `oxkeeper backup run` |
//! | [`signals`] | handles TERM, INT, HUP and QUIT |
//! | [`system`] | raises the limit of open files, and sets up the C libraries |
//! | [`termination`] | reports why the process ends, and exits after a failure |

mod logging;
mod reload;
mod run;
mod sidecar;
mod signals;
mod system;
mod termination;

pub use run::main;
pub use sidecar::Sidecar;
