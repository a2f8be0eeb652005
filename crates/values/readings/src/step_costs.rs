//! The weighted sum of the samples in each time step of a chart. These sums are used to derive the time series of a function, or of
//! filtered stacks, from the series of all selected profiles.
//!
//! A function's samples cannot be charted directly. They all fall into the step in which their profile starts, while the profile's rate
//! applies until the next profile. So the function's value in a step is its share of that step's samples, multiplied by the step's total
//! value.

use std::collections::{BTreeMap, HashMap};

use flamelake_model::TimestampMs;
use flamelake_query_model::coverage::GroupByValues;
use flamelake_query_model::function_series::FunctionSeriesResult;

use crate::cost::{RawAndWeightedCost, SelfAndTotalCost};
use crate::reading::TimeSteps;
use crate::report::FunctionRow;

/// How the time series of a function is computed.
#[derive(Clone, Copy, Debug)]
pub struct FunctionChartOptions {
    /// If true, the row also gets the sum of the function's stored sample values in each time step (`total_sums`).
    pub has_sample_sums: bool,
    /// The number of time steps in the moving window over which the function's share is computed. See
    /// [`ProfileAggregator::steps_per_push_interval`](crate::reading::ProfileAggregator::steps_per_push_interval).
    pub smoothing_window_steps: usize,
}

/// The cost of all samples, of each group-by group and of each function, in each time step of a chart.
#[derive(Debug)]
pub struct CostsByTimeStep {
    /// The time steps of the chart. With `None`, the whole range is one step.
    steps: Option<TimeSteps>,
    all: Vec<RawAndWeightedCost>,
    groups: BTreeMap<GroupByValues, BTreeMap<usize, RawAndWeightedCost>>,
    functions: HashMap<String, Vec<SelfAndTotalCost>>,
}

impl CostsByTimeStep {
    /// Creates a cost of zero for each of the time steps. With `None`, the whole range is one step.
    pub fn new(steps: Option<TimeSteps>) -> Self {
        let all = vec![RawAndWeightedCost::default(); steps.map_or(1, TimeSteps::count)];
        Self { steps, all, groups: BTreeMap::new(), functions: HashMap::new() }
    }

    /// Creates the costs for a query without time steps or group-by labels. `total` is the cost of the whole range.
    pub fn with_single_step(total: RawAndWeightedCost) -> Self {
        let groups = (!total.is_zero()).then(|| (GroupByValues::new(), [(0, total)].into())).into_iter().collect();
        Self { steps: None, all: vec![total], groups, functions: HashMap::new() }
    }

    /// Adds a query result, `function_series`, after multiplying its values by `profile_weight`, the factor that converts them to a rate or
    /// an average. All profiles in `function_series` must have that same weight.
    pub fn add_weighted_series(&mut self, function_series: FunctionSeriesResult, profile_weight: f64) {
        let steps = self.steps;
        let index = |at: TimestampMs| steps.map_or(0, |steps| steps.index(at.0));
        for totals in function_series.totals {
            let group = self.groups.entry(totals.group).or_default();
            for (step, point) in totals.points.iter().map(|point| (index(point.timestamp), point)) {
                let cost = RawAndWeightedCost::from_sample_sum_and_multiplier(point.value, profile_weight);
                self.all[step] += cost;
                *group.entry(step).or_default() += cost;
            }
        }
        for series in function_series.functions {
            let costs = self
                .functions
                .entry(series.function)
                .or_insert_with(|| vec![SelfAndTotalCost::default(); self.all.len()]);
            for (step, point) in series.points.iter().map(|point| (index(point.timestamp), point)) {
                costs[step] += SelfAndTotalCost::from_function_point(point, profile_weight);
            }
        }
    }

    /// Estimates the memory that the costs use.
    pub fn memory_bytes(&self) -> usize {
        const GROUP_POINT_BYTES: usize = 48;
        let group_points: usize = self.groups.values().map(BTreeMap::len).sum();
        group_points * GROUP_POINT_BYTES + self.functions.len() * self.all.len() * size_of::<SelfAndTotalCost>()
    }

    /// Returns the cost over the whole time range of the samples whose group-by labels have the values in `group`. With `None`, all samples
    /// count.
    pub(crate) fn total(&self, group: Option<&GroupByValues>) -> RawAndWeightedCost {
        match group {
            None => self.all.iter().copied().sum(),
            Some(group) => self.groups.get(group).into_iter().flat_map(|costs| costs.values().copied()).sum(),
        }
    }

    /// Returns the cost in each time step of the samples whose group-by labels have the values in `group`. With `None`, all samples count.
    pub(crate) fn by_step(&self, group: Option<&GroupByValues>) -> Vec<RawAndWeightedCost> {
        let Some(group) = group else { return self.all.clone() };
        let costs = self.groups.get(group);
        (0..self.all.len()).map(|step| costs.and_then(|costs| costs.get(&step)).copied().unwrap_or_default()).collect()
    }

    /// Fills in the self and total time series of the function in `row`. Each point is the value of `all_functions_series`, which covers
    /// all selected profiles, times the function's share of the samples.
    pub fn write_time_series_into_row(
        &self,
        row: &mut FunctionRow,
        all_functions_series: &[Option<f64>],
        options: FunctionChartOptions,
    ) {
        let FunctionChartOptions { has_sample_sums, smoothing_window_steps } = options;
        let zeros = || vec![SelfAndTotalCost::default(); self.all.len()];
        let costs = self.functions.get(&row.function).cloned().unwrap_or_else(zeros);
        let all = add_rounds(self.all.iter().copied(), smoothing_window_steps);
        row.self_series = scale_series_by_share(
            all_functions_series,
            add_rounds(costs.iter().map(|costs| costs.own), smoothing_window_steps).into_iter(),
            &all,
        );
        row.total_series = scale_series_by_share(
            all_functions_series,
            add_rounds(costs.iter().map(|costs| costs.total), smoothing_window_steps).into_iter(),
            &all,
        );
        if has_sample_sums {
            let sums = costs.iter().zip(&row.total_series).map(|(costs, value)| value.map(|_| costs.total.sum));
            row.total_sums = sums.collect();
        }
    }
}

