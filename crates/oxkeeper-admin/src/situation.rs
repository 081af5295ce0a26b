//! Names a state of the whole ensemble in which counting the serving members would mislead, and
//! gives the next step.
//!
//! Apache ZooKeeper tells only its role and its zxid, and nothing while it does not serve. Each
//! rule therefore needs positive evidence, and a missing answer never triggers one.

use std::collections::BTreeSet;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;

use crate::answers::{Mode, Phase};
use crate::ensemble::{Server, State, Unreachable, ensembles_among, name_list, voters_in};
use crate::problem::Kind;
use crate::text::server_list;

const SEE_LEADERS: &str = "See \"Two leaders, or a leader that is cut off\" in the manual";
const SEE_MAJORITY: &str = "See \"A majority has lost its data\" in the manual";
/// The advice for members that refuse each other.
pub(crate) const SEE_SPLIT: &str = "See \"Members belong to different ensembles\" in the manual";
/// The remedy for an own name that resolves to loopback.
pub(crate) const FIX_LOOPBACK: &str = "Remove the name from that line of /etc/hosts, or set \
                                       quorumListenOnAllIPs=true, and restart the server";

/// A state of the whole ensemble that needs an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Situation {
    /// The kind of the problem. It is the key `situation` of `oxkeeper status -o json`.
    pub kind: Kind,
    /// The conclusion, in whole sentences.
    pub summary: String,
    /// The evidence, in the form of a problem of the ensemble.
    pub evidence: String,
    /// The next step.
    pub advice: String,
}

impl Situation {
    /// Returns the most serious situation that the answers of `servers` show.
    pub fn of(config: Option<&EnsembleConfig>, servers: &[Server]) -> Option<Situation> {
        different_ids(servers)
            .or_else(|| standalone(servers))
            .or_else(|| two_leaders(config, servers))
            .or_else(|| cut_off_leader(config, servers))
            .or_else(|| unseen_leader(servers))
            .or_else(|| refused_leader(servers))
            .or_else(|| on_loopback(servers))
            .or_else(|| damaged_majority(config, servers))
            .or_else(|| empty_members(config, servers))
    }
}

fn different_ids(servers: &[Server]) -> Option<Situation> {
    let parts: Vec<_> = (ensembles_among(servers).iter())
        .map(|(id, members)| format!("{id} ({})", server_list(members)))
        .collect();
    let leaders: Vec<_> = servers.iter().filter(|server| server.leads()).collect();
    let danger = match leaders.len() {
        0 => "No leader was found.".to_owned(),
        1 => "The side that serves clients may have the wrong data.".to_owned(),
        count => format!("There are {count} leaders: {}.", name_list(&leaders)),
    };
    (parts.len() > 1).then(|| Situation {
        kind: Kind::Split,
        summary: format!("The ensemble is split: its members have different data. {danger}"),
        evidence: format!(
            "the members are split into {} ensembles with different data: {}",
            parts.len(),
            parts.join(", ")
        ),
        advice: format!(
            "Delete nothing, and compare their znodes, because a higher ZXID need not mean newer \
             data. Then stop the side with the wrong data. If the other side has no quorum, run \
             `oxkeeper recover` on one of its members. {SEE_SPLIT}"
        ),
    })
}

fn standalone(servers: &[Server]) -> Option<Situation> {
    let (alone, others): (Vec<_>, Vec<_>) = servers.iter().partition(|server| {
        server.mode() == Some(Mode::Standalone)
            || server.unreachable == Some(Unreachable::Standalone)
    });
    let has_member = others.iter().any(|server| server.is_working() || server.report.is_some());
    let summary = match alone.len() {
        0 => return None,
        1 if !has_member => return None,
        1 => "The servers are split: one is standalone, and shares no data with the others.".into(),
        count => format!("{count} of these servers are standalone: they do not share data."),
    };
    let evidence = format!("the servers are split, with {} in standalone mode", name_list(&alone));
    let advice =
        "If they are meant to be one ensemble, keep clients away from the side with the wrong \
         data, and restart the standalone server with the member list. If it has the right data \
         and does not join, run `oxkeeper recover` on it. See \"Growing a standalone server\" in \
         the manual"
            .to_owned();
    Some(Situation { kind: Kind::Split, summary, evidence, advice })
}

