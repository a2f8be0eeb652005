//! The minutes that a ranking compares, and how the cost of the last ones differs from that of the earlier ones.

use std::ops::Range;

use flamelake_model::{HOUR_MS, MINUTE_MS, StatusError, TimeRange};

use crate::incident::minutes::{list_known, list_runs, median};
use crate::incident::{COMPARED, MOST};

/// The median of this time is the usual cost. So a trouble may have begun half an hour before its alert.
const BASELINE_MS: i64 = HOUR_MS;
/// A baseline needs this many minutes with profiles.
const BASELINE_MINUTES_MIN: usize = 2;
/// The number of last minutes that are compared. The very last one is usually incomplete.
const LAST_MINUTES: usize = 2;
/// A change stands out from the noise at this multiple of the distance between the median and a quartile. That is about 2.7 standard deviations.
const NOISE_MARGIN: f64 = 4.0;
/// A change has begun once it has this share of its present size.
const ONSET_SHARE: f64 = 1.0 / 3.0;
/// An alert often waits for this many minutes before it fires. A change that began within them is as good as one that began with it.
const PENDING_MINUTES: f64 = 5.0;

/// The times of a ranking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChangeWindow {
    /// When the trouble was noticed.
    pub since_ms: i64,
    /// Only the profiles that began before this time count.
    pub until_ms: i64,
}

/// How the last minutes of a series differ from its baseline.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub(super) usual: f64,
    pub(super) now: f64,
    /// The minute since which the cost has differed.
    pub(super) onset: usize,
    /// The calm minutes just before it.
    pub(super) baseline: Range<usize>,
    /// How often the cost has been about as far from the usual before.
    pub(super) repeats: usize,
}

impl ChangeWindow {
    /// The longest time from `since_ms` to `until_ms`.
    pub const LENGTH_MAX_MS: i64 = 2 * HOUR_MS;
    /// By default, a ranking ends this long after the trouble was noticed. So it stays the same when it is requested again later.
    pub const DEFAULT_LENGTH_MS: i64 = 150_000;

    /// Checks the times of a request. No window reaches beyond the present.
    pub fn new(since_ms: Option<i64>, until_ms: Option<i64>, now_ms: i64) -> Result<Self, StatusError> {
        let since_ms = since_ms.or(until_ms).unwrap_or(now_ms).clamp(0, now_ms);
        let until_ms = until_ms.unwrap_or(since_ms + Self::DEFAULT_LENGTH_MS).min(now_ms);
        if !(since_ms..=since_ms + Self::LENGTH_MAX_MS).contains(&until_ms) {
            return Err(StatusError::invalid_argument("until must be from 0 to 2 hours after since"));
        }
        Ok(Self { since_ms, until_ms })
    }

    /// Returns the whole minutes that are read.
    pub fn span(self) -> TimeRange {
        let round_down = |ms: i64| ms - ms.rem_euclid(MINUTE_MS);
        TimeRange::half_open(round_down(self.since_ms) - BASELINE_MS, round_down(self.until_ms + MINUTE_MS - 1))
    }

    /// Returns the weight of a change that began at `onset_ms`. The longer it preceded the alert, the less it explains.
    pub(super) fn weigh_onset(self, onset_ms: i64) -> f64 {
        let minutes_early = (self.since_ms - onset_ms) as f64 / MINUTE_MS as f64;
        (PENDING_MINUTES / minutes_early.max(PENDING_MINUTES)).powi(2)
    }

    /// Whether a change that began at `onset_ms` can have set off the alert. The alert's own query also takes minutes to see it.
    pub(super) fn is_fresh(self, onset_ms: i64) -> bool {
        ((self.since_ms - onset_ms) as f64) < 2.0 * PENDING_MINUTES * MINUTE_MS as f64
    }

