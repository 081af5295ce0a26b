//! Finds the links between members that do not work, and quotes their last errors.

use oxkeeper_host::units::duration;
use oxkeeper_proto::ServerId;

use crate::ensemble::Server;
use crate::problem::thresholds::{LINK_GRACE_MS, START_GRACE_MS};
use crate::problem::{Kind, Problem};
use crate::report::{LinkError, UnreachableVoter};

const LINK_ADVICE: &str = "An election that needs this link may fail. Run `oxkeeper check` on both \
                           hosts before you restart any member";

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

/// Whether an error that `server` reports is its own finding. It is not if the other end does not
/// answer at all, or was still starting at that time.
fn counts(error: &LinkError, server: &Server, servers: &[Server]) -> bool {
    match servers.iter().find(|it| it.id.is_some() && it.id == error.server_id) {
        Some(peer) => {
            let uptime_ms = peer.evidence().map(|it| it.uptime_ms).or(peer.metrics.count("uptime"));
            let has_started = |ms| ms >= error.age_ms.saturating_add(START_GRACE_MS);
            peer.unreachable.is_none() && uptime_ms.is_none_or(has_started)
        }
        // A server that does not answer may be that one.
        None => !server.is_working() && servers.iter().all(|it| it.unreachable.is_none()),
    }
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

/// Reports the links and the attempts to join that fail. `with_ages` adds figures that change.
pub fn link_problems(servers: &[Server], with_ages: bool) -> Vec<Problem> {
    let dated = |text: String, error: &LinkError| match with_ages {
        true => format!("{text} ({} ago)", duration(error.age_ms)),
        false => text,
    };
    let mut found = Vec::new();
    for (server, evidence) in servers.iter().filter_map(|it| Some((it, it.evidence()?))) {
        let mut add = |kind, peer: Option<ServerId>, mut text: String, advice| {
            // Only the side that refuses a certificate or a password knows why.
            let other = servers.iter().find(|it| it.id.is_some() && it.id == peer);
            if let Some((id, refusal)) =
                peer.zip(other.and_then(|it| it.evidence()?.refused_peer.as_ref()))
            {
                text += &dated(format!("; server {id} has {}", refusal.of_refusal()), refusal);
            }
            // A leader that others can follow is not part of the problem.
            let is_involved = kind == Kind::BrokenLink || !other.is_some_and(Server::is_working);
            let peer = peer.filter(|_| is_involved).map(|id| format!("server {id}"));
            found.push(Problem { peer, ..Problem::of(server, kind, text).advise(advice) });
        };
        for error in evidence.link_errors.iter().filter(|it| counts(it, server, servers)) {
            add(Kind::BrokenLink, error.server_id, dated(error.of_link(), error), LINK_ADVICE);
        }
        // Release 0.5.0 reports no errors.
        for voter in unreachable(server, servers).filter(|_| evidence.link_errors.is_empty()) {
            let port = if voter.election_port_ms.is_some() { "election" } else { "quorum" };
            let text = format!("it cannot reach the {port} port of server {}", voter.server_id);
            add(Kind::BrokenLink, Some(voter.server_id), text, LINK_ADVICE);
        }
        // A transfer in progress is a further attempt, and has a finding of its own.
        let join = evidence.join_error.as_ref().filter(|_| server.reported().transfer.is_none());
        if let Some(error) = join.filter(|it| counts(it, server, servers)) {
            add(Kind::JoinFailed, error.server_id, dated(error.of_join(), error), "");
        }
    }
    found
}
