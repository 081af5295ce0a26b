//! Durations and sizes with a unit, for settings and for the flags of commands.

use std::time::Duration;

const DURATION_UNITS: [(&str, u64); 6] = [
    ("ms", 1),
    ("s", 1000),
    ("m", 60_000),
    ("h", 3_600_000),
    ("d", 86_400_000),
    ("w", 604_800_000),
];

const SIZE_UNITS: [(&str, u64); 14] = [
    ("", 1),
    ("b", 1),
    ("kib", 1 << 10),
    ("mib", 1 << 20),
    ("gib", 1 << 30),
    ("tib", 1 << 40),
    // Kubernetes writes the binary units like this.
    ("ki", 1 << 10),
    ("mi", 1 << 20),
    ("gi", 1 << 30),
    ("ti", 1 << 40),
    ("kb", 1000),
    ("mb", 1_000_000),
    ("gb", 1_000_000_000),
    ("tb", 1_000_000_000_000),
];

/// The longest duration, 1000 years in ms. Sums and small multiples of it fit into an `i64`.
const MAX_DURATION_MS: u64 = 1000 * 365 * 86_400_000;

/// Multiplies the number at the start of `text` by its unit. An overflow gives `u64::MAX`.
fn scaled(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let (_, factor) = units.iter().find(|(name, _)| *name == unit.trim_start())?;
    (!digits.is_empty()).then(|| digits.parse().unwrap_or(u64::MAX).saturating_mul(*factor))
}

/// Parses a duration such as `200ms`, `5s`, `30m`, `6h`, `7d` or `2w`. Only `0` needs no unit.
///
/// # Errors
///
/// Returns a message that quotes `text` and says how to write a duration.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    match scaled(text.trim(), &DURATION_UNITS) {
        None if text.trim() == "0" => Ok(Duration::ZERO),
        None => Err(format!(
            "{text:?} is not a duration. Write a whole number and one of the units ms, s, m, h, d \
             and w, for example 30s or 7d"
        )),
        Some(ms) if ms > MAX_DURATION_MS => {
            Err(format!("{text:?} is too long. Use a duration of at most 1000 years"))
        }
        Some(ms) => Ok(Duration::from_millis(ms)),
    }
}

/// Parses a size such as `512MiB`, `2GiB` or `10GB` into bytes. A plain number is in bytes.
///
/// # Errors
///
/// Returns a message that quotes `text` and says how to write a size.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let bytes = scaled(&text.trim().to_ascii_lowercase(), &SIZE_UNITS);
    bytes.filter(|bytes| *bytes < u64::MAX).ok_or_else(|| {
        format!(
            "{text:?} is not a size. Write a whole number and one of the units B, KiB, MiB, GiB, \
             TiB, kB, MB, GB and TB, for example 2GiB"
        )
    })
}