    /// Returns the minute that has `since_ms`, in a series of `count` minutes that ends with the span.
    pub(super) fn find_minute_of_alert(self, count: usize) -> usize {
        let from_end = (self.span().until_ms - self.since_ms + MINUTE_MS - 1) / MINUTE_MS;
        count.saturating_sub(from_end as usize)
    }

    /// Whether a series has enough minutes for a baseline.
    pub(super) fn has_baseline(self, costs: &[Option<f64>]) -> bool {
        self.list_earlier_costs(costs).len() >= BASELINE_MINUTES_MIN
    }

    fn list_earlier_costs(self, costs: &[Option<f64>]) -> Vec<f64> {
        list_known(&costs[..self.find_minute_of_alert(costs.len()).min(find_last_minutes(costs).start)])
    }

    /// Returns the mean of the last minutes. The minute that has `until_ms` counts by the part of it that has passed.
    pub(super) fn measure_last_minutes(self, costs: &[Option<f64>]) -> Option<f64> {
        let passed = 1.0 - (self.span().until_ms - self.until_ms) as f64 / MINUTE_MS as f64;
        let weigh = |minute: usize| Some((if minute + 1 == costs.len() { passed } else { 1.0 }, costs[minute]?));
        let weighted: Vec<_> = find_last_minutes(costs).filter_map(weigh).collect();
        let weights = weighted.iter().map(|(weight, _)| *weight).reduce(|sum, weight| sum + weight)?;
        Some(weighted.iter().map(|(weight, cost)| weight * cost).sum::<f64>() / weights)
    }

    /// Returns the rise or the fall of a series, if it is at least `least` and stands out from the noise.
    pub(super) fn find_step(self, costs: &[Option<f64>], least: f64) -> Option<Step> {
        let now = self.measure_last_minutes(costs)?;
        let earlier = Some(self.list_earlier_costs(costs)).filter(|it| it.len() >= BASELINE_MINUTES_MIN)?;
        let usual = median(earlier)?;
        if (now - usual).abs() < least {
            return None;
        }
        // 0 is the usual cost, and 1 the present one.
        let to_share = |cost: f64| (cost - usual) / (now - usual);
        let is_calm = |minute: &usize| costs[*minute].is_some_and(|cost| to_share(cost) < ONSET_SHARE);
        let last = find_last_minutes(costs);
        let last_calm = (0..last.start).rfind(is_calm)?;
        let onset = (last_calm + 1..last.end).find(|minute| costs[*minute].is_some() && !is_calm(minute))?;

        let calm_end = (last_calm + 1).min(self.find_minute_of_alert(costs.len()));
        let shares: Vec<_> = list_known(&costs[..calm_end]).into_iter().map(to_share).collect();
        let quartile = median(shares.iter().copied().filter(|share| *share >= 0.0)).unwrap_or_default();
        let repeats = list_runs(shares.iter().map(|share| *share >= MOST)).len();
        (NOISE_MARGIN * quartile <= 1.0).then_some(())?;
        Some(Step { usual, now, onset, baseline: choose_baseline(&costs[..calm_end], is_calm)?, repeats })
    }
}

/// Returns the last minutes with profiles. A pod that has died is judged by what it did last.
pub(super) fn find_last_minutes(costs: &[Option<f64>]) -> Range<usize> {
    let end = costs.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
    end.saturating_sub(LAST_MINUTES)..end
}

/// Returns the last calm minutes. The very last one is left out if possible, because the change may have begun in it.
fn choose_baseline(costs: &[Option<f64>], is_calm: impl Fn(&usize) -> bool) -> Option<Range<usize>> {
    let calm: Vec<_> = (0..costs.len()).filter(is_calm).collect();
    let calm = if calm.len() > BASELINE_MINUTES_MIN { &calm[..calm.len() - 1] } else { &calm[..] };
    let end = calm.last()? + 1;
    let start = calm.iter().find(|minute| **minute + COMPARED >= end)?;
    Some(*start..end)
}
