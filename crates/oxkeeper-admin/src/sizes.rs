//! Asks a server for the sizes of a subtree. The server ignores ACLs, so this needs the super user.
//! [`oxkeeper_live_tree::survey::sizes`] gives the same result with an ordinary session.

use std::cmp::Reverse;
use std::time::Duration;

use oxkeeper_api::queries::{SUBTREE_SIZES, answers};
pub use oxkeeper_live_tree::survey::{ChildSize, Sizes};
use serde::Serialize;

use crate::ensemble::{Inspector, QueryError, Server, Unreachable, followers_first};
use crate::missing_answers::MissingAnswers;

/// How long a server may take to measure a subtree.
const MAX_DURATION: Duration = Duration::from_secs(60);

/// The reasons why no server measured a subtree.
#[derive(Clone, Debug, Serialize)]
pub struct Unavailable {
    /// Whether a server rejected the request itself, for example because the znode does not exist.
    pub is_rejected: bool,
    /// One sentence for each group of servers.
    pub problems: Vec<String>,
}

/// Returns the size of the subtree `path`, with its `limit` largest children by znodes and by
/// bytes. One server is asked at a time, and the leader last.
///
/// # Errors
///
/// Fails if no server answers, or if one rejects the path.
pub async fn ask(
    inspector: &Inspector,
    servers: &[Server],
    path: &str,
    limit: usize,
) -> Result<Sizes, Unavailable> {
    let command = SUBTREE_SIZES.request().with("path", path).with("limit", limit);
    let command = command.lasting(MAX_DURATION);
    let (mut failures, mut is_rejected) = (Vec::new(), false);
    for server in followers_first(servers) {
        let reason = match inspector.ask_own(server, &command).await {
            Ok(measured) => return Ok(sizes_of(measured, server)),
            Err(reason) => reason,
        };
        is_rejected = matches!(reason, QueryError::BadParameter(_));
        // A subtree that is too large for one server would keep the next one as busy.
        let is_too_large = server.unreachable.is_none()
            && matches!(reason, QueryError::Unreachable(Unreachable::Timeout(_)));
        failures.push((server, reason));
        if is_rejected || is_too_large {
            break;
        }
    }
    failures.sort_by_key(|(server, _)| server.id);
    let mut problems = MissingAnswers::default();
    for (server, reason) in failures {
        problems.add("the subtree sizes", server, reason);
    }
    Err(Unavailable { is_rejected, problems: problems.sentences() })
}

fn sizes_of(measured: answers::SubtreeSizes, server: &Server) -> Sizes {
    let answers::SubtreeSizes { path, zxid, znodes, bytes, children, largest } = measured;
    let size = |answers::ChildSize { name, znodes, bytes }| ChildSize {
        name,
        znodes,
        bytes,
        is_complete: true,
    };
    let mut largest: Vec<_> = largest.into_iter().map(size).collect();
    largest.sort_by_key(|child| Reverse((child.bytes, child.znodes)));
    let (is_complete, server) = (true, Some(server.name()));
    let (coverage, problems) = (None, Vec::new());
    Sizes { path, znodes, bytes, children, largest, is_complete, server, zxid, coverage, problems }
}
