//! Serves the metrics of the backup in the Prometheus text format.

use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_backup_store::Monitor;
use oxkeeper_cli_common::Failure;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_server::metrics::Scrape;
use oxkeeper_server::{backup_health_metrics, backup_metrics};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;

/// Maximum number of open connections. Further ones wait in the listen queue.
const MAX_CONNECTIONS: usize = 32;
/// Maximum length of a request with its headers, in bytes.
const MAX_REQUEST_BYTES: u64 = 16 << 10;
/// The limit for one request and its answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a failed accept, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Opens the port.
pub(super) fn bind(address: &HostPort) -> Result<TcpListener, Failure> {
    let sockets = oxkeeper_names::resolve_blocking(address);
    sockets.and_then(|sockets| TcpListener::bind(&sockets[..])).map_err(|error| {
        Failure::new(format!("cannot listen on {address} for metrics: {error}"))
            .hint("Give --metrics a free port and an address of this host.")
    })
}

/// The current metrics.
pub(super) fn text(monitor: &Monitor) -> String {
    let status = monitor.status();
    let metrics = [backup_metrics(&status), backup_health_metrics(&status, &monitor.problems())];
    let mut scrape = Scrape::new(&metrics.concat());
    // A server's scrape also announces families without samples.
    scrape.families.retain(|family| !family.samples.is_empty());
    scrape.text(&[])
}

/// Answers requests on a thread of its own until the process ends.
pub(super) fn serve(listener: TcpListener, monitor: Monitor) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    listener.set_nonblocking(true)?;
    let listener = {
        let _inside = runtime.enter();
        tokio::net::TcpListener::from_std(listener)?
    };
    let accept = async move {
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        while let Ok(permit) = permits.clone().acquire_owned().await {
            let Ok((stream, _)) = listener.accept().await else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let monitor = monitor.clone();
            tokio::spawn(async move {
                // A client that has gone needs no answer.
                let _ = tokio::time::timeout(TIMEOUT, answer(stream, &monitor)).await;
                drop(permit);
            });
        }
    };
    std::thread::Builder::new().name("http".to_owned()).spawn(move || runtime.block_on(accept))?;
    Ok(())
}

async fn answer(mut stream: TcpStream, monitor: &Monitor) -> io::Result<()> {
    let mut lines = BufReader::new((&mut stream).take(MAX_REQUEST_BYTES)).lines();
    let request = lines.next_line().await?.unwrap_or_default();
    while lines.next_line().await?.is_some_and(|header| !header.is_empty()) {}
    let mut words = request.split([' ', '?']);
    let (status, body) = match (words.next(), words.next()) {
        (Some("GET"), Some("/metrics")) => ("200 OK", text(monitor)),
        _ => ("404 Not Found", "Only GET /metrics is served here.\n".to_owned()),
    };
    let reply = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(reply.as_bytes()).await?;
    stream.shutdown().await
}
