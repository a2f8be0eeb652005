//! Looks up time zones, their abbreviations and their UTC offsets in the IANA database, which `jiff` compiles into the program.
//!
//! A *wall time* is what a calendar and a clock show in some zone, counted from 1970 as if it were UTC.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::LazyLock;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone, TimeZoneDatabase};

use super::{DAY, HOUR, MINUTE, SECOND, TimeError, saturate};

/// The built-in copy gives the same answers on every machine, also in a container without zone files.
static DATABASE: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);
/// At these distances from any day, a zone with daylight saving is in its other season at least once.
const OTHER_SEASONS: [i128; 4] = [-182 * DAY, -91 * DAY, 91 * DAY, 182 * DAY];
/// Java and older systems print `SGT` for Singapore, for which the database has no abbreviation.
const SINGAPORE: (&str, &str) = ("sgt", "Asia/Singapore");

/// How a text names its time zone.
#[derive(Clone, Debug)]
pub(super) enum WrittenZone {
    Absent,
    /// The distance by which clocks are ahead of UTC.
    Offset(i128),
    /// A name such as `Europe/Berlin`.
    Named(TimeZone),
    /// A word in lower case that may be an abbreviation such as `cet`.
    Abbreviation(String),
}

/// A point in time, and the UTC offset with which it was read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Instant {
    pub(super) unix: i128,
    offset: Offset,
}

/// What an abbreviation can mean to the people of one zone, at one time.
enum Usage {
    /// Their clocks have this abbreviation now, with this offset.
    Current(Offset),
    /// Their clocks have it in the other season. People write `CET` all year, and often mean the `actual` offset.
    OutOfSeason { literal: Offset, actual: Offset, is_daylight_saving: bool },
}

/// Finds a time zone by a name such as `Europe/Berlin` or `UTC`, in any case.
pub fn find_time_zone(name: &str) -> Option<TimeZone> {
    DATABASE.get(name).ok().filter(|zone| !zone.is_unknown())
}

impl WrittenZone {
    pub(super) fn is_absent(&self) -> bool {
        matches!(self, Self::Absent)
    }

    /// Lists the zones that a person in the zone `local` can mean at about `wall_time`. The list is empty for an unknown abbreviation.
    pub(super) fn list_meanings(&self, wall_time: i128, local: &TimeZone) -> Result<Vec<TimeZone>, TimeError> {
        Ok(match self {
            Self::Absent => vec![local.clone()],
            Self::Offset(ahead_of_utc) => {
                let offset = Offset::from_seconds((ahead_of_utc / SECOND) as i32).map_err(|_| TimeError::Invalid)?;
                vec![TimeZone::fixed(offset)]
            }
            Self::Named(zone) => vec![zone.clone()],
            Self::Abbreviation(name) if name == SINGAPORE.0 => {
                find_time_zone(SINGAPORE.1).into_iter().collect::<Vec<_>>()
            }
            Self::Abbreviation(name) => list_offsets(name, wall_time, local).into_iter().map(TimeZone::fixed).collect(),
        })
    }
}

/// Lists the offsets that an abbreviation can mean. If the local zone uses the abbreviation, other zones do not count.
fn list_offsets(abbreviation: &str, wall_time: i128, local: &TimeZone) -> BTreeSet<Offset> {
    let usages = match find_usage(local, abbreviation, wall_time) {
        Some(usage) => vec![usage],
        None => {
            let zones = DATABASE.available().filter_map(|name| find_time_zone(name.as_str()));
            zones.filter_map(|zone| find_usage(&zone, abbreviation, wall_time)).collect()
        }
    };
    let is_current_somewhere = usages.iter().any(|usage| matches!(usage, Usage::Current(_)));
    let mut offsets = BTreeSet::new();
    for usage in usages {
        match usage {
            Usage::Current(offset) => offsets.extend([offset]),
            // A name of summer time is right in some zones while others have not yet changed their clocks.
            Usage::OutOfSeason { is_daylight_saving: false, .. } if is_current_somewhere => {}
            Usage::OutOfSeason { literal, actual, .. } => offsets.extend([literal, actual]),
        }
    }
    offsets
}

