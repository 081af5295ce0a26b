//! Secures the connections between the servers of an ensemble with TLS and SASL.
//!
//! With SASL (`quorum.auth.*`), the server that connects logs in, and the one that accepts checks
//! the login. Servers that do not log in are accepted until `serverRequireSasl` is set, so that an
//! ensemble can turn SASL on step by step.
//! Source: `docs/spec/quorum-protocol.md` 16.4, 16.5.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_security::certificate::Certificate;
use oxkeeper_security::kerberos::{principal_host, quorum_service_principal};
use oxkeeper_security::sasl::quorum::{AuthPacket, AuthPacketError, MAX_ROUNDS, Status};
use oxkeeper_security::sasl::{
    AuthorizedId, Client, Port, SaslClientSettings, SaslError, SaslServerSettings, Server,
};
use parking_lot::RwLock;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use crate::auth::blocking_pool::BlockingPool;
use crate::auth::security::host_names::{is_for_address, is_for_dialed_host};
use crate::config::PeerLogins;
use crate::net::link_errors::LinkErrors;
use crate::net::stream::Stream;
use crate::net::transport::{Acceptor, Connector};

/// TLS and SASL for the connections from and to other servers.
#[derive(Clone, Debug, Default)]
pub struct PeerAccess {
    /// Accepts connections from other servers.
    pub acceptor: Acceptor,
    /// Dials other servers.
    pub connector: Connector,
    /// `clientHostnameVerification`: whether the certificate of a server that connects must fit its
    /// host.
    pub check_names: bool,
    /// `hostnameVerification`: whether the certificate of a dialed server must fit its host.
    pub check_dialed_names: bool,
    /// `allowReverseDnsLookup`: whether these checks may look up the name of an address.
    pub reverse_lookup: bool,
    /// SASL authentication, in both directions.
    pub logins: Logins,
    /// The last errors of these connections, for monitoring.
    pub errors: Arc<LinkErrors>,
}

impl PeerAccess {
    /// Authenticates a server that has connected. The caller must apply a timeout.
    ///
    /// Its certificate must fit the address that it connects from, which lets a new server follow
    /// the leader before it is a member. The host of a member is accepted from any address,
    /// because proxies and NAT hide the source, and DNS lags when a container moves.
    ///
    /// `from` is passed in because the socket may no longer know it: a server with a lower id
    /// closes its election connection right after its first message.
    pub async fn admit(
        &self,
        stream: &mut Stream,
        from: SocketAddr,
        members: &EnsembleConfig,
    ) -> io::Result<()> {
        if self.check_names
            && let Some(own) = stream.certificates().first()
        {
            let own = Certificate::read(own).map_err(io::Error::other)?;
            let from = from.ip().to_canonical();
            let addresses = members.servers.values().flat_map(|server| server.quorum_addresses());
            let is_member = addresses.into_iter().any(|address| own.matches_host(&address.host));
            if !is_member && !is_for_address(&own, from, self.reverse_lookup).await {
                return Err(wrong_host(&own, &format!("its address {from} or a member's host")));
            }
        }
        self.logins.check(stream, members).await
    }

    /// Starts TLS, if it is configured, on a connection to the server `host`, and checks that the
    /// certificate fits that host before anything is sent.
    pub async fn secure(
        &self,
        socket: TcpStream,
        host: &str,
        limit: Duration,
    ) -> io::Result<Stream> {
        let deadline = Instant::now() + limit;
        let address = socket.peer_addr()?.ip().to_canonical();
        let stream = self.connector.greet(socket, host, limit).await?;
        if !self.check_dialed_names || stream.is_plain() {
            return Ok(stream);
        }
        let chain = stream.certificates();
        let own = chain
            .first()
            .ok_or_else(|| io::Error::other("the other server presented no certificate"))?;
        let own = Certificate::read(own).map_err(io::Error::other)?;
        let fits = is_for_dialed_host(&own, host, address, self.reverse_lookup);
        match timeout_at(deadline, fits).await {
            Ok(true) => Ok(stream),
            _ => Err(wrong_host(&own, &format!("its host {host} or its address {address}"))),
        }
    }
}

