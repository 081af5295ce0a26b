//! Dates and times of day, in the forms of RFC 3339, ZooKeeper's log, `stat` in zkCli, and `date`.

use chrono::{
    DateTime, Datelike, FixedOffset, Month, NaiveDate, NaiveDateTime, NaiveTime, Offset, TimeDelta,
    TimeZone, Weekday,
};
use oxkeeper_host::units::split_while;

use super::{EXPECTED, candidate, scaled};

/// The words of a time, sorted by their meaning.
#[derive(Default)]
struct Parts<'a> {
    /// A date in digits.
    date: Option<&'a str>,
    /// 0 for `today`, and 1 for `yesterday`.
    days_ago: Option<i64>,
    weekday: Option<Weekday>,
    month: Option<Month>,
    day: Option<u32>,
    year: Option<i32>,
    clock: Option<&'a str>,
    is_pm: Option<bool>,
    is_utc: bool,
    offset: Option<FixedOffset>,
    /// The abbreviation of a zone other than UTC.
    abbreviation: Option<&'a str>,
}

/// Parses `text`, which is in lower case. Returns ms since 1970.
pub(super) fn parse<Z: TimeZone>(
    text: &str,
    now: &DateTime<Z>,
    unknown_zone: Option<&str>,
) -> Result<i64, String> {
    let mut parts = Parts::default();
    for word in text.split_whitespace() {
        parts.add(word.trim_end_matches(',')).ok_or(EXPECTED)?;
    }
    match (parts.offset.or(FixedOffset::east_opt(0).filter(|_| parts.is_utc)), unknown_zone) {
        (Some(offset), _) => parts.resolve(&now.with_timezone(&offset), true),
        (None, None) => parts.resolve(now, false),
        (None, Some(name)) => Err(format!(
            "this is a local time, but TZ names the zone {name:?}, which this system does not \
             know. Add UTC or an offset such as +01:00 to the time, or install the tzdata package"
        )),
    }
}

/// Fills `slot`. Returns `None` if an earlier word has filled it.
fn set<T>(slot: &mut Option<T>, value: T) -> Option<()> {
    slot.replace(value).is_none().then_some(())
}

/// Parses from 1 to `max_digits` digits.
fn number(text: &str, max_digits: usize) -> Option<u32> {
    let fits = text.len() <= max_digits && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| fits)
}

impl<'a> Parts<'a> {
    /// Takes in one word, which may consist of several parts. Returns `None` if it makes no sense.
    fn add(&mut self, mut word: &'a str) -> Option<()> {
        while !word.is_empty() {
            word = if word.starts_with(|c: char| c.is_ascii_alphabetic()) {
                let (name, rest) = split_while(word, |c| c.is_ascii_alphabetic());
                self.add_name(name)?;
                rest
            } else if word.starts_with(['+', '-']) {
                self.clock?;
                return set(&mut self.offset, offset(word)?);
            } else {
                self.add_digits(word)?
            };
        }
        Some(())
    }

    fn add_name(&mut self, name: &'a str) -> Option<()> {
        match (name, name.parse::<Month>(), name.parse::<Weekday>()) {
            ("t" | "at", ..) => self.clock.is_none().then_some(()),
            ("today", ..) => set(&mut self.days_ago, 0),
            ("yesterday", ..) => set(&mut self.days_ago, 1),
            ("am" | "pm", ..) => set(&mut self.is_pm, name == "pm"),
            ("z" | "utc" | "gmt", ..) => (!std::mem::replace(&mut self.is_utc, true)).then_some(()),
            (_, Ok(month), _) => set(&mut self.month, month),
            (_, _, Ok(weekday)) => set(&mut self.weekday, weekday),
            _ if self.clock.is_some() && name.len() <= 5 => set(&mut self.abbreviation, name),
            _ => None,
        }
    }

