//! Commands that show and examine ensembles: ours, Apache's, and mixed ones. They are clients,
//! except `check` and `recover`, which also work on the files of the server on this machine.
//!
//! | module | what it does |
//! |---|---|
//! | `admin`, `answers` | an AdminServer's commands; what it and four-letter words answer, as values |
//! | `report` | an Oxkeeper server's ensemble id and the condition of its data |
//! | `source` | who belongs to an ensemble, and what each server tells |
//! | `diagnosis` | what is wrong with it, in words |
//! | `status`, `sessions`, `activity`, `top`, `check`, `bundle` | the commands |
//! | `recover` | brings an ensemble back after a majority has lost its data |
//! | `migrate` | from Apache ZooKeeper to Oxkeeper, and back |
//! | `show` | tables, numbers, stdout |

mod activity;
pub mod admin;
mod answers;
pub mod bundle;
pub mod check;
mod diagnosis;
pub mod migrate;
pub mod recover;
mod report;
pub mod sessions;
mod show;
mod source;
pub mod status;
pub mod top;

use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::runtime::Runtime;

use self::admin::Place;
pub use self::answers::Summary;
use self::source::Source;
use crate::failure::Failure;
use crate::servers::ServersArgs;
use crate::time;

/// Whom to ask, and for how long.
#[derive(Args, Clone, Debug)]
pub struct AskArgs {
    #[command(flatten)]
    servers: ServersArgs,
    /// AdminServers: a port of all hosts, or host:port of each, or URLs [default: 8080, if one answers there]
    #[arg(long, env = "OXKEEPER_ADMIN", value_name = "PLACES", value_delimiter = ',')]
    admin: Vec<Place>,
    /// How long a server may take to answer a question
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = time::parse)]
    timeout: Duration,
}

impl AskArgs {
    /// Does a flag, a variable or a context say whom to ask?
    fn names_servers(&self) -> Result<bool, Failure> {
        Ok(self.servers.named()?.is_some())
    }

    /// The same questions to others: a connect string, or the name of a context.
    fn at(&self, servers: &str) -> AskArgs {
        AskArgs { servers: self.servers.meaning(servers), ..self.clone() }
    }

    fn source(&self) -> Result<Arc<Source>, Failure> {
        Ok(Arc::new(Source {
            connect: self.servers.connect()?,
            access: self.servers.access()?,
            admins: self.admin.clone(),
            limit: self.timeout,
        }))
    }
}

/// Runs what asks servers. Nothing that hangs keeps the process.
fn block_on<F: Future>(future: F) -> Result<F::Output, Failure> {
    let runtime = Runtime::new().map_err(|error| Failure::new(format!("cannot start: {error}")))?;
    let output = runtime.block_on(future);
    runtime.shutdown_background();
    Ok(output)
}
