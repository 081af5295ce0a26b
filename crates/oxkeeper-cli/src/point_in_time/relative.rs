//! Times relative to the present: `1 hour ago`, `1h30m ago`, `-90s`.

const SECOND: i64 = 1000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

/// Returns how many ms ago `text`, which is in lower case, lies. Returns `None` if the text is not
/// meant as a relative time.
pub(super) fn parse(text: &str) -> Option<Result<i64, String>> {
    if let Some(span) = text.strip_suffix("ago").or_else(|| text.strip_prefix('-')) {
        return Some(length(span));
    }
    length(text).ok()?;
    Some(Err(format!("this is a duration, not a time. Write \"{text} ago\"")))
}

/// Adds up the numbers with units in `span`. The sum saturates.
fn length(span: &str) -> Result<i64, String> {
    let expected = || "expected a relative time such as \"1 hour ago\", \"1h30m ago\" or -90s";
    let (mut rest, mut total) = (span.trim(), 0_i64);
    loop {
        let (number, after) = match rest.strip_prefix("an ").or_else(|| rest.strip_prefix("a ")) {
            Some(after) => ("1", after),
            None => split_while(rest, |c| c.is_ascii_digit() || c == '.'),
        };
        let (unit, after) = split_while(after.trim_start(), |c| c.is_ascii_alphabetic());
        let unit_ms = match unit {
            "ms" | "millisecond" | "milliseconds" => 1,
            "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
            "m" | "min" | "mins" | "minute" | "minutes" => MINUTE,
            "h" | "hr" | "hrs" | "hour" | "hours" => HOUR,
            "d" | "day" | "days" => DAY,
            "w" | "week" | "weeks" => 7 * DAY,
            "mo" | "month" | "months" | "y" | "year" | "years" => {
                let advice = "Count in days, such as \"30 days ago\", or give a date and a time";
                return Err(format!("months and years vary in length. {advice}"));
            }
            _ => return Err(expected().to_owned()),
        };
        total = total.saturating_add(scaled(number, unit_ms).ok_or_else(expected)?);
        rest = after.trim_start_matches([' ', ',']);
        rest = rest.strip_prefix("and ").unwrap_or(rest).trim_start();
        if rest.is_empty() {
            return Ok(total);
        }
    }
}

/// Splits `text` before the first character that does not satisfy `keep`.
pub(super) fn split_while(text: &str, keep: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|c| !keep(c)).unwrap_or(text.len()))
}

/// Multiplies a decimal number without a sign by `factor`. The result is rounded down, and it
/// saturates.
pub(super) fn scaled(number: &str, factor: i64) -> Option<i64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(whole) || !is_number(fraction) {
        return None;
    }
    let digits = fraction.bytes().rev().map(|digit| i64::from(digit - b'0'));
    let fraction = digits.fold(0, |lower, digit| (digit * factor + lower) / 10);
    Some(whole.parse().unwrap_or(i64::MAX).saturating_mul(factor).saturating_add(fraction))
}
