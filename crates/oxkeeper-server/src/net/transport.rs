//! Turns accepted and dialed TCP connections into streams, in plaintext or over TLS.
//!
//! Handshakes run on threads of their own ([`TlsThreads`]), because a signature takes up to a
//! millisecond and established clients must not wait for unauthenticated peers. A silent connection
//! costs a task and an entry in [`PendingHandshakes`], which closes its oldest entry when it is
//! full.
//! Source: `docs/spec/client-protocol.md` 13, `docs/spec/quorum-protocol.md` 16.4.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_security::tls::{Handshake, Revocations, explain_refusal};
use rustls::pki_types::ServerName;
use rustls::server::ClientHello;
use rustls::{ClientConfig, ServerConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::LazyConfigAcceptor;

use crate::net::descriptors::{FileLimit, PortKind};
use crate::net::pacing::Pace;
use crate::net::stream::Stream;

#[cfg(test)]
mod tests;

/// First byte of a TLS connection. No protocol of ours begins with it: their first byte is that of
/// a length or a version, 0 or 255.
pub const TLS_HANDSHAKE: u8 = 0x16;

/// The shortest time between two log lines about the connections that a port cannot take.
const LOG_REFUSALS_EVERY: Duration = Duration::from_secs(10);

/// Logs connections that a port cannot take, at a limited rate because their clients retry.
#[derive(Debug)]
pub struct Refusals {
    purpose: &'static str,
    logged: Option<Instant>,
    /// Refusals since the last log line.
    skipped: u64,
}

impl Refusals {
    /// `purpose` names the port.
    pub fn new(purpose: &'static str) -> Refusals {
        Refusals { purpose, logged: None, skipped: 0 }
    }

    /// Whether a connection of a peer or an HTTP client leaves the file descriptors that are
    /// reserved for the disk. Logs the refusal if it does not.
    pub fn admits(&mut self, socket: &TcpStream, from: SocketAddr) -> bool {
        let limit = FileLimit::current();
        let admits = limit.admits(PortKind::Internal, socket);
        if !admits {
            self.log(format_args!("/{from} was refused because of {limit}"));
        }
        admits
    }

    /// Logs a failed accept.
    pub fn log_error(&mut self, error: &io::Error) {
        match error.raw_os_error() == Some(rustix::io::Errno::MFILE.raw_os_error()) {
            true => self.log(format_args!("{}", FileLimit::current())),
            false => self.log(format_args!("{error}")),
        }
    }

    /// Logs one refusal, or only counts it if another was logged recently.
    pub fn log(&mut self, reason: fmt::Arguments<'_>) {
        if self.logged.is_some_and(|logged| logged.elapsed() < LOG_REFUSALS_EVERY) {
            self.skipped += 1;
            return;
        }
        self.logged = Some(Instant::now());
        let more = match std::mem::take(&mut self.skipped) {
            0 => String::new(),
            skipped => format!(" ({skipped} more since the last such message)"),
        };
        tracing::warn!("Cannot accept a connection on the {} port: {reason}{more}", self.purpose);
    }
}

/// Accepts connections to a port for peers for ever, and refuses those that would take the
/// file descriptors reserved for the disk. `admit` must not wait.
pub async fn accept(
    listener: TcpListener,
    purpose: &'static str,
    mut admit: impl FnMut(TcpStream, SocketAddr),
) {
    let mut refusals = Refusals::new(purpose);
    let admit = |socket, from| {
        if refusals.admits(&socket, from) {
            admit(socket, from);
        }
    };
    accept_all(listener, purpose, admit).await;
}

/// Accepts connections for ever. `admit` must not wait, and must check [`FileLimit::admits`].
pub async fn accept_all(
    listener: TcpListener,
    purpose: &'static str,
    mut admit: impl FnMut(TcpStream, SocketAddr),
) {
    let (mut pace, mut failures) = (Pace::default(), Refusals::new(purpose));
    loop {
        match listener.accept().await {
            Ok((socket, from)) => {
                admit(socket, SocketAddr::new(from.ip().to_canonical(), from.port()));
                pace.step().await;
            }
            Err(error) => {
                // Descriptors exhausted, most likely: others may be closed meanwhile.
                failures.log_error(&error);
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// The connections that have not identified themselves yet. When the list is full, the oldest is
/// closed. A real peer identifies itself at once, so silent connections cannot lock it out.
///
/// It holds fewer than its size when file descriptors are scarce ([`FileLimit::max_unidentified`]).
#[derive(Debug)]
pub struct PendingHandshakes {
    size: usize,
    waiting: VecDeque<(u64, AbortHandle)>,
}

impl PendingHandshakes {
    /// Creates an empty list for at most `size` connections.
    pub fn new(size: usize) -> PendingHandshakes {
        PendingHandshakes { size, waiting: VecDeque::new() }
    }

    /// Adds a connection, with the task that waits for its first message.
    pub fn enter(&mut self, connection: u64, task: AbortHandle) {
        self.waiting.retain(|(_, task)| !task.is_finished());
        let size = self.size.min(FileLimit::current().max_unidentified());
        while self.waiting.len() >= size
            && let Some((_, oldest)) = self.waiting.pop_front()
        {
            oldest.abort();
        }
        self.waiting.push_back((connection, task));
    }

    /// Removes a connection that has identified itself or has ended.
    pub fn leave(&mut self, connection: u64) {
        self.waiting.retain(|(id, _)| *id != connection);
    }

    /// Closes all.
    pub fn close(&mut self) {
        self.waiting.drain(..).for_each(|(_, task)| task.abort());
    }
}

/// The threads on which handshakes are made.
#[derive(Debug)]
pub struct TlsThreads(Runtime);

impl TlsThreads {
    /// Starts them.
    pub fn start() -> io::Result<TlsThreads> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .thread_name("tls")
            .enable_all()
            .build()?;
        Ok(TlsThreads(runtime))
    }

    /// Returns a handle for running handshakes on these threads.
    pub fn handle(&self) -> Handle {
        self.0.handle().clone()
    }
}

/// Returns the current TLS configuration, which a reload of the certificates can replace at any
/// time.
pub type Newest<T> = Arc<dyn Fn() -> Handshake<T> + Send + Sync>;

/// Returns the current TLS configuration of a port for the client that has sent this `ClientHello`.
pub type NewestFor = Arc<dyn Fn(&ClientHello<'_>) -> Handshake<ServerConfig> + Send + Sync>;

/// Decides whether an accepted connection uses TLS.
#[derive(Clone, Default)]
pub enum Acceptor {
    /// Plaintext only.
    #[default]
    Plain,
    /// Over TLS only.
    Tls(TlsAcceptor),
    /// TLS or plaintext, depending on the peer's first byte (port unification). A peer that is
    /// silent for this long counts as plaintext.
    Either(TlsAcceptor, Duration),
}

/// The settings for the server side of a TLS handshake.
#[derive(Clone)]
pub struct TlsAcceptor {
    /// This server's certificate, and the authorities that it trusts.
    pub config: NewestFor,
    /// See [`TlsThreads`].
    pub threads: Handle,
    /// Time for the whole handshake.
    pub limit: Duration,
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Acceptor::Plain => "Plain",
            Acceptor::Tls(_) => "Tls",
            Acceptor::Either(..) => "Either",
        })
    }
}

impl Acceptor {
    /// Turns an accepted socket into a stream, after the TLS handshake if there is one. The error
    /// says why the handshake has failed.
    pub async fn enter(&self, socket: TcpStream) -> io::Result<Stream> {
        match self {
            Acceptor::Plain => Ok(socket.into()),
            Acceptor::Tls(tls) => tls.enter(socket).await,
            Acceptor::Either(tls, silence) => {
                match timeout(*silence, begins_tls(&socket)).await {
                    Ok(Ok(true)) => tls.enter(socket).await,
                    // This includes a closed connection, which the first read will detect.
                    _ => Ok(socket.into()),
                }
            }
        }
    }
}

async fn begins_tls(socket: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    socket.peek(&mut first).await?;
    Ok(first[0] == TLS_HANDSHAKE)
}

impl TlsAcceptor {
    /// Runs the handshake. A violation of TLS is `InvalidData`, but a four-letter command in
    /// plaintext is `InvalidInput`.
    async fn enter(&self, socket: TcpStream) -> io::Result<Stream> {
        let newest = self.config.clone();
        let shake = async move |socket: TcpStream| {
            let mut first = [0];
            socket.peek(&mut first).await?;
            let begun = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), socket).await;
            let begun = match begun {
                Err(error) if first[0].is_ascii_lowercase() => {
                    let cause = error.into_inner().unwrap_or_else(|| "it is not TLS".into());
                    return Err(io::Error::new(io::ErrorKind::InvalidInput, cause));
                }
                begun => begun?,
            };
            let Handshake { config, revocations } = newest(&begun.client_hello());
            let (socket, connection) = begun.into_stream(config).await?.into_inner();
            Ok((socket, connection.into(), revocations))
        };
        elsewhere(&self.threads, self.limit, socket, shake).await
    }
}

