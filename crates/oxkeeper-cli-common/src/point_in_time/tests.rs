//! Tests of the parser of times. `compat/data_tools` tests real time zones through `TZ`.

use super::*;

/// Parses `text` on Monday, 23 November 2026, at 17:37:05.250 in Central Europe.
fn parse(text: &str) -> Result<String, String> {
    parse_at(text, &now(), None).map(iso)
}

fn now() -> ZonedDateTime {
    let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
    "2026-11-23T17:37:05.250+01:00".parse::<Timestamp>().unwrap().to_zoned_datetime(zone)
}

#[test]
fn absolute_times_are_accepted_in_the_usual_forms() {
    for text in [
        "2026-11-23T13:30:00Z",
        "2026-11-23t13:30:00.000000999z",
        "2026-11-23T19:00:00+05:30",
        "2026-11-23T05:30-08",
        "2026-11-23 14:30:00 +0100",
        "2026-11-23 13:30:00Z",
        " 2026-11-23  13:30 UTC ",
        "2026-11-23 14:30",
        "2026-11-23T14:30:00",
        "2026-11-23 14:30:00,000",
        "23/11/2026 14:30",
        "11/23/2026 2:30 pm",
        "14:30",
        "2:30pm",
        "13:30 UTC",
        "Today 14:30",
        "today 2:30pm",
        "today 1:30 PM UTC",
        "Mon Nov 23 13:30:00 UTC 2026",
        "Mon Nov 23 15:30:00 GMT+02:00 2026",
        "Mon Nov 23 01:30:00 PM UTC 2026",
        "@1795440600",
    ] {
        assert_eq!(parse(text).as_deref(), Ok("2026-11-23T13:30:00.000Z"), "{text}");
    }
}

#[test]
fn relative_times_and_fractions_are_exact() {
    for (text, expected) in [
        ("now", "2026-11-23T16:37:05.250Z"),
        ("1 hour ago", "2026-11-23T15:37:05.250Z"),
        ("an hour ago", "2026-11-23T15:37:05.250Z"),
        ("1h30m ago", "2026-11-23T15:07:05.250Z"),
        ("90m", "2026-11-23T15:07:05.250Z"),
        ("1.5 hours ago", "2026-11-23T15:07:05.250Z"),
        ("1 hour and 30 minutes ago", "2026-11-23T15:07:05.250Z"),
        ("-90s", "2026-11-23T16:35:35.250Z"),
        ("2 days ago", "2026-11-21T16:37:05.250Z"),
        ("yesterday 00:30", "2026-11-21T23:30:00.000Z"),
        ("12:05 am", "2026-11-22T23:05:00.000Z"),
        ("2026-11-23 14:30:07,123", "2026-11-23T13:30:07.123Z"),
        ("2026-11-23T13:30:07.9999Z", "2026-11-23T13:30:07.999Z"),
        ("2016-12-31T23:59:60Z", "2016-12-31T23:59:59.000Z"),
        ("yesterday 2pm", "2026-11-22T13:00:00.000Z"),
        ("today 00:30 +09:00", "2026-11-23T15:30:00.000Z"),
        ("03/03/2026 10:00", "2026-03-03T09:00:00.000Z"),
        ("@1795440600.25", "2026-11-23T13:30:00.250Z"),
    ] {
        assert_eq!(parse(text).as_deref(), Ok(expected), "{text}");
        assert_eq!(parse(expected).as_deref(), Ok(expected));
    }
}

