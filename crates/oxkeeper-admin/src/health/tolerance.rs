//! Computes how many more members may fail.
//!
//! The result is a promise, so it counts only members that are not about to fail by themselves,
//! and that could elect a leader among them over links that they have tested.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;

use crate::diagnosis::{broken_links, bursts, threats, unlisted_voters};
use crate::ensemble::Server;
use crate::problem::Problem;
use crate::text::server_list;

/// The numbers of failures that are tried. Each set of that size is checked, so the list is short.
const NUMBERS: [&str; 4] = ["one", "two", "three", "four"];

/// Continues the sentence "3 of 3 participants serve". The participants `up` are a quorum.
pub(super) fn describe(config: &EnsembleConfig, servers: &[Server], up: &[ServerId]) -> String {
    if bursts::elections(servers).is_some_and(|storm| storm.is_urgent()) {
        return " at this moment, but the ensemble keeps losing its leader".to_owned();
    }
    let is_at_risk = |id: &ServerId| {
        let member = servers.iter().find(|server| server.id == Some(*id));
        member.is_some_and(|member| {
            threats(member).iter().any(Problem::is_urgent)
                || !unlisted_voters(config, servers, member).is_empty()
        })
    };
    let (at_risk, sound): (Vec<_>, Vec<_>) = up.iter().copied().partition(is_at_risk);
    let mut broken = broken_links(servers);
    broken.retain(|link| link.iter().all(|id| up.contains(id)));

    let mut caveats = Vec::new();
    if !at_risk.is_empty() {
        let verb = if at_risk.len() == 1 { "is" } else { "are" };
        caveats.push(format!("{} {verb} at risk", server_list(&at_risk)));
    }
    if !broken.is_empty() {
        caveats.push("not all of them reach each other".to_owned());
    }
    let is_survived = |count: &usize| survives(config, &sound, 0, *count, &broken);
    let untested = Vec::from_iter(up.iter().copied().filter(|id| !has_tested(*id, up, servers)));
    let margin = match (0..=NUMBERS.len()).take_while(is_survived).last() {
        Some(count @ 1..) if untested.is_empty() => {
            format!("any {} of them may fail", NUMBERS[count - 1])
        }
        Some(count @ 1..) => format!(
            "a quorum can spare any {}, but the links from {} are untested",
            NUMBERS[count - 1],
            server_list(&untested)
        ),
        _ if caveats.is_empty() => "if one more fails, the ensemble loses its quorum".to_owned(),
        _ if config.is_quorum(|id| sound.contains(&id)) => {
            "the loss of one member could end the quorum".to_owned()
        }
        _ => "the quorum itself is in danger".to_owned(),
    };
    match caveats.is_empty() {
        true => format!(": {margin}"),
        false => format!(", but {}: {margin}", caveats.join(", and ")),
    }
}

/// Whether the member `id` probes its links to the others that are `up`, and has logged in on each
/// link of which an end uses logins.
fn has_tested(id: ServerId, up: &[ServerId], servers: &[Server]) -> bool {
    let evidence = |id| servers.iter().find(|server| server.id == Some(id))?.evidence();
    let Some(own) = evidence(id).filter(|it| it.uses_logins.is_some()) else { return false };
    let uses_logins = |id| evidence(id).is_some_and(|it| it.uses_logins == Some(true));
    let mut others = up.iter().filter(|peer| **peer != id);
    others.all(|peer| own.logged_in_to.contains(peer) || !(uses_logins(id) || uses_logins(*peer)))
}

/// Whether `voters` can elect a leader after any `count` of those from the index `first` on fail.
fn survives(
    config: &EnsembleConfig,
    voters: &[ServerId],
    first: usize,
    count: usize,
    broken: &[[ServerId; 2]],
) -> bool {
    let without = |at| [&voters[..at], &voters[at + 1..]].concat();
    match count {
        0 => can_elect(config, voters.to_vec(), broken),
        _ => (first..voters.len()).all(|at| survives(config, &without(at), at, count - 1, broken)),
    }
}

/// Whether a quorum of `voters` all reach each other. Any of them may win the election, so a single
/// well-connected one is not enough. The search is greedy, and errs only towards "no".
fn can_elect(config: &EnsembleConfig, mut voters: Vec<ServerId>, broken: &[[ServerId; 2]]) -> bool {
    loop {
        let relevant = broken.iter().filter(|link| link.iter().all(|id| voters.contains(id)));
        let ends = Vec::from_iter(relevant.flatten());
        match ends.iter().max_by_key(|id| ends.iter().filter(|end| end == id).count()) {
            Some(worst) => voters.retain(|id| id != *worst),
            None => return config.is_quorum(|id| voters.contains(&id)),
        }
    }
}
