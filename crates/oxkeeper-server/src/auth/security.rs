//! Loads the keys and certificates of each port, and reloads them whenever a file changes.
//!
//! Source: `docs/spec/operations.md` 8.3.

mod follow;
pub mod host_names;
mod lists;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_security::sasl::SaslError;
use oxkeeper_security::tls::{
    ClientNames, ClientTls, ClientTrust, ServerTls, Tls, TlsError, TlsSettings,
};
use rustls::server::ClientHello;

use crate::auth::peer_access::{Logins, PeerAccess};
use crate::config::{AdminTls, Outgoing, SecurityConfig};
use crate::net::transport::{Acceptor, Connector, TlsAcceptor, TlsConnector, TlsThreads};
pub use follow::{Followed, metrics};

/// The timeout of a TLS handshake, as in the network library of Apache ZooKeeper.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// The reason why TLS or SASL cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum SecurityError {
    /// Keys or certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The SASL credentials for incoming or outgoing logins cannot be used.
    #[error("cannot set up SASL for {0}: {1}")]
    Login(&'static str, SaslError),
    /// The threads for TLS handshakes cannot be started.
    #[error("cannot start the threads for TLS: {0}")]
    System(#[from] io::Error),
}

/// The TLS and login settings of all ports of a server, ready for use.
#[derive(Debug, Default)]
pub struct Transports {
    /// The acceptor of `clientPort`.
    pub clients: Acceptor,
    /// The acceptor of `secureClientPort`.
    pub secure_clients: Option<Acceptor>,
    /// TLS and SASL for connections between servers.
    pub peers: PeerAccess,
    /// The acceptor of the AdminServer's port.
    pub admin: Acceptor,
    /// The clients' trust store, which decides whether a certificate that was presented to the
    /// AdminServer is an `x509` identity.
    pub client_trust: Option<Arc<ClientTrust>>,
    /// The acceptor of the HTTPS port for metrics.
    pub metrics: Option<Acceptor>,
    /// The status of all keys and certificates, for monitoring.
    pub followed: Vec<Arc<Followed>>,
    /// Keeps the threads for TLS handshakes running until this value is dropped.
    _threads: Option<TlsThreads>,
}

impl Transports {
    /// Loads all keys and certificates, and starts the tasks that reload them when their files
    /// change.
    pub fn open(config: &SecurityConfig, outgoing: &Outgoing) -> Result<Transports, SecurityError> {
        check_logins(config)?;
        let logins = Logins::new(config.peer_logins.clone());
        let mut transports = Transports {
            peers: PeerAccess { logins, ..PeerAccess::default() },
            ..Transports::default()
        };
        let tls = [&config.clients, &config.peers, &config.metrics];
        if tls.iter().all(|settings| settings.is_none()) && config.admin.is_none() {
            return Ok(transports);
        }
        let threads = TlsThreads::start()?;
        let mut keys = Keys { threads: &threads, followed: Vec::new() };
        if let Some(settings) = &config.clients {
            let tls = keys.of_port(settings, "the client port")?;
            if config.clients_either {
                transports.clients = acceptor(settings, tls.clone(), true, &threads);
            }
            transports.secure_clients = Some(acceptor(settings, tls, false, &threads));
        }
        if let Some(settings) = &config.peers {
            let tls = keys.of_port(settings, "the quorum and election ports")?;
            transports.peers.acceptor = acceptor(settings, tls, config.peers_either, &threads);
            transports.peers.check_names = settings.client_names == ClientNames::Checked;
            transports.peers.check_dialed_names = settings.check_server_name;
            transports.peers.reverse_lookup = settings.reverse_lookup;
            if let Some(settings) = &outgoing.peers {
                // `PeerAccess::secure` checks the name, because the check needs the peer's address.
                let unnamed = TlsSettings { check_server_name: false, ..settings.clone() };
                let tls = Arc::new(ClientTls::load(&unnamed)?);
                keys.follow(&tls, settings, "connections to other servers");
                let config = Arc::new(move || tls.next_handshake());
                transports.peers.connector =
                    Connector::Tls(TlsConnector { config, threads: threads.handle() });
            }
        }
        if let Some(AdminTls { settings, either }) = &config.admin {
            let tls = keys.of_port(settings, "the AdminServer")?;
            transports.admin = acceptor(settings, tls, *either, &threads);
        }
        if let Some(settings) = &config.admin_identities {
            let trust = Arc::new(ClientTrust::load(settings)?);
            keys.follow(&trust, settings, "x509 authentication at the AdminServer");
            transports.client_trust = Some(trust);
        }
        if let Some(settings) = &config.metrics {
            let tls = keys.of_port(settings, "the metrics port")?;
            transports.metrics = Some(acceptor(settings, tls, false, &threads));
        }
        transports.followed = keys.followed;
        transports._threads = Some(threads);
        Ok(transports)
    }
}

/// Checks that all keys, certificates and SASL credentials can be used, without starting a server.
pub fn check(config: &SecurityConfig) -> Result<(), SecurityError> {
    check_logins(config)?;
    let admin = config.admin.as_ref().map(|admin| &admin.settings);
    let ports = [config.clients.as_ref(), config.peers.as_ref(), config.metrics.as_ref(), admin];
    ports.into_iter().flatten().try_for_each(|settings| ServerTls::load(settings).map(drop))?;
    config.admin_identities.as_ref().map(ClientTrust::load).transpose()?;
    Ok(())
}

/// Checks that the stores for connections to other servers can be used.
pub fn check_outgoing(outgoing: &Outgoing) -> Result<(), SecurityError> {
    outgoing.peers.as_ref().map(ClientTls::load).transpose()?;
    Ok(())
}

/// Checks the SASL credentials, so that a missing keytab is reported at the start, as in Apache
/// ZooKeeper.
fn check_logins(config: &SecurityConfig) -> Result<(), SecurityError> {
    let clients = config.logins.as_ref().map(|logins| logins.check());
    let members = config.peer_logins.accepts.as_ref().map(|logins| logins.check());
    let own = config.peer_logins.proves.as_ref().map(|login| login.check());
    let wrong = |of| move |error| SecurityError::Login(of, error);
    clients.transpose().map_err(wrong("clients"))?;
    members.transpose().map_err(wrong("connections from other servers"))?;
    own.transpose().map_err(wrong("connections to other servers"))?;
    Ok(())
}

fn acceptor(
    settings: &TlsSettings,
    tls: Arc<ServerTls>,
    either: bool,
    threads: &TlsThreads,
) -> Acceptor {
    let config = Arc::new(move |hello: &ClientHello<'_>| tls.config_for(hello));
    let tls = TlsAcceptor { config, threads: threads.handle(), limit: HANDSHAKE };
    match either {
        true => Acceptor::Either(tls, Duration::from_millis(settings.detection_timeout_ms)),
        false => Acceptor::Tls(tls),
    }
}

/// Loads keys and certificates, and starts the tasks that reload them.
struct Keys<'a> {
    threads: &'a TlsThreads,
    followed: Vec<Arc<Followed>>,
}

impl Keys<'_> {
    fn of_port(
        &mut self,
        settings: &TlsSettings,
        of: &'static str,
    ) -> Result<Arc<ServerTls>, TlsError> {
        let tls = Arc::new(ServerTls::load(settings)?);
        self.follow(&tls, settings, of);
        Ok(tls)
    }

    fn follow<C: Send + Sync + 'static>(
        &mut self,
        tls: &Arc<Tls<C>>,
        settings: &TlsSettings,
        of: &'static str,
    ) {
        let seen = Followed::new(of);
        let threads = self.threads.handle();
        threads.spawn(follow::follow(tls.clone(), seen.clone()));
        if settings.check_revocation {
            threads.spawn(lists::keep_all(tls.clone(), seen.clone()));
        }
        self.followed.push(seen);
    }
}
