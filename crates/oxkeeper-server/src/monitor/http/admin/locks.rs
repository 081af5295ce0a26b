//! The command `locks`: the most urgent locks, found in short steps and with bounded memory.

use axum::http::StatusCode;
use oxkeeper_state::locks::{Listing, LockScan};
use tokio::task::spawn_blocking;

use super::queries::{QueryError, Server};
use super::show::Query;
use super::subtree_sizes::{PAUSE, STEP_WORK, path_parameter};

/// Answers `GET /commands/locks` and the `oxsu` query of that name. It names only paths that `dump`
/// shows too. Dropping the future ends the search.
pub(super) async fn answer(server: Server, query: Query) -> Result<Listing, QueryError> {
    let top = path_parameter(&query)?.unwrap_or("/").to_owned();
    let interrupted =
        |_| QueryError::new(StatusCode::SERVICE_UNAVAILABLE, "The search was interrupted");
    let shared = server.port.shared.clone();
    let begin = move || LockScan::begin(&shared.state.read().tree, top);
    let mut scan = spawn_blocking(begin).await.map_err(interrupted)?;
    loop {
        let shared = server.port.shared.clone();
        let step = move || {
            let listing = scan.step(&shared.state.read().tree, STEP_WORK);
            std::thread::sleep(PAUSE);
            (scan, listing)
        };
        match spawn_blocking(step).await.map_err(interrupted)? {
            (_, Some(listing)) => return Ok(listing),
            (unfinished, None) => scan = unfinished,
        }
    }
}
