//! The settings `oxkeeper.guard` and `oxkeeper.memoryLimit`.

use oxkeeper_host::units::parse_size;
use oxkeeper_replica::guard::Mode;

use crate::settings::Settings;
use crate::{LoadError, ServerConfig};

const KEY: &str = "oxkeeper.guard";
const MEMORY_LIMIT: &str = "oxkeeper.memoryLimit";
/// A lower limit leaves no room for data, and is probably a number without its unit.
const MIN_MEMORY_BYTES: u64 = 64 << 20;

impl ServerConfig {
    /// Returns `oxkeeper.guard`: `enforce`, `warn` or `off`.
    pub fn guard(&self) -> &'static str {
        self.process_property(KEY).and_then(Mode::from_name).unwrap_or_default().name()
    }

    /// Returns `oxkeeper.memoryLimit` in bytes.
    pub fn memory_limit(&self) -> Option<u64> {
        parse_size(self.process_property(MEMORY_LIMIT)?).ok()
    }
}

/// Rejects an unknown mode and a wrong size. An empty value counts as unset, as templates produce it.
pub(super) fn check(settings: &Settings) -> Result<(), LoadError> {
    if let Some(setting) = settings.property(MEMORY_LIMIT)
        && !setting.text.is_empty()
        && !parse_size(&setting.text).is_ok_and(|bytes| MIN_MEMORY_BYTES <= bytes)
    {
        let message = format!("{MEMORY_LIMIT} has the invalid value {:?}", setting.text);
        return Err(setting.wrong(message, "Use a size of at least 64MiB, such as 2GiB"));
    }
    match settings.property(KEY) {
        Some(setting) if !setting.text.is_empty() && Mode::from_name(&setting.text).is_none() => {
            let message = format!("{KEY} has the unknown value {:?}", setting.text);
            Err(setting.wrong(message, "Use enforce, warn or off"))
        }
        _ => Ok(()),
    }
}
