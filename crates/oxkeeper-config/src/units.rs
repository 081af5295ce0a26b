//! Durations and sizes with a unit, for settings and for the flags of commands.

use std::time::Duration;

use oxkeeper_host::units::{self, DAY_MS};

/// The longest duration, 1000 years in ms. Sums and small multiples of it fit into an `i64`.
const MAX_DURATION_MS: u64 = 1000 * 365 * DAY_MS;

/// Parses a duration such as `200ms`, `5s`, `1.5h`, `1h30m`, `7d` or `2w`. Only `0` needs no unit.
///
/// # Errors
///
/// Returns a message that quotes `text` and says how to write a duration.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    units::parse_duration(text, MAX_DURATION_MS)
}

/// Parses a size such as `512MiB`, `2GiB` or `10GB` into bytes. A plain number is in bytes.
///
/// # Errors
///
/// Returns a message that quotes `text` and says how to write a size.
pub fn parse_size(text: &str) -> Result<u64, String> {
    units::parse_size(text)
}
