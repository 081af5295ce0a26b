//! The session of a restore, which outlasts lost connections.

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_admin::ensemble::{Inspector, Server};
use oxkeeper_admin::join_all;
use oxkeeper_client::{Access, Client, ConnectString, Error, ErrorCode, Settings};
use tokio::time::timeout;

use super::temporary::OWN_USER;

/// How long the restore waits for a server after it has lost its connection.
const RECONNECT_LIMIT: Duration = Duration::from_secs(60);
/// How often in a row a lost connection may interrupt the same work.
pub const MAX_ATTEMPTS: u32 = 6;
/// How long a server may take to report its ensemble id.
const REPORT_LIMIT: Duration = Duration::from_secs(2);

/// A client without a chroot, and the settings for replacing it.
pub struct Session {
    pub client: Client,
    settings: Settings,
}

impl Session {
    /// Connects. With `own_password`, the session also logs in as [`OWN_USER`] if the servers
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
                Err(error) if is_transient(&error) => self.reconnect().await?,
                result => return result,
            }
        }
        work(&self.client).await
    }
}

/// Whether the same request may succeed later, possibly on another connection.
pub fn is_transient(error: &Error) -> bool {
    match error {
        Error::ConnectionLoss(_) | Error::Timeout => true,
        Error::Refused(code) | Error::Multi { code, .. } => matches!(
            code,
            ErrorCode::SessionExpired | ErrorCode::SessionMoved | ErrorCode::ThrottledOp
        ),
        _ => false,
    }
}

/// Returns the ensemble ids that the servers report. Standalone servers and Apache ZooKeeper have
/// none.
pub async fn ensemble_ids(connect: &ConnectString, access: &Access) -> Vec<String> {
    let inspector = Arc::new(Inspector {
        connect: connect.clone(),
        access: access.clone(),
        admins: Vec::new(),
        limit: REPORT_LIMIT,
    });
    let asked = connect.servers.iter().map(|address| {
        inspector.clone().introduce(Server { address: Some(address.clone()), ..Server::default() })
    });
    join_all(asked).await.into_iter().filter_map(|server| server.report?.ensemble_id).collect()
}
