//! Computes the total, the groups and the time series of a response, with or without a filter on samples.
//!
//! Rates and averages are first computed from whole profiles. A filter on stacks or spans keeps only some samples of each profile, so this
//! module then reduces the results to those samples.

use flamelake_query_model::coverage::GroupByValues;

use crate::amount::format_aggregated_value;
use crate::cost::RawAndWeightedCost;
use crate::percent::format_percent;
use crate::reading::{AggregatedProfileValue, AggregationMethod, ProfileAggregator, QueryResultCaveat};
use crate::report::GroupByResultRow;
use crate::step_costs::{CostsByTimeStep, scale_series_by_share};

/// Which samples of the selected profiles a response includes.
#[derive(Debug)]
pub enum SampleFilterOutcome {
    /// All samples of the selected profiles.
    All,
    /// Only the samples whose stacks pass a filter. They are shown as a rate or average, like the whole profiles.
    Stacks {
        /// The weighted costs of the samples that pass the filter.
        kept: CostsByTimeStep,
        /// The weighted costs of all samples.
        all: CostsByTimeStep,
    },
    /// Only the samples of certain spans or traces. They are shown as a sum, because a rate is not meaningful for a single request.
    Spans {
        /// The sum of the samples of the selected spans or traces, in each time step.
        kept: CostsByTimeStep,
        /// The unit of the sums.
        unit: String,
    },
}

/// The rate, average or sum in one time step of a chart, or `None` if the step has no value and the chart shows a gap.
pub type ValueOrGap = Option<f64>;

/// One row of a report's table of groups, with the key that selects the group's time series.
#[derive(Debug)]
pub struct KeyedGroupRow {
    /// The values of the group-by labels that identify the group.
    pub key: GroupByValues,
    /// The group's row. Its time series are still empty.
    pub row: GroupByResultRow,
}

/// The rates, averages or sums of the selected profiles, restricted to the samples that pass the query's stack or span filter.
#[derive(Debug)]
pub struct FilteredProfileAggregates {
    /// The rates, averages or sums of the whole profiles, before samples are filtered.
    pub readings: ProfileAggregator,
    /// The samples that the report includes.
    pub samples: SampleFilterOutcome,
}

impl FilteredProfileAggregates {
    /// Returns the rate, average or sum of the included samples, over all groups.
    pub fn total(&self) -> AggregatedProfileValue {
        self.restrict(None, self.readings.total())
    }

    /// Returns one row for each combination of values of the group-by labels, largest value first. If the query has a stack or span
    /// filter, combinations without matching samples are left out.
    pub fn rows_by_label_group(&self, group_by_label_names: &[String]) -> Vec<KeyedGroupRow> {
        let restrict = |(group, reading): (GroupByValues, AggregatedProfileValue)| {
            let reading = self.restrict(Some(&group), reading);
            (matches!(self.samples, SampleFilterOutcome::All) || reading.sum != 0).then_some((group, reading))
        };
        let mut groups: Vec<(GroupByValues, AggregatedProfileValue)> =
            self.readings.values_by_label_group().into_iter().filter_map(restrict).collect();
        // A group whose profiles have no duration shows a sum instead of a rate. Sums cannot be compared with rates, so sort those groups
        // last.
        let is_sum = |reading: &AggregatedProfileValue| reading.measure == AggregationMethod::Sum;
        groups.sort_by(|(_, one), (_, other)| is_sum(one).cmp(&is_sum(other)).then(other.value.total_cmp(&one.value)));
        let shares = shares(&self.total(), &groups.iter().map(|(_, reading)| reading).collect::<Vec<_>>());
        let row = |((group, reading), share): ((GroupByValues, AggregatedProfileValue), f64)| {
            let labels = group_by_label_names
                .iter()
                .zip(&group)
                .filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
            let row =
                GroupByResultRow { labels: labels.collect(), reading, share, series: Vec::new(), sums: Vec::new() };
            KeyedGroupRow { key: group, row }
        };
        groups.into_iter().zip(shares).map(row).collect()
    }

