//! Finds the settings on which the members should agree, and do not.
//!
//! These are warnings, because every rolling change of a setting passes through such a state.

use crate::ensemble::Server;
use crate::problem::{Kind, Problem, Severity};
use crate::settings::{self, Difference, Differences};
use crate::text::name_list;

pub(super) fn problems(servers: &[Server]) -> Vec<Problem> {
    let all = Vec::from_iter(servers.iter().map(|it| (it.name(), settings::shared(it))));
    let describe = |Difference { name, values }| {
        let values = Vec::from_iter(values.iter().map(|(of, value)| format!("{value} on {of}")));
        format!("the setting {name} differs between the members: {}", values.join(", "))
    };
    let texts = Differences::of(&all).settings.into_iter().map(describe).chain(super_user(servers));
    texts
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
