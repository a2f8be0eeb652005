//! Tests the grammar of times. The plain cases are in `testdata/moments.json`.

use super::*;

const HOUR_MS: i64 = 3_600_000;
/// 2026-11-22 15:00 UTC.
const NOW: i64 = 1_795_359_600_000;

fn zone(name: &str) -> TimeZone {
    find_time_zone(name).unwrap()
}

fn unix_ms(rfc_3339: &str) -> i64 {
    rfc_3339.parse::<jiff::Timestamp>().unwrap().as_millisecond()
}

fn check_cases(group: &str, parse: impl Fn(&str) -> Result<i64, TimeError>) {
    let file: serde_json::Value = serde_json::from_str(include_str!("../../testdata/moments.json")).unwrap();
    assert_eq!(file["now_ms"].as_i64(), Some(NOW));
    let cases = file[group].as_array().unwrap();
    assert!(!cases.is_empty());
    for case in cases {
        let text = case["text"].as_str().unwrap();
        assert_eq!(parse(text).ok(), case["ms"].as_i64(), "{text:?}");
    }
}

fn type_in_utc(text: &str) -> Result<i64, TimeError> {
    parse_typed_time(text, NOW, &TimeZone::UTC)
}

#[track_caller]
fn check(zone_name: &str, text: &str, expected: &str) {
    assert_eq!(parse_typed_time(text, NOW, &zone(zone_name)), Ok(unix_ms(expected)), "{text:?} in {zone_name}");
}

#[track_caller]
fn check_refused(zone_name: &str, text: &str, words: &[&str]) {
    let message = parse_typed_time(text, NOW, &zone(zone_name)).expect_err(text).to_string();
    assert!(words.iter().all(|word| message.contains(word)), "{text:?} in {zone_name} {message}");
}

#[test]
fn offsets_from_now() {
    check_cases("offsets", type_in_utc);
}

#[test]
fn numbers() {
    check_cases("numbers", |text| parse_time_to_unix_ms(text, NOW));
    assert_eq!(parse_time_to_unix_ms("999999999999999999", NOW), Ok(i64::MAX));
    assert_eq!(parse_time_to_unix_ns("1795359540123456789", 0), Ok(1_795_359_540_123_456_789));
    assert_eq!(parse_time_to_unix_ns("1795359540.5", 0), Ok(1_795_359_540_500_000_000));
}

#[test]
fn dates_and_times_of_day() {
    check_cases("dates", type_in_utc);
    assert_eq!(type_in_utc("9999-12-31"), Ok(253_402_214_400_000));
}

#[test]
fn times_as_people_and_logs_write_them() {
    check_cases("words", type_in_utc);
    assert_eq!(parse_time_to_unix_ms("1030", NOW), Ok(1_030_000), "a program means seconds");
}

#[test]
fn what_names_no_zone_is_local() {
    // The offset changes from two hours to one hour, ten hours before `NOW`. `NOW` is 16:00 in that zone.
    let changing = TimeZone::posix("CET-1CEST,M3.5.0,M11.4.0/7").unwrap();
    check_cases("local", |text| parse_typed_time(text, NOW, &changing));
}

#[test]
fn other_texts_are_no_times() {
    check_cases("invalid", type_in_utc);
    for text in
        ["10:00 XYZ", "10:00 Mars/Olympus", "10:00 CET JST", "10:00 +01 +02", "yesterday 2026-11-22", "10:00+25"]
    {
        assert_eq!(type_in_utc(text), Err(TimeError::Invalid), "{text}");
    }
}

#[test]
fn an_abbreviation_of_the_local_zone_means_that_zone() {
    for (name, abbreviation, offset) in [
        ("Asia/Shanghai", "CST", "+08:00"),
        ("America/Chicago", "CST", "-06:00"),
        ("America/Havana", "CST", "-05:00"),
        ("Asia/Kolkata", "IST", "+05:30"),
        ("Asia/Jerusalem", "IST", "+02:00"),
        ("Asia/Manila", "PST", "+08:00"),
        ("America/Los_Angeles", "PST", "-08:00"),
    ] {
        check(name, &format!("Fri Nov 21 09:00:00 {abbreviation} 2025"), &format!("2025-11-21T09:00{offset}"));
    }
    check("Asia/Shanghai", "22:30 CST", "2026-11-22T22:30+08:00");
}

#[test]
fn an_abbreviation_of_other_zones_must_have_one_meaning() {
    check("Asia/Shanghai", "2026-11-21 09:00 CET", "2026-11-21T09:00+01:00");
    check("UTC", "2026-11-21 09:00 SGT", "2026-11-21T09:00+08:00");
    check("UTC", "2026-11-21 09:00 ACDT", "2026-11-21T09:00+10:30");
    // Egypt changes its clocks a month after Greece.
    check("UTC", "2026-04-05 09:00 EEST", "2026-04-05T09:00+03:00");
    check_refused("UTC", "Sat Nov 21 09:00:00 CST 2026", &["2026-11-21T09:00:00-06:00", "2026-11-21T09:00:00+08:00"]);
    check_refused("Europe/Berlin", "09:00 IST", &["09:00:00+05:30", "09:00:00+02:00"]);
    check_refused("UTC", "yesterday 09:00 PST", &["-08:00", "+08:00"]);
}

