//! Reads the levels of a service in a range, in the hours before it, and on earlier days.

use flamelake_analysis::overview::history::{
    DAYS_AGO, LevelHistory, ServiceLevels, choose_recent_time, choose_time_of_earlier_day, extend_to_hours_before,
};
use flamelake_analysis::overview::level::Levels;
use flamelake_analysis::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_analysis::watch::TimeSpan;
use flamelake_model::{DAY_MS, MINUTE_MS, StatusError};

use super::source::KindProfiles;
use crate::blocking::run_blocking;

/// The levels of a service in some time, and their mean.
struct LevelsOfTime {
    levels: ServiceLevels,
    total: AggregatedProfileValue,
    is_from_machines: bool,
}

impl KindProfiles<'_> {
    /// Returns the range, without the part that is in the future.
    pub(super) fn past_range(&self) -> TimeSpan {
        let (from_ms, until_ms) = self.range();
        TimeSpan::new(from_ms, until_ms.min(self.api.now().0.0).max(from_ms))
    }

    /// Reads the history of these profiles. A calm service needs only yesterday, so the other days are read when something differs.
    pub(super) async fn read_history(&self) -> Result<LevelHistory, StatusError> {
        let range = self.past_range();
        let LevelsOfTime { levels: today, total, is_from_machines } =
            self.read_levels(extend_to_hours_before(range), self.step_ms(), 0).await?;
        let mut history = LevelHistory { range, today, is_from_machines, ..LevelHistory::default() };
        history.set_measure(&total, self.is_cpu_time);
        if let Some(time) = choose_recent_time(range, self.step_ms()).filter(|_| history.is_state) {
            history.recent = Some(self.read_levels(time, MINUTE_MS, 0).await?.levels);
        }
        for days_ago in DAYS_AGO {
            let Some(time) = choose_time_of_earlier_day(range, days_ago).filter(|time| self.can_read(time.from_ms))
            else {
                break;
            };
            let LevelsOfTime { levels, total, is_from_machines } =
                self.read_levels(time, self.step_ms(), days_ago).await?;
            if levels.total.values.iter().any(Option::is_some) {
                history.set_measure(&total, self.is_cpu_time);
                history.is_from_machines |= is_from_machines;
                history.days.insert(days_ago, levels);
            }
            if days_ago == DAYS_AGO[0] {
                let needs_more;
                (needs_more, history) = run_blocking(move || (history.needs_more_days(), history)).await?;
                if !needs_more {
                    break;
                }
            }
        }
        Ok(history)
    }

    /// Reads the levels in `time`, and shifts them forward by `days_ago`. Profiles without a duration have no levels.
    async fn read_levels(&self, time: TimeSpan, step_ms: i64, days_ago: i64) -> Result<LevelsOfTime, StatusError> {
        let pod_label = self.find_pod_label();
        let (totals, _charges) = self.during(time).read_series(pod_label.as_slice(), step_ms).await?;
        run_blocking(move || {
            let total = totals.total();
            let is_from_machines = totals.readings.is_from_machines();
            let mut levels = ServiceLevels::default();
            if total.measure == AggregationMethod::Sum {
                return LevelsOfTime { levels, total, is_from_machines };
            }
            let from_ms = totals.readings.timestamps()[0] + days_ago * DAY_MS;
            let step_ms = totals.readings.step_ms();
            let to_levels = |pod| Levels { from_ms, step_ms, values: totals.unbroken_values_by_time_step(pod) };
            levels.total = to_levels(None);
            // Pods without samples that pass the filter are included, because they are the peers of the others.
            let pods = totals.readings.values_by_label_group();
            for (group, _) in &pods {
                levels.pods.extend(group.first().cloned().flatten().map(|name| (name, to_levels(Some(group)))));
            }
            if is_from_machines {
                levels.trim_to_lifetimes();
            }
            LevelsOfTime { levels, total, is_from_machines }
        })
        .await
    }
}
