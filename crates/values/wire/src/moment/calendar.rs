//! Parses dates and times of day: RFC 3339, and separate words in any order, as people, `date`, HTTP headers and logs write them. Examples
//! are `yesterday 3pm`, `10:30 UTC` and `Sun Nov 22 15:00:00 CET 2026`.

use std::ops::RangeInclusive;

use jiff::civil::{Date, Time};

use super::calendar_time::{CalendarTime, Day};
use super::utc::{UNIX_EPOCH, shorten_fraction};
use super::zone::{WrittenZone, find_time_zone, format_clock, format_offset};
use super::{Author, DAY, HOUR, MINUTE, SECOND, TimeError, is_digits};

const DATES: [&str; 3] = ["%Y-%m-%d", "%Y/%m/%d", "%Y%m%d"];
const CLOCKS: [&str; 5] = ["%H:%M:%S%.f", "%H:%M", "%H.%M", "%H%M%S", "%H%M"];
/// 1 January 1970 was a Thursday.
const WEEKDAYS: [&str; 7] = ["thursday", "friday", "saturday", "sunday", "monday", "tuesday", "wednesday"];
#[rustfmt::skip]
const MONTHS: [&str; 12] =
    ["january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november", "december"];
const NAMES_OF_UTC: [&str; 4] = ["utc", "gmt", "ut", "z"];
/// The lengths of the abbreviations of zones.
const ABBREVIATION_LETTERS: RangeInclusive<usize> = 3..=5;
/// The UTC offsets of all zones are in this range, and are multiples of a quarter of an hour.
const OFFSETS: RangeInclusive<i128> = -12 * HOUR..=14 * HOUR;

/// The parts of a time that a text names.
#[derive(Default)]
struct Parts {
    date: Option<i128>,
    days_ago: Option<i128>,
    weekday: Option<usize>,
    month: Option<usize>,
    /// The words that are plain numbers. Their meaning depends on the other words.
    numbers: Vec<String>,
    /// The time of day, as it was written.
    clock: Option<String>,
    is_afternoon: Option<bool>,
    offset: Option<WrittenOffset>,
    zone: Option<WrittenZone>,
    /// Whether a `T` joins the date and the time of day, as in RFC 3339.
    is_joined: bool,
}

/// A number after a time of day. It is a UTC offset or, as in `10:05-10:20`, the end of a range.
#[derive(Clone, Copy)]
struct WrittenOffset {
    ahead_of_utc: i128,
    /// What stands before the number: `+`, `-`, or a space. URL decoding often turns `+` into a space.
    sign: char,
    /// Whether it has four digits and no colon.
    is_compact: bool,
    /// Whether it follows a name of UTC, as in `UTC-8`.
    follows_utc: bool,
}

pub(super) fn parse(text: &str, author: Author) -> Result<CalendarTime, TimeError> {
    let text = text.to_ascii_lowercase();
    let mut parts = Parts::from_timestamp(&text).or_else(|| Parts::from_words(&text)).ok_or(TimeError::Invalid)?;
    let day = parts.take_day().ok_or(TimeError::Invalid)?;
    let clock = parts.take_clock().ok_or(TimeError::Invalid)?;
    if day == Day::MostRecent && clock.is_none() {
        return Err(TimeError::Invalid);
    }
    let zone = match parts.offset {
        // Go and Java write the name of a zone after its offset. The offset is exact, and the name need not be known.
        Some(offset) => {
            parts.check_offset(offset, day, clock, author)?;
            WrittenZone::Offset(offset.ahead_of_utc)
        }
        None => parts.zone.unwrap_or(WrittenZone::Absent),
    };
    Ok(CalendarTime { day, clock, zone })
}

/// Parses a date into nanoseconds since 1970.
pub(super) fn parse_calendar_day(text: &str) -> Option<i128> {
    let date = DATES.iter().find_map(|format| Date::strptime(format, text).ok())?;
    (1970..=9999).contains(&date.year()).then(|| date.duration_since(UNIX_EPOCH.date()).as_nanos())
}

/// Parses `9:30` or `10:30:15.5` into nanoseconds since midnight.
pub(super) fn parse_time_of_day(text: &str) -> Option<i128> {
    let text = shorten_fraction(text.trim());
    let time = CLOCKS.iter().find_map(|format| Time::strptime(format, &text).ok())?;
    // `jiff` reads a leap second as the second before it.
    let is_leap_second = time.second() == 59 && text.split('.').next()?.ends_with("60");
    Some(time.duration_since(Time::midnight()).as_nanos() + if is_leap_second { SECOND } else { 0 })
}

