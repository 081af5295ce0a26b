//! The parts that `sessions` and `members` share to send the super user's controls.

use std::sync::Arc;

use oxkeeper_admin::controls::{Answers, Controls};
use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_cli_common::Failure;

use crate::listing;

/// Finds the members, and fails unless one of them is serving.
pub async fn connect(inspector: Arc<Inspector>) -> Result<Controls, Failure> {
    Ok(Controls { servers: listing::serving(&inspector).await?.servers, inspector })
}

/// Fails if a server has not carried out a control.
pub fn require_all(all: &Answers) -> Result<(), Failure> {
    match all.problems().join("\n") {
        problems if problems.is_empty() => Ok(()),
        problems => Err(Failure::new("some servers were left out").hint(problems)),
    }
}
