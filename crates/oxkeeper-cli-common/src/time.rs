//! Dates as the commands show them.

use jiff::Timestamp;
pub use oxkeeper_data_files::text::iso_time as iso;

/// A date as `11/23/26, 4:37:05 PM UTC`. `ms` counts from 1970.
pub fn short_date(ms: i64) -> String {
    let time = Timestamp::from_millisecond(ms).unwrap_or_default();
    time.strftime("%-m/%-d/%y, %-I:%M:%S %p UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_in_utc() {
        assert_eq!(short_date(1_795_451_825_000), "11/23/26, 4:37:05 PM UTC");
        assert_eq!(short_date(0), "1/1/70, 12:00:00 AM UTC");
        assert_eq!(short_date(43_200_000), "1/1/70, 12:00:00 PM UTC");
        assert_eq!(short_date(4_107_546_120_000), "3/1/00, 1:02:00 AM UTC");
        assert_eq!(iso(-1), "1969-12-31T23:59:59.999Z");
        assert_eq!([0, i64::MIN, i64::MAX].map(iso), ["1970-01-01T00:00:00.000Z"; 3]);
        assert_eq!(iso(1_795_451_825_250), "2026-11-23T16:37:05.250Z");
    }
}
