//! Everything that belongs to the process rather than to one server.
//!
//! | module | job |
//! |---|---|
//! | [`logging`] | installs the global logger |
//! | [`signals`] | handles signals |
//! | [`termination`] | reports why the process ends |

pub mod logging;
pub mod signals;
pub mod termination;
