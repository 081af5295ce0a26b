//! The command `subtree_sizes`: the largest children of a znode.

use axum::http::StatusCode;
use oxkeeper_api::queries::answers;
use oxkeeper_api::queries::answers::ChildSize;
use oxkeeper_state::path;
use oxkeeper_state::tree::{ScanStep, Size, SizeScan, SubtreeSizes};

use super::queries::{QueryError, Server, blocking, in_steps, number};
use super::show::Query;

/// The work of one step under the state's lock. A znode takes two to four units.
pub(super) const STEP_WORK: usize = 8192;
/// Maximum number of children by each measure. A larger `limit` is lowered to this.
const MAX_LISTED: usize = 10_000;

/// Answers `GET /commands/subtree_sizes` and the `oxsu` query of that name. The caller is
/// authorized. Dropping the future ends the count.
pub(super) async fn answer(
    server: Server,
    query: Query,
) -> Result<answers::SubtreeSizes, QueryError> {
    let path = path_parameter(&query)?.unwrap_or("/").to_owned();
    let limit = number(&query, "limit", 0..=1_000_000, 50)?.min(MAX_LISTED);
    let unavailable = |text: &str| QueryError::new(StatusCode::SERVICE_UNAVAILABLE, text);

    let (shared, top) = (server.port.shared.clone(), path.clone());
    let begin = move || SizeScan::begin(&shared.state.read(), &top, limit);
    let scan = blocking(begin).await?.ok_or_else(|| {
        QueryError::new(StatusCode::NOT_FOUND, format!("The znode {path} does not exist"))
    })?;
    let steps = in_steps(&server, scan, |scan, server| {
        let state = server.port.shared.state.read();
        Some(scan.step(&state, STEP_WORK)).filter(|it| *it != ScanStep::Continues)
    });
    let (scan, progress) = steps.await?;
    if progress == ScanStep::Lost {
        return Err(unavailable(
            "The server replaced its tree during the count, for example with a snapshot from a \
             new leader. Run the command again",
        ));
    }
    blocking(move || show(path, scan.finish())).await
}

fn show(path: String, sizes: SubtreeSizes) -> answers::SubtreeSizes {
    let child = |(name, Size { znodes, bytes })| ChildSize { name, znodes, bytes };
    answers::SubtreeSizes {
        path,
        zxid: Some(format!("{:#x}", sizes.zxid.0)),
        znodes: sizes.total.znodes,
        bytes: sizes.total.bytes,
        children: sizes.children.into(),
        largest: sizes.largest.into_iter().map(child).collect(),
    }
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
