//! The start of an election connection: the side that connected says who it is.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort};
use oxkeeper_proto::quorum::InitialMessage;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tracing::{debug, warn};

use super::{ElectionConfig, Outcome};
use crate::net::link_errors::ELECTION;
use crate::net::stream::Stream;
use crate::quorum::sockets;
use oxkeeper_names as names;

/// How long to wait for a TLS alert on a connection that the peer has closed already.
const ALERT_LIMIT: Duration = Duration::from_millis(10);

/// Longest initial message, in bytes.
const MAX_MESSAGE: usize = 8 + 8 + 4 + InitialMessage::MAX_ADDRESSES;

/// An inbound connection that has said who it is.
pub(super) struct Greeting {
    pub(super) stream: Stream,
    pub(super) from: SocketAddr,
    pub(super) peer: ServerId,
    /// Its election addresses, without wildcards.
    pub(super) announced: Vec<HostPort>,
}

/// Connects to a peer, and sends this server's initial message. Names are resolved again each time.
/// `knocked_from` is the address from which the peer last connected.
pub(super) async fn call(
    config: &ElectionConfig,
    peer: ServerId,
    addresses: &[HostPort],
    knocked_from: Option<IpAddr>,
    introduction: &[u8],
) -> io::Result<Outcome> {
    let begun = Instant::now();
    let (address, socket) =
        names::connect_known(addresses, knocked_from, config.connect_timeout).await?;
    set_options(&socket, config);
    let left = config.connect_timeout.saturating_sub(begun.elapsed());
    let host = &addresses[address].host;
    let mut stream = config.access.secure(socket, host, left).await?;
    // The message has at most 2 KiB, so it fits into the socket's buffer and needs no timeout.
    stream.write_all(introduction).await?;
    config.access.logins.prove(&mut stream, host, left).await?;
    if peer < config.me {
        return Ok(Outcome::Linked(stream));
    }
    if let Err(error) = stream.shutdown().await {
        // A peer that refuses this server's certificate has sent an alert before it closed.
        let alert = timeout(ALERT_LIMIT, stream.read(&mut [0])).await.ok().and_then(Result::err);
        return Err(alert.unwrap_or(error));
    }
    Ok(Outcome::Knocked)
}

/// Opens a connection to a peer, ends it without sending anything, and waits until the peer closes
/// its side. Only a running process does that, and its election connection is not affected.
pub(super) async fn check(
    config: &ElectionConfig,
    addresses: &[HostPort],
    limit: Duration,
) -> io::Result<()> {
    check_at(config, addresses, None, limit).await
}

/// Like [`check`], but also tries `met_at` in place of a name that is unknown or stale.
pub(super) async fn check_at(
    config: &ElectionConfig,
    addresses: &[HostPort],
    met_at: Option<IpAddr>,
    limit: Duration,
) -> io::Result<()> {
    let check = async {
        let (index, socket) = names::connect_known(addresses, met_at, limit).await?;
        set_options(&socket, config);
        let mut stream = config.access.secure(socket, &addresses[index].host, limit).await?;
        stream.shutdown().await?;
        match stream.read(&mut [0]).await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => Err(error),
            // Another error is an answer too: the peer closes TLS without saying so first.
            _ => Ok(()),
        }
    };
    timeout(limit, check).await?
}

/// Reads the initial message, and authenticates the peer. After a failure, it logs the reason,
/// closes the connection and returns `None`.
pub(super) async fn receive(
    socket: TcpStream,
    from: SocketAddr,
    config: &ElectionConfig,
    members: &EnsembleConfig,
) -> Option<Greeting> {
    set_options(&socket, config);
    let limit = config.handshake_timeout;
    let read = async {
        let access = &config.access;
        let mut stream = access.acceptor.enter(socket).await.map_err(|error| error.to_string())?;
        let Some(message) = read_message(&mut stream).await? else { return Ok::<_, String>(None) };
        access.admit(&mut stream, from, members).await.map_err(|error| error.to_string())?;
        Ok(Some((stream, message)))
    };
    match timeout(limit, read).await {
        Ok(Ok(Some((stream, message)))) => {
            let announced = message.addresses.split('|').filter_map(names::parse_host_port);
            let announced = announced.filter(|a| !names::is_wildcard(&a.host)).collect();
            Some(Greeting { stream, from, peer: message.server, announced })
        }
        Ok(Ok(None)) => {
            debug!("{from} closed its election connection before sending its server id");
            None
        }
        Ok(Err(reason)) => {
            warn!("Closed the election connection from {from}: {reason}");
            config.access.errors.refused(ELECTION, from, &reason);
            None
        }
        Err(_) => {
            warn!(
                "Closed the election connection from {from}: it did not send its server id within \
                 {limit:?}"
            );
            None
        }
    }
}

async fn read_message(stream: &mut Stream) -> Result<Option<InitialMessage>, String> {
    let mut buf = Vec::with_capacity(64);
    loop {
        // The start of a TLS record would be read as the bare id of a legacy server.
        if buf.starts_with(&[0x16, 3]) {
            return Err(
                "it uses TLS, and this server does not. Set sslQuorum to the same value on all \
                 servers"
                    .into(),
            );
        }
        match InitialMessage::decode(&buf) {
            Ok(Some((message, len))) => {
                stream.put_back(buf.split_off(len));
                return Ok(Some(message));
            }
            Ok(None) if buf.len() >= MAX_MESSAGE => {
                return Err("its first message is too long".into());
            }
            Ok(None) => {}
            Err(error) => {
                return Err(format!("it does not use ZooKeeper's election protocol: {error}"));
            }
        }
        if stream.read_buf(&mut buf).await.map_err(|error| error.to_string())? == 0 {
            return Ok(None);
        }
    }
}

fn set_options(socket: &TcpStream, config: &ElectionConfig) {
    sockets::tune(socket, config.handshake_timeout);
    let _ = socket2::SockRef::from(socket).set_keepalive(config.keepalive);
}
