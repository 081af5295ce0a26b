//! Owns the runtime and the threads of one server, from before its start until after its end.

use std::num::NonZeroUsize;
use std::sync::Arc;

use tokio::runtime::{Builder, Runtime};

use super::StartError;
use crate::base::lifecycle::Lifecycle;
use crate::client::audit::{AuditLog, AuditOutput};
use crate::config::ServerConfig;

/// Maximum number of network threads by default. A pod without a CPU limit sees all processors of
/// its node, and each thread keeps memory of its own.
const MAX_DEFAULT_WORKERS: usize = 4;

/// The resources that a server runs on. Dropping them ends every task and joins every thread, also
/// after a start that failed halfway. The [`Running`](super::running::Running) server must be
/// dropped first.
pub struct Resources {
    pub(super) lifecycle: Arc<Lifecycle>,
    /// The number of threads that serve connections.
    pub(super) workers: usize,
    pub(super) audit: Option<Arc<AuditLog>>,
    /// `None` only after the server has ended.
    runtime: Option<Runtime>,
}

impl Resources {
    /// Starts the runtime, and the audit log if `config` has one.
    pub fn new(
        config: &ServerConfig,
        lifecycle: Arc<Lifecycle>,
        workers: Option<NonZeroUsize>,
        audit_output: AuditOutput,
    ) -> Result<Resources, StartError> {
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let workers = workers.or(config.network_threads);
        let workers = workers.map_or_else(|| default_workers(processors), NonZeroUsize::get);
        let runtime = Builder::new_multi_thread()
            .worker_threads(workers)
            // With thousands of runnable tasks, most wait in the global queue. By default it is
            // served so rarely that they would wait for seconds while newer ones run.
            .global_queue_interval(2)
            .enable_all()
            .thread_name("net")
            .build()?;
        let audit = config.audit.as_ref().map(|audit| {
            let me = config.quorum.as_ref().map(|quorum| quorum.me);
            AuditLog::start(audit, audit_output, me, config.security.auth.clone(), &lifecycle)
        });
        let audit = audit.transpose().map_err(StartError::Audit)?.map(Arc::new);
        Ok(Resources { lifecycle, workers, audit, runtime: Some(runtime) })
    }

    /// Returns the runtime that serves connections.
    pub fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().expect("a server that has ended needs no runtime")
    }

    /// Flushes the audit log and cancels all tasks, but waits for no thread. This is for a process
    /// that is about to exit, which nothing that hangs may delay.
    pub fn abandon(&mut self) {
        if let Some(audit) = &self.audit {
            audit.finish();
        }
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for Resources {
    fn drop(&mut self) {
        self.lifecycle.released.set();
        // Drops all tasks, and with them their sockets.
        self.runtime = None;
        // The audit thread ends when it has written everything and its queue has no sender left.
        self.audit = None;
        self.lifecycle.join_threads();
    }
}

/// All processors but one, which is left to the log thread and the kernel's network stack.
fn default_workers(processors: usize) -> usize {
    (processors - 1).clamp(1, MAX_DEFAULT_WORKERS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_machine_gets_no_more_network_threads_than_the_tests_run() {
        assert_eq!([1, 2, 4, 5, 64].map(default_workers), [1, 1, 3, 4, 4]);
    }
}
