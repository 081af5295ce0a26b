//! Finds an Apache ZooKeeper leader with `leaderServes=no`, whose client port answers exactly like
//! that of a member without a quorum.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;

use super::{Server, Unreachable};

/// Returns the only participant that the serving members can be following, if none says it leads.
pub(super) fn deduce(config: &EnsembleConfig, servers: &[Server]) -> Option<ServerId> {
    if servers.iter().any(Server::leads) || !servers.iter().any(Server::serves) {
        return None;
    }
    let member = |id| servers.iter().find(|server| server.id == Some(id));
    let is_ruled_out = |server: &Server| {
        server.mode().is_some()
            || server.report.is_some()
            || server.unreachable == Some(Unreachable::Refused)
    };
    let mut candidates = config.voters().filter(|id| !member(*id).is_some_and(is_ruled_out));
    let leader = candidates.next().filter(|_| candidates.next().is_none())?;
    let has_quorum = config.is_quorum(|id| id == leader || member(id).is_some_and(Server::serves));
    (has_quorum && member(leader)?.rejects_report).then_some(leader)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answers::Mode;

    fn leader_among(states: [&str; 3]) -> Option<ServerId> {
        let config = EnsembleConfig::parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2");
        let server = |(id, state)| {
            let mut server = Server { id: Some(id), ..Server::default() };
            match state {
                "idle" => server.rejects_report = true,
                "down" => server.unreachable = Some(Unreachable::Refused),
                "unknown" => {}
                mode => server.summary.mode = Mode::read(mode),
            }
            server
        };
        deduce(&config.unwrap(), &(1..).zip(states).map(server).collect::<Vec<_>>())
    }

    #[test]
    fn a_member_counts_as_the_leader_only_if_no_other_can_be() {
        assert_eq!(leader_among(["follower", "idle", "follower"]), Some(2));
        assert_eq!(leader_among(["follower", "down", "idle"]), Some(3));
        for states in [
            ["follower", "idle", "leader"],
            ["follower", "idle", "idle"],
            ["follower", "idle", "unknown"],
            ["follower", "follower", "unknown"],
            ["down", "idle", "read-only"],
        ] {
            assert_eq!(leader_among(states), None, "{states:?}");
        }
    }
}
