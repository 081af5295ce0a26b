//! Findings from the members' `oxst` reports: split ensembles, recoveries and differing digests.

use std::collections::BTreeMap;

use oxkeeper_api::report::DigestMismatches;
use oxkeeper_proto::ServerId;

use super::SEE_DIGESTS;
use crate::answers::{Mode, Phase};
use crate::ensemble::{Ensemble, Server, ensembles_among};
use crate::problem::{Kind, Problem};
use crate::situation::SEE_SPLIT;
use crate::text::server_list;

/// The members of each ensemble id, as they report it themselves or as others have heard them.
pub fn ensembles(ensemble: &Ensemble) -> BTreeMap<&str, Vec<ServerId>> {
    ensembles_among(&ensemble.servers)
}

/// Why a member does not serve, if the reason is a recovery or another ensemble.
pub fn why_not_serving(server: &Server) -> Option<Problem> {
    let report = server.report.as_ref().filter(|report| !report.in_quorum)?;
    if !report.refused_without_id.is_empty() {
        let text = format!(
            "does not serve: its recovery cannot overrule the ensemble led by {}, which has no \
             ensemble id",
            server_list(&report.refused_without_id)
        );
        let advice = "Stop the servers of that ensemble, rename and keep their version-2 \
                      directories, and start them one at a time";
        return Some(Problem::of(server, Kind::RecoveryPending, text).advise(advice));
    }
    if report.overruled {
        let text = "does not serve yet: `oxkeeper recover` was run on another member";
        let advice = "This server will set its own data aside and copy that member's";
        return Some(Problem::of(server, Kind::RecoveryPending, text).advise(advice));
    }
    if report.recovering {
        let text =
            "does not serve yet: a recovery from its data (`oxkeeper recover`) is in progress";
        let advice = "Start a majority of the members to finish it";
        return Some(Problem::of(server, Kind::RecoveryPending, text).advise(advice));
    }
    let refused: Vec<_> = report.foreign_members.iter().map(|member| member.server_id).collect();
    let electing = report.phase == Some(Phase::Election);
    (electing && !refused.is_empty()).then(|| {
        let text = format!(
            "does not serve: it refuses {} because of a different ensemble id",
            server_list(&refused)
        );
        let advice = format!(
            "Either side may hold the only copy of its writes, so delete nothing before you have \
             compared them. If this member has the data that you need, run `oxkeeper recover` on \
             it. {SEE_SPLIT}"
        );
        Problem::of(server, Kind::Split, text).advise(advice)
    })
}

/// Reports a member on which `oxkeeper recover` was run in vain.
pub fn dropped_recovery(server: &Server) -> Option<Problem> {
    let text = "has dropped the request of `oxkeeper recover`, so no recovery took place and no \
                epochs were skipped";
    let advice = "If the ensemble needed it, see \"A recovery was dropped\" in the manual. \
                  Otherwise restart this server to clear the finding";
    let is_dropped = server.report.as_ref().is_some_and(|report| report.recovery_dropped);
    is_dropped.then(|| Problem::of(server, Kind::RecoveryDropped, text).advise(advice))
}

