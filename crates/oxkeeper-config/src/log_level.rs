//! The setting `oxkeeper.logLevel`.

use crate::settings::{Setting, Settings};
use crate::{Warning, WarningKind};

const KEY: &str = "oxkeeper.logLevel";
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Reads the level in lower case, and reports an unknown one. An empty value counts as unset, as
/// templates produce it.
pub(super) fn read(settings: &Settings) -> Option<&'static str> {
    let Setting { text, place } = settings.process(KEY)?;
    let level = LEVELS.into_iter().find(|level| level.eq_ignore_ascii_case(text));
    if !text.is_empty() && level.is_none() {
        let levels = LEVELS.join(", ");
        let text = format!("{place}: {KEY} has the unknown value {text:?}. Use one of {levels}");
        settings.warn(Warning { kind: WarningKind::UnknownLogLevel, ..Warning::warn(text) });
    }
    level
}
