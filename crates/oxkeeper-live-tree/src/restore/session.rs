//! The session of a restore, which outlasts lost connections.

use std::time::Duration;

use oxkeeper_client::{Access, Client, ConnectString, Error, ErrorCode, Settings};
use tokio::time::timeout;

use super::temporary::OWN_USER;
use crate::link::may_retry;

/// How long the restore waits for a server after it has lost its connection.
const RECONNECT_LIMIT: Duration = Duration::from_secs(60);
/// How often in a row a lost connection may interrupt the same work.
pub const MAX_ATTEMPTS: u32 = 6;

/// A client without a chroot, and the settings for replacing it.
pub struct Session {
    /// The current client. It is replaced when its session has expired.
    pub client: Client,
    settings: Settings,
}

impl Session {
    /// Connects. With `own_password`, the session also logs in as `OWN_USER` if the servers
    /// accept that.
    pub async fn open(
        connect: &ConnectString,
        access: &Access,
        own_password: Option<&str>,
    ) -> Result<Session, Error> {
        if let Some(password) = own_password {
            let access = access.clone().with_auth("digest", format!("{OWN_USER}:{password}"));
            match Session::connect(connect, access).await {
                // The servers have disabled the scheme.
                Err(Error::AuthFailed(_)) => {}
                opened => return opened,
            }
        }
        Session::connect(connect, access.clone()).await
    }

    async fn connect(connect: &ConnectString, access: Access) -> Result<Session, Error> {
        let settings = Settings {
            connect: ConnectString { servers: connect.servers.clone(), chroot: String::new() },
            session_timeout: Duration::from_secs(30),
            read_only: false,
            access,
            resume: None,
        };
        Ok(Session { client: Client::connect(settings.clone()).await?, settings })
    }

    /// Waits until the client is connected again. Opens a new session if the old one has expired.
    pub async fn reconnect(&mut self) -> Result<(), Error> {
        let connected = async {
            match self.client.connected().await {
                Err(Error::Refused(ErrorCode::SessionExpired)) => {
                    self.client = Client::open(self.settings.clone(), |_| ());
                    self.client.connected().await
                }
                result => result,
            }
        };
        timeout(RECONNECT_LIMIT, connected).await.unwrap_or_else(|_| {
            let seconds = RECONNECT_LIMIT.as_secs();
            Err(Error::ConnectionLoss(format!("no server has answered for {seconds} seconds")))
        })
    }

    /// Runs `work`, and runs it again after a lost connection. It must be safe to repeat.
    pub async fn retry<T>(
        &mut self,
        work: impl AsyncFn(&Client) -> Result<T, Error>,
    ) -> Result<T, Error> {
        for _ in 1..MAX_ATTEMPTS {
            match work(&self.client).await {
                Err(error) if may_retry(&error) => self.reconnect().await?,
                result => return result,
            }
        }
        work(&self.client).await
    }
}
