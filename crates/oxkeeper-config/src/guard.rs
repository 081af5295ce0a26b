//! The settings `oxkeeper.guard` and `oxkeeper.memoryLimit`.

use oxkeeper_api::settings::GuardMode;
use oxkeeper_host::units::parse_size;

use crate::LoadError;
use crate::settings::Settings;

const KEY: &str = "oxkeeper.guard";
const MEMORY_LIMIT: &str = "oxkeeper.memoryLimit";
/// A lower limit leaves no room for data, and is probably a number without its unit.
const MIN_MEMORY_BYTES: u64 = 64 << 20;

/// Reads `oxkeeper.guard`. An empty value counts as unset, as templates produce it.
pub(super) fn read_mode(settings: &Settings) -> Result<GuardMode, LoadError> {
    let Some(setting) = settings.process(KEY).filter(|it| !it.text.is_empty()) else {
        return Ok(GuardMode::default());
    };
    GuardMode::from_name(&setting.text).ok_or_else(|| {
        let message = format!("{KEY} has the unknown value {:?}", setting.text);
        setting.wrong(message, "Use enforce, warn or off")
    })
}

/// Reads `oxkeeper.memoryLimit` in bytes. An empty value counts as unset.
pub(super) fn read_memory_limit(settings: &Settings) -> Result<Option<u64>, LoadError> {
    let Some(setting) = settings.process(MEMORY_LIMIT).filter(|it| !it.text.is_empty()) else {
        return Ok(None);
    };
    match parse_size(&setting.text) {
        Ok(bytes @ MIN_MEMORY_BYTES..) => Ok(Some(bytes)),
        _ => {
            let message = format!("{MEMORY_LIMIT} has the invalid value {:?}", setting.text);
            Err(setting.wrong(message, "Use a size of at least 64MiB, such as 2GiB"))
        }
    }
}
