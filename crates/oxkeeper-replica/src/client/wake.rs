//! Decides when a connection's task must be woken.
//!
//! The task sleeps until input arrives or it is woken. Only the replica's thread adds output and
//! completes requests from outside the task. It then does one of these:
//!
//! - It wakes the task ([`Wake::woken`]), which writes the output and continues with its input.
//! - It writes the output itself ([`Wake::written`]), which saves a task switch. The task must
//!   still be woken if it has paused, if the socket did not accept everything, or if the connection
//!   is closing.
//!
//! The check for a paused task must come after the output was taken. A task that pauses after that
//! check has seen all earlier changes, so it waits for a future one and no wake-up is lost.
//! `tests/loom/wake.rs` tries the interleavings.

use crate::connection::Written;

/// The wake-up state of one connection. The client's lock guards it.
#[derive(Debug, Default)]
pub struct Wake {
    /// Whether the replica will wake the task or write the output at the end of its batch.
    due: bool,
    /// Whether the task has stopped taking input until it is woken.
    paused: bool,
}

impl Wake {
    /// Records a change from outside the task. Returns true if no wake-up is pending yet. The
    /// caller must then wake the task or write the output.
    #[must_use]
    pub fn claim(&mut self) -> bool {
        !std::mem::replace(&mut self.due, true)
    }

    /// Records that the task is about to be woken. A later change needs a new wake-up.
    pub fn woken(&mut self) {
        self.due = false;
    }

    /// Records whether the task waits to be woken before it takes more input.
    pub fn set_paused(&mut self, paused: bool) {
        self.paused = paused;
    }

    /// Records a completed write from outside the task, and returns whether the task must be woken.
    /// `closing` says that the connection ends once its output is written.
    #[must_use]
    pub fn written(&mut self, written: Written, closing: bool) -> bool {
        self.due = false;
        self.paused || closing || written == Written::NotAll
    }
}
