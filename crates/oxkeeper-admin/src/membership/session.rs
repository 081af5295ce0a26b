//! A session for commands that do one thing after another.

use std::time::Duration;

use oxkeeper_client::{Client, Error as ClientError, Event, Reply, Settings};
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::Error;

/// How long to wait for the server to confirm the end of a session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A session, and the thread that keeps it.
#[derive(Debug)]
pub struct Session {
    runtime: Runtime,
    client: Client,
    /// How long a reply may take.
    limit: Option<Duration>,
}

impl Session {
    /// Begins to connect. `listener` is told each event before any reply that came behind it is handed out.
    pub fn open(
        settings: Settings,
        limit: Option<Duration>,
        listener: impl FnMut(&Event) + Send + 'static,
    ) -> Result<Session, Error> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime
            .map_err(|error| Error::failed(format!("cannot start the I/O threads: {error}")))?;
        let client = {
            let _inside = runtime.enter();
            Client::open(settings, listener)
        };
        Ok(Session { runtime, client, limit })
    }

    /// Whom to ask; [`Session::wait`] takes the reply.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Waits for a reply.
    pub fn wait<T>(&self, reply: Reply<T>) -> Result<T, ClientError> {
        match self.limit {
            Some(limit) => self.block_on(reply.within(limit)),
            None => self.block_on(reply),
        }
    }

    /// Waits for whatever else the client does.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        self.runtime.block_on(future)
    }
}

/// Closes the session, which `oxkeeper sessions` would otherwise show until it expires.
impl Drop for Session {
    fn drop(&mut self) {
        let _ = self.block_on(async { timeout(CLOSE_TIMEOUT, self.client.close()).await });
    }
}