fn two_leaders(config: Option<&EnsembleConfig>, servers: &[Server]) -> Option<Situation> {
    let leaders: Vec<_> = servers.iter().filter(|server| server.leads()).collect();
    let unrefuted = leaders.iter().filter(|leader| leader.reported().cut_off_ms.is_none());
    if unrefuted.count() < 2 {
        return None;
    }
    let describe = |leader: &&Server| {
        let epoch = leader.epoch().map(|epoch| format!(" in epoch {epoch}"));
        let voters = Some(&leader.reported().voters).filter(|voters| !voters.is_empty());
        let voters = voters.map(|voters| format!(" with {} as voters", server_list(voters)));
        format!(
            "{} leads{}{}",
            leader.name(),
            epoch.unwrap_or_default(),
            voters.unwrap_or_default()
        )
    };
    let lists: Vec<_> =
        leaders.iter().map(|it| &it.reported().voters).filter(|it| !it.is_empty()).collect();
    let has_outsiders = config.is_some_and(|config| config.servers.len() < servers.len());
    let cause = match has_outsiders || lists.windows(2).any(|pair| pair[0] != pair[1]) {
        true => {
            "Their member lists differ, so each can acknowledge writes that the other lacks. \
                 Compare"
        }
        false => {
            "The leader of the older epoch may be cut off, and then steps down within \
                  syncLimit. If this persists, compare"
        }
    };
    Some(Situation {
        kind: Kind::TwoLeaders,
        summary: format!(
            "The ensemble is split: there are {} leaders, and their clients may see different data.",
            leaders.len()
        ),
        evidence: leaders.iter().map(describe).collect::<Vec<_>>().join("; "),
        advice: format!(
            "{cause} the sides with `oxkeeper members --connect ADDRESS` for each leader, and stop \
             the wrong side. {SEE_LEADERS}"
        ),
    })
}

/// Finds a second leader that could not be asked, from the reports of its followers.
fn unseen_leader(servers: &[Server]) -> Option<Situation> {
    let voting = servers.iter().filter(|it| it.leads() || it.mode() == Some(Mode::Follower));
    let leaders: BTreeSet<_> = voting.filter_map(|server| server.reported().leader).collect();
    (leaders.len() > 1).then(|| Situation {
        kind: Kind::TwoLeaders,
        summary: "The ensemble is split: its members follow different leaders.".to_owned(),
        evidence: format!(
            "the members name {} as their leaders",
            server_list(&Vec::from_iter(leaders))
        ),
        advice: format!(
            "Run `oxkeeper status` again with every server in --connect. {SEE_LEADERS}"
        ),
    })
}

fn cut_off_leader(config: Option<&EnsembleConfig>, servers: &[Server]) -> Option<Situation> {
    let leaders = || servers.iter().filter(|server| server.leads());
    let admitted = leaders().find_map(|leader| {
        let seconds = leader.reported().cut_off_ms? / 1000;
        Some((leader, format!("no quorum has answered it for {seconds}s")))
    });
    let (leader, evidence) = admitted
        .or_else(|| leaders().find_map(|it| Some((it, why_deserted(it, config, servers)?))))?;
    let name = leader.name();
    let successor = leaders().find(|it| it.id != leader.id && it.reported().cut_off_ms.is_none());
    let successor = successor.map(|it| format!(" The new leader is {}.", it.name()));
    Some(Situation {
        kind: Kind::CutOffLeader,
        summary: format!(
            "A leader is cut off from its quorum: the clients of {name} cannot write, and may read \
             old data.{}",
            successor.unwrap_or_default()
        ),
        evidence: format!("{name} reports that it is the leader, but {evidence}"),
        advice: format!(
            "It should step down within syncLimit. Run `oxkeeper check` on its host to see which \
             members it reaches. {SEE_LEADERS}"
        ),
    })
}

/// Returns the evidence from other members that no quorum follows `leader`.
fn why_deserted(
    leader: &Server,
    config: Option<&EnsembleConfig>,
    servers: &[Server],
) -> Option<String> {
    let is_ahead = |it: &&Server| leader.epoch().is_some() && leader.epoch() < it.epoch();
    let ahead = Vec::from_iter(servers.iter().filter(|it| it.is_working()).filter(is_ahead));
    if !ahead.is_empty() {
        return Some(format!("a newer epoch has begun on {}", name_list(&ahead)));
    }
    // A refused connection is no evidence, because the address may be wrong.
    let idle = voters_in(config?, servers, &[State::NotServing]);
    let is_joining = servers.iter().any(is_synchronizing);
    (!is_joining && !config?.is_quorum(|id| !idle.contains(&id)))
        .then(|| format!("it is not followed by {}", server_list(&idle)))
}

fn is_synchronizing(server: &Server) -> bool {
    server.phase.or(server.reported().phase) == Some(Phase::Synchronization)
}

fn is_in_recovery(server: &Server) -> bool {
    server.report.as_ref().is_some_and(|report| report.recovering || report.overruled)
}

/// Whether `server` stays away from the leader because its own history has a newer epoch.
pub(crate) fn refuses_leader(server: &Server, servers: &[Server]) -> bool {
    let epoch = servers.iter().filter(|it| it.is_working()).filter_map(Server::epoch).max();
    let is_waiting = State::of(server) == State::NotServing && !is_synchronizing(server);
    let has_leader = servers.iter().any(|it| it.leads() && it.epoch().is_some());
    has_leader && is_waiting && !is_in_recovery(server) && epoch < server.epoch()
}

