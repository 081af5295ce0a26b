//! The flags and the runtime of commands that inspect a running ensemble.

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::admin_server::AdminAddress;
use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_host::units::parse_timeout;
use tokio::runtime::{Builder, Runtime};

use crate::{Failure, ServersArgs};

/// The flags that select the servers to inspect, and the timeout of each request.
#[derive(Args, Clone, Debug)]
pub struct AskArgs {
    #[command(flatten)]
    servers: ServersArgs,
    /// AdminServer addresses: one port for all hosts, or a comma-separated list of host:port or
    /// URLs [default: port 8080, if it answers]
    #[arg(long, env = "OXKEEPER_ADMIN", hide_env_values = true)]
    #[arg(value_name = "ADDRESSES", value_delimiter = ',')]
    admin: Vec<AdminAddress>,
    /// Timeout of each request to a server
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
}

impl AskArgs {
    /// Returns whether a flag, a variable or a context selects the servers.
    pub fn names_servers(&self) -> Result<bool, Failure> {
        Ok(self.servers.named()?.is_some())
    }

    /// Returns the same flags for other servers: a connect string, or the name of a context.
    pub fn at(&self, servers: &str) -> AskArgs {
        AskArgs { servers: self.servers.meaning(servers), ..self.clone() }
    }

    /// See [`ServersArgs::or_auth`].
    pub fn or_auth(&self, auth: impl FnOnce() -> Option<String>) -> AskArgs {
        AskArgs { servers: self.servers.clone().or_auth(auth), ..self.clone() }
    }

    /// Resolves the flags, and reads the files that they name.
    pub fn inspector(&self) -> Result<Arc<Inspector>, Failure> {
        Ok(Arc::new(Inspector {
            connect: self.servers.connect()?,
            access: self.servers.chosen_with(&self.admin)?.1.access()?,
            admins: self.admin.clone(),
            limit: self.timeout,
        }))
    }
}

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
