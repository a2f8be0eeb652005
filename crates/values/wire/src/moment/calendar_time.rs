//! Finds the point in time at which a calendar and a clock show what a text says.

use super::zone::{Instant, WrittenZone, list_instants, offset_at, start_of_day};
use super::{DAY, TimeError, TimeZone};

/// A day, a time of day and a time zone, as far as a text names them.
#[derive(Clone, Debug)]
pub(super) struct CalendarTime {
    pub(super) day: Day,
    /// The time since midnight. Without it, the text means the start of the day.
    pub(super) clock: Option<i128>,
    pub(super) zone: WrittenZone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Day {
    /// Midnight of a date, counted from 1970 as if it were UTC.
    Date(i128),
    /// `today` is 0, and `yesterday` is 1.
    BeforeToday(i128),
    /// The text names no day, and means the last time that clocks showed its time of day.
    MostRecent,
}

impl CalendarTime {
    /// Returns the only reading of this time. `local` is the time zone of the person who wrote it.
    pub(super) fn resolve(&self, now: i128, local: &TimeZone) -> Result<Instant, TimeError> {
        let wall_time = self.find_day(now, local)? + self.clock.unwrap_or(0);
        let mut readings = Vec::new();
        for zone in self.zone.list_meanings(wall_time, local)? {
            readings.extend(self.list_readings(now, &zone)?);
        }
        let advice = match self.zone {
            WrittenZone::Abbreviation(_) => "write one of these, or name the zone as in Asia/Shanghai",
            _ => "clocks showed this time twice, so write one of these",
        };
        match readings[..] {
            [] => Err(TimeError::Invalid),
            [only] => Ok(only),
            _ => Err(ambiguous(&readings, advice)),
        }
    }

    /// Refuses a time of day without a zone, if the zone at the `other` end of its range would make it another time.
    pub(super) fn check_zone_against(&self, other: &Self, now: i128, local: &TimeZone) -> Result<(), TimeError> {
        if self.clock.is_none() || !self.zone.is_absent() || other.zone.is_absent() {
            return Ok(());
        }
        let alone = self.resolve(now, local)?;
        match (Self { zone: other.zone.clone(), ..self.clone() }).resolve(now, local) {
            Ok(shared) if shared.unix != alone.unix => {
                Err(ambiguous(&[alone, shared], "name the time zone at both ends of the range"))
            }
            _ => Ok(()),
        }
    }

    /// Refuses a time of day without a day as the end of a range, if clocks have shown it more than once since a `start` that has both.
    pub(super) fn check_day_against(&self, start: &Self, now: i128, local: &TimeZone) -> Result<(), TimeError> {
        if self.day != Day::MostRecent || start.day == Day::MostRecent || start.clock.is_none() {
            return Ok(());
        }
        let most_recent = self.resolve(now, local)?;
        let a_day_after_start = start.resolve(now, local)?.unix + DAY;
        match self.resolve(a_day_after_start, local) {
            Ok(first) if first.unix < most_recent.unix => {
                Err(ambiguous(&[first, most_recent], "name the day at both ends of the range"))
            }
            _ => Ok(()),
        }
    }

    /// Returns midnight of the day, counted as if it were UTC. If the text names no day, that is today.
    fn find_day(&self, now: i128, zone: &TimeZone) -> Result<i128, TimeError> {
        let days_ago = match self.day {
            Day::Date(date) => return Ok(date),
            Day::BeforeToday(days) => days,
            Day::MostRecent => 0,
        };
        let today = (now + offset_at(zone, now)?).div_euclid(DAY);
        Ok((today - days_ago) * DAY)
    }

    /// Lists the readings in one zone. There are two in the hour that repeats when clocks are set back.
    fn list_readings(&self, now: i128, zone: &TimeZone) -> Result<Vec<Instant>, TimeError> {
        let day = self.find_day(now, zone)?;
        let Some(clock) = self.clock else { return Ok(vec![start_of_day(zone, day)?]) };
        if self.day != Day::MostRecent {
            return list_instants(zone, day + clock);
        }
        let today = list_instants(zone, day + clock);
        let has_come = match &today {
            Ok(readings) => readings.iter().any(|reading| reading.unix <= now),
            Err(_) => day + clock <= now + offset_at(zone, now)?,
        };
        let mut readings = if has_come { today? } else { list_instants(zone, day - DAY + clock)? };
        readings.retain(|reading| reading.unix <= now);
        Ok(readings)
    }
}

fn ambiguous(readings: &[Instant], advice: &'static str) -> TimeError {
    TimeError::Ambiguous { readings: readings.iter().map(Instant::to_string).collect(), advice }
}
