//! Connections of one HTTP port: few, bounded in number and time.

use std::net::SocketAddr;
use std::time::Duration;

use axum::{Extension, Router};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;

use super::admin::Caller;
use crate::net::transport::{self, Acceptor, PendingHandshakes};

/// Connections at once. One more, and the oldest is closed: silent connections must not keep a health
/// check out.
pub(super) const MAX_CONNECTIONS: usize = 512;
/// Idle limit of the metrics ports, which have no setting for it.
pub(super) const METRICS_IDLE_LIMIT: Duration = Duration::from_secs(30);
/// Bytes of a request's head, and of answers that wait to be sent.
const BUFFER: usize = 16 * 1024;

/// Serves `routes` for ever. A connection is closed if it takes longer than `idle_limit` to send the
/// head of its next request. Zero means no limit.
pub(super) async fn serve(
    listener: TcpListener,
    acceptor: Acceptor,
    routes: Router,
    idle_limit: Duration,
) {
    let mut open = PendingHandshakes::new(MAX_CONNECTIONS);
    let mut next = 0;
    let admit = |socket, from: SocketAddr| {
        let (acceptor, routes) = (acceptor.clone(), routes.clone());
        let connection = async move {
            let stream = match acceptor.enter(socket).await {
                Ok(stream) => stream,
                Err(error) => {
                    return tracing::debug!(
                        "Cannot accept the HTTP connection from {from}: {error}"
                    );
                }
            };
            let caller = Caller {
                address: from.ip(),
                certificates: stream.certificates(),
                secure: !stream.is_plain(),
            };
            let routes = routes.layer(Extension(caller));
            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(Some(idle_limit).filter(|limit| !limit.is_zero()))
                .max_buf_size(BUFFER)
                .serve_connection(TokioIo::new(stream), TowerToHyperService::new(routes));
            if let Err(error) = connection.await {
                tracing::debug!("The HTTP connection from {from} failed: {error}");
            }
        };
        open.enter(next, tokio::spawn(connection).abort_handle());
        next += 1;
    };
    transport::accept(listener, "HTTP", admit).await;
}