/// Splits a time of day from its optional UTC offset: `z`, `utc`, `+01:00`, `-0800`, `+1` or `utc+1`. Either part may be empty.
fn split_offset(time: &str) -> Option<(&str, Option<WrittenOffset>)> {
    fn strip_utc(text: &str) -> Option<&str> {
        NAMES_OF_UTC.iter().find_map(|name| text.strip_suffix(name)).map(str::trim_end)
    }
    if let Some(clock) = strip_utc(time) {
        return Some((clock, Some(WrittenOffset { ahead_of_utc: 0, sign: '+', is_compact: false, follows_utc: true })));
    }
    let Some(at) = time.rfind(['+', '-', ' ']) else { return Some((time, None)) };
    let before = time[..at].trim_end();
    let sign = char::from(time.as_bytes()[at]);
    let written = &time[at + 1..];
    let digits = written.replace(':', "");
    if !(1..=4).contains(&digits.len()) || !is_digits(&digits) {
        return None;
    }
    let number: i128 = digits.parse().ok()?;
    let (hours, minutes) = if digits.len() > 2 { (number / 100, number % 100) } else { (number, 0) };
    let distance = hours * HOUR + minutes * MINUTE;
    let offset = WrittenOffset {
        ahead_of_utc: if sign == '-' { -distance } else { distance },
        sign,
        is_compact: written.len() == 4 && written == digits,
        follows_utc: strip_utc(before).is_some(),
    };
    (hours < 24 && minutes < 60).then(|| (strip_utc(before).unwrap_or(before), Some(offset)))
}

/// Stores a part, and fails if the text has named it before.
fn set_once<T>(part: &mut Option<T>, value: T) -> Option<()> {
    part.replace(value).is_none().then_some(())
}

impl Parts {
    /// Reads a date with an optional time of day and UTC offset, in this order.
    fn from_timestamp(text: &str) -> Option<Self> {
        // Java writes the name of the zone in brackets after the offset.
        let (text, zone) = match text.strip_suffix(']').and_then(|text| text.split_once('[')) {
            Some((text, name)) => (text, Some(WrittenZone::Named(find_time_zone(name)?))),
            None => (text, None),
        };
        let (date, time) = text.split_once(['t', ' ']).unwrap_or((text, ""));
        let is_joined = text[date.len()..].starts_with('t');
        let date = parse_calendar_day(date)?;
        let (clock, offset) = split_offset(time.trim())?;
        if !clock.is_empty() {
            parse_time_of_day(clock)?;
        }
        let clock = (!clock.is_empty()).then(|| clock.to_owned());
        Some(Self { date: Some(date), clock, offset, zone, is_joined, ..Self::default() })
    }

    fn from_words(text: &str) -> Option<Self> {
        // JavaScript appends the long name of the zone in parentheses, after the offset.
        let without_name = text.strip_suffix(')').and_then(|text| text.split_once('(')).map(|(text, _)| text);
        let mut parts = Self::default();
        for word in without_name.unwrap_or(text).split_whitespace() {
            // Python's logging writes a comma before the milliseconds.
            parts.add(&word.trim_end_matches(',').replace(',', "."))?;
        }
        (without_name.is_none() || parts.offset.is_some()).then_some(parts)
    }