    /// Returns the rate, average or sum in each time step of the chart. `group_filter` selects the samples by the values of their group-by
    /// labels. With `None`, all groups count.
    fn chart_values_by_time_step(&self, group_filter: Option<&GroupByValues>) -> Vec<ValueOrGap> {
        let series = group_filter
            .map_or_else(|| self.readings.total_value_series(), |group| self.readings.value_series_for_group(group));
        match &self.samples {
            SampleFilterOutcome::All => series,
            SampleFilterOutcome::Stacks { kept, all } => {
                scale_series_by_share(&series, kept.by_step(group_filter).into_iter(), &all.by_step(group_filter))
            }
            SampleFilterOutcome::Spans { .. } => {
                self.sample_sums_by_time_step(group_filter).into_iter().map(|sum| sum.map(|sum| sum as f64)).collect()
            }
        }
    }

    /// Lists the filter and the value of each group. Without group-by labels, all profiles are one group, which needs no filter.
    pub fn list_groups(&self) -> Vec<(Option<GroupByValues>, AggregatedProfileValue)> {
        let groups = self.readings.values_by_label_group();
        if groups.is_empty() && self.total().profiles > 0 {
            return vec![(None, self.total())];
        }
        groups.into_iter().map(|(group, value)| (Some(group), value)).collect()
    }

    /// Returns the value in each time step of the chart, without gaps while profiles cover the time. In a step in which no profile begins,
    /// the share of the filtered stacks is unknown, so the value of the step before it is repeated.
    pub fn unbroken_values_by_time_step(&self, group_filter: Option<&GroupByValues>) -> Vec<ValueOrGap> {
        if !matches!(self.samples, SampleFilterOutcome::Stacks { .. }) {
            return self.chart_values_by_time_step(group_filter);
        }
        let whole = group_filter
            .map_or_else(|| self.readings.total_value_series(), |group| self.readings.value_series_for_group(group));
        let mut values = self.chart_values_by_time_step(group_filter);
        for at in 1..values.len() {
            values[at] = values[at].or(whole[at].and(values[at - 1]));
        }
        values
    }

    /// Returns the value of one process in each time step: that of all, divided by the number of processes that ran in that step.
    pub fn per_process_values_by_time_step(&self) -> Vec<ValueOrGap> {
        let counts = self.readings.count_sharing_processes_by_step();
        self.unbroken_values_by_time_step(None)
            .into_iter()
            .zip(counts)
            .map(|(value, count)| Some(value? / count))
            .collect()
    }

    /// Returns the sum of the stored sample values in each time step of the chart. `group_filter` selects the samples by the values of their
    /// group-by labels. With `None`, all groups count.
    pub fn sample_sums_by_time_step(&self, group_filter: Option<&GroupByValues>) -> Vec<Option<i64>> {
        let sums = group_filter
            .map_or_else(|| self.readings.raw_sums_by_step(), |group| self.readings.sample_sum_series_for_group(group));
        let (SampleFilterOutcome::Stacks { kept, .. } | SampleFilterOutcome::Spans { kept, .. }) = &self.samples else {
            return sums;
        };
        let restrict =
            |(sum, kept): (Option<i64>, RawAndWeightedCost)| (sum.is_some() || kept.sum != 0).then_some(kept.sum);
        sums.into_iter().zip(kept.by_step(group_filter)).map(restrict).collect()
    }

    /// Returns the caveats about the rate or average, such as gaps in the profiles. A query for certain spans or traces returns plain sums,
    /// so it has no such caveats.
    pub fn caveats(&self) -> Vec<QueryResultCaveat> {
        if matches!(self.samples, SampleFilterOutcome::Spans { .. }) { Vec::new() } else { self.readings.caveats() }
    }