fn wrong_host(certificate: &Certificate<'_>, expected: &str) -> io::Error {
    let text = format!(
        "TLS handshake failed: the certificate is for {}, not for {expected}. Issue a certificate \
         for that host, or turn the check off with ssl.quorum.hostnameVerification=false",
        certificate.describe_hosts()
    );
    io::Error::new(io::ErrorKind::PermissionDenied, text)
}

/// SASL authentication between servers.
#[derive(Clone, Debug, Default)]
pub struct Logins {
    /// Shared by all clones, so that a reload reaches every port.
    settings: Arc<RwLock<Arc<PeerLogins>>>,
    /// For servers that connect to this one.
    incoming: BlockingPool,
    /// For connections to other servers, which ask a KDC.
    outgoing: BlockingPool,
}

fn wrong(error: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, format!("SASL authentication failed: {error}"))
}

impl Logins {
    /// Creates the logins of one server.
    pub fn new(settings: PeerLogins) -> Logins {
        Logins { settings: Arc::new(RwLock::new(Arc::new(settings))), ..Logins::default() }
    }

    /// Uses `settings` for the logins that begin from now on.
    pub fn replace(&self, settings: PeerLogins) {
        *self.settings.write() = Arc::new(settings);
    }

    fn settings(&self) -> Arc<PeerLogins> {
        self.settings.read().clone()
    }

    /// Whether this server logs in to the servers that it dials (`learnerRequireSasl`).
    pub fn logs_in(&self) -> bool {
        self.settings().proves.is_some()
    }

    /// Whether servers that do not log in are refused (`serverRequireSasl`).
    pub fn are_required(&self) -> bool {
        self.settings().demanded
    }

    /// Logs in with SASL to the server that was dialed as `host`, if `learnerRequireSasl` is on.
    pub async fn prove(&self, stream: &mut Stream, host: &str, limit: Duration) -> io::Result<()> {
        let Some(settings) = self.settings().proves.clone() else { return Ok(()) };
        let principal = quorum_service_principal(
            &self.settings().service_principal,
            principal_host(host, None),
        );
        let late = match settings.may_block() {
            true => format!(
                "timed out after {limit:.0?} while waiting for {host}, or for the KDC to issue a \
                 ticket for {principal}"
            ),
            false => format!("timed out after {limit:.0?} while waiting for {host}"),
        };
        let proved = timeout(limit, prove(stream, settings, principal, &self.outgoing)).await;
        proved.unwrap_or_else(|_| Err(wrong(late)))
    }

    /// Checks the SASL login of a server that has connected. A missing or failed login is tolerated
    /// unless `serverRequireSasl` is on.
    async fn check(&self, stream: &mut Stream, members: &EnsembleConfig) -> io::Result<()> {
        let Some(settings) = self.settings().accepts.clone() else { return Ok(()) };
        let Some(first) = self.first(stream).await? else { return Ok(()) };
        let addresses = members.servers.values().flat_map(|server| server.quorum_addresses());
        let hosts =
            addresses.map(|address| principal_host(&address.host, None).to_owned()).collect();
        let from = stream.peer_addr()?;
        let settings = Arc::new(settings.at(Port::Quorum { hosts }));
        let error = match exchange(stream, settings, first, &self.incoming).await {
            Ok(id) => {
                tracing::info!("The server at {from} has authenticated with SASL as {id}");
                return Ok(());
            }
            Err(error) => error,
        };
        // The other server may have closed the connection already.
        let _ = send(stream, Status::Error, Some(Vec::new())).await;
        if self.settings().demanded {
            return Err(error);
        }
        tracing::warn!(
            "Accepting the server at {from} without authentication, because \
             quorum.auth.serverRequireSasl is false: {error}"
        );
        Ok(())
    }