    /// Adds a word in lower case. Returns `None` if it is not a part of a time.
    fn add(&mut self, word: &str) -> Option<()> {
        let find = |names: &[&str]| names.iter().position(|name| word.len() >= 3 && name.starts_with(word));
        // Go appends the reading of its monotonic clock.
        if word.is_empty() || word.starts_with("m=") {
            Some(())
        } else if let Some(days) = ["today", "yesterday"].iter().position(|name| *name == word) {
            set_once(&mut self.days_ago, days as i128)
        } else if let Some(weekday) = find(&WEEKDAYS) {
            set_once(&mut self.weekday, weekday)
        } else if let Some(month) = find(&MONTHS) {
            set_once(&mut self.month, month + 1)
        } else if let Some(date) = (!is_digits(word)).then(|| parse_calendar_day(word)).flatten() {
            set_once(&mut self.date, date)
        } else if word.contains('/') {
            set_once(&mut self.zone, WrittenZone::Named(find_time_zone(word)?))
        } else if let Some(before) = word.strip_suffix("am").or(word.strip_suffix("pm")) {
            set_once(&mut self.is_afternoon, word.ends_with("pm"))?;
            self.add(before)
        } else if NAMES_OF_UTC.contains(&word) {
            set_once(&mut self.zone, WrittenZone::Offset(0))
        } else if word.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            ABBREVIATION_LETTERS.contains(&word.len()).then_some(())?;
            set_once(&mut self.zone, WrittenZone::Abbreviation(word.to_owned()))
        } else if is_digits(word) {
            self.numbers.push(word.to_owned());
            Some(())
        } else {
            self.add_clock_and_offset(word)
        }
    }

    fn add_clock_and_offset(&mut self, word: &str) -> Option<()> {
        // Without a separator in its clock, a word such as `2026-11` is not a time with an offset.
        let (clock, offset) = split_offset(word).filter(|(clock, _)| clock.is_empty() || clock.contains([':', '.']))?;
        if let Some(offset) = offset {
            // For a zone without an abbreviation, Go writes the offset twice: `+0300 +03`.
            let first = *self.offset.get_or_insert(offset);
            (first.ahead_of_utc == offset.ahead_of_utc).then_some(())?;
        }
        if clock.is_empty() { Some(()) } else { set_once(&mut self.clock, clock.to_owned()) }
    }

    /// Returns the day, or `None` if it is invalid or the words contradict each other.
    fn take_day(&mut self) -> Option<Day> {
        if let Some(month) = self.month {
            let year = self.numbers.remove(self.numbers.iter().position(|number| number.len() == 4)?);
            let day = self.numbers.remove(self.numbers.iter().position(|number| number.len() <= 2)?);
            set_once(&mut self.date, parse_calendar_day(&format!("{year}-{month}-{day}"))?)?;
        }
        match (self.date, self.days_ago, self.weekday) {
            (Some(date), None, weekday) => {
                weekday.is_none_or(|weekday| date / DAY % 7 == weekday as i128).then_some(Day::Date(date))
            }
            (None, Some(days), None) => Some(Day::BeforeToday(days)),
            (None, None, None) => Some(Day::MostRecent),
            _ => None,
        }
    }

    /// Returns the time of day, if the text names one. The outer `None` means that it is invalid.
    fn take_clock(&mut self) -> Option<Option<i128>> {
        for number in std::mem::take(&mut self.numbers) {
            let is_hour = number.len() <= 2 && self.is_afternoon.is_some();
            set_once(&mut self.clock, if is_hour { format!("{number}:00") } else { number })?;
        }
        let clock = match &self.clock {
            Some(text) => Some(parse_time_of_day(text)?),
            None => None,
        };
        let Some(is_afternoon) = self.is_afternoon else { return Some(clock) };
        let clock = clock.filter(|clock| (HOUR..13 * HOUR).contains(clock))?;
        Some(Some(clock % (12 * HOUR) + if is_afternoon { 12 * HOUR } else { 0 }))
    }

    /// Refuses an offset that no zone has, and one that can also be the end of a range.
    fn check_offset(
        &self,
        offset: WrittenOffset,
        day: Day,
        clock: Option<i128>,
        author: Author,
    ) -> Result<(), TimeError> {
        let WrittenOffset { ahead_of_utc, sign, is_compact, follows_utc } = offset;
        let exists = OFFSETS.contains(&ahead_of_utc) && ahead_of_utc % (15 * MINUTE) == 0;
        let may_join_a_range = !follows_utc && (sign == '-' || sign == ' ' && author == Author::Person);
        let Some(clock) = clock.filter(|_| may_join_a_range) else {
            return if exists { Ok(()) } else { Err(TimeError::Invalid) };
        };
        let from = format_clock(clock);
        let until = format_clock(ahead_of_utc.abs());
        if !exists {
            return Err(TimeError::Range { from, until });
        }
        // Programs write offsets in these forms, and people do not write ranges in them.
        let colons = self.clock.as_deref().unwrap_or_default().matches(':').count();
        let has_date_and_seconds = matches!(day, Day::Date(_)) && colons == 2;
        if self.is_joined || has_date_and_seconds || is_compact && colons > 0 {
            return Ok(());
        }
        Err(TimeError::Ambiguous {
            readings: vec![
                format!("the range from {from} to {until}"),
                format!("{from} UTC{}", format_offset(ahead_of_utc)),
            ],
            advice: "give the start and the end of a range separately, or write UTC before an offset",
        })
    }
}
