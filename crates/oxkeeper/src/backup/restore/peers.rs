//! Asks the other members whether the ensemble has lived on.

use std::time::Duration;

use oxkeeper_admin::four_letter::{self, Refusal};
use oxkeeper_admin::join_all;
use oxkeeper_api::report;
use oxkeeper_api::report::Report;
use oxkeeper_cli_common::{Failure, block_on};
use oxkeeper_client::{Access, HostPort};
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;
use tokio::net::TcpStream;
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
/// writes. An unreachable peer is passed over, since the peers of a new ensemble have no
/// address yet. If it lives, the restored member has an older epoch and receives the leader's data.
///
/// # Errors
///
/// Fails if there is no such peer, but one accepts connections and does not answer. It is paused
/// or still loading, so it may have the ensemble's data.
pub fn living(peers: &[HostPort], access: &Access) -> Result<Option<Living>, Failure> {
    let tasks = peers.iter().map(|peer| {
        let (peer, access) = (peer.clone(), access.clone());
        async move {
            match timeout(TIMEOUT, ask(&access, peer.clone())).await {
                Ok(living) => (living, None),
                Err(_) => (None, accepts_connections(&peer).await.then_some(peer)),
            }
        }
    });
    let (living, silent): (Vec<_>, Vec<_>) = block_on(join_all(tasks))?.into_iter().unzip();
    let living = living.into_iter().flatten().min_by_key(|living| !living.serves);
    match silent.into_iter().flatten().next().filter(|_| living.is_none()) {
        Some(peer) => Err(Failure::new(format!("{peer} accepts connections, but does not answer"))
            .hint("It may have newer data than the backup. Try again when it answers or is gone.")),
        None => Ok(living),
    }
}

/// Returns the voters whose election port is open. Unlike a client port, that one is in every
/// member's configuration and needs no credentials, also with Apache ZooKeeper.
pub fn running(ensemble: &EnsembleConfig) -> Result<Vec<ServerId>, Failure> {
    let voters = ensemble.servers.iter().filter(|(id, _)| ensemble.is_voter(**id));
    let ports =
        voters.flat_map(|(&id, server)| server.election_addresses().map(move |at| (id, at)));
    let tasks = ports.map(|(id, at)| async move { accepts_connections(&at).await.then_some(id) });
    let mut ids: Vec<_> = block_on(join_all(tasks))?.into_iter().flatten().collect();
    ids.dedup();
    Ok(ids)
}

async fn accepts_connections(peer: &HostPort) -> bool {
    let connect = async { TcpStream::connect(&oxkeeper_names::resolve(peer).await?[..]).await };
    matches!(timeout(TIMEOUT, connect).await, Ok(Ok(_)))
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