    /// Reads the first SASL packet. Returns `None` if the peer sends none, and SASL is not
    /// required.
    async fn first(&self, stream: &mut Stream) -> io::Result<Option<AuthPacket>> {
        match receive(stream).await {
            Ok(None) if self.settings().demanded => Err(wrong(
                "the other server closed the connection without authenticating. Check that it has \
                 quorum.auth.learnerRequireSasl=true",
            )),
            Err(error)
                if !self.settings().demanded && error.kind() == io::ErrorKind::InvalidData =>
            {
                Ok(None)
            }
            first => first,
        }
    }
}

async fn prove(
    stream: &mut Stream,
    settings: SaslClientSettings,
    principal: String,
    pool: &BlockingPool,
) -> io::Result<()> {
    let pool = settings.may_block().then_some(pool);
    let randomness = crate::base::random::secret_bytes();
    let client = move || Client::new(&settings, &principal, &randomness);
    let mut client = run(pool, client).await?;
    let mut token = Vec::new();
    loop {
        let step;
        (client, step) = run(pool, move || client.step(&token).map(|step| (client, step))).await?;
        if let Some(reply) = step.reply {
            send(stream, Status::InProgress, Some(reply)).await?;
        } else if step.done.is_some() {
            return Ok(());
        }
        let packet = receive(stream)
            .await?
            .ok_or_else(|| wrong("the other server closed the connection"))?;
        match packet.status {
            Status::Error => {
                return Err(wrong(
                    "the other server rejected this server's credentials. Its log gives the reason",
                ));
            }
            Status::Success if step.done.is_some() => return Ok(()),
            _ => token = packet.token.unwrap_or_default(),
        }
    }
}

async fn exchange(
    stream: &mut Stream,
    settings: Arc<SaslServerSettings>,
    first: AuthPacket,
    pool: &BlockingPool,
) -> io::Result<AuthorizedId> {
    let pool = settings.may_block().then_some(pool);
    let randomness = crate::base::random::secret_bytes();
    let mut server = run(pool, move || Server::new(settings, &randomness)).await?;
    let mut packet = first;
    for _ in 0..=MAX_ROUNDS {
        let token = packet.token.unwrap_or_default();
        let step;
        (server, step) = run(pool, move || server.step(&token).map(|step| (server, step))).await?;
        if let Some(id) = step.done {
            send(stream, Status::Success, step.reply).await?;
            return Ok(id);
        }
        send(stream, Status::InProgress, step.reply).await?;
        packet = receive(stream)
            .await?
            .ok_or_else(|| wrong("the other server closed the connection"))?;
    }
    Err(wrong("the exchange took too many rounds"))
}

/// Runs one step of a SASL exchange: in `pool` if the step may block, and otherwise inline.
async fn run<T: Send + 'static>(
    pool: Option<&BlockingPool>,
    step: impl FnOnce() -> Result<T, SaslError> + Send + 'static,
) -> io::Result<T> {
    let done = match pool {
        Some(pool) => pool.run(step).await,
        None => step(),
    };
    done.map_err(wrong)
}

async fn send(stream: &mut Stream, status: Status, token: Option<Vec<u8>>) -> io::Result<()> {
    stream.write_all(&AuthPacket { status, token }.to_bytes()).await
}

/// Reads the next SASL packet. Returns `None` if the peer has closed the connection. Bytes that are
/// not SASL are put back into the stream, and give the error `InvalidData`.
async fn receive(stream: &mut Stream) -> io::Result<Option<AuthPacket>> {
    let mut buf = Vec::new();
    loop {
        match AuthPacket::decode(&buf) {
            Ok(Some((packet, len))) => {
                stream.put_back(buf.split_off(len));
                return Ok(Some(packet));
            }
            Ok(None) => {}
            Err(error) => {
                let kind = match error {
                    AuthPacketError::NotSasl => io::ErrorKind::InvalidData,
                    _ => io::ErrorKind::PermissionDenied,
                };
                stream.put_back(buf);
                return Err(io::Error::new(kind, format!("SASL authentication failed: {error}")));
            }
        }
        if stream.read_buf(&mut buf).await? == 0 {
            return Ok(None);
        }
    }
}
