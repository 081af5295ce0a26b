//! Points in time and zxids as users type them.
//!
//! A restore to the wrong hour is worse than an error, so text with two readings is refused, and
//! the message lists the readings in a form that is accepted.

mod forms;
#[cfg(test)]
mod tests;

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use oxkeeper_backup::Until;
use oxkeeper_host::units::{self, NotADuration};
use oxkeeper_proto::Zxid;

use crate::errln;
use crate::time::iso;

/// The last accepted time, in ms since 1970: the end of the year 9998.
const MAX_MS: i64 = 253_370_764_799_999;
const OUT_OF_RANGE: &str = "the time must be between the years 1970 and 9998";

const EXPECTED: &str = "expected a time such as 2026-11-23T16:37:05Z, \"2026-11-23 17:37\" (local \
                        time), \"yesterday 14:30\" or \"1 hour ago\"";

/// A time from the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Time {
    /// The text that the user typed.
    pub text: String,
    /// The time that it means, in ms since 1970.
    pub ms: i64,
}

impl Time {
    /// Parses a time. Local times are in the zone of `TZ`, or else in that of the system.
    pub fn parse(text: &str) -> Result<Time, String> {
        let ms = parse_at(text, &ZonedDateTime::now(), unknown_zone().as_deref())?;
        Ok(Time { text: text.trim().to_owned(), ms })
    }

    /// Reports on standard error which time the text means, unless the text is that report's form.
    pub fn echo(&self) {
        if self.text != iso(self.ms) {
            errln!("\"{}\" is {}.", self.text, with_local_time(self.ms));
        }
    }
}

/// A time or a zxid from the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimeOrZxid {
    /// The state at this time.
    Time(Time),
    /// The state after this transaction.
    Zxid(Zxid),
}

impl TimeOrZxid {
    /// Parses a zxid if the text begins with `0x`, and otherwise a time.
    pub fn parse(text: &str) -> Result<TimeOrZxid, String> {
        match hex_digits(text) {
            Some(_) => parse_zxid(text).map(TimeOrZxid::Zxid),
            None => Time::parse(text).map(TimeOrZxid::Time),
        }
    }

    /// Returns the point, and [echoes](Time::echo) a time. `now` means the end of the history,
    /// because no file or backup is complete up to the present moment.
    pub fn resolve(&self) -> Until {
        match self {
            TimeOrZxid::Zxid(zxid) => Until::Zxid(*zxid),
            TimeOrZxid::Time(time) if time.text.eq_ignore_ascii_case("now") => Until::End,
            TimeOrZxid::Time(time) => {
                time.echo();
                Until::Time(time.ms)
            }
        }
    }
}

fn hex_digits(text: &str) -> Option<&str> {
    text.trim().strip_prefix("0x").or_else(|| text.trim().strip_prefix("0X"))
}

/// Parses a zxid. The prefix `0x` is required, because file names show zxids in hexadecimal
/// without it, and client libraries show them in decimal.
pub fn parse_zxid(text: &str) -> Result<Zxid, String> {
    let hex = |digits: &str| {
        let is_hex = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        i64::from_str_radix(digits, 16).ok().filter(|_| is_hex).map(Zxid)
    };
    if let Some(zxid) = hex_digits(text).and_then(hex) {
        return Ok(zxid);
    }
    let expected = "expected a zxid in hexadecimal with the prefix 0x";
    Err(match (hex(text), text.parse().map(Zxid)) {
        (Some(hex), Ok(decimal)) if hex != decimal => {
            format!("{expected}: {hex} if this number is hexadecimal, {decimal} if it is decimal")
        }
        (Some(hex), _) => format!("{expected}: {hex}"),
        (None, _) => format!("{expected}, such as 0x100000005"),
    })
}

/// Formats a time in UTC, followed by the local time if that differs.
pub fn with_local_time(ms: i64) -> String {
    match Timestamp::from_millisecond(ms).map(|time| time.to_zoned_datetime(TimeZone::system())) {
        Ok(local) if !local.offset().is_zero() => {
            format!("{} ({} local time)", iso(ms), local.strftime("%F %T %:z"))
        }
        _ => iso(ms),
    }
}

/// Returns the value of `TZ` if that zone cannot be loaded. jiff takes such a zone for UTC, which
/// is right only for the names of UTC. Those also work in an image without zone files.
fn unknown_zone() -> Option<String> {
    let name = std::env::var_os("TZ")?.to_string_lossy().into_owned();
    let is_utc = ["", "GMT", "Etc/UTC", "Etc/GMT"].contains(&name.trim_start_matches(':'));
    (!is_utc && TimeZone::try_system().is_err()).then_some(name)
}

/// Parses `text` as seen from `now`, whose zone is the local one. `unknown_zone` is the value of
/// `TZ` if that zone cannot be loaded; local times are refused then.
fn parse_at(text: &str, now: &ZonedDateTime, unknown_zone: Option<&str>) -> Result<i64, String> {
    let text = text.trim().to_lowercase();
    let ms = if text == "now" {
        now.timestamp().as_millisecond()
    } else if let Some(seconds) = text.strip_prefix('@') {
        unix_time(seconds)?
    } else if scaled(&text, 1).is_some() {
        return Err(bare_number(&text));
    } else if let Some(ago_ms) = relative(&text) {
        now.timestamp().as_millisecond().saturating_sub_unsigned(ago_ms?)
    } else {
        forms::parse(&text, now, unknown_zone)?
    };
    match (0..=MAX_MS).contains(&ms) {
        true => Ok(ms),
        false => Err(OUT_OF_RANGE.to_owned()),
    }
}

/// Returns how many ms ago a time such as `1 hour ago`, `2h` or `-90s` lies. Returns `None` if the
/// text is not meant as a relative time.
fn relative(text: &str) -> Option<Result<u64, String>> {
    let Some(span) = text.strip_suffix("ago").or_else(|| text.strip_prefix('-')) else {
        return units::parse_ms(text).ok().map(Ok);
    };
    Some(units::parse_ms(span).map_err(|error| match error {
        NotADuration::CalendarUnit => {
            let advice = "Count in days, such as \"30 days ago\", or give a date and a time";
            format!("months and years vary in length. {advice}")
        }
        _ => "expected a relative time such as \"1 hour ago\", \"1h30m ago\" or -90s".to_owned(),
    }))
}

/// Like [`units::scaled`], but a point needs digits on both sides.
fn scaled(number: &str, factor: u64) -> Option<i64> {
    let value = units::scaled(number, factor).filter(|_| number.trim_matches('.') == number)?;
    Some(value.try_into().unwrap_or(i64::MAX))
}

fn unix_time(seconds: &str) -> Result<i64, String> {
    match scaled(seconds, 1000) {
        Some(ms) if MAX_MS < ms && ms / 1000 <= MAX_MS => Err(format!(
            "@ takes seconds since 1970. If this number is in milliseconds, write {}",
            as_unix_time(ms / 1000)
        )),
        Some(ms) => Ok(ms),
        None => Err("expected seconds since 1970 after @, such as @1795451825".to_owned()),
    }
}

fn as_unix_time(ms: i64) -> String {
    format!("@{}.{:03}", ms / 1000, ms % 1000)
}

fn bare_number(text: &str) -> String {
    let as_time = match scaled(text, 1) {
        Some(ms) if MAX_MS / 1000 < ms => format!("{} for milliseconds", as_unix_time(ms)),
        _ => format!("@{text} for seconds"),
    };
    format!(
        "a number alone is ambiguous. Write {as_time} since 1970, \"{text} minutes ago\" for a \
         relative time, or a zxid with the prefix 0x"
    )
}
