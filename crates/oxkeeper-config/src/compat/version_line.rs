//! Builds the version that `srvr` reports, such as `3.9.5-oxkeeper-1.2.3, built on 2027-01-01 00:00
//! UTC`. Tools parse it, so it has the form of Apache ZooKeeper's.
//!
//! The date is that of `SOURCE_DATE_EPOCH` at build time, or else that of the release. The clock is
//! not read, so builds are reproducible, and Cargo recompiles only when the variable changes.

use jiff::Timestamp;

/// The current release, and the start of its day in Unix time. `cargo xtask release` sets both.
/// A test fails if the version of the package changes and this does not.
const RELEASE: (&str, u64) = ("0.7.0", 1_799_366_400);

/// The time that the version line shows.
pub(super) const BUILD_TIME: Timestamp = build_time(option_env!("SOURCE_DATE_EPOCH"));

const fn build_time(source_date_epoch: Option<&str>) -> Timestamp {
    let seconds = match source_date_epoch {
        Some(text) if !text.is_empty() => match u64::from_str_radix(text, 10) {
            Ok(seconds) if seconds <= i64::MAX as u64 => seconds,
            _ => panic!("SOURCE_DATE_EPOCH must be a number of seconds since 1970"),
        },
        _ => RELEASE.1,
    };
    Timestamp::constant(seconds as i64, 0)
}

/// Formats the line for this release of Apache ZooKeeper.
pub(super) fn format(release: &str, built: Timestamp) -> String {
    let (own, built) = (env!("CARGO_PKG_VERSION"), built.strftime("%F %R"));
    format!("{release}-oxkeeper-{own}, built on {built} UTC")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_date_belongs_to_this_version() {
        assert_eq!(RELEASE.0, env!("CARGO_PKG_VERSION"), "set RELEASE to the new version and date");
    }

    #[test]
    fn source_date_epoch_sets_the_date_and_the_release_is_the_fallback() {
        for (variable, expected) in [
            ("0", "1970-01-01 00:00"),
            ("951868799", "2000-02-29 23:59"),
            ("1798761540", "2026-12-31 23:59"),
            ("4107546120", "2100-03-01 01:02"),
        ] {
            let line = format("3.9.5", build_time(Some(variable)));
            assert_eq!(line, format!("3.9.5-oxkeeper-{}, built on {expected} UTC", RELEASE.0));
        }
        assert_eq!([None, Some("")].map(|it| build_time(it).as_second() as u64), [RELEASE.1; 2]);
    }
}
