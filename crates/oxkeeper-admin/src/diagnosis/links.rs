//! Finds the links between members that do not work, and quotes their last errors.

use oxkeeper_api::report::LinkError;
use oxkeeper_host::units::duration;
use oxkeeper_proto::ServerId;

use crate::ensemble::Server;
use crate::problem::{Kind, Problem};
use crate::thresholds::START_GRACE_MS;

const LINK_ADVICE: &str = "An election that needs this link may fail. Run `oxkeeper check` on both \
                           hosts before you restart any member";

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

/// Returns the errors of the links of `server` that are findings.
fn failing<'a>(server: &'a Server, servers: &'a [Server]) -> impl Iterator<Item = &'a LinkError> {
    let errors = server.evidence().into_iter().flat_map(|it| &it.link_errors);
    errors.filter(|it| counts(it, server, servers))
}

/// Returns each broken link, as the ids of the member that reports it and of its peer.
pub fn broken_links(servers: &[Server]) -> Vec<[ServerId; 2]> {
    let ends = |server| failing(server, servers).filter_map(|it| Some([server.id?, it.server_id?]));
    servers.iter().flat_map(ends).collect()
}

/// Reports the links and the attempts to join that fail. `with_ages` adds figures that change.
pub fn link_problems(servers: &[Server], with_ages: bool) -> Vec<Problem> {
    let dated = |text: String, error: &LinkError| match with_ages {
        true => format!("{text} ({} ago)", duration(error.age_ms)),
        false => text,
    };
    let mut found = Vec::new();
    for (server, evidence) in servers.iter().filter_map(|it| Some((it, it.evidence()?))) {
        let mut add = |kind, error: &LinkError, text, advice| {
            let (peer, mut text) = (error.server_id, dated(text, error));
            // Only the side that refuses a certificate or a password knows why.
            let other = servers.iter().find(|it| it.id.is_some() && it.id == peer);
            let refusals = other.and_then(Server::evidence).map(|it| &it.refused_members);
            let is_same_link = |it: &&LinkError| it.server_id == server.id && it.port == error.port;
            if let Some((id, refusal)) =
                peer.zip(refusals.and_then(|it| it.iter().find(is_same_link)))
            {
                text += &dated(format!("; server {id} has {}", refusal.of_refusal()), refusal);
            }
            // A leader that others can follow is not part of the problem.
            let is_involved = kind == Kind::BrokenLink || !other.is_some_and(Server::is_working);
            let peer = peer.filter(|_| is_involved).map(|id| format!("server {id}"));
            found.push(Problem { peer, ..Problem::of(server, kind, text).advise(advice) });
        };
        for error in failing(server, servers) {
            add(Kind::BrokenLink, error, error.of_link(), LINK_ADVICE);
        }
        // A transfer in progress is a further attempt, and has a finding of its own.
        let join = evidence.join_error.as_ref().filter(|_| server.reported().transfer.is_none());
        if let Some(error) = join.filter(|it| counts(it, server, servers)) {
            add(Kind::JoinFailed, error, error.of_join(), "");
        }
    }
    found
}
