//! Asks the other members whether the ensemble has lived on, for `--bootstrap`.

use std::time::Duration;

use oxkeeper_admin::four_letter::{self, Refusal};
use oxkeeper_admin::join_all;
use oxkeeper_cli::{Failure, block_on};
use oxkeeper_client::{Access, HostPort};
use oxkeeper_config::report::{self, Report};
use tokio::time::timeout;

/// The time that a peer has to answer, including the lookup of its name.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A peer whose history must not be replaced by the backup.
#[derive(Debug)]
pub struct Living {
    /// Its address.
    pub peer: HostPort,
    /// Whether it serves. Otherwise it has no quorum now, but has been part of one.
    pub serves: bool,
}

/// Returns a peer that serves, or else one that has an ensemble id.
///
/// A restored member would count as having data, and could elect a peer that lacks committed
/// writes. A peer that does not answer is passed over, since the peers of a new ensemble have no
/// address yet. If it lives, the restored member has an older epoch and receives the leader's data.
pub fn living(peers: &[HostPort], access: &Access) -> Result<Option<Living>, Failure> {
    let tasks = peers.iter().map(|peer| {
        let (peer, access) = (peer.clone(), access.clone());
        async move { timeout(TIMEOUT, ask(&access, peer)).await.ok().flatten() }
    });
    let answers = block_on(join_all(tasks))?;
    Ok(answers.into_iter().flatten().min_by_key(|living| !living.serves))
}

async fn ask(access: &Access, peer: HostPort) -> Option<Living> {
    let srvr = four_letter::ask_any(access, &peer, "srvr").await.ok()?;
    if four_letter::mode(&srvr).is_some() {
        return Some(Living { peer, serves: true });
    }
    Refusal::of(&srvr)?;
    let report = Report::read(&four_letter::ask_any(access, &peer, report::COMMAND).await.ok()?)?;
    report.ensemble_id.map(|_| Living { peer, serves: report.in_quorum })
}
