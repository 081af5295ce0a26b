//! Builds the version that `srvr` reports, such as `3.9.5-oxkeeper-1.2.3, built on 2027-01-01 00:00
//! UTC`. Tools parse it, so it has the form of Apache ZooKeeper's.
//!
//! The date is that of `SOURCE_DATE_EPOCH` at build time, or else that of the release. The clock is
//! not read, so builds are reproducible, and Cargo recompiles only when the variable changes.

/// The current release, and the start of its day in Unix time. `cargo xtask release` sets both.
/// A test fails if the version of the package changes and this does not.
const RELEASE: (&str, u64) = ("0.6.0", 1_799_107_200);

/// The time that the version line shows, in Unix time.
pub(super) const BUILD_TIME_S: u64 = build_time_s(option_env!("SOURCE_DATE_EPOCH"));

/// The first second of the year 10000, which does not fit the format.
const MAX_TIME_S: u64 = 253_402_300_800;

const DAY_S: u64 = 24 * 3600;

const fn build_time_s(source_date_epoch: Option<&str>) -> u64 {
    match source_date_epoch {
        Some(text) if !text.is_empty() => match u64::from_str_radix(text, 10) {
            Ok(seconds) if seconds < MAX_TIME_S => seconds,
            _ => panic!("SOURCE_DATE_EPOCH must be a number of seconds since 1970"),
        },
        _ => RELEASE.1,
    }
}

/// Returns the year, the month and the day of the month, `days` after 1 January 1970.
const fn date(mut days: u64) -> (u64, u64, u64) {
    let (mut year, mut month) = (1970_u64, 1);
    loop {
        let is_leap =
            year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
        let length = match month {
            2 => 28 + is_leap as u64,
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        if days < length {
            return (year, month, days + 1);
        }
        days -= length;
        (year, month) = if month == 12 { (year + 1, 1) } else { (year, month + 1) };
    }
}

/// A version line that is formatted at compile time.
pub(super) struct VersionLine {
    bytes: [u8; 128],
    len: usize,
}

impl VersionLine {
    pub(super) const fn new(version: &str, time_s: u64) -> VersionLine {
        let (year, month, day) = date(time_s / DAY_S);
        VersionLine { bytes: [0; 128], len: 0 }
            .text(version)
            .field(", built on ", year, 4)
            .field("-", month, 2)
            .field("-", day, 2)
            .field(" ", time_s % DAY_S / 3600, 2)
            .field(":", time_s % 3600 / 60, 2)
            .text(" UTC")
    }

    const fn text(mut self, text: &str) -> VersionLine {
        let free = self.bytes.split_at_mut(self.len).1;
        free.split_at_mut(text.len()).0.copy_from_slice(text.as_bytes());
        self.len += text.len();
        self
    }

    /// Appends `prefix`, and then `number` with leading zeros.
    const fn field(self, prefix: &str, number: u64, mut digits: u32) -> VersionLine {
        let mut line = self.text(prefix);
        while digits > 0 {
            digits -= 1;
            line.bytes[line.len] = b'0' + (number / 10_u64.pow(digits) % 10) as u8;
            line.len += 1;
        }
        line
    }

    pub(super) const fn as_str(&self) -> &str {
        match std::str::from_utf8(self.bytes.split_at(self.len).0) {
            Ok(text) => text,
            Err(_) => panic!("the line consists of whole strings and digits"),
        }
    }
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
            let line = VersionLine::new("3.9.5-x", build_time_s(Some(variable)));
            assert_eq!(line.as_str(), format!("3.9.5-x, built on {expected} UTC"));
        }
        assert_eq!([None, Some("")].map(build_time_s), [RELEASE.1; 2]);
    }
}
