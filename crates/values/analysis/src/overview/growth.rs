//! Finds a steady growth of a snapshot value, such as memory in use, that goes on at the end of the range.

use flamelake_model::{HOUR_MS, MINUTE_MS};

use super::difference::{Difference, DifferenceKind, NOW_MS};
use super::history::{ALIKE, LevelHistory, ServiceLevels};
use super::level::{Levels, PART_MIN, find_peak};
use crate::climb::{Climb, measure_jitter};
use crate::watch::TimeSpan;

/// Besides the whole range, a climb is looked for in the last minutes. So a young leak is found however long or short the range is.
const RECENT_WINDOWS_MS: [i64; 3] = [HOUR_MS, 30 * MINUTE_MS, 15 * MINUTE_MS];
/// A value counts as growing only if it rises by at least this fraction.
const GROWTH_MIN: f64 = 0.3;
/// A climb levels off, as when a cache fills, if its late rise is below this fraction of its early rise.
const LEVELLED_OFF: f64 = 0.45;
/// A climb begins after the last value that has less than this fraction of its rise.
const START_SHARE: f64 = 0.05;

/// A time in which one series grew steadily.
#[derive(Clone, Copy, Debug, PartialEq)]
struct SteadyGrowth {
    span: TimeSpan,
    start_level: f64,
    /// The newest value.
    end_level: f64,
}

impl SteadyGrowth {
    /// Checks whether `levels` grow steadily within `window`, by at least `least`.
    fn detect(levels: &Levels, window: TimeSpan, least: f64) -> Option<Self> {
        let values = levels.list_values(window);
        let climb = Climb::measure(&values, measure_jitter(&values));
        let start_level = climb.first_floor()?;
        let levels_off = climb.late_rise() < LEVELLED_OFF * climb.early_rise();
        if levels_off || !climb.keeps_rising(least.max(GROWTH_MIN * start_level)) {
            return None;
        }
        let life = levels.lifetime()?.intersection(window);
        let low = start_level + START_SHARE * climb.rise();
        let mut steps = levels.list_steps().filter(|(step, _)| step.overlaps(life));
        let (last_low, _) = steps.rfind(|(_, value)| value.is_some_and(|value| value <= low))?;
        // In a series that rose all the time, the first floor is already a little above the first value.
        let rose_from_start = last_low.from_ms - life.from_ms < life.length_ms() / 6;
        let from_ms = if rose_from_start { life.from_ms } else { last_low.from_ms };
        Some(Self { span: TimeSpan::new(from_ms, life.until_ms), start_level, end_level: *values.last()? })
    }

    fn amount(self) -> f64 {
        self.end_level - self.start_level
    }

    /// Whether this may be one tooth of a saw, such as a heap between two collections. It is then short, and no higher than earlier teeth.
    fn is_tooth_of(self, levels: &Levels) -> bool {
        let earlier = levels.list_values(TimeSpan::new(levels.from_ms, self.span.from_ms));
        let is_short = self.span.length_ms() < HOUR_MS - NOW_MS;
        is_short && self.end_level <= (1.0 + PART_MIN) * find_peak(earlier)
    }
}

impl LevelHistory {
    /// Finds a steady growth in the whole range, or else in its last minutes.
    pub(super) fn find_growth(&self) -> Option<Difference> {
        let recent = self.recent.as_ref().unwrap_or(&self.today);
        let until_ms = self.range.until_ms;
        let find_recent = |length_ms: &i64| self.find_growth_in(recent, TimeSpan::new(until_ms - length_ms, until_ms));
        self.find_growth_in(&self.today, self.range).or_else(|| RECENT_WINDOWS_MS.iter().find_map(find_recent))
    }

