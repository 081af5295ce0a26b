//! Building blocks that all other folders use. They know nothing of sockets or of the disk.
//!
//! | module | job |
//! |---|---|
//! | [`clock`] | reads the monotonic clock and the wall clock |
//! | [`mailbox`] | passes batches of work to a task or a thread |
//! | [`random`] | provides seeds and nonces |

pub mod clock;
pub mod mailbox;
pub mod random;
