//! Parses a time whose parts are separate words in any order, as people, `date`, HTTP headers and logs write it: `yesterday 3pm`,
//! `10:30 UTC`, `Sun Nov 22 15:00:00 CET 2026`.

use super::{
    DAY, SECOND, UtcOffsetFn, from_wall_time, parse_calendar_day, parse_time_of_day, split_offset, to_wall_time,
};

const HOUR: i128 = 3_600 * SECOND;
/// 1 January 1970 was a Thursday.
const WEEKDAYS: [&str; 7] = ["thursday", "friday", "saturday", "sunday", "monday", "tuesday", "wednesday"];
#[rustfmt::skip]
const MONTHS: [&str; 12] =
    ["january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november", "december"];
/// The abbreviations of zones, by their hours ahead of UTC. Those with several common meanings, such as IST, are left out.
#[rustfmt::skip]
const ZONES: [(i128, &str); 15] = [
    (-8, "pst"), (-7, "pdt mst"), (-6, "mdt cst"), (-5, "cdt est"), (-4, "edt"), (0, "utc gmt ut z wet"), (1, "cet west bst"), (2, "cest eet"),
    (3, "eest msk"), (8, "hkt sgt awst"), (9, "jst kst"), (10, "aest"), (11, "aedt"), (12, "nzst"), (13, "nzdt"),
];

/// The parts of a time that a text names. Times are in nanoseconds.
#[derive(Default)]
struct Parts {
    date: Option<i128>,
    days_ago: Option<i128>,
    weekday: Option<usize>,
    month: Option<usize>,
    /// The words that are plain numbers. Their meaning depends on the other words.
    numbers: Vec<String>,
    clock: Option<i128>,
    is_afternoon: Option<bool>,
    offset: Option<i128>,
}

/// Returns Unix nanoseconds. A time of day without a day is its most recent occurrence.
pub(super) fn parse(text: &str, now: i128, local_zone: UtcOffsetFn) -> Option<i128> {
    let mut parts = Parts::default();
    for word in text.to_ascii_lowercase().split_whitespace() {
        // Python's logging writes a comma before the milliseconds.
        parts.add(&word.trim_end_matches(',').replace(',', "."))?;
    }
    let date = parts.take_date()?;
    let clock = parts.take_clock()?;
    let to_unix = |wall: i128| parts.offset.map_or_else(|| from_wall_time(wall, local_zone), |offset| wall - offset);
    let wall_now = parts.offset.map_or_else(|| to_wall_time(now, local_zone), |offset| now + offset);
    let today = wall_now.div_euclid(DAY) * DAY;
    let day = match date.or(parts.days_ago.map(|days| today - days * DAY)) {
        Some(day) => day,
        None if to_unix(today + clock?) > now => today - DAY,
        None => today,
    };
    let is_right_weekday = parts.weekday.is_none_or(|weekday| date.is_some() && day / DAY % 7 == weekday as i128);
    is_right_weekday.then(|| to_unix(day + clock.unwrap_or(0)))
}

/// Stores a part, and fails if the text has named it before.
fn set_once<T>(part: &mut Option<T>, value: T) -> Option<()> {
    part.replace(value).is_none().then_some(())
}

impl Parts {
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
        } else if let Some(before) = word.strip_suffix("am").or(word.strip_suffix("pm")) {
            set_once(&mut self.is_afternoon, word.ends_with("pm"))?;
            self.add(before)
        } else if word.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            // Go writes the name of a zone after its offset, so that the name need not be known.
            let zone = ZONES.iter().find(|(_, names)| names.split(' ').any(|name| name == word));
            self.offset = Some(self.offset.or(zone.map(|(hours, _)| hours * HOUR))?);
            Some(())
        } else if word.bytes().all(|byte| byte.is_ascii_digit()) {
            self.numbers.push(word.to_owned());
            Some(())
        } else if let Some(date) = parse_calendar_day(word) {
            set_once(&mut self.date, date)
        } else {
            // Without a separator in its clock, a word such as `2026-11` is not a time with an offset.
            let (clock, offset) =
                split_offset(word).filter(|(clock, _)| clock.is_empty() || clock.contains([':', '.']))?;
            self.offset = offset.or(self.offset);
            if clock.is_empty() { Some(()) } else { set_once(&mut self.clock, parse_time_of_day(clock)?) }
        }
    }

    /// Returns the date, if the text names one. The outer `None` means that the date is invalid.
    fn take_date(&mut self) -> Option<Option<i128>> {
        let Some(month) = self.month else { return Some(self.date) };
        let year = self.numbers.remove(self.numbers.iter().position(|number| number.len() == 4)?);
        let day = self.numbers.remove(self.numbers.iter().position(|number| number.len() <= 2)?);
        parse_calendar_day(&format!("{year}-{month}-{day}")).map(Some)
    }

    /// Returns the time of day, if the text names one. The outer `None` means that it is invalid.
    fn take_clock(&mut self) -> Option<Option<i128>> {
        for number in std::mem::take(&mut self.numbers) {
            let is_hour = number.len() <= 2 && self.is_afternoon.is_some();
            set_once(&mut self.clock, parse_time_of_day(&if is_hour { format!("{number}:00") } else { number })?)?;
        }
        let Some(is_afternoon) = self.is_afternoon else { return Some(self.clock) };
        let clock = self.clock.filter(|clock| (HOUR..13 * HOUR).contains(clock))?;
        Some(Some(clock % (12 * HOUR) + if is_afternoon { 12 * HOUR } else { 0 }))
    }
}
