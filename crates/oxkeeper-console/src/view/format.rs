//! Formats times, rates and sentences. Times are in the console's time zone, as in a server's log.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
pub use oxkeeper_common::{now_ms, quote};
pub use oxkeeper_host::units::{count, duration, grouped, size};

fn local(ms: i64) -> ZonedDateTime {
    Timestamp::from_millisecond(ms).unwrap_or_default().to_zoned_datetime(TimeZone::system())
}

/// `16:37:05`
pub fn clock(ms: i64) -> String {
    local(ms).strftime("%T").to_string()
}

/// `2026-11-23 16:37:05`
pub fn date_time(ms: i64) -> String {
    local(ms).strftime("%F %T").to_string()
}

/// The time of day, with the date unless that is today.
pub fn time(ms: i64) -> String {
    if local(ms).date() == ZonedDateTime::now().date() { clock(ms) } else { date_time(ms) }
}

/// `12m ago`
pub fn ago(ms: i64) -> String {
    format!("{} ago", duration(now_ms().saturating_sub(ms)))
}

/// The name of the time zone: `UTC` or `UTC+02:00`.
pub fn zone() -> String {
    ZonedDateTime::now().strftime("UTC%:z").to_string().replace("+00:00", "")
}

/// A rate or another measured number, with a decimal only if it is small.
pub fn number(value: f64) -> String {
    match value {
        0.0 => "0".to_owned(),
        ..0.05 => "<0.1".to_owned(),
        ..9.95 if value.fract() != 0.0 => format!("{value:.1}"),
        _ => grouped(value.round() as u64),
    }
}

/// A latency that is given in milliseconds.
pub fn millis(ms: f64) -> String {
    match ms {
        0.0 => "0 ms".to_owned(),
        ..0.005 => "<0.01 ms".to_owned(),
        ..0.995 => format!("{ms:.2} ms"),
        ..1000.0 => format!("{} ms", number(ms)),
        _ => format!("{} s", number(ms / 1000.0)),
    }
}

/// Bytes per second.
pub fn byte_rate(bytes: f64) -> String {
    format!("{}/s", size(bytes.round() as u64))
}

/// Makes a sentence of a message that may lack the capital letter or the full stop.
pub fn sentence(message: &str) -> String {
    let message = message.trim();
    let end = if message.ends_with(['.', '?']) { "" } else { "." };
    format!("{}{end}", capitalized(message))
}

/// Capitalizes the first word, unless it is a name such as a host or a path.
pub fn capitalized(text: &str) -> String {
    let first = text.split(' ').next().unwrap_or_default().trim_end_matches([':', ',', '.']);
    if !first.chars().all(char::is_alphabetic) {
        return text.to_owned();
    }
    let mut letters = text.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

/// Cuts `text` after `max` characters.
pub fn shortened(text: &str, max: usize) -> String {
    match text.char_indices().nth(max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_name_keeps_its_case() {
        let shown = ["server 1: is down", "zk-0.zk:2181: is down"].map(sentence);
        assert_eq!(shown, ["Server 1: is down.", "zk-0.zk:2181: is down."]);
    }

    #[test]
    fn a_small_value_is_never_shown_as_zero() {
        assert_eq!([0.0, 0.01, 2.0, 2.54, 1234.5].map(number), ["0", "<0.1", "2", "2.5", "1,235"]);
        let shown = [0.001, 0.256, 12.3, 2500.0].map(millis);
        assert_eq!(shown, ["<0.01 ms", "0.26 ms", "12 ms", "2.5 s"]);
    }
}
