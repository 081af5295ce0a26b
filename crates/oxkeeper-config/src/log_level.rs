//! The setting `oxkeeper.logLevel`.

use crate::settings::{Setting, Settings};
use crate::{ServerConfig, Warning, WarningKind};

const KEY: &str = "oxkeeper.logLevel";
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

impl ServerConfig {
    /// Returns `oxkeeper.logLevel` in lower case, if it is set.
    pub fn log_level(&self) -> Option<&'static str> {
        parse(self.process_property(KEY)?)
    }
}

fn parse(text: &str) -> Option<&'static str> {
    LEVELS.into_iter().find(|level| level.eq_ignore_ascii_case(text))
}

/// Reports an unknown level. An empty value counts as unset, as templates produce it.
pub(super) fn check(settings: &Settings) {
    let Some(Setting { text, place }) = settings.property(KEY) else { return };
    if !text.is_empty() && parse(text).is_none() {
        let levels = LEVELS.join(", ");
        let text = format!("{place}: {KEY} has the unknown value {text:?}. Use one of {levels}");
        settings.warn(Warning { kind: WarningKind::UnknownLogLevel, ..Warning::warn(text) });
    }
}
