//! Connections of one HTTP port: few, bounded in number and time.

use std::net::SocketAddr;
use std::time::Duration;

use axum::{Extension, Router};
use hyper_util::service::TowerToHyperService;
use oxkeeper_host::listener::{self, Limits};
use tokio::net::TcpListener;

use super::admin::Caller;
use crate::net::descriptors::FileLimit;
use crate::net::transport::{Acceptor, Refusals};

/// Maximum number of open connections. A further one closes the oldest, so that silent connections
/// cannot lock out a health check.
pub(super) const MAX_CONNECTIONS: usize = 512;
/// Idle limit of the metrics ports, which have no setting for it.
pub(super) const METRICS_IDLE_LIMIT: Duration = Duration::from_secs(30);
/// Bytes of a request's head, and of answers that wait to be sent.
const BUFFER: usize = 16 * 1024;

/// Serves `routes` for ever. A connection is closed if it takes longer than `idle_limit` to send
/// the head of its next request. Zero means no limit.
pub(super) async fn serve(
    listener: TcpListener,
    acceptor: Acceptor,
    routes: Router,
    idle_limit: Duration,
) {
    let limits = Limits {
        connections: || MAX_CONNECTIONS.min(FileLimit::current().max_unidentified()),
        idle: Some(idle_limit).filter(|limit| !limit.is_zero()),
        buffer_bytes: BUFFER,
        keep_alive: true,
    };
    let (mut refusals, mut failures) = (Refusals::new("HTTP"), Refusals::new("HTTP"));
    let open = |socket, from: SocketAddr| {
        let (acceptor, routes) = (acceptor.clone(), routes.clone());
        refusals.admits(&socket, from).then_some(async move {
            let log =
                |error| tracing::debug!("Cannot accept the HTTP connection from {from}: {error}");
            let stream = acceptor.enter(socket).await.map_err(log).ok()?;
            let caller = Caller {
                address: from.ip(),
                certificates: stream.certificates(),
                secure: !stream.is_plain(),
            };
            Some((stream, TowerToHyperService::new(routes.layer(Extension(caller)))))
        })
    };
    listener::serve(listener, limits, |error| failures.log_error(&error), open).await;
}
