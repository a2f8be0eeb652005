//! The schedule and the results of windows. A window is the time interval for which each recording rule produces one value.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_model::TimeRange;
use serde::{Deserialize, Serialize};

/// The labels of a series, including the metric name, sorted by name.
pub(crate) type Labels = BTreeMap<String, String>;

/// The series that have not been marked as stale, each with the id of the rule that writes it.
pub(crate) type OpenSeries = BTreeMap<Labels, String>;

/// The results of all of a tenant's rules for the time window `(start_ms, end_ms]`, in their stored form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Window {
    pub(crate) start_ms: i64,
    pub(crate) end_ms: i64,
    pub(crate) rules: Vec<RuleOutcome>,
    /// The series that had a value before but have none in this time window. Prometheus gets a stale marker for each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) ended: Vec<Labels>,
}

impl Window {
    /// Determines which series must be marked as stale: those in `before` that have no value in this time window. The series of a failed
    /// rule are not marked, because the rule may work again.
    pub(crate) fn end_missing_series(mut self, before: &OpenSeries) -> Self {
        let present: BTreeSet<&Labels> =
            self.rules.iter().flat_map(|outcome| &outcome.series).map(|series| &series.labels).collect();
        let gone: Vec<(&Labels, &String)> = before.iter().filter(|(labels, _)| !present.contains(labels)).collect();
        for (labels, rule) in gone {
            match self.rules.iter_mut().find(|outcome| outcome.id == *rule && outcome.failed.is_some()) {
                Some(outcome) => outcome.waiting.push(labels.clone()),
                None => self.ended.push(labels.clone()),
            }
        }
        self
    }

    /// Whether no rule has produced a value or failed in this time window, and no series has ended.
    pub(crate) fn is_empty(&self) -> bool {
        self.ended.is_empty() && self.rules.iter().all(|outcome| outcome.series.is_empty() && outcome.failed.is_none())
    }

    /// Returns the series that Prometheus still considers active. In the next time window, each must get either a value or a stale marker,
    /// which ends the series.
    pub(crate) fn open_series(&self) -> OpenSeries {
        let of = |outcome: &RuleOutcome| {
            let labels = outcome.series.iter().map(|series| &series.labels).chain(&outcome.waiting);
            labels.map(|labels| (labels.clone(), outcome.id.clone())).collect::<Vec<_>>()
        };
        self.rules.iter().flat_map(of).collect()
    }
}

/// The result of one rule in one window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RuleOutcome {
    pub(crate) id: String,
    pub(crate) generation: i64,
    pub(crate) series: Vec<Series>,
    /// The reason, if the rule failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failed: Option<String>,
    /// Empty unless the rule failed in this time window. Then it lists the series that the rule had written before. They are not marked as
    /// stale, because the rule may work again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) waiting: Vec<Labels>,
}

/// A series and its value in the window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Series {
    pub(crate) labels: Labels,
    pub(crate) value: i64,
}

/// Calculates window boundaries and when each window is due.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Schedule {
    pub(crate) interval_ms: i64,
    pub(crate) delay_ms: i64,
    pub(crate) catch_up_ms: i64,
}

/// What the task that evaluates a tenant's recording rules should do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextStep {
    /// Evaluate the time window `span` now. The `skipped_ms` milliseconds before it are skipped, because they are older than
    /// `recording-rules.catch-up`.
    Due { span: TimeRange, skipped_ms: i64 },
    /// Wait until the Unix time `ms`, when the window that ends at `end_ms` is due.
    At { ms: i64, end_ms: i64 },
}