#[test]
fn the_name_of_winter_time_has_two_readings_in_summer() {
    for name in ["UTC", "Europe/Berlin"] {
        check_refused(name, "2026-07-01 09:00 CET", &["2026-07-01T09:00:00+01:00", "2026-07-01T09:00:00+02:00"]);
    }
    check("America/Phoenix", "2026-07-01 09:00 MST", "2026-07-01T09:00-07:00");
    check("Europe/London", "Wed, 01 Jul 2026 09:00:00 GMT", "2026-07-01T09:00Z");
}

#[test]
fn a_zone_can_be_named_exactly() {
    for text in [
        "2026-11-21 09:00 Asia/Shanghai",
        "yesterday 9am asia/shanghai",
        "2026-11-21 09:00 UTC+8",
        "yesterday 09:00 GMT+08:00",
        "2026-11-21 09:00:00 +0800 CST",
        "2026-11-21 09:00:00 +0800 +08",
        "2026-11-21T09:00+08:00[Asia/Shanghai]",
        "Sat Nov 21 2026 09:00:00 GMT+0800 (China Standard Time)",
        "2026-11-21 02:00 Europe/Amsterdam",
    ] {
        check("America/Chicago", text, "2026-11-21T01:00Z");
    }
}

#[test]
fn a_range_in_one_word_is_not_an_offset() {
    for text in ["10:05-10:20", "2026-11-22 10:05-10:20", "2026-11-22T10:05-10:20", "2026-11-22 10:05 10:20"] {
        check_refused("UTC", text, &["is the range from 10:05 to 10:20"]);
    }
    check_refused("UTC", "14:00-15:00", &["is the range from 14:00 to 15:00"]);
    for text in [
        "09:00-10:00",
        "9:00-10",
        "9:00-10:00am",
        "09:00:00-10:00",
        "09:00-10:00 UTC",
        "yesterday 09:00-10:00",
        "2026-11-22 09:00-10:00",
        "2026-11-22 0900-1000",
    ] {
        check_refused("UTC", text, &["the range from 09:00 to 10:00 or 09:00 UTC-10:00"]);
    }
    check_refused("UTC", "2026-11-22 09:00 10:00", &["the range from 09:00 to 10:00 or 09:00 UTC+10:00"]);
}

#[test]
fn offsets_are_read_as_programs_write_them() {
    for text in ["2026-11-21T09:00-10:00", "2026-11-21 09:00:00-10:00", "21 Nov 2026 09:00 -1000", "09:00 UTC-10:00"] {
        check("UTC", text, "2026-11-21T19:00Z");
    }
    assert_eq!(parse_time_to_unix_ms("2026-11-22 16:00 01:00", NOW), Ok(NOW), "a plus in a URL");
}

#[test]
fn a_time_that_clocks_repeat_or_skip_is_refused() {
    check_refused("Europe/Berlin", "2026-10-25 02:30", &["2026-10-25T02:30:00+02:00", "2026-10-25T02:30:00+01:00"]);
    check_refused("Europe/Berlin", "2026-03-29 02:30", &["does not exist", "02:30:00+01:00", "02:30:00+02:00"]);
    check("Europe/Berlin", "2026-10-25 02:30 CEST", "2026-10-25T00:30Z");
    check("Europe/Berlin", "2026-10-25 02:30 CET", "2026-10-25T01:30Z");
    // In Chile, this day began at 01:00.
    check("America/Santiago", "2026-09-06", "2026-09-06T01:00-03:00");
    let at = |now: &str| parse_typed_time("02:30", unix_ms(now), &zone("Europe/Berlin"));
    assert_eq!(at("2026-10-25T00:45Z"), Ok(unix_ms("2026-10-25T00:30Z")), "the second one is still to come");
    assert!(at("2026-10-25T01:45Z").is_err());
    assert_eq!(at("2026-03-29T00:45Z"), Ok(unix_ms("2026-03-28T01:30Z")));
}

#[test]
fn a_typed_number_is_a_unix_time_only_if_that_is_plausible() {
    for (text, ms) in
        [("0", 0), ("1", 1000), ("0000000000051", 51), ("1795359600", NOW), ("9999999999", 9_999_999_999_000)]
    {
        assert_eq!(type_in_utc(text), Ok(ms), "{text}");
    }
    for text in ["202611221500", "20261122150000", "20261122 1500"] {
        assert_eq!(type_in_utc(text), Ok(NOW), "{text}");
    }
    check_refused("UTC", "2025", &["20:25 or 2025-01-01"]);
    check_refused("UTC", "2026112215", &["2026-11-22 15:00 or 2034-"]);
    for text in ["30", "1.5", "103000", "22112026", "20230229"] {
        check_refused("UTC", text, &["1970-", "without its unit"]);
    }
}

