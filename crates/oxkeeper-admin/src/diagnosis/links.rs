//! Finds the links between voters that the next election would need, and that do not work.

use oxkeeper_proto::ServerId;

use crate::ensemble::Server;
use crate::problem::thresholds::LINK_GRACE_MS;
use crate::problem::{Kind, Problem};
use crate::report::UnreachableVoter;

/// Returns the voters that `server` cannot reach, except those that have a finding of their own
/// because they do not answer, and those that it has missed only while they restarted.
fn unreachable<'a>(
    server: &'a Server,
    servers: &'a [Server],
) -> impl Iterator<Item = &'a UnreachableVoter> {
    server.evidence().into_iter().flat_map(|it| &it.unreachable_voters).filter(|voter| {
        let peer = servers.iter().find(|it| it.id == Some(voter.server_id));
        let Some(peer) = peer.filter(|peer| peer.unreachable.is_none()) else { return false };
        let uptime_ms = peer.evidence().map(|it| it.uptime_ms).or(peer.metrics.count("uptime"));
        let failed_ms = voter.election_port_ms.max(voter.quorum_port_ms).unwrap_or(0);
        match uptime_ms {
            Some(ms) => ms >= failed_ms.min(LINK_GRACE_MS),
            None => peer.is_working() || !peer.is_known(),
        }
    })
}

/// Returns each broken link, as the ids of the voter that reports it and of its peer.
pub fn broken_links(servers: &[Server]) -> Vec<[ServerId; 2]> {
    let mut links = Vec::new();
    for server in servers {
        links
            .extend(unreachable(server, servers).filter_map(|it| Some([server.id?, it.server_id])));
    }
    links
}

pub(super) fn problems(servers: &[Server]) -> Vec<Problem> {
    let mut found = Vec::new();
    for server in servers {
        for voter in unreachable(server, servers) {
            let ports = match (voter.election_port_ms, voter.quorum_port_ms) {
                (Some(_), Some(_)) => "election and quorum ports",
                (Some(_), None) => "election port",
                (None, _) => "quorum port",
            };
            let text = format!(
                "it cannot reach the {ports} of server {}, so an election that needs both may fail",
                voter.server_id
            );
            let advice = "Run `oxkeeper check` on both hosts before you restart any member";
            found.push(Problem::of(server, Kind::BrokenLink, text).advise(advice));
        }
    }
    found
}