    /// Finds the growth of the mean of all pods. If only a few pods grow, it is that of the fastest.
    fn find_growth_in(&self, service: &ServiceLevels, window: TimeSpan) -> Option<Difference> {
        let detect = |levels: &Levels| {
            SteadyGrowth::detect(levels, window, self.least_change).filter(|growth| !growth.is_tooth_of(levels))
        };
        let is_running = |levels: &Levels| levels.lifetime().is_some_and(|life| self.is_ongoing(life));
        let running = Vec::from_iter(service.pods.iter().filter(|(_, levels)| is_running(levels)));
        let growing = Vec::from_iter(running.iter().filter_map(|(name, levels)| Some((*name, detect(levels)?))));
        let is_of_all_pods = growing.is_empty() || 2 * growing.len() > running.len();
        let (pod, growth) = match detect(&service.total) {
            Some(growth) if is_of_all_pods => (None, growth),
            _ => {
                let (name, growth) =
                    growing.into_iter().max_by(|left, right| left.1.amount().total_cmp(&right.1.amount()))?;
                (Some(name.clone()), growth)
            }
        };

        // A new pod that grows to what its predecessors had is filling its caches.
        let stopped = service.pods.values().filter(|levels| !is_running(levels));
        let last_levels = stopped.filter_map(|levels| levels.mean(levels.lifetime()?.truncate_to_last_ms(NOW_MS)));
        let is_filling = growth.end_level <= (1.0 + PART_MIN) * last_levels.fold(0.0, f64::max);
        let grew_alike = |day: &ServiceLevels| {
            let other = SteadyGrowth::detect(&day.total, window, self.least_change);
            other.is_some_and(|other| other.amount() >= ALIKE * growth.amount())
        };
        if is_filling || self.holds_on_earlier_days(grew_alike) {
            return None;
        }

        let step_ms = service.total.step_ms;
        let quarter_ms = (growth.span.length_ms() / 4 / step_ms).max(1) * step_ms;
        let first_quarter = TimeSpan::new(growth.span.from_ms, growth.span.from_ms + quarter_ms);
        let last_quarter = growth.span.truncate_to_last_ms(quarter_ms);
        Some(Difference {
            kind: DifferenceKind::Growth,
            pod,
            since_ms: Some(growth.span.from_ms),
            is_clear: true,
            ..self.describe_rise(last_quarter, Some(first_quarter), growth.end_level, growth.start_level)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns since how many minutes a heap has grown, and its size. `size` takes the minute, which is 0 at the end of the range.
    fn find(range_minutes: i64, size: impl Fn(f64) -> f64) -> Option<(i64, f64)> {
        let values = (-240..0).map(|minute| Some(size(f64::from(minute)))).collect();
        let total = Levels { from_ms: -240 * MINUTE_MS, step_ms: MINUTE_MS, values };
        let history = LevelHistory {
            range: TimeSpan::new(-range_minutes * MINUTE_MS, 0),
            least_change: 8.0,
            is_state: true,
            today: ServiceLevels { total, ..ServiceLevels::default() },
            ..LevelHistory::default()
        };
        let growth = history.find_growth()?;
        Some((-growth.since_ms? / MINUTE_MS, growth.value))
    }

    #[test]
    fn only_a_steady_rise_is_growth() {
        assert_eq!(find(60, |minute| 500.0 + 2.0 * minute.max(-200.0)), Some((60, 498.0)));
        assert_eq!(find(60, |minute| if minute < -20.0 { 20.0 } else { 90.0 }), None);
        assert_eq!(find(60, |minute| 1000.0 + minute), None);
        assert_eq!(find(60, |minute| 200.0 - 180.0 * (-(minute + 60.0).max(0.0) / 20.0).exp()), None);
    }

    #[test]
    fn a_climb_of_fifteen_minutes_is_growth_in_any_range_and_has_its_newest_size() {
        for range_minutes in [5, 15, 60, 180] {
            let (minutes, size) = find(range_minutes, |minute| 250.0 + 40.0 * (minute + 16.0).max(0.0)).unwrap();
            assert!((15..=17).contains(&minutes), "{minutes} minutes in a range of {range_minutes}");
            assert_eq!(size, 850.0);
        }
    }

    #[test]
    fn a_heap_that_saws_is_not_growing() {
        for period in [3, 7, 13, 20, 35] {
            for phase in 0..period {
                let size =
                    |minute: f64| 200.0 + 600.0 * ((minute + f64::from(phase)) / f64::from(period)).rem_euclid(1.0);
                assert_eq!(find(60, size), None, "period {period}, phase {phase}");
            }
        }
    }
}
