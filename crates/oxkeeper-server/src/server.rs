//! One server as a value: assembles it from the folders below, and takes it apart again.
//!
//! | module | job |
//! |---|---|
//! | [`resources`] | owns the runtime and the threads |
//! | [`running`] | starts the parts in order, and shuts them down |
//! | [`handle`] | runs both on a supervisor thread, for a host process |
//! | [`reload`] | applies a changed configuration to the running parts |
//! | [`error`] | says why a start failed |

pub mod error;
pub mod handle;
pub mod reload;
pub mod resources;
pub mod running;

pub use error::StartError;
pub use handle::{Addresses, Handle, Options, Server};
