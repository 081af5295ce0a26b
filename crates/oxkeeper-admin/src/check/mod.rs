//! Examines a configuration and the machine that it is for, before a start or next to a running
//! server. Each check returns [`Finding`](crate::Finding)s and changes nothing.
//!
//! [`settings::check`] comes first, because the others need the configuration that it loads.

pub mod backup;
pub mod data;
pub mod disk;
pub mod host;
pub mod network;
pub mod rights;
pub mod settings;
#[cfg(test)]
mod tests;
mod volume;
