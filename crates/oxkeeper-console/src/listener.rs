//! Accepts HTTP and HTTPS connections, bounded in number and in idle time.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use oxkeeper_security::tls::{Reload, Scope, ServerTls, TlsError, TlsSettings};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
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
    let accept = async {
        let mut tasks = JoinSet::new();
        let mut open: VecDeque<AbortHandle> = VecDeque::new();
        loop {
            let Ok((socket, from)) = listener.accept().await else {
                // The process may be out of file descriptors for a moment.
                sleep(Duration::from_millis(100)).await;
                continue;
            };
            while tasks.try_join_next().is_some() {}
            open.retain(|task| !task.is_finished());
            if open.len() >= MAX_CONNECTIONS {
                open.pop_front().inspect(AbortHandle::abort);
            }
            open.push_back(tasks.spawn(connection(
                app.clone(),
                socket,
                from.ip().to_canonical(),
                tls.clone(),
            )));
        }
    };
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

async fn connection(app: Arc<App>, socket: TcpStream, from: IpAddr, tls: Option<Arc<ServerTls>>) {
    let _ = socket.set_nodelay(true);
    let Some(tls) = tls else { return requests(app, socket, from).await };
    if let Ok(Ok(stream)) =
        timeout(IDLE_LIMIT, TlsAcceptor::from(tls.config()).accept(socket)).await
    {
        requests(app, stream, from).await;
    }
}

/// Answers the requests of one connection. If the browser closes it, the page that is being built
/// is dropped, which cancels a search or a walk.
async fn requests(app: Arc<App>, stream: impl AsyncRead + AsyncWrite + Unpin, from: IpAddr) {
    let service = service_fn(|request| {
        let app = app.clone();
        async move { Ok::<_, Infallible>(gate::answer(app, from, request).await) }
    });
    // An error here is the browser's, such as a connection that was closed early.
    let _ = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_LIMIT)
        .max_buf_size(MAX_HEAD_BYTES)
        .serve_connection(TokioIo::new(stream), service)
        .await;
}
