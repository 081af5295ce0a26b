//! Accepts HTTP and HTTPS connections, bounded in number and in idle time.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::service::service_fn;
use oxkeeper_host::listener::{self, Limits};
use oxkeeper_security::tls::{Reload, Scope, ServerTls, TlsError, TlsSettings};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::options::{Error, Tls, invalid};
use crate::{App, gate};

/// Maximum number of connections. Above it the oldest is closed, so silent ones keep nobody out.
const MAX_CONNECTIONS: usize = 512;
/// How long a connection may take for its TLS handshake, or to send the head of its next request.
const IDLE_LIMIT: Duration = Duration::from_secs(30);
/// Maximum size of the head of a request, in bytes.
const MAX_HEAD_BYTES: usize = 128 << 10;
/// How often the certificate's files are compared with those in use.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

/// Loads the console's certificate.
pub fn load_tls(files: &Tls) -> Result<Arc<ServerTls>, Error> {
    let load = || -> Result<ServerTls, TlsError> {
        let mut settings = TlsSettings::read(Scope::Client, |key| match key {
            "ssl.keyStore.location" => Some(files.certificate.display().to_string()),
            "ssl.keyStore.type" => Some("PEM".to_owned()),
            "ssl.clientAuth" => Some("none".to_owned()),
            _ => None,
        })?;
        if let Some(store) = &mut settings.key_store {
            store.key = "--tls-cert".to_owned();
            store.private_key.clone_from(&files.key);
        }
        ServerTls::load(&settings)
    };
    let hint = "--tls-cert and --tls-key take PEM files, and the key must not be encrypted.";
    load().map(Arc::new).map_err(|error| invalid(error.to_string(), hint))
}

/// Serves browsers until the future is dropped, which also closes their connections.
pub async fn serve(app: &Arc<App>, listener: TcpListener, tls: Option<Arc<ServerTls>>) {
    let limits = Limits {
        connections: || MAX_CONNECTIONS,
        idle: Some(IDLE_LIMIT),
        buffer_bytes: MAX_HEAD_BYTES,
        keep_alive: true,
    };
    let open = |socket, from: SocketAddr| {
        let (app, tls) = (app.clone(), tls.clone());
        // If the browser closes the connection, the page that is being built is dropped, which
        // cancels a search or a walk.
        let service = service_fn(move |request| {
            let app = app.clone();
            async move { Ok::<_, Infallible>(gate::answer(app, from.ip(), request).await) }
        });
        Some(async move { Some((handshake(socket, tls).await?, service)) })
    };
    let accept = listener::serve(listener, limits, drop, open);
    tokio::join!(accept, follow_renewals(app, tls.as_deref()));
}

async fn follow_renewals(app: &App, tls: Option<&ServerTls>) {
    let Some(tls) = tls else { return };
    let mut last_error = None;
    loop {
        sleep(RELOAD_INTERVAL).await;
        let result = tls.reload().map_err(|error| error.to_string());
        match &result {
            Ok(Reload::Changed) => app.log("Loaded the renewed certificate."),
            Err(error) if last_error.as_ref() != Some(error) => {
                app.log(&format!("Keeping the old certificate: {error}"));
            }
            _ => {}
        }
        last_error = result.err();
    }
}

/// A connection with or without TLS.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for T {}

async fn handshake(socket: TcpStream, tls: Option<Arc<ServerTls>>) -> Option<impl Stream> {
    let Some(tls) = tls else { return Some(Box::new(socket) as Box<dyn Stream>) };
    let stream = timeout(IDLE_LIMIT, TlsAcceptor::from(tls.config()).accept(socket)).await;
    Some(Box::new(stream.ok()?.ok()?))
}
