//! Logs a failure when it begins, rarely while it lasts, and its end.

use std::time::{Duration, Instant};

use oxkeeper_backup::Error;
use oxkeeper_common::escape;

/// The time between two warnings about a failure that lasts.
const REPEAT: Duration = Duration::from_secs(600);
/// The least time between two warnings, for a store that fails now and then.
const MIN_PAUSE: Duration = Duration::from_secs(10);

/// The log of one activity that is tried again and again.
pub(super) struct FailureLog {
    /// The subject of the messages, such as "The backup".
    subject: &'static str,
    failing_since: Option<Instant>,
    warned: Option<Instant>,
}

impl FailureLog {
    pub fn new(subject: &'static str) -> FailureLog {
        FailureLog { subject, failing_since: None, warned: None }
    }

    /// Takes the result of an attempt.
    pub fn note(&mut self, error: Option<&Error>) {
        let (subject, now) = (self.subject, Instant::now());
        let Some(error) = error else {
            if let Some(since) = self.failing_since.take().filter(|it| Some(*it) <= self.warned) {
                tracing::info!("{subject} works again after {} s", since.elapsed().as_secs());
            }
            return;
        };
        let since = *self.failing_since.get_or_insert(now);
        let pause = if Some(since) <= self.warned { REPEAT } else { MIN_PAUSE };
        if self.warned.is_none_or(|warned| now >= warned + pause) {
            self.warned = Some(now);
            let error = error.to_string();
            tracing::warn!("{subject} has failed and is retried: {}", escape::field(&error));
        }
    }
}
