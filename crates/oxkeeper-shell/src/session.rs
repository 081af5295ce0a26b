//! The session between commands: opened when it is first needed.

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_cli_common::servers;
use oxkeeper_client::{Access, Client, Error, HostPort, words};
use tokio::time::timeout;

use crate::answer::Presenter;
use crate::fail::{Done, Fail};
use crate::{Dialect, Settings};

/// A session, or none.
pub struct Session {
    /// How the next one is opened.
    pub settings: Settings,
    dialect: Dialect,
    show: Arc<dyn Presenter>,
    client: Option<Client>,
    /// Was it closed by a command? The reference does not open it again by itself.
    is_closed: bool,
    /// Whether a session that has ended is replaced. A script must fail instead, because its later
    /// commands may rely on its ephemeral znodes or its logins.
    pub reopens: bool,
}

impl Session {
    /// No session yet.
    pub fn new(settings: Settings, dialect: Dialect, show: Arc<dyn Presenter>) -> Session {
        Session { settings, dialect, show, client: None, is_closed: false, reopens: true }
    }

    /// The client, if there is a session.
    pub fn current(&self) -> Option<&Client> {
        self.client.as_ref()
    }

    /// The client of the session, which is opened if there is none.
    pub async fn client(&mut self) -> Result<Client, Fail> {
        let has_ended = |client: &Client| client.state().is_final();
        match &self.client {
            Some(client)
                if self.dialect == Dialect::ZkCli || !self.reopens || !has_ended(client) =>
            {
                return Ok(client.clone());
            }
            None if self.is_closed && self.dialect == Dialect::ZkCli => {
                return Err(Fail::NotConnected);
            }
            _ => {}
        }
        self.open().await
    }

    /// Opens a session. With the reference's shell the commands that follow tell if there is no server.
    pub async fn open(&mut self) -> Result<Client, Fail> {
        let settings = &self.settings;
        let show = self.show.clone();
        let listener = move |event: &_| show.event(event);
        let client = Client::open(client_settings(settings)?, listener);
        self.is_closed = false;
        if self.dialect == Dialect::ZkCli {
            // The first round through all servers, whatever comes of it.
            let _ = client.ready().await;
        } else {
            connected(&client, settings, self.show.as_ref()).await?;
        }
        self.client = Some(client.clone());
        Ok(client)
    }

    /// Ends the session at once.
    pub async fn close(&mut self) {
        self.is_closed = true;
        if let Some(client) = self.client.take() {
            client.close().await;
        }
    }
}

/// How a client is opened.
pub fn client_settings(settings: &Settings) -> Result<oxkeeper_client::Settings, Fail> {
    let connect = servers::parse(&settings.server).map_err(|error| Fail::Text(error.what))?;
    Ok(oxkeeper_client::Settings {
        connect,
        session_timeout: settings.timeout,
        read_only: settings.read_only,
        access: settings.access.clone(),
        resume: None,
    })
}

/// Waits for a connection until the timeout. The error says for each server why it failed.
pub async fn connected(client: &Client, settings: &Settings, show: &dyn Presenter) -> Done {
    show.progress(&format!("Connecting to {}", settings.server));
    let connected = async {
        match settings.wait {
            true => client.connected().await,
            false => client.ready().await,
        }
    };
    let done = match timeout(settings.timeout + Duration::from_secs(1), connected).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error @ Error::AuthFailed(_))) => Err(Fail::Refused(error, String::new())),
        _ => {
            let servers = client_settings(settings)?.connect.servers;
            Err(Fail::advice(
                why_no_session(&settings.access, &servers).await,
                "Check the connect string (--connect) and the TLS options (--tls, --ca). \
                 `oxkeeper status` shows the state of the servers.",
            ))
        }
    };
    show.end_progress();
    done
}

async fn why_no_session(access: &Access, servers: &[HostPort]) -> String {
    let mut text = "cannot open a session with any server".to_owned();
    for server in servers {
        text.push_str(&format!("\n  {server} {}.", reason(access, server).await));
    }
    text
}

/// Finds out with the four-letter command `srvr` why a server grants no session.
async fn reason(access: &Access, server: &HostPort) -> String {
    const LIMIT: Duration = Duration::from_secs(2);
    match timeout(LIMIT, words::ask_any(access, server, "srvr")).await {
        Ok(Ok(answer)) => match words::mode(&answer) {
            Some(mode) => format!("is serving ({mode}) but did not grant a session; see its log"),
            None if words::Refusal::of(&answer) == Some(words::Refusal::NotServing) => {
                "is running but not serving: it has no quorum, or is still starting".to_owned()
            }
            None => "did not answer the command srvr: it may require TLS, or may not be a \
                     ZooKeeper server"
                .to_owned(),
        },
        Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => {
            "refuses connections: no server is listening on that port".to_owned()
        }
        Ok(Err(error)) => format!("cannot be reached: {error}"),
        Err(_) => format!("did not answer within {} s", LIMIT.as_secs()),
    }
}
