//! The command `subtree_sizes`: the largest children of a znode.

use axum::http::StatusCode;

use super::queries::{QueryError, Server};
use super::show::{Fields, Query};

/// Answers `GET /commands/subtree_sizes` and the `oxsu` query of that name. The caller is authorized.
/// The result may be any type that serializes as a JSON object.
pub(super) async fn answer(_: Server, _: Query) -> Result<Fields, QueryError> {
    Err(QueryError::new(StatusCode::NOT_IMPLEMENTED, "This server does not support subtree_sizes"))
}
