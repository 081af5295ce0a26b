//! What an operator does with transaction logs and snapshots, without a server: those of Apache
//! ZooKeeper and ours, which are alike.
//!
//! | module | command |
//! |---|---|
//! | [`log`] | `oxkeeper log` |
//! | [`snapshot`] | `oxkeeper snapshot` |
//! | [`toolkit`] | the same under the names, with the options and the output of the reference's scripts |
//! | [`digest`] | `oxkeeper digest` |
//!
//! Files are read front to back by the readers of `oxkeeper-storage`, the ones that a server starts
//! with. Only `log set-aside remove` changes or removes a file that was there.

pub mod digest;
pub mod files;
pub mod log;
pub mod output;
pub mod snapshot;
pub mod toolkit;

use std::path::Path;
use std::process::ExitCode;

use clap::ValueEnum;
use oxkeeper_proto::Zxid;
use serde::Serializer;

/// How a result is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people
    #[default]
    Text,
    /// For scripts: one JSON object a line
    Json,
}

/// What a command found, as its exit code says it. Files that cannot be opened are 2, as are wrong
/// arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All is well: 0.
    Fine,
    /// Something is damaged, or two things differ: 1.
    Wrong,
}

impl Verdict {
    /// [`Verdict::Fine`] if `fine`.
    pub fn of(fine: bool) -> Verdict {
        if fine { Verdict::Fine } else { Verdict::Wrong }
    }

    /// The worse of the two.
    pub fn and(self, other: Verdict) -> Verdict {
        Verdict::of(self == Verdict::Fine && other == Verdict::Fine)
    }
}

impl From<Verdict> for ExitCode {
    fn from(verdict: Verdict) -> ExitCode {
        match verdict {
            Verdict::Fine => ExitCode::SUCCESS,
            Verdict::Wrong => ExitCode::FAILURE,
        }
    }
}

/// A zxid in JSON, or null: a string, since many readers lose the last digits of a number as large.
fn opt_zxid_text<S: Serializer>(zxid: &Option<Zxid>, serializer: S) -> Result<S::Ok, S::Error> {
    match zxid {
        Some(zxid) => serializer.collect_str(zxid),
        None => serializer.serialize_none(),
    }
}

/// A path as one word of a printed shell command.
fn shell_word(path: &Path) -> String {
    oxkeeper_storage::names::shell_word(&path.to_string_lossy())
}

/// A number of bytes for people: `712 B`, `3.4 MB`.
fn size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "kB", "MB", "GB", "TB"];
    let (mut value, mut unit) = (bytes as f64, 0);
    while value >= 999.95 && unit + 1 < UNITS.len() {
        (value, unit) = (value / 1000.0, unit + 1);
    }
    if unit == 0 { format!("{bytes} B") } else { format!("{value:.1} {}", UNITS[unit]) }
}

/// `1 znode`, `2 znodes`, `1,234,567 znodes`.
fn count(number: u64, what: &str) -> String {
    format!("{} {what}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// A number with commas.
fn grouped(number: u64) -> String {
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
