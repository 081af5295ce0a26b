//! Decides from this member's data and the answers of the others whether to recover.

use oxkeeper_proto::{ServerId, Zxid};

use super::History;
use super::members::{Members, answers, is_in_quorum};
use crate::Error;
use crate::ensemble::Server;
use crate::text::server_list;

/// The `Node count` of an ensemble that has no znodes but its own.
const BUILT_IN_ZNODES: u64 = 5;

/// The decision about a member that is not part of a quorum.
#[derive(Debug)]
pub enum Verdict {
    /// The member's ensemble has a quorum, or has one as soon as the member is started.
    NotNeeded,
    /// A recovery would not work, or could harm a healthy ensemble.
    Refused(Error),
    /// A recovery can be requested. The operator must see the warnings first.
    Recover {
        /// What the recovery will or may cost.
        warnings: Vec<String>,
    },
}

/// Decides. `is_requested`: an earlier run has requested a recovery that has not finished.
pub fn decide(members: &Members, history: &History, is_requested: bool) -> Verdict {
    let own_id = history.ensemble_id.as_deref();
    let is_own = |server: &Server| own_id.is_some() && members.ensemble_of(server) == own_id;
    let ids = |picks: &dyn Fn(&Server) -> bool| -> Vec<ServerId> {
        members.others.iter().filter(|other| picks(other)).filter_map(|other| other.id).collect()
    };

    if !members.is_running && answers(&members.own) && members.own.report.is_none() {
        let what = "a server that is not Oxkeeper is running at this member's client port";
        return Verdict::Refused(Error::failed(what).hint(
            "Apache ZooKeeper cannot perform a recovery. Stop it, run this command again, and \
             then start Oxkeeper on the same data.",
        ));
    }
    if !ids(&|other| is_own(other) && is_in_quorum(other)).is_empty() {
        return Verdict::NotNeeded;
    }
    let without_id = ids(&|other| is_in_quorum(other) && members.ensemble_of(other).is_none());
    if !without_id.is_empty() {
        return Verdict::Refused(cannot_overrule(&without_id));
    }
    let has_vote = |server: &Server| is_survivor(server, history);
    if !is_requested && members.is_quorum_with(has_vote) {
        return match members.is_running {
            true => Verdict::Refused(majority_has_data(&ids(&has_vote))),
            false => Verdict::NotNeeded,
        };
    }

    let mut warnings = Vec::new();
    if let Some(end) = history.fuzzy_until {
        warnings.push(format!(
            "This member was still catching up: its snapshot holds some changes up to zxid {end}, \
             but its log ends at {}. The recovered tree may have only parts of the transactions in \
             between, such as half of a multi. Prefer another survivor or a backup.",
            history.last_zxid
        ));
    }
    let is_foreign = |server: &Server| members.ensemble_of(server).is_some() && !is_own(server);
    let foreign: Vec<_> = members.others.iter().filter(|other| is_foreign(other)).collect();
    let was_standalone = history.current_epoch == 0;
    if was_standalone && own_id.is_none() && foreign.is_empty() {
        return Verdict::Refused(standalone_needs_no_recovery());
    }
    if !foreign.is_empty() {
        warnings.push(other_ensemble(&ids(&is_foreign), &foreign));
        if own_id.is_none() && !was_standalone {
            warnings.push(
                "This member's data has no ensemble id, so that may be its own ensemble, upgraded \
                 while this member was down. If so, answer no and just start this server."
                    .to_owned(),
            );
        }
    }
    let newer = ids(&|other| has_vote(other) && other.last_zxid() > Some(history.last_zxid));
    if !newer.is_empty() {
        warnings.push(format!(
            "This ensemble has newer data at {}. The recovery uses the newest data among the \
             running members, so keep them running.",
            server_list(&newer)
        ));
    }
    let damaged = ids(&|other| other.report.as_ref().is_some_and(|report| report.lost_tail));
    if !damaged.is_empty() {
        warnings.push(format!(
            "Acknowledged transactions are missing or damaged at {}. Such a member does not vote, \
             not even in a recovery. If no leader is elected, stop it, rename its version-2 \
             directories, and start it again.",
            server_list(&damaged)
        ));
    }
    let silent = ids(&|other| !answers(other) && members.ensemble_of(other).is_none());
    if !silent.is_empty() {
        warnings.push(format!(
            "Nothing is known about the data of {}, which did not answer. A member that still has \
             its data may have newer writes, which a recovery without it would lose. Start any \
             such member first.",
            server_list(&silent)
        ));
    }
    let unknown = ids(&|other| other.address.is_none());
    if !unknown.is_empty() {
        warnings.push(format!(
            "The configuration has no client address for {}. Name the client addresses of all \
             members with --connect to see their data.",
            server_list(&unknown)
        ));
    }
    Verdict::Recover { warnings }
}

