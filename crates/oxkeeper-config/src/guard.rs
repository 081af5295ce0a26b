//! The setting `oxkeeper.guard`.

use oxkeeper_replica::guard::Mode;

use crate::settings::Settings;
use crate::{LoadError, ServerConfig};

const KEY: &str = "oxkeeper.guard";

impl ServerConfig {
    /// Returns `oxkeeper.guard`: `enforce`, `warn` or `off`.
    pub fn guard(&self) -> &'static str {
        self.process_property(KEY).and_then(Mode::from_name).unwrap_or_default().name()
    }
}

/// Rejects an unknown mode. An empty value counts as unset, as templates produce it.
pub(super) fn check(settings: &Settings) -> Result<(), LoadError> {
    match settings.property(KEY) {
        Some(setting) if !setting.text.is_empty() && Mode::from_name(&setting.text).is_none() => {
            let message = format!("{KEY} has the unknown value {:?}", setting.text);
            Err(setting.wrong(message, "Use enforce, warn or off"))
        }
        _ => Ok(()),
    }
}
