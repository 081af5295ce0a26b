//! Keeps the objects of the web console in place.
//!
//! The ensemble does not depend on its console. This work therefore comes last in a pass, has a
//! time limit, and reports a failure only as an event, which changes no status and raises no alert.

use std::collections::HashSet;
use std::time::Instant;

use oxkeeper_operator_core::model::{Check, Shape};
use oxkeeper_operator_core::render;
use tokio::time::timeout;

use super::observe::Pass;
use super::supporting::{CHECK_PERIOD, synchronize};
use super::worker::Worker;
use crate::context::EventType;
use crate::error::Error;
use crate::objects::{REQUEST_LIMIT, fingerprint};

/// The result of the last check of the console's objects.
#[derive(Default)]
pub struct Applied {
    /// The fingerprint of the objects that were wanted, and the time of the check.
    last: Option<(u64, Instant)>,
    /// The state of each object after it was applied.
    states: HashSet<u64>,
    failure: Option<Check>,
}

impl Worker {
    /// Applies the console's objects, or deletes them if it is off. Unless they change, this
    /// happens once in each [`CHECK_PERIOD`], also after a failure.
    pub async fn keep_console(&mut self, pass: &Pass, shape: &Shape) {
        let (cluster, applied) = (&pass.cluster, &self.memory.console);
        let wanted = render::console(cluster, shape);
        let version = fingerprint(&wanted);
        if applied.last.is_some_and(|(old, time)| old == version && time.elapsed() < CHECK_PERIOD) {
            return;
        }
        let (optional, mut errors) = (render::optional_console(cluster), Vec::new());
        let work =
            synchronize(&self.objects, cluster, &wanted, &optional, &applied.states, &mut errors);
        let result = timeout(REQUEST_LIMIT, work).await;
        if result.is_err() {
            let cause = format!("the API server did not finish within {REQUEST_LIMIT:?}");
            errors.push(Error::Unanswered { what: "check the console's objects".into(), cause });
        }
        if wanted.is_empty() {
            // A Role needs no access to Deployments unless a cluster has a console. A refused
            // deletion is still reported, because it leaves a console running.
            errors.retain(|error| !error.is_forbidden_read());
        }
        let is_complete = errors.extract_if(.., |error| error.is_stale()).count() == 0;
        let messages: Vec<_> = errors.iter().map(Error::to_string).collect();
        let failure =
            (!errors.is_empty()).then(|| Check::fail("ConsoleFailed", messages.join(" ")));
        if let Some(check) = failure.as_ref().filter(|_| failure != applied.failure) {
            self.context
                .event(&pass.object, EventType::Warning, check.reason, &check.message)
                .await;
        }
        let last = (is_complete || failure.is_some()).then(|| (version, Instant::now()));
        self.memory.console = Applied { last, states: result.unwrap_or_default(), failure };
    }
}
