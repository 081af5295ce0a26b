//! Serves `/metrics`, `/livez` and `/readyz`.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use crate::context::Context;
use crate::metrics::Metrics;

/// Beyond this number of connections the oldest is closed, so that idle ones cannot block probes.
const MAX_CONNECTIONS: usize = 64;
/// The time after which a connection is closed.
const CONNECTION_LIMIT: Duration = Duration::from_secs(10);
/// The largest request, in bytes.
const MAX_REQUEST: usize = 16 << 10;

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
    let mut open = VecDeque::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        let context = context.clone();
        let service = service_fn(move |request| {
            std::future::ready(Ok::<_, Infallible>(answer(request.uri().path(), &context.metrics)))
        });
        let connection = (http1::Builder::new().keep_alive(false).max_buf_size(MAX_REQUEST))
            .serve_connection(TokioIo::new(stream), service);
        open.push_back(tokio::spawn(timeout(CONNECTION_LIMIT, connection)));
        open.retain(|task| !task.is_finished());
        open.drain(..open.len().saturating_sub(MAX_CONNECTIONS)).for_each(|task| task.abort());
    }
}

fn answer(path: &str, metrics: &Metrics) -> Response<String> {
    let (status, body) = match path {
        "/metrics" => (StatusCode::OK, metrics.to_string()),
        "/readyz" if !metrics.is_ready.load(Relaxed) => {
            (StatusCode::SERVICE_UNAVAILABLE, "The operator cannot use its Lease.\n".to_owned())
        }
        "/livez" | "/readyz" => (StatusCode::OK, "ok\n".to_owned()),
        _ => (StatusCode::NOT_FOUND, "The paths are /metrics, /livez and /readyz.\n".to_owned()),
    };
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let format = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, format);
    response
}
