use oxkeeper_api::report::{HexZxid, Report};
use oxkeeper_client::HostPort;
use oxkeeper_proto::Zxid;

use super::*;
use crate::ensemble::Ensemble;
use crate::outsiders::settled;
use crate::status::Overview;

/// Builds an ensemble from one `ROLE EPOCH ENSEMBLE` for each member. The ensemble `apache` stands
/// for a server without a report, and `-` for a missing id.
fn ensemble(members: &str) -> Ensemble {
    let server = |(id, text): (ServerId, &str)| {
        let address = HostPort { host: format!("zk{id}"), port: 2181 };
        let mut server = Server { id: Some(id), ..Server::at(address) };
        let [role, epoch, of] = text.split(' ').collect::<Vec<_>>()[..] else {
            return Server { unreachable: Some(Unreachable::Refused), ..server };
        };
        let zxid = (epoch != "0").then(|| Zxid::new(epoch.parse().unwrap(), 7));
        let mode = Mode::read(role);
        (server.summary.mode, server.summary.zxid) = (mode, mode.and(zxid));
        server.report = (of != "apache").then(|| Report {
            server_id: Some(id),
            mode,
            in_quorum: role != "idle",
            voters: (1..).take(members.split(", ").count()).collect(),
            zxid: zxid.map(HexZxid),
            ensemble_id: (of != "-").then(|| of.to_owned()),
            ..Report::default()
        });
        server
    };
    let servers: Vec<_> = (1..).zip(members.split(", ")).map(server).collect();
    let lines: String = (1..=servers.len()).map(|id| format!("server.{id}=zk{id}:1:2\n")).collect();
    let config = servers.iter().any(Server::serves).then(|| EnsembleConfig::parse(&lines).unwrap());
    Ensemble { config, servers }
}

#[test]
fn each_situation_has_a_next_command_and_no_reassuring_summary() {
    for (members, kind) in [
        ("leader 1 a, follower 4 b, leader 4 b", Kind::Split),
        ("idle 4 a, follower 1 b, leader 1 b", Kind::Split),
        ("standalone 0 apache, follower 1 b, leader 1 b", Kind::Split),
        ("leader 2 a, follower 2 a, clientless 2 a", Kind::TwoLeaders),
        ("leader 1 apache, follower 2 apache, leader 2 apache", Kind::TwoLeaders),
        ("leader 1 apache, follower 2 apache, down", Kind::CutOffLeader),
        ("leader 1 apache, idle 0 apache, idle 0 apache", Kind::CutOffLeader),
        ("idle 4 a, follower 2 a, leader 2 a", Kind::RefusedLeader),
        ("idle 4 a, follower 1 apache, leader 1 apache", Kind::RefusedLeader),
        ("idle 4 a, idle 0 -, idle 0 -", Kind::LostMajority),
        ("idle 4 a, idle 0 -, down", Kind::EmptyMembers),
        ("idle 0 apache, idle 0 -, idle 0 -", Kind::EmptyMembers),
    ] {
        let Overview { situation, health, status, .. } = Overview::of(&ensemble(members));
        assert_eq!(situation, Some(kind), "{members}");
        // Empty members wait for a reason that other findings give, such as a member that is down.
        let at = status.problems.iter().position(|it| it.kind == kind).unwrap();
        let text = status.problems[at].text();
        match kind {
            Kind::EmptyMembers => assert!(text.ends_with(SEE_MAJORITY), "{status:?}"),
            _ => assert!(at == 0 && text.contains("`oxkeeper "), "{status:?}"),
        }
        for text in [health.summary, status.margin.unwrap_or_default()] {
            assert!(!text.contains("fail") && !text.contains("has a quorum"), "{members}: {text}");
        }
    }
}

#[test]
fn ordinary_states_are_no_situation() {
    for members in [
        "clientless 2 a, follower 1 a, follower 1 apache",
        "leader 2 a, follower 2 a, idle 0 -",
        "leader 2 a, follower 2 a, idle 2 a",
        "idle 0 a, idle 0 a, idle 1 a",
        "idle 2 a, down, down",
        "standalone 0 apache, down",
    ] {
        assert_eq!(Overview::of(&ensemble(members)).situation, None, "{members}");
    }
}

#[test]
fn a_majority_is_one_of_the_voters_and_not_of_the_named_servers() {
    let mut found = ensemble("idle 4 a, idle 0 -, idle 0 -");
    found.servers[0].report.as_mut().unwrap().voters = vec![1, 2, 3, 4, 5];
    assert_eq!(Overview::of(&found).situation, Some(Kind::EmptyMembers));
}

#[test]
fn members_without_a_vote_are_a_damaged_majority_only_if_the_others_are_no_quorum() {
    let mut found = ensemble("idle 4 a, idle 4 a, idle 4 a");
    let report = found.servers[0].report.as_mut().unwrap();
    (report.damaged_file, report.lost_tail) = (Some("log.1".to_owned()), true);
    assert_eq!(Overview::of(&found).situation, None);
    found.servers[1].report.as_mut().unwrap().lost_tail = true;
    assert_eq!(Overview::of(&found).situation, Some(Kind::DamagedMajority));
}

#[test]
fn a_cut_off_leader_and_its_followers_do_not_count_as_serving() {
    for (rest, serves) in [("down, down, down", false), ("leader 2 a, follower 2 a, down", true)] {
        let mut found = ensemble(&format!("leader 1 a, follower 1 a, {rest}"));
        found.servers[0].report.as_mut().unwrap().cut_off_ms = Some(3000);
        let Overview { situation, status, .. } = Overview::of(&found);
        assert_eq!((situation, status.serves), (Some(Kind::CutOffLeader), serves));
    }
}

#[test]
fn a_follower_reveals_a_leader_that_cannot_be_asked() {
    let mut found = ensemble("leader 2 a, follower 2 a, follower 2 a");
    (
        found.servers[0].report.as_mut().unwrap().leader,
        found.servers[2].report.as_mut().unwrap().leader,
    ) = (Some(1), Some(5));
    assert_eq!(Overview::of(&found).situation, Some(Kind::TwoLeaders));
}

#[tokio::test]
async fn answers_from_both_sides_of_a_leadership_transfer_are_no_split() {
    let mut looks =
        ["leader 1 a, leader 2 a, follower 2 a", "down, leader 2 a, follower 2 a"].into_iter();
    let seen = settled(|| std::future::ready(ensemble(looks.next().unwrap()))).await;
    assert_eq!(Overview::of(&seen).situation, None);
}
