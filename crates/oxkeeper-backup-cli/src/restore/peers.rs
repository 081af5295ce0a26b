//! Asks the other members whether the ensemble is alive, for `--bootstrap`.

use std::time::Duration;

use oxkeeper_admin::{four_letter, join_all};
use oxkeeper_cli::{Failure, block_on};
use oxkeeper_client::{Access, HostPort};
use tokio::time::timeout;

/// The time that a peer has to answer, including the lookup of its name.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns a peer that reports a mode in its answer to `srvr`.
///
/// Any other peer counts as not serving, since the peers of a new ensemble have no address yet. If
/// that is wrong, the restored member has an older epoch and receives the leader's data.
pub fn first_serving(peers: &[HostPort], access: &Access) -> Result<Option<HostPort>, Failure> {
    if peers.is_empty() {
        return Ok(None);
    }
    let ask = |peer: &HostPort| {
        let (peer, access) = (peer.clone(), access.clone());
        async move {
            let answer = timeout(TIMEOUT, four_letter::ask_any(&access, &peer, "srvr")).await;
            four_letter::mode(&answer.ok()?.ok()?).map(|_| peer)
        }
    };
    let answers = block_on(async { join_all(peers.iter().map(ask)).await })?;
    Ok(answers.into_iter().flatten().next())
}
