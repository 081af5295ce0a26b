//! Formats sizes, counts, times, paths and ACLs for reports.

use std::path::Path;

use chrono::DateTime;
use oxkeeper_proto::{Acl, Zxid};
use serde::Serializer;

/// A zxid in JSON, or null: a string, since many readers lose the last digits of a number as large.
pub(crate) fn opt_zxid_text<S: Serializer>(
    zxid: &Option<Zxid>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match zxid {
        Some(zxid) => serializer.collect_str(zxid),
        None => serializer.serialize_none(),
    }
}

/// A path as one word of a printed shell command.
pub fn shell_word(path: &Path) -> String {
    oxkeeper_storage::names::shell_word(&path.to_string_lossy())
}

/// A number of bytes for people: `712 B`, `3.4 MB`.
pub fn size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "kB", "MB", "GB", "TB"];
    let (mut value, mut unit) = (bytes as f64, 0);
    while value >= 999.95 && unit + 1 < UNITS.len() {
        (value, unit) = (value / 1000.0, unit + 1);
    }
    if unit == 0 { format!("{bytes} B") } else { format!("{value:.1} {}", UNITS[unit]) }
}

/// `1 znode`, `2 znodes`, `1,234,567 znodes`.
pub fn count(number: u64, what: &str) -> String {
    format!("{} {what}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// A number with commas.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() * 4 / 3);
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats `ms` since 1970 as `2026-11-23T16:37:05.250Z`. A time out of range is shown as 1970.
pub fn iso_time(ms: i64) -> String {
    DateTime::from_timestamp_millis(ms).unwrap_or_default().format("%FT%T%.3fZ").to_string()
}

/// Encodes `data` as base64, for JSON.
pub fn base64(data: &[u8]) -> String {
    base64::Engine::encode(&base64::engine::general_purpose::STANDARD, data)
}

/// `scheme:id:permissions`, as the shell takes them.
pub fn acls(acl: &[Acl]) -> Vec<String> {
    const LETTERS: [(i32, char); 5] = [(4, 'c'), (8, 'd'), (1, 'r'), (2, 'w'), (16, 'a')];
    let entry = |entry: &Acl| {
        let letters = LETTERS.iter().filter(|(bit, _)| entry.perms & bit != 0);
        let letters: String = letters.map(|(_, letter)| *letter).collect();
        format!("{}:{}:{letters}", entry.id.scheme, entry.id.id)
    };
    acl.iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_readable() {
        assert_eq!(size(0), "0 B");
        assert_eq!(size(999), "999 B");
        assert_eq!(size(1000), "1.0 kB");
        assert_eq!(size(999_960), "1.0 MB");
        assert_eq!(size(30_000_000_000), "30.0 GB");
        assert_eq!(count(1, "znode"), "1 znode");
        assert_eq!(count(1_234_567, "znode"), "1,234,567 znodes");
    }
}