/// Whether another server runs with intact data of the ensemble that `history` belongs to.
fn is_survivor(server: &Server, history: &History) -> bool {
    server.report.as_ref().is_some_and(|report| {
        let is_own = history.ensemble_id.is_some() && report.ensemble_id == history.ensemble_id;
        is_own && report.zxid.is_some() && !report.lost_tail
    })
}

/// The zxid from which a recovery would continue: this member's, or that of a newer survivor that
/// can lead.
pub fn newest_zxid(members: &Members, history: &History) -> Zxid {
    let can_lead = |id| members.config.is_voter(id) && members.config.weight(id) > 0;
    let counts = |other: &&Server| is_survivor(other, history) && other.id.is_some_and(can_lead);
    members
        .others
        .iter()
        .filter(counts)
        .filter_map(Server::last_zxid)
        .fold(history.last_zxid, Zxid::max)
}

/// Warnings for a member that serves, but perhaps not the data that the operator is looking for.
pub fn warnings_of_serving_member(members: &Members) -> Vec<String> {
    let set_aside = members.own_report().into_iter().flat_map(|report| &report.set_aside);
    let replaced = set_aside.filter(|history| history.needs_attention).map(|history| {
        format!(
            "This member has set aside an earlier history, up to zxid {}. If that is the data you \
             need, see \"History was set aside\" in the manual.",
            history.zxid.0
        )
    });
    survivor_elsewhere(members).into_iter().chain(replaced).collect()
}

/// Warns if another ensemble exists, as when the operator picks a member that started empty.
fn survivor_elsewhere(members: &Members) -> Option<String> {
    let own_id = members.own_report()?.ensemble_id.as_deref()?;
    let is_foreign = |other: &&Server| members.ensemble_of(other).is_some_and(|id| id != own_id);
    let ids: Vec<_> =
        members.others.iter().filter(is_foreign).filter_map(|other| other.id).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "The data of {} belongs to another ensemble. If that is the data you need, run this \
             command there.",
            server_list(&ids)
        )
    })
}

fn other_ensemble(ids: &[ServerId], servers: &[&Server]) -> String {
    let newest = servers.iter().filter_map(|server| server.report.as_ref()).max_by_key(|r| r.zxid);
    let writes = match newest.and_then(|report| Some((report.zxid?.0, report.znodes))) {
        Some((zxid, znodes)) if znodes > BUILT_IN_ZNODES => {
            format!(" and has taken writes (last zxid {zxid}, {znodes} znodes)")
        }
        // Sessions are transactions too, and even `oxkeeper status` opens one.
        Some((zxid, _)) => format!(" and holds no znodes of clients (last zxid {zxid})"),
        None => " and may have taken writes".to_owned(),
    };
    format!(
        "Another ensemble has formed at {}{writes}. The recovery replaces its data with this \
         member's. The replaced data is set aside on those servers, not deleted.",
        server_list(ids)
    )
}

fn standalone_needs_no_recovery() -> Error {
    let what = "this member has the data of a standalone server, and no other ensemble was found";
    Error::failed(what).hint(
        "Start this server first, and then the empty members one at a time. If it refuses them, \
         run this command again. See \"Growing a standalone server\" in the manual.",
    )
}

fn cannot_overrule(ids: &[ServerId]) -> Error {
    let what = format!(
        "an ensemble without an id serves at {} (Apache ZooKeeper, or an earlier Oxkeeper \
         release), and a recovery cannot overrule it",
        server_list(ids)
    );
    Error::failed(what).hint(
        "If those servers have their data, no recovery is needed: start this server.\nIf they \
         started empty, keep this server stopped, because it would follow them. Stop them, move \
         their version-2 directories away, and run this command again. Then start this server \
         first.",
    )
}

fn majority_has_data(ids: &[ServerId]) -> Error {
    let what = format!(
        "this member and {} have their data and are a majority, so a recovery would not help",
        server_list(ids)
    );
    Error::failed(what).hint(
        "Nothing was changed. If they do not elect a leader, they probably cannot reach each \
         other. See \"No quorum\" in the manual.",
    )
}

#[cfg(test)]
mod tests {
    use oxkeeper_client::HostPort;
    use oxkeeper_proto::ensemble::EnsembleConfig;

    use super::*;
    use crate::answers::{Mode, Summary};
    use oxkeeper_api::report::ForeignMember;
    use oxkeeper_api::report::HexZxid;
    use oxkeeper_api::report::Report;

