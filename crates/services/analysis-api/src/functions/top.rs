//! Time series of the costliest functions in a range.
//!
//! This takes two queries. The first gets each function's total over the whole range. The second fetches the time series of the costliest
//! ones only, which keeps the answer small however many functions a program has.

use std::cmp::Reverse;
use std::collections::HashMap;

use flamelake_model::StatusError;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_query_frontend::check::FunctionSeriesInput;
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::SelfValueOwner;
use flamelake_query_model::function_series::{
    AllFunctionsTotalSeries, FunctionSeriesPoint, FunctionSeriesResult, FunctionTimeSeries, SelfOrTotal,
};
use flamelake_query_model::query::FunctionSeriesQuery;

use super::Grid;
use crate::AnalysisApi;

/// The time series of the costliest functions, together with the total cost of all functions.
#[derive(Clone, Debug)]
pub(crate) struct TopFunctions {
    /// The validated query.
    pub(crate) query: FunctionSeriesQuery,
    /// Ordered by cost, highest first.
    pub(crate) functions: Vec<FunctionTimeSeries>,
    /// The totals over all functions, including those beyond the limit.
    pub(crate) totals: Vec<AllFunctionsTotalSeries>,
    /// The number of functions before the limit was applied. A function counts once per group.
    pub(crate) found: usize,
    /// The milliseconds to add to the timestamp of each point: 1 if old profiles in the range are stored as one sum per hour, otherwise 0.
    /// Such a query starts 1 ms early, so that each hour's sum falls into the right point. See
    /// [`HourlySums::align`](flamelake_query_frontend::hourly_sums::HourlySums::align).
    pub(crate) shift_ms: i64,
}

impl AnalysisApi {
    /// Returns the `limit` costliest functions, or `None` if the range is older than the look-back limit.
    pub(crate) async fn top_functions(
        &self,
        request: &Request,
        input: &FunctionSeriesInput,
        by: SelfOrTotal,
        limit: usize,
    ) -> Result<Option<TopFunctions>, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        let Some(mut query) = self.frontend.check_functions(request, input).await? else {
            return Ok(Default::default());
        };
        let shift_ms =
            self.frontend.cached_hourly_sums(request).align(&mut query.selection.range, &mut query.kind.step_ms);
        let query = query.clipped_to_time_range();
        let grid = Grid::for_query(&query)?;
        let sums = self
            .frontend
            .read_unweighted_series(request, query.with_steps_merged_into_one(), SelfValueOwner::Innermost)
            .await?;
        let found = sums.functions.len();
        let top = costliest(sums.functions, by, limit);
        grid.check(top.len())?;
        let names = top.iter().map(|series| series.function.clone()).collect();
        let mut over_time = query.clone();
        over_time.kind.functions = FunctionSelector::Names(names);
        let FunctionSeriesResult { functions, totals } =
            self.frontend.read_unweighted_series(request, over_time, SelfValueOwner::Innermost).await?;
        let functions = in_order_of(&top, functions);
        Ok(Some(TopFunctions { query, functions, totals, found, shift_ms }))
    }
}

/// Keeps the `limit` functions with the highest sums. Ties are ordered by group and name.
fn costliest(mut functions: Vec<FunctionTimeSeries>, by: SelfOrTotal, limit: usize) -> Vec<FunctionTimeSeries> {
    let value = |point: &FunctionSeriesPoint| i128::from(by.value_at(point));
    functions.sort_by_cached_key(|series| Reverse(series.points.iter().map(value).sum::<i128>()));
    functions.truncate(limit);
    // Free the unused capacity, because the list stays in memory during the second query and is not charged to the memory budget.
    functions.shrink_to_fit();
    functions
}

/// Keeps only the functions that occur in `order`, and sorts them in that order.
fn in_order_of(order: &[FunctionTimeSeries], functions: Vec<FunctionTimeSeries>) -> Vec<FunctionTimeSeries> {
    let places: HashMap<_, usize> =
        order.iter().enumerate().map(|(place, series)| ((&series.group, &series.function), place)).collect();
    let mut placed: Vec<(usize, FunctionTimeSeries)> = functions
        .into_iter()
        .filter_map(|series| Some((*places.get(&(&series.group, &series.function))?, series)))
        .collect();
    placed.sort_by_key(|(place, _)| *place);
    placed.into_iter().map(|(_, series)| series).collect()
}

#[cfg(test)]
mod tests {
    use flamelake_model::TimestampMs;

    use super::*;

    fn series(group: &str, function: &str, self_value: i64, total: i64) -> FunctionTimeSeries {
        let points = vec![FunctionSeriesPoint { timestamp: TimestampMs(1), self_value, total }];
        FunctionTimeSeries { group: vec![Some(group.to_owned())], function: function.to_owned(), points }
    }

    fn names(functions: &[FunctionTimeSeries]) -> Vec<&str> {
        functions.iter().map(|series| series.function.as_str()).collect()
    }

    #[test]
    fn the_costliest_come_first_and_ties_by_name() {
        let all = || vec![series("g", "a", 1, 9), series("g", "b", 5, 5), series("g", "c", 5, i64::MAX)];
        assert_eq!(names(&costliest(all(), SelfOrTotal::Own, 9)), ["b", "c", "a"]);
        assert_eq!(names(&costliest(all(), SelfOrTotal::Total, 2)), ["c", "a"]);
    }

    #[test]
    fn other_groups_of_a_name_are_left_out() {
        let order = [series("g", "b", 0, 0), series("g", "a", 0, 0)];
        let found = in_order_of(&order, vec![series("f", "a", 1, 1), series("g", "a", 2, 2), series("g", "b", 3, 3)]);
        let found: Vec<_> = found.iter().map(|series| (series.function.as_str(), series.points[0].total)).collect();
        assert_eq!(found, [("b", 3), ("a", 2)]);
    }
}