/// Names the members whose tree differs from that of the others.
///
/// A learner compares its tree with the leader's, so a leader with a wrong tree reports nothing
/// while all its followers do. The leader is named in that case.
pub fn digests(ensemble: &Ensemble) -> Vec<Problem> {
    fn mismatches(server: &Server) -> Option<&DigestMismatches> {
        server.report.as_ref()?.digest_mismatches.as_ref()
    }
    let leader = ensemble.leader();
    let epoch = leader.and_then(|leader| leader.summary.zxid).map(|zxid| zxid.epoch());
    let is_learner =
        |server: &&Server| matches!(server.mode(), Some(Mode::Follower | Mode::Observer));
    let learners: Vec<_> = ensemble.servers.iter().filter(is_learner).collect();
    let disagrees = |server: &&Server| {
        mismatches(server).is_some_and(|found| Some(found.last_zxid.0.epoch()) == epoch)
    };
    if let Some(leader) = leader.filter(|_| learners.len() > 1 && learners.iter().all(disagrees)) {
        let ids: Vec<_> = learners.iter().filter_map(|server| server.id).collect();
        let text = format!(
            "its data differs from that of all other members: it is the leader, and {} report \
             digest mismatches with it",
            server_list(&ids)
        );
        return vec![Problem::of(leader, Kind::DigestMismatch, text).advise(SEE_DIGESTS)];
    }
    let describe = |server: &Server| {
        let DigestMismatches { count, first_zxid, .. } = mismatches(server)?;
        let found = format!("{count} digest mismatches, the first at zxid {}", first_zxid.0);
        let text = match epoch.is_none() || disagrees(&server) {
            true => format!("its data differs from the leader's: {found}"),
            false => format!("its data differed from an earlier leader's: {found}"),
        };
        Some(Problem::of(server, Kind::DigestMismatch, text).advise(SEE_DIGESTS))
    };
    ensemble.servers.iter().filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use oxkeeper_client::HostPort;
    use oxkeeper_proto::Zxid;

    use super::super::diagnose;
    use super::*;
    use crate::answers::Summary;
    use oxkeeper_api::report::ForeignMember;
    use oxkeeper_api::report::HexZxid;
    use oxkeeper_api::report::Report;

    /// A member of ensemble `of` in epoch 2; an empty `mode` means that it does not serve.
    fn member(id: ServerId, mode: &str, of: &str) -> Server {
        let mode = Mode::read(mode);
        Server {
            id: Some(id),
            address: Some(HostPort { host: "zk".to_owned(), port: 2181 }),
            report: Some(Report {
                server_id: Some(id),
                in_quorum: mode.is_some(),
                phase: Some(if mode.is_some() { Phase::Broadcast } else { Phase::Election }),
                ensemble_id: Some(of.to_owned()),
                ..Report::default()
            }),
            summary: Summary { mode, zxid: Some(Zxid::new(2, 9)), ..Summary::default() },
            ..Server::default()
        }
    }

    fn with(mut server: Server, change: impl FnOnce(&mut Report)) -> Server {
        change(server.report.as_mut().unwrap());
        server
    }

    fn said(servers: Vec<Server>) -> Vec<String> {
        let found = diagnose(&Ensemble { config: None, servers });
        found.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_split_is_seen_from_one_member_alone() {
        let foreign = |server_id| ForeignMember { server_id, ensemble_id: "bb".to_owned() };
        let survivor = with(member(1, "", "aa"), |report| {
            report.foreign_members = vec![foreign(2), foreign(3)];
        });
        let said = said(vec![survivor]);
        assert!(said[0].contains("aa (server 1), bb (servers 2 and 3)"), "{said:?}");
        assert!(said[1].starts_with("server 1: does not serve: it refuses servers 2 and 3"));
        assert_eq!(said.len(), 2);
    }

    #[test]
    fn a_member_that_has_joined_since_it_was_refused_is_no_split() {
        let leader = with(member(1, "leader", "aa"), |report| {
            report.foreign_members = vec![ForeignMember { server_id: 2, ensemble_id: "bb".into() }];
        });
        assert_eq!(said(vec![leader, member(2, "follower", "aa")]), [""; 0]);
    }

    #[test]
    fn the_odd_member_is_named_also_if_it_leads() {
        let differing = |id, epoch| {
            let zxid = HexZxid(Zxid::new(epoch, 4));
            let found = DigestMismatches { count: 3, first_zxid: zxid, last_zxid: zxid };
            with(member(id, "follower", "aa"), |report| report.digest_mismatches = Some(found))
        };
        let named = |second, third| {
            let said = said(vec![member(1, "leader", "aa"), second, third]);
            said.iter().map(|line| line[..8].to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(named(differing(2, 2), member(3, "follower", "aa")), ["server 2"]);
        assert_eq!(named(differing(2, 2), differing(3, 2)), ["server 1"]);
        // A mismatch with an earlier leader says nothing about this one.
        assert_eq!(named(differing(2, 2), differing(3, 1)), ["server 2", "server 3"]);
        let said = said(vec![member(1, "leader", "aa"), differing(3, 1)]);
        assert!(said[0].contains("differed from an earlier leader's"), "{said:?}");
    }
}