fn refused_leader(servers: &[Server]) -> Option<Situation> {
    let refusing: Vec<_> = servers.iter().filter(|it| refuses_leader(it, servers)).collect();
    let newest = survivor(refusing.iter().copied())?.name();
    Some(Situation {
        kind: Kind::RefusedLeader,
        summary: format!(
            "The ensemble is split: the leader serves an older history than that of {}.",
            name_list(&refusing)
        ),
        evidence: format!(
            "the serving members may have lost their data or started from old copies, so {newest} \
             may hold the only copy of acknowledged writes"
        ),
        advice: format!(
            "But if it was restored from a backup, only its epoch is newer, and they have the \
             latest writes. Delete nothing, and compare both sides before you run `oxkeeper \
             recover` on {newest}. {SEE_SPLIT}"
        ),
    })
}

/// Returns the server that reports the newest data.
fn survivor<'a>(servers: impl Iterator<Item = &'a Server>) -> Option<&'a Server> {
    servers
        .filter(|server| server.report.is_some() && !server.is_empty() && !is_damaged(server))
        .max_by_key(|server| (server.epoch(), server.report.as_ref().map(|report| report.zxid)))
}

fn on_loopback(servers: &[Server]) -> Option<Situation> {
    let hidden = Vec::from_iter(servers.iter().filter(|it| it.loopback_address().is_some()));
    let address = hidden.first()?.loopback_address()?;
    let names = name_list(&hidden);
    (!servers.iter().any(Server::is_working)).then(|| Situation {
        kind: Kind::NameOnLoopback,
        summary: format!(
            "No leader was found, and the ports of {names} are open only on loopback."
        ),
        evidence: format!(
            "on {names}, the own host name resolves to a loopback address such as {address}, so \
             the other members cannot connect"
        ),
        advice: FIX_LOOPBACK.to_owned(),
    })
}

fn is_damaged(server: &Server) -> bool {
    server.reported().damaged_file.is_some()
}

fn damaged_majority(config: Option<&EnsembleConfig>, servers: &[Server]) -> Option<Situation> {
    let damaged = servers.iter().find(|it| is_damaged(it))?;
    let lost = servers.iter().filter(|it| it.reported().lost_tail).filter_map(|it| it.id);
    let ids = Vec::from_iter(lost);
    let fact = format!("the files of {} are damaged or incomplete", server_list(&ids));
    let is_blocked = prevent_quorum(&ids, damaged, config) && !servers.iter().any(Server::leads);
    is_blocked.then(|| Situation {
        kind: Kind::DamagedMajority,
        summary: format!("No leader can be elected: {fact}, and the others are no quorum."),
        evidence: format!("{fact}, so too few members can vote"),
        advice: "The damaged files are untouched, and may hold the only copy of acknowledged \
                 writes. See \"A member has damaged files\" in the manual"
            .to_owned(),
    })
}

fn empty_members(config: Option<&EnsembleConfig>, servers: &[Server]) -> Option<Situation> {
    let empty: Vec<_> = servers.iter().filter(|it| it.is_empty()).filter_map(|it| it.id).collect();
    let is_resolving = |it: &Server| it.is_working() || is_synchronizing(it) || is_in_recovery(it);
    if empty.is_empty() || servers.iter().any(is_resolving) {
        return None;
    }
    let verb = if empty.len() == 1 { "is" } else { "are" };
    let fact = format!("{} {verb} empty", server_list(&empty));
    let survivor = survivor(servers.iter());
    if let Some(survivor) = survivor.filter(|it| prevent_quorum(&empty, it, config)) {
        return Some(Situation {
            kind: Kind::LostMajority,
            summary: format!("A majority has lost its data: {fact}, so there is no quorum."),
            evidence: "no leader is elected, because the empty members may have acknowledged \
                       writes that the others lack"
                .to_owned(),
            advice: format!(
                "If their volumes are only missing, mount them. Otherwise start every member that \
                 has data, and run `oxkeeper recover` on {}, which has the newest data found. \
                 {SEE_MAJORITY}",
                survivor.name()
            ),
        });
    }
    let recovery = survivor.map(|it| {
        format!("Only if their data is lost too, run `oxkeeper recover` on {}. ", it.name())
    });
    let advice = format!(
        "Unless the ensemble is new, start the members that have data. {}{SEE_MAJORITY}",
        recovery.unwrap_or_default()
    );
    let summary = format!("No leader was found, and {fact}.");
    Some(Situation { kind: Kind::EmptyMembers, summary, evidence: fact, advice })
}

/// Whether the voters without `ids` are no quorum. `witness` lists them if `config` is unknown.
fn prevent_quorum(ids: &[ServerId], witness: &Server, config: Option<&EnsembleConfig>) -> bool {
    let voters = &witness.reported().voters;
    let lost = voters.iter().filter(|id| ids.contains(id)).count();
    let is_half = lost > 0 && voters.len() <= 2 * lost;
    config.map_or(is_half, |config| !config.is_quorum(|id| !ids.contains(&id)))
}

#[cfg(test)]
mod tests;
