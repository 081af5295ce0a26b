//! Decides whether the console calls an ensemble serving.

use oxkeeper_admin::ensemble::{Ensemble, Unreachable};
use oxkeeper_admin::health::Availability;
use oxkeeper_admin::status::Overview;

/// Returns the result of `oxkeeper status`, with one stricter rule.
///
/// `status` believes one member that reports a quorum, even if all others time out. A member keeps
/// reporting that for several seconds after its peers have frozen, and a live page would show those
/// seconds of an outage as healthy.
pub fn overview(ensemble: &Ensemble) -> Overview {
    let mut overview = Overview::of(ensemble);
    let may_vote = |id| {
        let server = ensemble.servers.iter().find(|server| server.id == Some(id));
        let why = server.and_then(|server| server.unreachable.as_ref());
        !matches!(why, Some(Unreachable::Timeout(_) | Unreachable::Refused))
    };
    let is_silent = ensemble.config.as_ref().is_some_and(|config| !config.is_quorum(may_vote));
    if is_silent && overview.health.availability == Availability::Serving {
        overview.health.availability = Availability::Unknown;
        overview.health.summary = "A member still reports a quorum, but too few answer to confirm \
                                   it. The others are frozen or cut off, or only the console cannot \
                                   reach them."
            .to_owned();
    }
    overview
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use oxkeeper_admin::ensemble::Server;
    use oxkeeper_proto::ensemble::EnsembleConfig;

    use oxkeeper_admin::answers::Mode;

    use super::*;

    #[test]
    fn one_member_does_not_vouch_for_a_silent_majority() {
        let availability = |answering: i64| {
            let server = |id| {
                let mut server = Server { id: Some(id), ..Server::default() };
                match id <= answering {
                    true => server.summary.mode = Some(Mode::Follower),
                    false => server.unreachable = Some(Unreachable::Timeout(Duration::ZERO)),
                }
                server
            };
            let config =
                EnsembleConfig::parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2").ok();
            overview(&Ensemble { config, servers: [1, 2, 3].map(server).into() })
                .health
                .availability
        };
        assert_eq!([1, 2].map(availability), [Availability::Unknown, Availability::Serving]);
    }
}