/// Decides whether a dialed connection uses TLS.
#[derive(Clone, Default)]
pub enum Connector {
    /// Plaintext only.
    #[default]
    Plain,
    /// Over TLS.
    Tls(TlsConnector),
}

/// The settings for the client side of a TLS handshake.
#[derive(Clone)]
pub struct TlsConnector {
    /// This server's certificate, and the authorities that it trusts.
    pub config: Newest<ClientConfig>,
    /// See [`TlsThreads`].
    pub threads: Handle,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Connector::Plain => "Plain",
            Connector::Tls(_) => "Tls",
        })
    }
}

impl Connector {
    /// Turns a socket that was connected to `host` into a stream, after the TLS handshake if TLS is
    /// configured.
    pub async fn greet(
        &self,
        socket: TcpStream,
        host: &str,
        limit: Duration,
    ) -> io::Result<Stream> {
        let Connector::Tls(tls) = self else { return Ok(socket.into()) };
        let Handshake { config, revocations } = (tls.config)();
        let connector = tokio_rustls::TlsConnector::from(config);
        let name = ServerName::try_from(host.to_owned()).map_err(|_| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("'{host}' is not a valid host name for TLS"),
            )
        })?;
        let shake = async move |socket| {
            let (socket, connection) = connector.connect(name, socket).await?.into_inner();
            Ok((socket, connection.into(), revocations))
        };
        elsewhere(&tls.threads, limit, socket, shake).await
    }
}

