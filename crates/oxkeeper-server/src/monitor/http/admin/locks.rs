//! The command `locks`: the most urgent locks, found in short steps and with bounded memory.

use oxkeeper_state::locks::{Listing, LockScan};

use super::queries::{QueryError, Server, blocking, in_steps};
use super::show::Query;
use super::subtree_sizes::{STEP_WORK, path_parameter};

/// Answers `GET /commands/locks` and the `oxsu` query of that name. It names only paths that `dump`
/// shows too. Dropping the future ends the search.
pub(super) async fn answer(server: Server, query: Query) -> Result<Listing, QueryError> {
    let top = path_parameter(&query)?.unwrap_or("/").to_owned();
    let shared = server.port.shared.clone();
    let scan = blocking(move || LockScan::begin(&shared.state.read().tree, top)).await?;
    let steps = in_steps(&server, scan, |scan, it| scan.step(&it.state.read().tree, STEP_WORK));
    Ok(steps.await?.1)
}