    /// Returns a note on how much of the cost the stack filter keeps, or `None` if it keeps everything.
    pub fn stack_filter_caveat(&self) -> Option<QueryResultCaveat> {
        let SampleFilterOutcome::Stacks { kept, all } = &self.samples else { return None };
        let kept = kept.total(None);
        let all = all.total(None);
        let text = || {
            format!("The filter keeps {} of {}.", format_percent(kept.value / all.value), self.readings.total().text)
        };
        (kept.sum < all.sum && all.value > 0.0).then(|| QueryResultCaveat::new("stacks_left_out", text()))
    }

    fn restrict(&self, group: Option<&GroupByValues>, whole: AggregatedProfileValue) -> AggregatedProfileValue {
        let part = match &self.samples {
            SampleFilterOutcome::All => return whole,
            SampleFilterOutcome::Stacks { kept, all } => {
                let kept = kept.total(group);
                let all = all.total(group);
                let share = if all.value > 0.0 { kept.value / all.value } else { 0.0 };
                let [value, per_process, together] =
                    [whole.value, whole.per_process, whole.together].map(|of| of * share);
                AggregatedProfileValue { sum: kept.sum, value, per_process, together, ..whole }
            }
            SampleFilterOutcome::Spans { kept, unit } => {
                let sum = kept.total(group).sum;
                let value_unit = unit.clone();
                let value = sum as f64;
                let measure = AggregationMethod::Sum;
                AggregatedProfileValue { sum, measure, value, value_unit, per_process: value, together: value, ..whole }
            }
        };
        AggregatedProfileValue { text: format_aggregated_value(part.value, &part.value_unit), ..part }
    }
}

/// Returns each label group's share of the total. The shares add up to 1.
///
/// A share is computed from the field `together`, the value of all the group's processes combined, because averages per process do not add
/// up.
///
/// A group whose profiles have no duration has a sum but no rate. If the groups with a rate make up 80 %, the groups without one divide the
/// other 20 % in proportion to their sums.
fn shares(total: &AggregatedProfileValue, groups: &[&AggregatedProfileValue]) -> Vec<f64> {
    let divide = |part: f64, whole: f64| if whole == 0.0 { 0.0 } else { part / whole };
    let by_sum = |group: &AggregatedProfileValue| {
        total.measure == AggregationMethod::Sum || group.measure == AggregationMethod::Sum
    };
    let sums: f64 = groups.iter().filter(|group| by_sum(group)).map(|group| group.sum as f64).sum();
    let timed: f64 = groups.iter().filter(|group| !by_sum(group)).map(|group| group.together).sum();
    let whole = if sums == 0.0 { timed } else { total.together.max(timed) };
    let rest = 1.0 - divide(timed, whole);
    let share = |group: &&AggregatedProfileValue| match by_sum(group) {
        true => rest * divide(group.sum as f64, sums),
        false => divide(group.together, whole),
    };
    groups.iter().map(share).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(measure: AggregationMethod, sum: i64, together: f64) -> AggregatedProfileValue {
        AggregatedProfileValue { measure, sum, together, ..AggregatedProfileValue::default() }
    }

    #[test]
    fn a_group_without_durations_does_not_turn_the_shares_of_rates_into_shares_of_sums() {
        let steady = reading(AggregationMethod::Rate, 60, 1.0);
        let scraped = reading(AggregationMethod::Rate, 20, 2.0);
        let small = reading(AggregationMethod::Sum, 15, 15.0);
        let large = reading(AggregationMethod::Sum, 45, 45.0);
        let groups = [&steady, &scraped, &small, &large];
        assert_eq!(shares(&reading(AggregationMethod::Rate, 140, 4.0), &groups), [0.25, 0.5, 0.0625, 0.1875]);
        assert_eq!(
            shares(&reading(AggregationMethod::Sum, 80, 80.0), &[&scraped, &small, &large]),
            [0.25, 0.1875, 0.5625]
        );
        assert_eq!(
            shares(&reading(AggregationMethod::Sum, 0, 0.0), &[&reading(AggregationMethod::Sum, 0, 0.0)]),
            [0.0]
        );
    }
}