/// Runs a handshake on the TLS threads, and moves the connection back to the caller's runtime.
async fn elsewhere<F>(
    threads: &Handle,
    limit: Duration,
    socket: TcpStream,
    shake: impl FnOnce(TcpStream) -> F + Send + 'static,
) -> io::Result<Stream>
where
    F: Future<Output = io::Result<(TcpStream, rustls::Connection, Option<Revocations>)>>
        + Send
        + 'static,
{
    // A tokio socket is registered with one runtime, so it must be detached before it moves.
    let socket = socket.into_std()?;
    let shake = async move {
        let silent =
            || io::Error::new(io::ErrorKind::TimedOut, format!("timed out after {limit:.0?}"));
        let done = timeout(limit, explain_refusal(shake(TcpStream::from_std(socket)?))).await;
        let (socket, connection, revocations) = done.unwrap_or_else(|_| Err(silent()))?;
        Ok((socket.into_std()?, connection, revocations))
    };
    // The set cancels the handshake if the caller's future is dropped.
    let mut task = JoinSet::new();
    task.spawn_on(shake, threads);
    let done = task.join_next().await.expect("there is one").map_err(io::Error::other)?;
    let (socket, connection, revocations) = done.map_err(|error| told(&error))?;
    Ok(Stream::over_tls(TcpStream::from_std(socket)?, connection, revocations))
}

/// Rewrites the error of a handshake as a message for operators.
fn told(error: &io::Error) -> io::Error {
    use rustls::{CertificateError, Error as E, InvalidMessage};
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<E>());
    let text = match cause {
        Some(E::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "the other side does not use TLS. Check that TLS is enabled on both sides".to_owned()
        }
        Some(E::AlertReceived(alert)) => format!(
            "the other side rejected the connection with the alert {alert:?}. Check that it trusts \
             this server's certificate, and see its log"
        ),
        Some(E::NoCertificatesPresented) => "the other side presented no certificate".to_owned(),
        Some(E::InvalidCertificate(CertificateError::Other(description))) => {
            format!("the certificate of the other side was rejected: {description}")
        }
        Some(E::InvalidCertificate(why)) => {
            format!("the certificate of the other side was rejected: {why:?}")
        }
        _ => error.to_string(),
    };
    io::Error::new(error.kind(), format!("TLS handshake failed: {text}"))
}
