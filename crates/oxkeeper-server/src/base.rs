//! Building blocks that all other folders use. They open no socket and no data file.
//!
//! | module | job |
//! |---|---|
//! | [`clock`] | reads the monotonic clock and the wall clock |
//! | [`mailbox`] | passes batches of work to a task or a thread |
//! | [`memory`] | measures the memory in use and its limits |
//! | [`random`] | provides seeds and nonces |
//! | [`lifecycle`] | decides when a server and its threads end |
//! | [`failure`] | describes the errors that end a running server |
//! | [`latch`] | lets threads and tasks wait for a flag |
//! | [`logging`] | chooses the level of the log lines about connections |
//! | [`log_line`] | formats a line of the log or of the audit log |

pub mod clock;
pub mod failure;
pub mod latch;
pub mod lifecycle;
pub mod log_line;
pub mod logging;
pub mod mailbox;
pub mod memory;
pub mod random;