#[test]
fn ambiguous_times_are_refused_with_candidates_that_are_accepted() {
    for (text, candidates) in [
        ("03/04/2026 10:00", &["2026-03-04T10:00:00+01:00", "2026-04-03T10:00:00+02:00"][..]),
        ("03/04/2026", &["2026-03-04 00:00", "2026-04-03 23:59:59.999"]),
        ("2026-11-23", &["2026-11-23 00:00", "2026-11-23 23:59:59.999"]),
        ("yesterday", &["2026-11-22 00:00"]),
        ("Mon Nov 23 14:30:00 CST 2026", &["2026-11-23T14:30:00+01:00"]),
        ("2026-10-25 02:30", &["2026-10-25T02:30:00+02:00", "2026-10-25T02:30:00+01:00"]),
        ("2026-03-29 02:00", &["2026-03-29T01:00:00+01:00", "2026-03-29T03:00:00+02:00"]),
        ("23:50", &["2026-11-22T23:50:00+01:00"]),
        ("1795440600", &["@1795440600"]),
        ("1795440600250", &["@1795440600.250"]),
        ("@1795440600250", &["@1795440600.250"]),
    ] {
        let message = parse(text).unwrap_err();
        for candidate in candidates {
            assert!(message.contains(candidate), "{text}: {message}");
            assert!(parse(candidate).is_ok(), "{candidate}");
        }
    }
}

#[test]
fn nonsense_and_huge_numbers_are_refused() {
    let huge = "9".repeat(400);
    let with_huge =
        ["@#", "# weeks ago", "-#d#h", "#", "#-01-01 00:00", "#:00", "10:00:#", "10:00+#"];
    let others = [
        "",
        "ago",
        "-",
        "@",
        "@-1",
        "é",
        "10:00+é1",
        "10:00+1é1",
        "24:00",
        "13:00 pm",
        "10:5",
        "2026-02-30 10:00",
        "Tue Nov 23 13:30:00 UTC 2026",
        "1969-12-31T23:59:59Z",
        "1 month ago",
        "0000-01-01 00:00",
        "10:00 11:00",
        "10:00 +99:00",
        "10:00 UTC CET",
        "Nov 23 10:00",
        "26-11-23 10:00",
        "9999-12-31 23:59",
        "10:00 GMT+2",
        "10:00 Europe/Berlin",
    ];
    for text in with_huge.iter().chain(&others) {
        assert!(parse(&text.replace('#', &huge)).is_err(), "{text}");
    }
    assert_eq!(parse("03/04/26 10:00").unwrap_err(), OUT_OF_RANGE);
}

#[test]
fn local_times_need_a_known_zone() {
    let parse = |text| parse_at(text, &now(), Some("Mars/Olympus"));
    assert!(parse("14:30").unwrap_err().contains("Mars/Olympus"));
    assert!(parse("2026-11-23 14:30 UTC").is_ok() && parse("1 hour ago").is_ok());
}

#[test]
fn every_form_of_a_time_is_read_back_and_no_prefix_panics() {
    // A prime step visits all months, weekdays and hours, and both offsets of the zone.
    for second in (86_400..4_000_000_000_i64).step_by(39_916_801) {
        let time = Timestamp::from_second(second).unwrap();
        let local = time.to_zoned_datetime(now().time_zone().clone());
        for text in [
            time.strftime("%a %b %d %T UTC %Y"),
            time.strftime("%F %-I:%M:%S%P UTC"),
            local.strftime("%FT%T%.3f%:z"),
            local.strftime("%F %T,%3f %z"),
            local.strftime("%a %b %e %T GMT%:z %Y"),
        ] {
            let text = text.to_string();
            assert_eq!(parse(&text), Ok(iso(second * 1000)), "{text}");
            let _ = parse(&text[..second as usize % text.len()]);
        }
    }
}

#[test]
fn a_zxid_needs_its_prefix() {
    assert_eq!(TimeOrZxid::parse("0x10000000A"), Ok(TimeOrZxid::Zxid(Zxid::new(1, 10))));
    assert!(parse_zxid("16").unwrap_err().contains("0x16 if this number is hexadecimal, 0x10 if"));
    for text in ["0x", "0x-1", "0x+1", "0x8000000000000000", "0xg"] {
        assert!(TimeOrZxid::parse(text).is_err(), "{text}");
    }
}
