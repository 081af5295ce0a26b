//! Serves the metrics of the backup in the Prometheus text format.

use std::io;
use std::net::TcpListener;

use oxkeeper_backup_store::Monitor;
use oxkeeper_cli_common::Failure;
use oxkeeper_host::http::StatusCode;
use oxkeeper_host::listener::serve_metrics;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_server::metrics::Scrape;
use oxkeeper_server::{backup_health_metrics, backup_metrics};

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
    let accept = serve_metrics(listener, move |method, path| match (method, path) {
        ("GET", "/metrics") => (StatusCode::OK, text(&monitor)),
        _ => (StatusCode::NOT_FOUND, "Only GET /metrics is served here.\n".to_owned()),
    });
    std::thread::Builder::new().name("http".to_owned()).spawn(move || runtime.block_on(accept))?;
    Ok(())
}
