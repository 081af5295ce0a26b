//! The setting `oxkeeper.logLevel`.

use crate::settings::Settings;
use crate::{LoadError, ServerConfig};

const KEY: &str = "oxkeeper.logLevel";
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

impl ServerConfig {
    /// Returns `oxkeeper.logLevel` in lower case, if it is set.
    pub fn log_level(&self) -> Option<&'static str> {
        let of_file = self.properties.get(&format!("zookeeper.{KEY}"));
        parse(of_file.or_else(|| self.properties.get(KEY))?)
    }
}

fn parse(text: &str) -> Option<&'static str> {
    LEVELS.into_iter().find(|level| level.eq_ignore_ascii_case(text))
}

/// Refuses an unknown level. An empty value counts as unset, as templates produce it.
pub(super) fn check(settings: &Settings) -> Result<(), LoadError> {
    match settings.property(KEY) {
        Some(setting) if !setting.text.is_empty() && parse(&setting.text).is_none() => {
            let message = format!("{KEY} has the unknown value {:?}", setting.text);
            Err(setting.wrong(message, format!("Use one of {}", LEVELS.join(", "))))
        }
        _ => Ok(()),
    }
}