    fn down(id: ServerId) -> Server {
        let address = Some(HostPort { host: "zk".to_owned(), port: 2181 });
        let unreachable = Some(crate::ensemble::Unreachable::Refused);
        Server { id: Some(id), address, unreachable, ..Server::default() }
    }

    /// A running member of ensemble `of` at zxid 0x100000000 + `counter`.
    fn up(id: ServerId, of: &str, counter: u32, in_quorum: bool) -> Server {
        let report = Report {
            ensemble_id: Some(of.to_owned()),
            zxid: Some(HexZxid(Zxid::new(1, counter))),
            znodes: BUILT_IN_ZNODES + u64::from(counter),
            in_quorum,
            ..Report::default()
        };
        Server { unreachable: None, report: Some(report), ..down(id) }
    }

    /// The verdict about server 1 of ensemble `aa` at zxid 0x100000005, as text.
    fn verdict(own: Server, others: Vec<Server>) -> String {
        verdict_with(own, others, None)
    }

    fn verdict_with(own: Server, others: Vec<Server>, fuzzy_until: Option<Zxid>) -> String {
        let line = |id| format!("server.{id}=zk-{id}:1:2:participant\n");
        let text: String = (1..=others.len() + 1).map(line).collect();
        let config = EnsembleConfig::parse(&text).unwrap();
        let members = Members { config, me: 1, is_running: own.report.is_some(), own, others };
        let (ensemble_id, last_zxid) = (Some("aa".to_owned()), Zxid::new(1, 5));
        let history = History { ensemble_id, last_zxid, fuzzy_until, ..History::default() };
        match decide(&members, &history, false) {
            Verdict::NotNeeded => "not needed".to_owned(),
            Verdict::Refused(failure) => format!("refused: {}", failure.what),
            Verdict::Recover { warnings } => format!("recover: {}", warnings.join(" ")),
        }
    }

    #[test]
    fn an_ensemble_that_has_or_will_have_a_quorum_is_left_alone() {
        assert_eq!(verdict(down(1), vec![up(2, "aa", 9, true), down(3)]), "not needed");
        assert_eq!(verdict(down(1), vec![up(2, "aa", 9, false), down(3)]), "not needed");
        let said = verdict(up(1, "aa", 5, false), vec![up(2, "aa", 9, false), down(3)]);
        assert!(said.starts_with("refused: this member and server 2 have their data"), "{said}");
    }

    #[test]
    fn two_survivors_of_five_need_a_recovery_and_the_newer_one_is_named() {
        let said = verdict(down(1), vec![up(2, "aa", 9, false), down(3), down(4), down(5)]);
        assert!(said.starts_with("recover: This ensemble has newer data at server 2."), "{said}");
        assert!(said.contains("Nothing is known about the data of servers 3, 4 and 5"), "{said}");
    }

    #[test]
    fn a_survivor_with_a_fuzzy_tree_gets_a_warning() {
        let said = verdict_with(down(1), vec![down(2), down(3)], Some(Zxid::new(1, 9)));
        assert!(said.contains("up to zxid 0x100000009, but its log ends at 0x100000005"), "{said}");
        assert!(!verdict(down(1), vec![down(2), down(3)]).contains("catching up"));
    }

    #[test]
    fn the_writes_of_another_ensemble_are_told() {
        let said = verdict(down(1), vec![up(2, "bb", 2, true), up(3, "bb", 3, true)]);
        assert!(said.contains("servers 2 and 3 and has taken writes (last zxid 0x100000003, 8 z"));
        let said = verdict(down(1), vec![up(2, "bb", 0, true), up(3, "bb", 0, true)]);
        assert!(said.contains("holds no znodes of clients"), "{said}");
    }

    #[test]
    fn another_ensemble_behind_a_firewall_is_known_from_the_election() {
        let mut own = up(1, "aa", 5, false);
        let foreign = |server_id| ForeignMember { server_id, ensemble_id: "bb".to_owned() };
        own.report.as_mut().unwrap().foreign_members = vec![foreign(2), foreign(3)];
        let said = verdict(own, vec![down(2), down(3)]);
        assert!(said.contains("servers 2 and 3 and may have taken writes"), "{said}");
        assert!(!said.contains("Nothing is known"), "{said}");
    }

    #[test]
    fn an_ensemble_without_an_id_is_not_overruled() {
        let summary = Summary { mode: Some(Mode::Leader), ..Summary::default() };
        let apache = Server { unreachable: None, summary, ..down(2) };
        let said = verdict(down(1), vec![apache, down(3)]);
        assert!(said.starts_with("refused: an ensemble without an id serves at server 2"));
    }
}
