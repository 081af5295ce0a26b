//! Computes how many more members may fail.
//!
//! The result is a promise, so it counts only members that are not about to fail by themselves,
//! and that could elect a leader among them.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;

use crate::diagnosis::{broken_links, bursts, threats, unlisted_voters};
use crate::ensemble::Server;
use crate::problem::Problem;
use crate::text::server_list;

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
    let survives = |failed: [&ServerId; 2]| {
        can_elect(
            config,
            sound.iter().filter(|id| !failed.contains(id)).copied().collect(),
            &broken,
        )
    };
    let margin = if up.iter().all(|one| up.iter().all(|two| survives([one, two]))) {
        "any two of them may fail"
    } else if up.iter().all(|one| survives([one, one])) {
        "any one of them may fail"
    } else if caveats.is_empty() {
        "if one more fails, the ensemble loses its quorum"
    } else if config.is_quorum(|id| sound.contains(&id)) {
        "the loss of one member could end the quorum"
    } else {
        "the quorum itself is in danger"
    };
    match caveats.is_empty() {
        true => format!(": {margin}"),
        false => format!(", but {}: {margin}", caveats.join(", and ")),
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
