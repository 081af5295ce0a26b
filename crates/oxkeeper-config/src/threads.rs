//! The setting `oxkeeper.networkThreads`.

use std::num::NonZeroUsize;

use crate::settings::{Setting, Settings};
use crate::{ServerConfig, Warning};

const KEY: &str = "oxkeeper.networkThreads";
/// The largest value. A mistyped one must not exhaust the machine's threads.
const MAX_THREADS: usize = 256;

impl ServerConfig {
    /// Returns `oxkeeper.networkThreads`, if it is set.
    pub fn network_threads(&self) -> Option<NonZeroUsize> {
        parse(self.process_property(KEY)?)
    }
}

fn parse(text: &str) -> Option<NonZeroUsize> {
    text.trim().parse().ok().filter(|threads: &NonZeroUsize| threads.get() <= MAX_THREADS)
}

/// Reports a wrong value. An empty value counts as unset, as templates produce it.
pub(super) fn check(settings: &Settings) {
    let Some(Setting { text, place }) = settings.property(KEY) else { return };
    if !text.is_empty() && parse(text).is_none() {
        settings.warn(Warning::warn(format!(
            "{place}: {KEY} must be a number from 1 to {MAX_THREADS}, but is {text:?}. Using the \
             default instead"
        )));
    }
}
