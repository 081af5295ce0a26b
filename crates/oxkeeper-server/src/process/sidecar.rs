//! Gives a long-running command the server's log and its handling of signals.

use std::io;
use std::sync::Arc;

use super::signals::Signals;
use super::{logging, termination};
use crate::config::LogFormat;

/// A process that runs next to a server, such as `oxkeeper backup run`. Dropping it flushes the
/// log.
pub struct Sidecar {
    signals: Signals,
}

impl Sidecar {
    /// Takes over the signals, the logger and the panic hook of the process.
    pub fn take_over(format: LogFormat) -> io::Result<Sidecar> {
        let signals = Signals::take_over()?;
        logging::start(format, None);
        termination::watch_panics();
        Ok(Sidecar { signals })
    }

    /// Waits for TERM, INT or HUP. The process then ends within a few seconds, whatever the caller
    /// does. `ready` is called as soon as a signal would make this return, and QUIT prints the text
    /// of `describe`.
    pub fn wait(
        &self,
        ready: impl FnOnce(),
        describe: impl Fn() -> String + Send + Sync + 'static,
    ) {
        self.signals.wait(Arc::new(describe), ready);
    }
}

impl Drop for Sidecar {
    fn drop(&mut self) {
        logging::flush();
    }
}
