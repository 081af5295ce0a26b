//! Starts the runtimes of commands.

use tokio::runtime::{Builder, Runtime};

use crate::Failure;

/// Runs `future` on a new runtime. A task that still hangs afterwards does not keep the process
/// alive.
pub fn block_on<F: Future>(future: F) -> Result<F::Output, Failure> {
    let runtime = Runtime::new().map_err(no_runtime)?;
    let output = runtime.block_on(future);
    runtime.shutdown_background();
    Ok(output)
}

/// Starts a runtime that runs its tasks on the calling thread.
pub fn single_threaded_runtime() -> Result<Runtime, Failure> {
    Builder::new_current_thread().enable_all().build().map_err(no_runtime)
}

fn no_runtime(error: std::io::Error) -> Failure {
    Failure::new(format!("cannot start the I/O runtime: {error}"))
}
