//! Serves `/metrics`, `/livez` and `/readyz`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use hyper::StatusCode;
use oxkeeper_host::listener::serve_metrics;
use tokio::net::TcpListener;

use crate::context::Context;
use crate::metrics::Metrics;

/// Binds `HOST:PORT`, or `:PORT` on all interfaces.
pub async fn listen(address: &str) -> io::Result<TcpListener> {
    if !address.starts_with(':') {
        return TcpListener::bind(address).await;
    }
    match TcpListener::bind(format!("[::]{address}")).await {
        Ok(listener) => Ok(listener),
        Err(_) => TcpListener::bind(format!("0.0.0.0{address}")).await,
    }
}

/// Answers one request on each connection.
pub async fn serve(listener: TcpListener, context: Arc<Context>) {
    serve_metrics(listener, move |_, path| answer(path, &context.metrics)).await;
}

fn answer(path: &str, metrics: &Metrics) -> (StatusCode, String) {
    match path {
        "/metrics" => (StatusCode::OK, metrics.to_string()),
        "/readyz" if !metrics.is_ready.load(Relaxed) => {
            (StatusCode::SERVICE_UNAVAILABLE, "The operator cannot use its Lease.\n".to_owned())
        }
        "/livez" | "/readyz" => (StatusCode::OK, "ok\n".to_owned()),
        _ => (StatusCode::NOT_FOUND, "The paths are /metrics, /livez and /readyz.\n".to_owned()),
    }
}
