//! Checks that the time zone in `TZ` exists.
//!
//! chrono reads `TZ` and the zone files itself, so it works in a static binary. But it silently
//! uses another zone if the file is missing, as it is in a minimal container image.

use std::path::Path;

use oxkeeper_host::units::split_while;

/// The directories in which chrono looks for zone files.
const DIRECTORIES: [&str; 4] =
    ["/usr/share/zoneinfo", "/share/zoneinfo", "/etc/zoneinfo", "/usr/share/lib/zoneinfo"];

/// The zone of local times.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Configured {
    /// [`chrono::Local`] is right.
    Local,
    /// UTC, which needs no file.
    Utc,
    /// `TZ` has this value, which is neither a zone file nor a POSIX rule.
    Unknown(String),
}

/// Returns the zone that the environment selects.
pub(super) fn configured() -> Configured {
    std::env::var_os("TZ").map_or(Configured::Local, |value| classify(&value.to_string_lossy()))
}

pub(super) fn classify(value: &str) -> Configured {
    let name = value.strip_prefix(':').unwrap_or(value);
    let has_file = || DIRECTORIES.iter().any(|directory| Path::new(directory).join(name).is_file());
    if ["", "UTC", "GMT", "Etc/UTC", "Etc/GMT"].contains(&name) {
        Configured::Utc
    } else if value == "localtime" || has_file() || is_posix_rule(value) {
        Configured::Local
    } else {
        Configured::Unknown(value.to_owned())
    }
}

/// Whether `value` has the form of `JST-9` or `CET-1CEST,M3.5.0,M10.5.0/3`.
fn is_posix_rule(value: &str) -> bool {
    let quoted = value.strip_prefix('<').and_then(|rest| rest.split_once('>'));
    let (name, rest) = quoted.unwrap_or_else(|| split_while(value, |c| c.is_ascii_alphabetic()));
    let (offset, rest) =
        split_while(rest.trim_start_matches(['+', '-']), |c| c.is_ascii_digit() || c == ':');
    let hours = offset.split(':').next().and_then(|hours| hours.parse::<u8>().ok());
    (3..=7).contains(&name.len())
        && hours.is_some_and(|hours| hours < 24)
        && (rest.is_empty() || rest.matches(',').count() == 2)
}
