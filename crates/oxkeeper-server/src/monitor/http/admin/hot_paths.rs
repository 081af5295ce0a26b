//! The command `hot_paths`: the paths with the most requests.

use std::sync::LazyLock;
use std::time::Duration;

use axum::http::StatusCode;
use oxkeeper_api::queries::answers;
use oxkeeper_api::queries::answers::HotPaths;
use oxkeeper_replica::hot_paths::{COLLECT_INTERVAL_MS, HotClient, HotPath, MAX_SAMPLINGS, Report};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};

use super::queries::{QueryError, Server, number};
use super::show::Query;

/// Monotonic ms, from an origin that all callers share.
fn now_ms() -> u64 {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    ORIGIN.elapsed().as_millis() as u64
}

/// Answers `GET /commands/hot_paths` and the `oxsu` query of that name. The caller is authorized.
/// Dropping the future ends the sampling.
pub(super) async fn answer(server: Server, query: Query) -> Result<HotPaths, QueryError> {
    let seconds = number(&query, "seconds", 1..=60, 10)?;
    let limit = number(&query, "limit", 0..=1_000_000, 100)?;
    let unavailable = |text: &str| QueryError::new(StatusCode::SERVICE_UNAVAILABLE, text);
    let interrupted = |_| unavailable("The sampling was interrupted");

    // Each of these calls may add thousands of samples to the tables, so none runs on the runtime.
    let sampler = server.port.shared.hot_paths.clone();
    let begun = spawn_blocking(move || sampler.begin(now_ms())).await.map_err(interrupted)?;
    let mut sampling = begun.ok_or_else(|| {
        unavailable(&format!("{MAX_SAMPLINGS} other callers are sampling. Try again later"))
    })?;
    let end = Instant::now() + Duration::from_secs(seconds);
    while Instant::now() < end {
        sleep_until(end.min(Instant::now() + Duration::from_millis(COLLECT_INTERVAL_MS))).await;
        let collect = move || {
            sampling.collect(now_ms());
            sampling
        };
        sampling = spawn_blocking(collect).await.map_err(interrupted)?;
    }
    let finish = move || {
        let Report { requests, paths } = sampling.finish(limit);
        HotPaths { seconds, requests, paths: paths.iter().map(show_path).collect() }
    };
    spawn_blocking(finish).await.map_err(interrupted)
}

fn show_path(path: &HotPath) -> answers::HotPath {
    let show_client = |client: &HotClient| answers::HotClient {
        session: format!("{:#x}", client.session),
        address: Some(client.address.to_string()),
        requests: client.requests,
    };
    answers::HotPath {
        path: path.path.clone(),
        requests: path.requests,
        overcount: Some(path.overcount),
        reads: Some(path.reads),
        writes: Some(path.writes),
        read_bytes: Some(path.read_bytes),
        written_bytes: Some(path.written_bytes),
        clients: path.clients.iter().map(show_client).collect(),
    }
}
