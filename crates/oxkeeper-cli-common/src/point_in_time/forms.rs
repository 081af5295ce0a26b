//! Dates and times of day, in the forms of RFC 3339, ZooKeeper's log, and `stat` in zkCli.

use jiff::ZonedDateTime;
use jiff::civil::{Date, DateTime};
use jiff::fmt::strtime::{self, BrokenDownTime};
use jiff::tz::TimeZone;

use super::{EXPECTED, OUT_OF_RANGE};

/// The forms of a date. `{}` stands for one of [`CLOCKS`] and one of [`ZONES`]. A space matches any
/// number of spaces, or none.
const DATES: [&str; 8] = [
    "%Ft{}",
    "%F {}",
    "%a %b %d {} %Y",
    "%m/%d/%Y {}",
    "%d/%m/%Y {}",
    "today {}",
    YESTERDAY,
    UNDATED,
];
const YESTERDAY: &str = "yesterday {}";
const UNDATED: &str = "{}";
/// The forms with AM or PM come first, because `pm` would also pass for the name of a zone.
const CLOCKS: [&str; 6] = ["%I:%M:%S%.f %p", "%I:%M %p", "%I %p", "%T%.f", "%T,%f", "%R"];
/// `%Q` reads a name, or an offset without a colon.
const ZONES: [&str; 4] = ["", " %:::z", " gmt%:z", " %Q"];

const NO_SUCH_DATE: &str = "this date does not exist, or it is another day of the week";

/// Parses `text`, which is in lower case. Returns ms since 1970.
pub(super) fn parse(
    text: &str,
    now: &ZonedDateTime,
    unknown_zone: Option<&str>,
) -> Result<i64, String> {
    let found: Vec<_> = DATES.iter().filter_map(|form| Some((*form, read(form, text)?))).collect();
    let (form, fields) = found.first().ok_or(EXPECTED)?;
    let is_utc = matches!(fields.iana_time_zone(), Some("z" | "utc" | "gmt"));
    let zone = match (fields.offset(), unknown_zone) {
        (Some(offset), _) => offset.to_time_zone(),
        _ if is_utc => TimeZone::UTC,
        (None, None) => now.time_zone().clone(),
        (None, Some(name)) => {
            return Err(format!(
                "this is a local time, but TZ names the zone {name:?}, which this system does not \
                 know. Add UTC or an offset such as +01:00 to the time, or install the tzdata package"
            ));
        }
    };
    let today = zone.to_datetime(now.timestamp()).date();
    let yesterday = today.yesterday().unwrap_or(today);
    let mut dates: Vec<Date> = Vec::new();
    for (form, fields) in &found {
        dates.push(match fields.year() {
            Some(..1970) => return Err(OUT_OF_RANGE.to_owned()),
            Some(_) => fields.to_date().map_err(|_| NO_SUCH_DATE)?,
            None if *form == YESTERDAY => yesterday,
            None => today,
        });
    }
    dates.dedup();
    let (Some(_), Ok(clock)) = (fields.hour(), fields.to_time()) else {
        let ends = dates.iter().map(|date| {
            format!(
                "\"{date} 00:00\" for the start of the day or \"{date} 23:59:59.999\" for its end"
            )
        });
        let ends = ends.collect::<Vec<_>>().join(", or ");
        return Err(format!("a date needs a time of day. Write {ends}"));
    };
    let mut times = Vec::new();
    for date in &dates {
        times.extend(readings(&zone, date.to_datetime(clock))?);
    }
    let all = list(&times);
    match (&times[..], fields.iana_time_zone()) {
        _ if dates.len() > 1 => {
            Err(format!("the order of day and month is ambiguous. Write {all}"))
        }
        (_, Some(name)) if !is_utc => Err(format!(
            "{} is not accepted, because abbreviations of time zones are ambiguous. Replace it \
             with UTC or an offset such as +01:00. As a local time, this would be {all}",
            name.to_uppercase()
        )),
        ([time], _) if *form == UNDATED && now < time => {
            let earlier = list(&readings(&zone, yesterday.to_datetime(clock))?);
            Err(format!("today this time is in the future. For yesterday, write {earlier}"))
        }
        ([time], _) => Ok(time.timestamp().as_millisecond()),
        _ => Err(format!(
            "this local time occurs twice, because the clocks are set back. Write {all}"
        )),
    }
}

/// Reads `text` in one form of [`DATES`], with or without a time of day.
fn read(form: &str, text: &str) -> Option<BrokenDownTime> {
    // jiff would read the unfinished 14:3 as 14:03.
    let has_two_digits = |field: &str| field.bytes().take_while(u8::is_ascii_digit).count() == 2;
    if text.is_empty() || !text.split(':').skip(1).all(has_two_digits) {
        return None;
    }
    let times = CLOCKS.iter().flat_map(|clock| ZONES.map(|zone| format!("{clock}{zone}")));
    let mut times = times.chain([String::new()]);
    times.find_map(|time| strtime::parse(form.replace("{}", &time), text).ok())
}

/// The times at which the clocks of `zone` show `local`, earliest first: one or two.
fn readings(zone: &TimeZone, local: DateTime) -> Result<Vec<ZonedDateTime>, String> {
    let both = zone.to_ambiguous_zoned_datetime(local);
    let times: Result<Vec<_>, _> = [both.clone().earlier(), both.later()].into_iter().collect();
    let mut times = times.map_err(|_| OUT_OF_RANGE)?;
    times.dedup();
    if times[0].datetime() != local {
        return Err(format!(
            "this local time does not exist, because the clocks are set forward. Write {}",
            list(&times)
        ));
    }
    Ok(times)
}

/// Formats the readings of an ambiguous time, each with its offset from UTC.
fn list(times: &[ZonedDateTime]) -> String {
    let texts = times.iter().map(|time| time.strftime("%FT%T%.f%:z").to_string());
    texts.collect::<Vec<_>>().join(" or ").replace("+00:00", "Z")
}
