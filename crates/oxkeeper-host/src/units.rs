//! Parses and formats durations, sizes and counts, for settings, flags and reports.
//!
//! All durations have one grammar, which [`parse_ms`] describes. [`parse_duration`] and
//! [`parse_timeout`] add the limits of settings and of timeouts. Every duration or size that this
//! module formats can be parsed again.

use std::time::Duration;

/// The length of a day, in ms.
pub const DAY_MS: u64 = 86_400_000;

/// The length of each unit in ms, and its names. The first name is the one that is printed.
const TIME_UNITS: [(u64, &[&str]); 6] = [
    (7 * DAY_MS, &["w", "week", "weeks"]),
    (DAY_MS, &["d", "day", "days"]),
    (3_600_000, &["h", "hr", "hrs", "hour", "hours"]),
    (60_000, &["m", "min", "mins", "minute", "minutes"]),
    (1000, &["s", "sec", "secs", "second", "seconds"]),
    (1, &["ms", "millisecond", "milliseconds"]),
];

/// The prefixes of the first four powers of 1000 or 1024.
const SIZE_PREFIXES: [&str; 4] = ["k", "M", "G", "T"];

/// The reason why a text is not a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotADuration {
    /// A number or a unit is missing or invalid.
    #[error("Write a number and one of the units ms, s, m, h, d and w, for example 30s or 1.5h")]
    Malformed,
    /// The text begins with a minus sign.
    #[error("A duration cannot be negative")]
    Negative,
    /// The text counts months or years.
    #[error("Months and years vary in length. Write d for days, or m for minutes")]
    CalendarUnit,
}

/// Splits `text` before the first character that does not satisfy `keep`.
pub fn split_while(text: &str, keep: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !keep(c)).unwrap_or(text.len()))
}

/// Splits `text` into the number at its start and the rest.
fn split_number(text: &str) -> (&str, &str) {
    split_while(text.strip_prefix('+').unwrap_or(text), |c| c.is_ascii_digit() || c == '.')
}

/// Multiplies a decimal number without a sign by `factor`, which is below 2^60. The result is
/// rounded down, and it saturates.
pub fn scaled(number: &str, factor: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digit = |c: char| c.to_digit(10).map(u64::from);
    let append = |higher: u64, c| Some(higher.saturating_mul(10).saturating_add(digit(c)?));
    let prepend = |lower: u64, c| Some((digit(c)? * factor + lower) / 10);
    let whole = whole.chars().try_fold(0, append)?;
    let fraction = fraction.chars().rev().try_fold(0, prepend)?;
    (!matches!(number, "" | ".")).then(|| whole.saturating_mul(factor).saturating_add(fraction))
}

/// Adds up numbers with units, such as `500ms`, `1.5h`, `1h30m` or `an hour and 30 minutes`. Each
/// is rounded down to milliseconds, and the sum saturates.
pub fn parse_ms(text: &str) -> Result<u64, NotADuration> {
    parse_ticks(text, 1)
}

fn parse_ticks(text: &str, ticks_per_ms: u64) -> Result<u64, NotADuration> {
    // `1M` may mean a month. As a retention of one minute, it would delete most of a backup.
    if text.split(|c: char| !c.is_ascii_alphabetic()).any(|word| word == "M") {
        return Err(NotADuration::CalendarUnit);
    }
    let text = text.to_lowercase();
    let (mut rest, mut total) = (text.trim(), 0_u64);
    if rest.starts_with('-') {
        return Err(NotADuration::Negative);
    }
    loop {
        let after_article = rest.strip_prefix("an ").or_else(|| rest.strip_prefix("a "));
        let (number, after) = after_article.map_or_else(|| split_number(rest), |it| ("1", it));
        let (unit, after) = split_while(after.trim_start(), |c| c.is_ascii_alphabetic());
        if matches!(unit, "mo" | "month" | "months" | "y" | "year" | "years") {
            return Err(NotADuration::CalendarUnit);
        }
        let unit = TIME_UNITS.iter().find(|(_, names)| names.contains(&unit));
        let ticks = unit.and_then(|(ms, _)| scaled(number, ms * ticks_per_ms));
        total = total.saturating_add(ticks.ok_or(NotADuration::Malformed)?);
        rest = after.trim_start_matches([' ', ',']);
        rest = rest.strip_prefix("and ").unwrap_or(rest).trim_start();
        if rest.is_empty() {
            return Ok(total);
        }
    }
}

