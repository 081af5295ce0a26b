//! The command `locks`: the most urgent locks, found in short steps and with bounded memory.

use oxkeeper_state::locks::names::Recipe;
use oxkeeper_state::locks::{Listed, Listing, LockScan};

use super::queries::{QueryError, Server, blocking, in_steps};
use super::show::Query;
use super::subtree_sizes::{STEP_WORK, path_parameter};

/// Answers `GET /commands/locks` and the `oxsu` query of that name. Dropping the future ends the
/// search.
pub(super) async fn answer(server: Server, query: Query) -> Result<Listing, QueryError> {
    let top = path_parameter(&query)?.unwrap_or("/").to_owned();
    let shared = server.port.shared.clone();
    let scan = blocking(move || LockScan::begin(&shared.state.read().tree, top)).await?;
    let steps = in_steps(&server, scan, |scan, server| {
        let state = server.port.shared.state.read();
        let mut visibility = server.visibility(&state);
        // Except for a role, an entry is derived from the names of the znode's children.
        scan.step(&state.tree, STEP_WORK, |Listed { path, summary }| match summary.recipe {
            Recipe::Role => visibility.shows(path),
            _ => visibility.shows_children(path),
        })
    });
    Ok(steps.await?.1)
}