impl Schedule {
    pub(crate) fn new(interval: Duration, delay: Duration, catch_up: Duration) -> Self {
        let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX / 4);
        Self { interval_ms: ms(interval).max(1), delay_ms: ms(delay), catch_up_ms: ms(catch_up) }
    }

    /// Returns what to do after the time window that ended at `last_end_ms`: evaluate another one, or wait. `created_at_ms` is the creation
    /// time of the oldest rule.
    pub(crate) fn next(&self, last_end_ms: Option<i64>, created_at_ms: i64, now_ms: i64) -> NextStep {
        let first = self.floor(created_at_ms);
        let wanted = last_end_ms.unwrap_or(first).max(first);
        let horizon = now_ms.saturating_sub(self.delay_ms);
        let oldest = self.floor(horizon.saturating_sub(self.catch_up_ms));
        let start_ms = wanted.max(oldest);
        let end_ms = self.floor(start_ms).saturating_add(self.interval_ms);
        if end_ms > horizon {
            return NextStep::At { ms: end_ms.saturating_add(self.delay_ms), end_ms };
        }
        NextStep::Due { span: TimeRange::half_open(start_ms + 1, end_ms + 1), skipped_ms: start_ms - wanted }
    }

    /// Whether a time window that ended at `end_ms` is recent enough to be evaluated or sent, according to `recording-rules.catch-up`.
    pub(crate) fn is_within_catch_up(&self, end_ms: i64, now_ms: i64) -> bool {
        end_ms >= self.floor(now_ms.saturating_sub(self.delay_ms).saturating_sub(self.catch_up_ms))
    }

    /// Returns the end of the newest time window that can be evaluated, because `recording-rules.delay` has passed since it ended.
    pub(crate) fn newest_due_ms(&self, now_ms: i64) -> i64 {
        self.floor(now_ms.saturating_sub(self.delay_ms))
    }

    fn floor(&self, ms: i64) -> i64 {
        ms.saturating_sub(ms.rem_euclid(self.interval_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000;

    fn schedule() -> Schedule {
        Schedule::new(Duration::from_secs(60), Duration::from_secs(30), Duration::from_secs(600))
    }

    fn due(start: i64, end: i64, skipped: i64) -> NextStep {
        let span = TimeRange::half_open(start * MINUTE + 1, end * MINUTE + 1);
        NextStep::Due { span, skipped_ms: skipped * MINUTE }
    }

    #[test]
    fn windows_follow_each_other_after_their_delay() {
        let next =
            |last: Option<i64>, now_ms| schedule().next(last.map(|minute| minute * MINUTE), 100 * MINUTE + 5, now_ms);
        let wait = |end: i64| NextStep::At { ms: end * MINUTE + 30_000, end_ms: end * MINUTE };
        assert_eq!(next(None, 100 * MINUTE + 6), wait(101));
        assert_eq!(next(None, 101 * MINUTE + 29_999), wait(101));
        assert_eq!(next(None, 101 * MINUTE + 30_000), due(100, 101, 0));
        assert_eq!(next(Some(101), 101 * MINUTE + 30_000), wait(102));
        assert_eq!(next(Some(101), 110 * MINUTE), due(101, 102, 0));
        // After a period without rules, windows resume at the creation of the first new rule.
        assert_eq!(next(Some(3), 101 * MINUTE + 30_000), due(100, 101, 0));
    }

    #[test]
    fn windows_older_than_the_catch_up_period_are_skipped() {
        let next = |last: i64, now: i64| schedule().next(Some(last * MINUTE), 0, now * MINUTE + 30_000);
        assert_eq!(next(100, 110), due(100, 101, 0));
        assert_eq!(next(100, 115), due(105, 106, 5));
        assert!(schedule().is_within_catch_up(100 * MINUTE, 110 * MINUTE + 30_000));
        assert!(!schedule().is_within_catch_up(99 * MINUTE, 110 * MINUTE + 30_000));
    }

    #[test]
    fn another_interval_neither_overlaps_nor_leaves_a_gap() {
        let two = Schedule { interval_ms: 2 * MINUTE, ..schedule() };
        assert_eq!(two.next(Some(101 * MINUTE), 0, 110 * MINUTE), due(101, 102, 0));
        assert_eq!(two.next(Some(102 * MINUTE), 0, 110 * MINUTE), due(102, 104, 0));
    }
}
