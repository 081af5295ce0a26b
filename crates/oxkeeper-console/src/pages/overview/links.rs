//! The drawing of the members, and of who can reach whom.

use std::collections::BTreeSet;

use oxkeeper_admin::answers::Mode;
use oxkeeper_admin::ensemble::{Server, State, name_list};
use oxkeeper_admin::problem::{Kind, Problem};

use crate::monitor::Snapshot;
use crate::view::format::capitalized;
use crate::view::{Block, Diagram, Node, Panel, Reach, Tone};

/// The role of a server in words, and the state that it amounts to.
pub fn role(server: &Server) -> (Tone, &str) {
    match State::of(server) {
        _ if server.is_non_member => (Tone::Neutral, "non-voting"),
        State::Serving => (Tone::Good, server.role()),
        State::NotServing => (Tone::Warning, server.role()),
        State::Down => (Tone::Bad, "down"),
        State::Unknown if server.is_known() => (Tone::Bad, server.role_for_table()),
        State::Unknown => (Tone::Neutral, "not asked"),
    }
}

pub fn panel(now: &Snapshot) -> Panel {
    let (servers, problems) = (&now.ensemble.servers, &now.overview.status.problems);
    let node = |server: &Server| {
        let (mut tone, role) = role(server);
        if problems.iter().any(|problem| problem.subject() == server.name()) {
            tone = tone.max(Tone::Warning);
        }
        let id = server.id.map_or_else(
            || if servers.len() == 1 { "1" } else { "?" }.to_owned(),
            |id| id.to_string(),
        );
        Node { id: id.into(), role: role.into(), tone, is_leader: role == "leader" }
    };
    let reach = |one: usize, two: usize| reach(now, &servers[one], &servers[two]);
    let diagram = Diagram::new(servers.iter().map(node).collect(), reach, caption(now));
    Panel::new("links", "Ensemble")
        .source(now.read_ms, "oxkeeper status")
        .with(Block::Diagram(diagram))
}

fn reach(now: &Snapshot, one: &Server, two: &Server) -> Reach {
    let says = |from: &Server, to: &Server| {
        let view = now.peers.servers.iter().find(|view| view.id.is_some() && view.id == from.id)?;
        Some(view.reachable.contains(&to.id?))
    };
    let names = [Some(one.name()), Some(two.name())];
    let is_this = |it: &Problem| names.contains(&it.member) && names.contains(&it.peer);
    let has_leader = now.ensemble.leader().is_some_and(|it| [one.id, two.id].contains(&it.id));
    let is_observer = |it: &Server| it.mode() == Some(Mode::Observer);
    match (says(one, two), says(two, one)) {
        _ if has_repeated_ids(now) => Reach::Unknown,
        _ if [one, two].map(State::of).contains(&State::Down) => Reach::Broken,
        _ if now.overview.status.findings().any(is_this) => Reach::Broken,
        // Observers need no connection to each other, or to a follower.
        (Some(false), _) | (_, Some(false)) if is_observer(one) || is_observer(two) => {
            Reach::Unneeded
        }
        (Some(false), _) | (_, Some(false)) => Reach::Broken,
        _ if has_leader && one.is_working() && two.is_working() => {
            if is_troubled(now, one) || is_troubled(now, two) {
                Reach::Troubled
            } else {
                Reach::Replicating
            }
        }
        (None, None) => Reach::Unknown,
        // Without probes, an idle connection looks open even behind a firewall.
        _ if one.evidence().or(two.evidence()).is_none() => Reach::Unknown,
        _ => Reach::Connected,
    }
}

/// Whether a follower or observer has a problem or a warning about its link to the leader.
fn is_troubled(now: &Snapshot, server: &Server) -> bool {
    let kinds = [Kind::SlowNetwork, Kind::Lagging, Kind::RepeatedRejoins];
    let mut findings = now.overview.status.findings();
    server.mode() != Some(Mode::Leader)
        && findings.any(|it| kinds.contains(&it.kind) && it.subject() == server.name())
}

/// Whether two servers have the same id, as in a split. Servers name their peers only by id.
fn has_repeated_ids(now: &Snapshot) -> bool {
    let mut seen = BTreeSet::new();
    !now.ensemble.servers.iter().filter_map(|server| server.id).all(|id| seen.insert(id))
}

fn caption(now: &Snapshot) -> String {
    let servers = &now.ensemble.servers;
    if now.overview.status.is_standalone && servers.len() == 1 {
        return "A standalone server has no peers.".to_owned();
    }
    if has_repeated_ids(now) {
        return "Several servers have the same id, so the links are unknown.".to_owned();
    }
    let (mut sentences, mut is_unknown) = (Vec::new(), false);
    let running = || servers.iter().enumerate().filter(|(_, it)| it.unreachable.is_none());
    for (at, one) in running() {
        let is_described = |(other, it): &(usize, &Server)| *other > at || it.unreachable.is_some();
        let others = || servers.iter().enumerate().filter(is_described).map(|(_, it)| it);
        is_unknown |= others().any(|two| reach(now, one, two) == Reach::Unknown);
        let lost: Vec<_> = others().filter(|two| reach(now, one, two) == Reach::Broken).collect();
        if !lost.is_empty() {
            sentences.push(format!(
                "{} cannot reach {}.",
                capitalized(&one.name()),
                name_list(&lost)
            ));
        }
    }
    let troubled: Vec<_> = servers.iter().filter(|it| is_troubled(now, it)).collect();
    if !troubled.is_empty() {
        sentences.push(format!("Replication to {} has a finding.", name_list(&troubled)));
    }
    if is_unknown {
        sentences.push(match running().all(|(_, it)| it.evidence().is_some()) {
            true => "Dotted links are unknown: they need mntr in the whitelist, or the super user."
                .to_owned(),
            false => {
                "Dotted links are unknown: Apache ZooKeeper and Oxkeeper 0.3.0 do not check them."
                    .to_owned()
            }
        });
    }
    match (&sentences[..], running().count()) {
        (_, 0) => "No member answers, so the links are unknown.".to_owned(),
        ([], _) => "The members reach each other. Thick lines carry replication.".to_owned(),
        _ => sentences.join(" "),
    }
}