#[test]
fn a_day_or_a_zone_at_one_end_may_be_meant_for_both() {
    let parse = |from, until| parse_typed_range(from, until, NOW, &zone("Europe/Berlin"));
    for (from, until, end, readings) in [
        ("2026-11-20 10:05", "10:20", RangeEnd::Until, "2026-11-20T10:20:00+01:00 or 2026-11-22T10:20:00+01:00"),
        ("2026-11-20 23:00", "01:00", RangeEnd::Until, "2026-11-21T01:00:00+01:00 or 2026-11-22T01:00:00+01:00"),
        ("10:05", "10:20 UTC", RangeEnd::From, "2026-11-22T10:05:00+01:00 or 2026-11-22T10:05:00+00:00"),
        ("10:05 UTC", "12:20", RangeEnd::Until, "2026-11-22T12:20:00+01:00 or 2026-11-22T12:20:00+00:00"),
    ] {
        let error = parse(from, until).unwrap_err();
        assert!(error.end == end && error.cause.to_string().contains(readings), "{from} until {until}: {error:?}");
    }
    for (from, until) in [
        ("10:05", "10:20"),
        ("yesterday 23:00", "01:00"),
        ("yesterday", "10:20"),
        ("10:05", "10:20 CET"),
        ("2h", "15:00 UTC"),
    ] {
        assert!(parse(from, until).is_ok(), "{from} until {until}");
    }
}

#[test]
fn only_a_distance_from_now_is_relative() {
    for (text, is_relative) in [("2h ago", true), ("-1d", true), ("NOW", true), ("yesterday", false), ("10:30", false)]
    {
        let range = parse_typed_range(text, "now", NOW, &TimeZone::UTC).unwrap();
        assert_eq!(range.from, ParsedTime { unix_ms: type_in_utc(text).unwrap(), is_relative }, "{text}");
    }
}

#[test]
fn a_week_before_has_the_same_time_of_day() {
    let berlin = zone("Europe/Berlin");
    let monday = unix_ms("2026-10-26T10:00+01:00");
    assert_eq!(go_back(monday, 7 * DAY_MS, &berlin), unix_ms("2026-10-19T10:00+02:00"));
    assert_eq!(go_back(monday, 36 * HOUR_MS, &berlin), monday - 36 * HOUR_MS);
    assert_eq!(go_back(i64::MAX, DAY_MS, &berlin), i64::MAX - DAY_MS);
}

proptest::proptest! {
    #[test]
    fn any_text_is_read_or_refused(text in "(now|-|[0-9]{1,20}|[0-9:]{4,8}|[ +.TZ]|\\PC|[a-zA-Z]{1,3}){0,6}") {
        let _ = parse_time_to_unix_ns(&text, i64::MAX);
        for now in [i64::MIN, NOW] {
            let _ = parse_typed_range(&text, "10:30", now, &zone("Europe/Berlin"));
        }
    }

    /// `date` prints the abbreviation of the local zone, or an offset if the zone has none.
    #[test]
    fn what_date_prints_is_read_back(index: proptest::sample::Index, seconds in 1_700_000_000_i64..1_900_000_000) {
        let database = jiff::tz::TimeZoneDatabase::bundled();
        let names = database.available().collect::<Vec<_>>();
        let local = find_time_zone(index.get(&names).as_str()).unwrap_or(TimeZone::UTC);
        let time = jiff::Timestamp::from_second(seconds).unwrap().to_zoned_datetime(local.clone());
        let text = time.strftime("%a %b %e %H:%M:%S %Z %Y").to_string();
        proptest::prop_assert_eq!(parse_typed_time(&text, NOW, &local), Ok(seconds * 1000), "{}", text);
    }
}

#[test]
fn a_duration_that_begins_now_has_one_reading() {
    for (text, minutes) in [("1h30m", 90), (" 2H ", 120), ("90 Min", 90), ("1.5 hours", 90), ("1mo", 43_200)] {
        assert_eq!(parse_future_duration_ms(text), Ok(minutes * 60_000), "{text}");
    }
    for text in ["1H30M", "30M", "", " ", "90", "0s", "-2h", "2h ago", "2h30", "1,5h", "forever"] {
        assert!(parse_future_duration_ms(text).is_err(), "{text}");
    }
    assert_eq!(parse_duration_ms("1H30M"), None);
    assert_eq!(parse_duration_ms("1y2M"), Some(425 * 86_400_000));
}