/// Parses the duration of a setting, in whole milliseconds up to `max_ms`. Only `0` needs no unit.
/// An error quotes `text` and says what to write instead.
pub fn parse_duration(text: &str, max_ms: u64) -> Result<Duration, String> {
    let ms = if text.trim() == "0" { Ok(0) } else { parse_ms(text) };
    // Zero turns most settings off, so no other value may be rounded down to it.
    if ms == Ok(0) && text.contains(|c| matches!(c, '1'..='9')) {
        return Err(format!("{text:?} is too short. Use a duration of at least 1ms"));
    }
    at_most(text, ms.map(Duration::from_millis), max_ms)
}

/// Parses the time for which a command waits or runs, up to 30 days. A number without a unit is in
/// seconds. An error quotes `text` and says what to write instead.
pub fn parse_timeout(text: &str) -> Result<Duration, String> {
    let ns = scaled(text.trim(), 1_000_000_000).map_or_else(|| parse_ticks(text, 1_000_000), Ok);
    at_most(text, ns.map(Duration::from_nanos), 30 * DAY_MS)
}

fn at_most(
    text: &str,
    parsed: Result<Duration, NotADuration>,
    max_ms: u64,
) -> Result<Duration, String> {
    match parsed.map_err(|advice| format!("{text:?} is not a duration. {advice}"))? {
        duration if duration <= Duration::from_millis(max_ms) => Ok(duration),
        _ => Err(format!("{text:?} is too long. Use at most {}", exact_duration(max_ms))),
    }
}

/// Parses a size into bytes. `kB` to `TB` are powers of 1000. `KiB`, Kubernetes's `Ki` and Java's
/// `K` are powers of 1024. An error quotes `text` and says what to write instead.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let (number, unit) = split_number(text.trim());
    let factor = size_factor(&unit.trim_start().to_ascii_lowercase());
    match factor.and_then(|factor| scaled(number, factor)) {
        Some(u64::MAX) => Err(format!("{text:?} is too large. Use less than 2^64 bytes")),
        Some(bytes) => Ok(bytes),
        None => Err(format!(
            "{text:?} is not a size. Write a number without a sign and one of the units B, KiB, \
             MiB, GiB, TiB, kB, MB, GB and TB, for example 2GiB"
        )),
    }
}

fn size_factor(unit: &str) -> Option<u64> {
    if matches!(unit, "" | "b") {
        return Some(1);
    }
    let (prefix, suffix) = unit.split_at_checked(1)?;
    let power = SIZE_PREFIXES.iter().position(|it| it.eq_ignore_ascii_case(prefix))? as u32 + 1;
    match suffix {
        "b" => Some(1000_u64.pow(power)),
        "" | "i" | "ib" => Some(1024_u64.pow(power)),
        _ => None,
    }
}

/// Formats a duration without rounding: `7d`, `36h`, `1500ms`.
pub fn exact_duration(ms: u64) -> String {
    in_largest_unit(ms, |unit_ms| ms.is_multiple_of(unit_ms))
}

/// Rounds a duration down to the largest unit that gives at least 2, or else to seconds: `90s`,
/// `12m`, `3d`. A negative one, which a change of the clock can cause, is `0s`.
pub fn duration(ms: impl TryInto<u64>) -> String {
    let ms = ms.try_into().unwrap_or(0);
    in_largest_unit(ms, |unit_ms| 2 * unit_ms <= ms || unit_ms == 1000)
}

fn in_largest_unit(ms: u64, fits: impl Fn(u64) -> bool) -> String {
    let [_weeks, units @ .., smallest] = TIME_UNITS;
    let (unit_ms, names) = units.into_iter().find(|unit| fits(unit.0)).unwrap_or(smallest);
    format!("{}{}", ms / unit_ms, names[0])
}

