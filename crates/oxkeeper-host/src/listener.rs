//! The accept loop of every HTTP port, bounded in connections, idle time and buffers.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::error::Error;
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet, yield_now};
use tokio::time::sleep;

/// The pause after a failed accept, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The number of accepts after which the open connections get a turn.
const ACCEPTS_PER_TURN: u64 = 16;

/// The limits of one port.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Returns the current maximum number of connections. Above it the oldest is closed, so that
    /// idle connections cannot keep a health check out.
    pub connections: fn() -> usize,
    /// How long a connection may take to send the head of its next request.
    pub idle: Option<Duration>,
    /// Maximum size of a request's head, and of unsent output. It must be at least 8 KiB.
    pub buffer_bytes: usize,
    /// Whether a connection may send several requests. Closing it then cancels the current one.
    pub keep_alive: bool,
}

/// Serves HTTP/1.1 until the future is dropped, which also closes the connections.
///
/// `open` refuses a connection with `None`, or returns a future for the connection's own task. That
/// future makes the TLS handshake, if any, within a time limit of its own, and gives the stream and
/// the service that answers on it. `accept_failed` may log an error, after which the loop goes on.
pub async fn serve<F, T, S, B>(
    listener: TcpListener,
    limits: Limits,
    mut accept_failed: impl FnMut(io::Error),
    mut open: impl FnMut(TcpStream, SocketAddr) -> Option<F>,
) where
    F: Future<Output = Option<(T, S)>> + Send + 'static,
    T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible> + Send + 'static,
    S::Future: Send,
    B: Body<Data: Send, Error: Error + Send + Sync> + Send + 'static,
{
    let mut tasks = JoinSet::new();
    let mut oldest_first: VecDeque<AbortHandle> = VecDeque::new();
    for accepts in 1..=u64::MAX {
        if accepts.is_multiple_of(ACCEPTS_PER_TURN) {
            yield_now().await;
        }
        let (socket, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                accept_failed(error);
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        // A socket that refuses the option is about to fail anyway.
        let _ = socket.set_nodelay(true);
        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
        let Some(opening) = open(socket, from) else { continue };
        while tasks.try_join_next().is_some() {}
        oldest_first.retain(|task| !task.is_finished());
        let excess = oldest_first.len().saturating_sub((limits.connections)().saturating_sub(1));
        oldest_first.drain(..excess).for_each(|task| task.abort());
        oldest_first.push_back(tasks.spawn(async move {
            let Some((stream, service)) = opening.await else { return };
            // An error here is the client's, such as a connection that was closed early.
            let _ = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(limits.idle)
                .max_buf_size(limits.buffer_bytes)
                .keep_alive(limits.keep_alive)
                .half_close(!limits.keep_alive)
                .serve_connection(TokioIo::new(stream), service)
                .await;
        }));
    }
}

/// Serves metrics and health checks in plaintext, with one request on each connection. `answer`
/// gets the method and the path, and returns text in the format of Prometheus.
pub async fn serve_metrics(
    listener: TcpListener,
    answer: impl Fn(&str, &str) -> (StatusCode, String) + Clone + Send + 'static,
) {
    let idle = Some(Duration::from_secs(10));
    let limits = Limits { connections: || 64, idle, buffer_bytes: 16 << 10, keep_alive: false };
    let service = service_fn(move |request: Request<Incoming>| {
        let (status, body) = answer(request.method().as_str(), request.uri().path());
        let mut response = Response::new(body);
        *response.status_mut() = status;
        let format = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
        response.headers_mut().insert(CONTENT_TYPE, format);
        ready(Ok(response))
    });
    let open = move |socket, _| Some(ready(Some((socket, service.clone()))));
    serve(listener, limits, drop, open).await;
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn idle_connections_are_closed_to_admit_a_scrape() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve_metrics(listener, |_, path| (StatusCode::OK, path.to_owned())));
        let mut idle = Vec::new();
        for _ in 0..100 {
            idle.push(TcpStream::connect(address).await.unwrap());
        }
        let scrape = async {
            let (mut stream, mut text) = (TcpStream::connect(address).await?, String::new());
            stream.write_all(b"GET /metrics?a HTTP/1.1\r\n\r\n").await?;
            stream.shutdown().await?;
            stream.read_to_string(&mut text).await?;
            assert!(text.ends_with("\r\n\r\n/metrics"), "{text}");
            idle[0].read(&mut [0]).await
        };
        // This is shorter than the idle limit, which would close the connections too.
        assert_eq!(timeout(Duration::from_secs(9), scrape).await.unwrap().unwrap(), 0);
    }
}
