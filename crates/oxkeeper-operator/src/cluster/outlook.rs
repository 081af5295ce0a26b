//! Computes the condition `NoProblems` from the diagnosis of `oxkeeper status`.

use oxkeeper_admin::diagnosis::{link_problems, outlook};
use oxkeeper_admin::ensemble::Server;
use oxkeeper_admin::problem::Problem;
use oxkeeper_operator_core::model::Check;

use super::members::Member;

/// Maximum number of errors of links that a condition quotes.
const MAX_ERRORS: usize = 2;

/// Returns a failed check if the members that answer have a problem. The message has no figures,
/// because each change of it would be written to the API server.
pub fn check(members: &[Member]) -> Option<Check> {
    let with_id =
        |member: &Member| Some(Server { id: Some(member.id()), ..member.server.clone()? });
    let servers: Vec<_> = members.iter().filter_map(with_id).collect();
    let describe = |it: Problem| {
        format!("{}: {} (runbook \"{}\")", it.subject(), it.kind.name(), it.kind.runbook())
    };
    let mut found: Vec<_> =
        outlook(&servers).into_iter().filter(Problem::is_urgent).map(describe).collect();
    found.dedup();
    let errors = link_problems(&servers, false).into_iter().take(MAX_ERRORS);
    let errors = String::from_iter(errors.map(|it| format!("{}: {}. ", it.subject(), it.evidence)));
    let message =
        format!("{errors}Run `oxkeeper status` in a pod for the details of {}.", found.join("; "));
    (!found.is_empty()).then(|| Check::fail("ProblemFound", message))
}