/// Formats a size: `712 B`, `3.4 MiB`. All output uses powers of 1024, as limits of memory do.
pub fn size(bytes: u64) -> String {
    match with_prefix(bytes, 1023.95) {
        (_, "") => format!("{bytes} B"),
        (number, prefix) => format!("{number:.1} {}iB", prefix.to_uppercase()),
    }
}

/// Formats a size as one word, in the units of [`size`]: `512`, `61K`, `1.2G`. This form is for tables
/// that programs split at spaces.
pub fn short_size(bytes: u64) -> String {
    let (number, prefix) = with_prefix(bytes, 1024.0);
    let decimals = usize::from(number < 10.0 && !prefix.is_empty());
    format!("{number:.decimals$}{}", prefix.to_uppercase())
}

/// Divides `bytes` by 1024 until the result is below `limit`. Returns it with its prefix.
fn with_prefix(bytes: u64, limit: f64) -> (f64, &'static str) {
    SIZE_PREFIXES.into_iter().fold((bytes as f64, ""), |(number, prefix), next| {
        if number < limit { (number, prefix) } else { (number / 1024.0, next) }
    })
}

/// Formats a number with its noun: `1 znode`, `1,234 watches`.
pub fn count(number: u64, noun: &str) -> String {
    let plural = if noun.ends_with("ch") { "es" } else { "s" };
    format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { plural })
}

/// Like [`count`] without commas, for text from which programs read the number.
pub fn plain_count(number: usize, noun: &str) -> String {
    count(number as u64, noun).replace(',', "")
}

/// Formats a number with commas between its thousands.
pub fn grouped(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1000), number % 1000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_and_timeouts_accept_the_same_forms() {
        let words = ["1.5 Hours", "an hour, and 30 mins"];
        for text in ["5400000ms", "5400.s", "+90m", " 1h30m ", ".0625d"].into_iter().chain(words) {
            assert_eq!(parse_timeout(text), Ok(Duration::from_secs(5400)), "{text}");
            assert_eq!(parse_duration(text, DAY_MS), parse_timeout(text));
        }
    }

    #[test]
    fn only_a_timeout_may_lack_a_unit_or_be_below_a_millisecond() {
        for (text, us) in [("3", 3_000_000), ("0.5ms", 500)] {
            assert_eq!(parse_timeout(text), Ok(Duration::from_micros(us)));
            assert!(parse_duration(text, DAY_MS).is_err());
        }
    }

    #[test]
    fn nonsense_negatives_and_overflows_are_refused() {
        let huge = "9".repeat(400);
        for text in ["", ".", "s", "NaN", "inf", "1e3", "-1", "1,5m", "1h30", "1..m", "1é", &huge]
        {
            assert!(parse_timeout(text).is_err() && parse_size(text).is_err(), "{text}");
        }
        for (text, advice) in [("-1s", "negative"), ("1M", "Months"), ("721h", "at most 30d")] {
            assert!(parse_timeout(text).unwrap_err().contains(advice), "{text}");
        }
    }

    #[test]
    fn formatted_values_are_short_and_can_be_parsed() {
        let sizes = [0, 1023, 1024, (1 << 20) - 40, 30 << 30].map(size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.0 KiB", "1.0 MiB", "30.0 GiB"]);
        assert_eq!([512, 61 << 10, (12 << 30) / 10].map(short_size), ["512", "61K", "1.2G"]);
        let durations = [-1, 59_999, 600_000, 18_000_000, 400_000_000].map(duration);
        assert_eq!(durations, ["0s", "59s", "10m", "5h", "4d"]);
        assert_eq!(parse_size(&size(7 << 19)), Ok(7 << 19));
        assert_eq!(parse_size(&short_size(3 << 29)), Ok(3 << 29));
        for ms in [0, 1500, 90_000, 7 * DAY_MS] {
            assert_eq!(parse_ms(&exact_duration(ms)), Ok(ms));
        }
    }

    #[test]
    fn counts_have_commas_and_plurals() {
        let counts = [0, 1, 1_004_567].map(|number| count(number, "znode"));
        assert_eq!(counts, ["0 znodes", "1 znode", "1,004,567 znodes"]);
        assert_eq!(plain_count(2000, "watch"), "2000 watches");
    }
}
