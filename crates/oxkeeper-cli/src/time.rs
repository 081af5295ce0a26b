//! Times on the command line, and dates as the commands show them.

use std::time::Duration;

use chrono::DateTime;
pub use oxkeeper_data::text::iso_time as iso;

/// A time such as 10s, 500ms, 2m, 1h, or bare seconds; 30 days at most.
pub fn parse(text: &str) -> Result<Duration, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let factor = match unit {
        "ms" => 0.001,
        "s" | "" => 1.0,
        "m" => 60.0,
        "h" => 3600.0,
        _ => return Err(format!("unknown unit '{unit}': use ms, s, m or h")),
    };
    let number: f64 =
        number.parse().map_err(|_| "expected a duration such as 10s, 500ms or 2m".to_owned())?;
    let seconds = number * factor;
    if seconds > 30.0 * 86400.0 {
        return Err("the duration must not be longer than 30 days".to_owned());
    }
    Ok(Duration::from_secs_f64(seconds))
}

/// A date as `11/23/26, 4:37:05 PM UTC`. `ms` counts from 1970.
pub fn short_date(ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(ms).unwrap_or_default();
    time.format("%-m/%-d/%y, %-I:%M:%S %p UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units() {
        assert_eq!(parse("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(parse("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse("1.5m"), Ok(Duration::from_secs(90)));
        assert_eq!(parse("3"), Ok(Duration::from_secs(3)));
        assert_eq!(parse("5d").unwrap_err(), "unknown unit 'd': use ms, s, m or h");
        assert!(parse("s").is_err());
        assert!(parse("999999h").is_err());
    }

    #[test]
    fn dates_are_in_utc() {
        assert_eq!(short_date(1_795_451_825_000), "11/23/26, 4:37:05 PM UTC");
        assert_eq!(short_date(0), "1/1/70, 12:00:00 AM UTC");
        assert_eq!(short_date(43_200_000), "1/1/70, 12:00:00 PM UTC");
        assert_eq!(iso(1_795_451_825_250), "2026-11-23T16:37:05.250Z");
    }
}