    /// Takes in the number, date or time of day with which `word` begins. Returns the rest.
    fn add_digits(&mut self, word: &'a str) -> Option<&'a str> {
        let (digits, rest) = split_while(word, |c| c.is_ascii_digit());
        let (slot, separators) = if rest.starts_with(':') || rest == "am" || rest == "pm" {
            (&mut self.clock, ":.,")
        } else if rest.starts_with(['-', '/', '.']) {
            (&mut self.date, "-/.")
        } else if digits.len() == 4 {
            return set(&mut self.year, digits.parse().ok()?).map(|()| rest);
        } else {
            return set(&mut self.day, number(digits, 2)?).map(|()| rest);
        };
        let (part, rest) = split_while(word, |c| c.is_ascii_digit() || separators.contains(c));
        set(slot, part).map(|()| rest)
    }

    /// Finds the time in the zone of `now`, which the text has named if `has_offset`.
    fn resolve<Z: TimeZone>(&self, now: &DateTime<Z>, has_offset: bool) -> Result<i64, String> {
        let dates = self.dates(now.date_naive())?;
        let Some(clock) = self.clock else {
            let dates = dates.ok_or(EXPECTED)?;
            let ends = dates.iter().map(|date| {
                format!("\"{date} 00:00\" for the start of the day or \"{date} 23:59:59.999\" for its end")
            });
            let ends = ends.collect::<Vec<_>>().join(", or ");
            return Err(format!("a date needs a time of day. Write {ends}"));
        };
        let clock = time_of_day(clock, self.is_pm)
            .ok_or("expected a time of day from 00:00 to 23:59:59.999")?;
        let is_dated = dates.is_some();
        let dates = dates.unwrap_or_else(|| vec![now.date_naive()]);
        let mut times = Vec::new();
        for date in &dates {
            times.extend(readings(&now.timezone(), date.and_time(clock))?);
        }
        let all = times.iter().map(candidate).collect::<Vec<_>>().join(" or ");
        if dates.len() > 1 {
            return Err(format!("the order of day and month is ambiguous. Write {all}"));
        }
        if let Some(name) = self.abbreviation.filter(|_| !has_offset || self.is_utc) {
            return Err(format!(
                "{} is not accepted, because abbreviations of time zones are ambiguous. Replace \
                 it with UTC or an offset such as +01:00. As a local time, this would be {all}",
                name.to_uppercase()
            ));
        }
        match &times[..] {
            [time] if !is_dated && now < time => {
                let yesterday = now.date_naive() - TimeDelta::days(1);
                let earlier = readings(&now.timezone(), yesterday.and_time(clock))?;
                let earlier = earlier.iter().map(candidate).collect::<Vec<_>>().join(" or ");
                Err(format!("today this time is in the future. For yesterday, write {earlier}"))
            }
            [time] => Ok(time.timestamp_millis()),
            _ => Err(format!(
                "this local time occurs twice, because the clocks are set back. Write {all}"
            )),
        }
    }

    /// The dates that the text can mean, at least one. Returns `None` if it names no date.
    fn dates(&self, today: NaiveDate) -> Result<Option<Vec<NaiveDate>>, String> {
        let readings = match (self.date, self.days_ago, (self.year, self.month, self.day)) {
            (None, None, (None, None, None)) if self.weekday.is_none() => return Ok(None),
            (Some(digits), None, (None, None, None)) => date_readings(digits).ok_or(EXPECTED)?,
            (None, Some(days), (None, None, None)) => {
                vec![today.checked_sub_signed(TimeDelta::days(days))]
            }
            (None, None, (Some(year), Some(month), Some(day))) => {
                vec![NaiveDate::from_ymd_opt(year, month.number_from_month(), day)]
            }
            _ => return Err(EXPECTED.to_owned()),
        };
        let mut dates: Vec<NaiveDate> = readings.into_iter().flatten().collect();
        dates.dedup();
        match (&dates[..], self.weekday) {
            ([], _) => Err("this date does not exist".to_owned()),
            ([date], Some(weekday)) if date.weekday() != weekday => {
                Err(format!("{date} is a {}. Correct the date or the weekday", date.format("%A")))
            }
            _ => Ok(Some(dates)),
        }
    }
}

/// Reads a date in digits: as year, month and day if the year comes first, and otherwise in both
/// orders of day and month. A reading that is no date is `None`.
fn date_readings(text: &str) -> Option<Vec<Option<NaiveDate>>> {
    let fields: Vec<&str> = text.split(['-', '/', '.']).collect();
    let [first, second, third] = fields[..] else { return None };
    let date = |year: u32, month, day| NaiveDate::from_ymd_opt(year as i32, month, day);
    if first.len() == 4 {
        return Some(vec![date(number(first, 4)?, number(second, 2)?, number(third, 2)?)]);
    }
    let year = match third.len() {
        4 => number(third, 4)?,
        // zkTxnLogToolkit.sh prints dates such as 11/23/26.
        2 if text.contains('/') => 2000 + number(third, 2)?,
        _ => return None,
    };
    let (first, second) = (number(first, 2)?, number(second, 2)?);
    Some(vec![date(year, first, second), date(year, second, first)])
}

/// Parses `14:30`, `14:30:05` or `14:30:05,250`. A fraction is rounded down to milliseconds.
fn time_of_day(text: &str, is_pm: Option<bool>) -> Option<NaiveTime> {
    let text = text.replace(',', ".");
    let mut fields = text.splitn(3, ':');
    let hour = match (number(fields.next()?, 2)?, is_pm) {
        (hour, None) => hour,
        (hour @ 1..=12, Some(is_pm)) => hour % 12 + if is_pm { 12 } else { 0 },
        _ => return None,
    };
    let minute = fields.next().unwrap_or("00");
    let minute = number(minute, 2).filter(|_| minute.len() == 2)?;
    let ms = scaled(fields.next().unwrap_or("00"), 1000).filter(|ms| *ms < 61_000)?;
    // Unix time has no leap second, so second 60 ends with second 59.
    let ms = ms.min(59_999) as u32;
    NaiveTime::from_hms_milli_opt(hour, minute, ms / 1000, ms % 1000)
}

/// Parses `+01:00`, `+0100` or `+1`.
fn offset(text: &str) -> Option<FixedOffset> {
    let (sign, digits) = text.split_at(1);
    let (hours, minutes) = match digits.split_once(':') {
        Some(fields) => fields,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "0"),
    };
    let minutes = number(minutes, 2).filter(|minutes| *minutes < 60)?;
    let seconds = (number(hours, 2)? * 3600 + minutes * 60) as i32;
    FixedOffset::east_opt(if sign == "-" { -seconds } else { seconds })
}

/// The times at which the clocks of `zone` show `local`, earliest first: one or two.
///
/// The offsets of the days before and after are each tried, so that the first and the last moment
/// of a change of daylight saving time are classified by the same rule as the rest.
fn readings<Z: TimeZone>(zone: &Z, local: NaiveDateTime) -> Result<Vec<DateTime<Z>>, String> {
    let with_offset_of = |days| {
        let offset = zone.offset_from_utc_datetime(&(local + TimeDelta::days(days))).fix();
        zone.from_utc_datetime(&(local - offset))
    };
    let mut times = vec![with_offset_of(-1), with_offset_of(1)];
    times.sort();
    times.dedup();
    let nearest = times.iter().map(candidate).collect::<Vec<_>>().join(" or ");
    times.retain(|time| time.naive_local() == local);
    match times.is_empty() {
        true => Err(format!(
            "this local time does not exist, because the clocks are set forward. Write {nearest}"
        )),
        false => Ok(times),
    }
}