fn find_usage(zone: &TimeZone, abbreviation: &str, wall_time: i128) -> Option<Usage> {
    let offset_if_named = |unix: i128| {
        let clocks = zone.to_offset_info(to_timestamp(unix).ok()?);
        clocks.abbreviation().eq_ignore_ascii_case(abbreviation).then(|| clocks.offset())
    };
    let instants = list_instants(zone, wall_time).ok()?;
    if let Some(offset) = instants.iter().find_map(|instant| offset_if_named(instant.unix)) {
        return Some(Usage::Current(offset));
    }
    let instant = instants.first()?;
    let literal = OTHER_SEASONS.iter().find_map(|distance| offset_if_named(instant.unix + distance))?;
    Some(Usage::OutOfSeason { literal, actual: instant.offset, is_daylight_saving: instant.offset > literal })
}

/// Lists when the clocks of a zone show a wall time: once, or twice if they are set back.
pub(super) fn list_instants(zone: &TimeZone, wall_time: i128) -> Result<Vec<Instant>, TimeError> {
    let at = |offset| Instant::from_wall_time(wall_time, offset);
    match zone.to_ambiguous_timestamp(to_date_time(wall_time)?).offset() {
        AmbiguousOffset::Unambiguous { offset } => Ok(vec![at(offset)]),
        AmbiguousOffset::Fold { before, after } => Ok(vec![at(before), at(after)]),
        AmbiguousOffset::Gap { before, after } => {
            Err(TimeError::Skipped { before: at(before).to_string(), after: at(after).to_string() })
        }
    }
}

/// Returns the first moment of a day, also in the zones that change their clocks at midnight.
pub(super) fn start_of_day(zone: &TimeZone, midnight: i128) -> Result<Instant, TimeError> {
    let offset = match zone.to_ambiguous_timestamp(to_date_time(midnight)?).offset() {
        AmbiguousOffset::Unambiguous { offset } => offset,
        AmbiguousOffset::Fold { before, .. } | AmbiguousOffset::Gap { before, .. } => before,
    };
    Ok(Instant::from_wall_time(midnight, offset))
}

/// Returns how far the clocks of a zone are ahead of UTC.
pub(super) fn offset_at(zone: &TimeZone, unix: i128) -> Result<i128, TimeError> {
    Ok(to_distance(zone.to_offset(to_timestamp(unix)?)))
}

/// Returns the year in UTC.
pub(super) fn year_at(unix: i128) -> Result<i16, TimeError> {
    Ok(to_date_time(unix)?.year())
}

/// Formats the time since midnight as `10:05`.
pub(super) fn format_clock(clock: i128) -> String {
    format!("{:02}:{:02}", clock / HOUR, clock % HOUR / MINUTE)
}

/// Formats a UTC offset as `+05:30`.
pub(super) fn format_offset(ahead_of_utc: i128) -> String {
    format!("{}{}", if ahead_of_utc < 0 { '-' } else { '+' }, format_clock(ahead_of_utc.abs()))
}

fn to_distance(offset: Offset) -> i128 {
    i128::from(offset.seconds()) * SECOND
}

fn to_timestamp(unix: i128) -> Result<Timestamp, TimeError> {
    Timestamp::from_second(saturate(unix.div_euclid(SECOND))).map_err(|_| TimeError::Invalid)
}

fn to_date_time(wall_time: i128) -> Result<DateTime, TimeError> {
    // People write 9999-12-31 for "never", which is a day after the last timestamp of `jiff`.
    let last = i128::from(Timestamp::MAX.as_second()) * SECOND;
    Ok(Offset::UTC.to_datetime(to_timestamp(wall_time.min(last))?))
}

impl Instant {
    pub(super) fn in_utc(unix: i128) -> Self {
        Self { unix, offset: Offset::UTC }
    }

    fn from_wall_time(wall_time: i128, offset: Offset) -> Self {
        Self { unix: wall_time - to_distance(offset), offset }
    }
}

/// Writes RFC 3339 in whole seconds, which the grammar reads in only one way.
impl fmt::Display for Instant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ahead_of_utc = to_distance(self.offset);
        let date_time = to_date_time(self.unix + ahead_of_utc).unwrap_or(DateTime::MIN);
        write!(formatter, "{date_time}{}", format_offset(ahead_of_utc))
    }
}
