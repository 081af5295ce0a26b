//! The command `subtree_sizes`: the largest children of a znode.

use std::time::Duration;

use axum::http::StatusCode;
use oxkeeper_state::path;
use oxkeeper_state::tree::{ScanStep, Size, SizeScan, SubtreeSizes};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::queries::{QueryError, Server, number};
use super::show::Query;

/// The work of one step under the state's lock. A znode takes two to four units.
pub(super) const STEP_WORK: usize = 8192;
/// The pause after a step, in which a waiting writer can wake up and take the lock.
pub(super) const PAUSE: Duration = Duration::from_micros(50);
/// Maximum number of children by each measure. A larger `limit` is lowered to this.
const MAX_LISTED: usize = 10_000;

/// Answers `GET /commands/subtree_sizes` and the `oxsu` query of that name. The caller is
/// authorized. Dropping the future ends the count.
pub(super) async fn answer(server: Server, query: Query) -> Result<Value, QueryError> {
    let path = path_parameter(&query)?.unwrap_or("/").to_owned();
    let limit = number(&query, "limit", 0..=1_000_000, 50)?.min(MAX_LISTED);
    let unavailable = |text: &str| QueryError::new(StatusCode::SERVICE_UNAVAILABLE, text);
    let interrupted = |_| unavailable("The count was interrupted");

    let (shared, top) = (server.port.shared.clone(), path.clone());
    let begin = move || SizeScan::begin(&shared.state.read(), &top, limit);
    let mut scan = spawn_blocking(begin).await.map_err(interrupted)?.ok_or_else(|| {
        QueryError::new(StatusCode::NOT_FOUND, format!("The znode {path} does not exist"))
    })?;
    let mut progress = ScanStep::Continues;
    while progress == ScanStep::Continues {
        let shared = server.port.shared.clone();
        let step = move || {
            let progress = scan.step(&shared.state.read(), STEP_WORK);
            std::thread::sleep(PAUSE);
            (scan, progress)
        };
        (scan, progress) = spawn_blocking(step).await.map_err(interrupted)?;
    }
    if progress == ScanStep::Lost {
        return Err(unavailable(
            "The server replaced its tree during the count, for example with a snapshot from a \
             new leader. Run the command again",
        ));
    }
    spawn_blocking(move || show(&path, scan.finish())).await.map_err(interrupted)
}

fn show(path: &str, SubtreeSizes { zxid, total, children, largest }: SubtreeSizes) -> Value {
    let show_child = |(name, Size { znodes, bytes }): (String, Size)| json!({ "name": name, "znodes": znodes, "bytes": bytes });
    json!({
        "path": path,
        "zxid": format!("{:#x}", zxid.0),
        "znodes": total.znodes,
        "bytes": total.bytes,
        "children": children,
        "largest": largest.into_iter().map(show_child).collect::<Vec<_>>(),
    })
}

/// Returns the parameter `path`, which must be a valid znode path if it is present.
pub(super) fn path_parameter(query: &Query) -> Result<Option<&str>, QueryError> {
    match query.get("path") {
        Some(text) if !path::is_valid(text) => Err(QueryError::new(
            StatusCode::BAD_REQUEST,
            "The parameter `path` must be a znode path that begins with a slash and does not end \
             with one, such as /app/locks",
        )),
        text => Ok(text.map(String::as_str)),
    }
}
