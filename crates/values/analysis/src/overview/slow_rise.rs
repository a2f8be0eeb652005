//! Finds the differences of a whole service that have no episode, because they are older than today's history or too small.

use flamelake_model::DAY_MS;

use super::difference::{Difference, DifferenceKind, NOW_MS, RISE_MIN, choose_calm_time};
use super::episode::{BUSY_FACTOR, Episode, FALL_FACTOR, LASTING_MS};
use super::history::{LevelHistory, find_highest_mean_near};
use super::level::{PART_MIN, median};
use crate::watch::TimeSpan;

/// The level of an earlier day at the time at which the range ends.
#[derive(Clone, Copy)]
struct EarlierDay {
    days_ago: i64,
    /// `None` if the service sent no profiles at that time.
    level: Option<f64>,
}

impl LevelHistory {
    /// Finds a difference to earlier days, or else a small rise. `episodes` are those of the whole service, of which no current one is
    /// unusual.
    pub(super) fn find_slow_rise(&self, episodes: &[Episode]) -> Option<Difference> {
        let is_in_usual_episode = episodes.last().is_some_and(|last| last.is_lasting && self.is_ongoing(last.span));
        let to_earlier_days = self.compare_with_earlier_days().filter(|_| !is_in_usual_episode);
        to_earlier_days.or_else(|| self.find_small_rise(episodes))
    }

    fn compare_with_earlier_days(&self) -> Option<Difference> {
        let now = self.range.truncate_to_last_ms(NOW_MS);
        let days = self.list_earlier_days(now);
        let lowest = *days.last()?;
        let describe = |kind: DifferenceKind, day: EarlierDay, value: f64| {
            let baseline = now.shifted(-day.days_ago * DAY_MS);
            Some(Difference { kind, is_clear: true, ..self.describe_rise(now, Some(baseline), value, day.level?) })
        };
        let Some(value) = self.today.total.mean(now) else {
            let is_silent_today = self.today.total.lifetime().is_none();
            let may_be_idle = self.is_from_machines && !self.was_steadily_busy();
            return describe(DifferenceKind::Silence, lowest, 0.0).filter(|_| is_silent_today && !may_be_idle);
        };
        if value <= lowest.level? {
            let fall = describe(DifferenceKind::Fall, lowest, value)?;
            let was_busy = fall.usual >= BUSY_FACTOR * self.least_change;
            return (days.len() > 1 && was_busy && value * FALL_FACTOR <= fall.usual).then_some(fall);
        }
        // The highest of several days may have had an incident, so the second highest is the usual one.
        let rise = describe(DifferenceKind::Rise, *days.get(1).unwrap_or(&lowest), value)?;
        let is_large = rise.excess() > (PART_MIN * rise.usual).max(self.least_change);
        // A single burst can double the mean of a quiet service.
        let is_steady = median(&self.today.total.list_values(now)) > (1.0 + PART_MIN) * rise.usual;
        (is_large && is_steady).then_some(rise)
    }

    /// Whether the service was busy for most of the time that was read of each earlier day.
    fn was_steadily_busy(&self) -> bool {
        self.days.values().all(|day| {
            let values = Vec::from_iter(day.total.values.iter().map(|value| value.unwrap_or_default()));
            median(&values) >= BUSY_FACTOR * self.least_change
        })
    }

    /// Lists the levels of the earlier days around the time `now`, the highest first.
    fn list_earlier_days(&self, now: TimeSpan) -> Vec<EarlierDay> {
        let mut days = Vec::new();
        for (&days_ago, day) in &self.days {
            days.push(EarlierDay { days_ago, level: find_highest_mean_near(&day.total, now) });
        }
        days.sort_by(|left, right| right.level.unwrap_or_default().total_cmp(&left.level.unwrap_or_default()));
        days
    }

    /// Finds the most likely start of a rise that is too small for an episode. One function can still have grown a lot.
    fn find_small_rise(&self, episodes: &[Episode]) -> Option<Difference> {
        let levels = &self.today.total;
        let life = levels.lifetime().filter(|life| self.is_ongoing(*life) && !self.is_state)?;
        let starts = TimeSpan::new(self.range.from_ms.max(life.from_ms + LASTING_MS), life.until_ms - LASTING_MS);
        let split_at = |from_ms: i64| {
            let span = TimeSpan::new(from_ms, self.range.until_ms);
            let baseline = choose_calm_time(levels, episodes, from_ms);
            // The start is chosen as for a t-test: the clearest rise is large, and has many steps on both sides.
            let variance: f64 = [span, baseline].iter().map(|side| 1.0 / levels.slice(*side).len().max(1) as f64).sum();
            let clarity = (levels.mean(span)? - levels.mean(baseline)?) / variance.sqrt();
            Some((clarity, span, baseline))
        };
        let steps = levels.list_steps().map(|(step, _)| step).filter(|step| step.overlaps(starts));
        let splits = steps.filter_map(|step| split_at(step.from_ms));
        let (_, span, baseline) = splits.max_by(|left, right| left.0.total_cmp(&right.0))?;

        let value = median(&levels.list_values(span));
        let usual = median(&levels.list_values(baseline));
        let rise =
            Difference { since_ms: Some(span.from_ms), ..self.describe_rise(span, Some(baseline), value, usual) };
        (rise.excess() >= (RISE_MIN * usual).max(self.least_change)).then_some(rise)
    }
}
