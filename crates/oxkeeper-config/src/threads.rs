//! The setting `oxkeeper.networkThreads`.

use std::num::NonZeroUsize;

use crate::Warning;
use crate::settings::{Setting, Settings};

const KEY: &str = "oxkeeper.networkThreads";
/// The largest value. A mistyped one must not exhaust the machine's threads.
const MAX_THREADS: usize = 256;

/// Reads the number, and reports a wrong one. An empty value counts as unset, as templates produce it.
pub(super) fn read(settings: &Settings) -> Option<NonZeroUsize> {
    let Setting { text, place } = settings.process(KEY)?;
    let threads = text.trim().parse().ok().filter(|it: &NonZeroUsize| it.get() <= MAX_THREADS);
    if !text.is_empty() && threads.is_none() {
        settings.warn(Warning::warn(format!(
            "{place}: {KEY} must be a number from 1 to {MAX_THREADS}, but is {text:?}. Using the \
             default instead"
        )));
    }
    threads
}
