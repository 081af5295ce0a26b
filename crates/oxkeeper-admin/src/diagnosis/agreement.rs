//! Finds the settings on which the members should agree, and do not.
//!
//! These are warnings, because every rolling change of a setting passes through such a state.

use std::collections::BTreeSet;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::EnsembleConfig;

use crate::ensemble::{Server, name_list};
use crate::problem::{Kind, Problem, Severity};
use crate::settings::{self, Difference, Differences};
use crate::text::server_list;

/// Returns the ids in the `server.N` lines of `server`, if it reports them.
fn listed(server: &Server) -> BTreeSet<ServerId> {
    let names = server.evidence().into_iter().flat_map(|it| it.settings.keys());
    names.filter_map(|name| name.strip_prefix("server.")?.parse().ok()).collect()
}

/// Returns the servers that a voter lists and `server` does not, except known observers. `config`
/// comes from one member, and may be the incomplete list itself.
pub fn unlisted_voters(
    config: &EnsembleConfig,
    servers: &[Server],
    server: &Server,
) -> Vec<ServerId> {
    let own = listed(server);
    let voters = servers.iter().filter(|it| it.id.is_some_and(|id| config.is_voter(id)));
    let all: BTreeSet<_> = voters.flat_map(listed).chain(config.voters()).collect();
    let may_vote = |id: &ServerId| config.is_voter(*id) || !config.servers.contains_key(id);
    all.difference(&own).copied().filter(|id| !own.is_empty() && may_vote(id)).collect()
}

pub(super) fn problems(config: Option<&EnsembleConfig>, servers: &[Server]) -> Vec<Problem> {
    let all = Vec::from_iter(servers.iter().map(|it| (it.name(), settings::shared(it))));
    let describe = |Difference { name, values }| {
        let values = Vec::from_iter(values.iter().map(|(of, value)| format!("{value} on {of}")));
        format!("the setting {name} differs between the members: {}", values.join(", "))
    };
    let texts = Differences::of(&all).settings.into_iter().map(describe).chain(super_user(servers));
    let lists = servers.iter().filter_map(|server| {
        let missing =
            Some(unlisted_voters(config?, servers, server)).filter(|ids| !ids.is_empty())?;
        Some(format!("{} has no server.N line for {}", server.name(), server_list(&missing)))
    });
    lists
        .chain(texts)
        .map(|text| Problem::of_ensemble(Kind::SettingsDiffer, text).rated(Severity::Warning))
        .collect()
}

/// No server reveals a fingerprint of the password, so only the caller's credentials can test it.
fn super_user(servers: &[Server]) -> Option<String> {
    let [accepting, refusing] = [true, false].map(|answer| {
        Vec::from_iter(servers.iter().filter(|it| it.tracked.accepts_super_user == Some(answer)))
    });
    (!accepting.is_empty() && !refusing.is_empty()).then(|| {
        format!(
            "the super user's password or login differs between the members: these credentials are \
             accepted by {}, but not by {}",
            name_list(&accepting),
            name_list(&refusing)
        )
    })
}