/// Computes a moving sum: each step's value becomes the sum of the last `window_steps` steps, including itself. The steps at the start,
/// which have too few predecessors, get the sum of the first `window_steps` steps.
fn add_rounds(costs: impl Iterator<Item = RawAndWeightedCost>, window_steps: usize) -> Vec<RawAndWeightedCost> {
    let costs: Vec<RawAndWeightedCost> = costs.collect();
    if window_steps <= 1 {
        return costs;
    }
    let mut before = vec![0.0];
    for cost in &costs {
        before.push(before[before.len() - 1] + cost.value);
    }
    let of_round = |(at, cost): (usize, &RawAndWeightedCost)| {
        let end = (at + 1).max(window_steps).min(costs.len());
        RawAndWeightedCost { value: before[end] - before[end.saturating_sub(window_steps)], ..*cost }
    };
    costs.iter().enumerate().map(of_round).collect()
}

/// Derives the time series of a subset of the samples, such as one function. Each value of `series` is multiplied by the share of
/// `subset_costs` in `total_costs` for that time step.
///
/// If a step has no samples at all, the share is unknown and the result is `None`. The exception is a step whose value in `series` is
/// 0, which stays 0.
pub(crate) fn scale_series_by_share(
    series: &[Option<f64>],
    subset_costs: impl Iterator<Item = RawAndWeightedCost>,
    total_costs: &[RawAndWeightedCost],
) -> Vec<Option<f64>> {
    let value = |((value, part), whole): ((&Option<f64>, RawAndWeightedCost), &RawAndWeightedCost)| match *value {
        Some(value) if whole.value > 0.0 => Some(value * (part.value / whole.value)),
        value => value.filter(|value| *value == 0.0),
    };
    series.iter().zip(subset_costs).zip(total_costs).map(value).collect()
}

#[cfg(test)]
mod tests {
    use flamelake_query_model::function_series::{
        AllFunctionsTotalSeries, FunctionSeriesPoint, FunctionTimeSeries, TotalOfAllFunctionsAtTime,
    };

    use super::*;

    /// Builds one time bucket of a pod, in which the function `f` has the value `own` out of `total`.
    fn part(pod: &str, end_ms: i64, own: i64, total: i64) -> FunctionSeriesResult {
        let group = vec![Some(pod.to_owned())];
        let timestamp = TimestampMs(end_ms);
        let points = vec![FunctionSeriesPoint { timestamp, self_value: own, total }];
        FunctionSeriesResult {
            functions: vec![FunctionTimeSeries { group: group.clone(), function: "f".to_owned(), points }],
            totals: vec![AllFunctionsTotalSeries {
                group,
                points: vec![TotalOfAllFunctionsAtTime { timestamp, value: total }],
            }],
        }
    }

    #[test]
    fn a_process_that_pushes_seldom_keeps_its_share_in_the_steps_between() {
        let range = flamelake_model::TimeRange::new(TimestampMs(100), TimestampMs(159)).unwrap();
        let mut costs = CostsByTimeStep::new(Some(TimeSteps::new(range, Some(10))));
        for at in 0..6 {
            costs.add_weighted_series(part("often", 109 + at * 10, 0, 10), 1.0);
        }
        for end_ms in [119, 149] {
            costs.add_weighted_series(part("seldom", end_ms, 30, 30), 1.0);
        }
        let mut row = FunctionRow { function: "f".to_owned(), ..FunctionRow::default() };
        let options = FunctionChartOptions { has_sample_sums: true, smoothing_window_steps: 3 };
        costs.write_time_series_into_row(&mut row, &[Some(2.0); 6], options);
        assert_eq!(row.self_series, [Some(1.0); 6]);
        assert_eq!(row.total_sums, [0, 30, 0, 0, 30, 0].map(|seldom| Some(seldom + 10)));
    }

    #[test]
    fn a_function_gets_its_weighted_share_of_each_step() {
        let range = flamelake_model::TimeRange::new(TimestampMs(103), TimestampMs(135)).unwrap();
        let mut costs = CostsByTimeStep::new(Some(TimeSteps::new(range, Some(10))));
        costs.add_weighted_series(part("a", 109, 60, 60), 1.0);
        costs.add_weighted_series(part("b", 109, 0, 10), 6.0);
        let mut row = FunctionRow { function: "f".to_owned(), ..FunctionRow::default() };
        let options = FunctionChartOptions { has_sample_sums: true, smoothing_window_steps: 1 };
        costs.write_time_series_into_row(&mut row, &[Some(2.0), Some(2.0), Some(0.0), None], options);
        assert_eq!(row.self_series, [Some(1.0), None, Some(0.0), None], "held, idle, and without profiles");
        assert_eq!((row.total_series[0], row.total_sums), (Some(2.0), vec![Some(70), None, Some(0), None]));
        let pod = vec![Some("b".to_owned())];
        assert_eq!((costs.total(None).sum, costs.total(Some(&pod))), (70, RawAndWeightedCost { sum: 10, value: 60.0 }));
        assert_eq!(
            costs.by_step(Some(&pod))[..2],
            [RawAndWeightedCost { sum: 10, value: 60.0 }, RawAndWeightedCost::default()]
        );
    }
}
