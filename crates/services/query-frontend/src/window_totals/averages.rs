//! Computes the average of a state, such as memory in use, in one window of a recording rule. A series or function that is absent from a
//! push counts as 0.

use std::collections::BTreeMap;

use flamelake_api::roles::{ProfileTotalsQuery, SeriesGroupAggregate};
use flamelake_model::StatusError;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_query_model::coverage::GroupByValues;
use flamelake_query_model::function_series::FunctionSeriesResult;
use flamelake_query_model::query::{FunctionSeriesQuery, SampleFilter, Selection, kind};
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_tenant_rules::recording_rule::{RecordingRuleAggregation, RecordingRuleError};

use crate::QueryFrontend;
use crate::request::Request;
use crate::selection::{Detail, ResolvedSelection};

impl QueryFrontend {
    /// Returns the rounded average of each group that has profiles in the window.
    pub(super) async fn averages(
        &self,
        request: &Request,
        query: &ProfileTotalsQuery,
    ) -> Result<Vec<SeriesGroupAggregate>, StatusError> {
        let Some(range) = self.checked_range(request, query.start_ms + 1, query.end_ms).await? else {
            return Ok(Default::default());
        };
        let selection =
            Selection { profile_type: Some(query.profile_type.clone()), selector: query.selector.clone(), range };
        let group_by = query.group_by.clone();
        let functions = FunctionSelector::Names(query.function.iter().cloned().collect());
        let asked = FunctionSeriesQuery {
            selection,
            filter: SampleFilter::default(),
            kind: kind::FunctionSeries { functions, group_by, step_ms: 1 },
        };
        let selections = std::slice::from_ref(&asked.selection);
        let (selection, readings) =
            ResolvedSelection::resolve(self, request, selections, &asked, None, Detail::Processes).await?;
        let total = readings.total();
        if total.profiles == 0 {
            return Ok(Vec::new());
        }
        if total.measure != AggregationMethod::Average {
            return Err(StatusError::from_error_with_code(&RecordingRuleError::average_not_supported(
                &query.profile_type,
            )));
        }
        let groups =
            if query.group_by.is_empty() { vec![(Vec::new(), total)] } else { readings.values_by_label_group() };
        let mut sums = None;
        if query.function.is_some() {
            // Queries of goroutine profiles normally drop the functions of Go's runtime from the inner end of each stack. Keep them here,
            // because a recording rule counts a function at any position in the stack.
            let whole = selection.refilter(|filter| filter.leaf_skips.clear());
            sums = Some(
                whole
                    .fold_series(asked.kind.functions, &asked.kind.group_by, None, GroupSums::new(), add_sums)
                    .await?
                    .0,
            );
        }
        let average = |(group, reading): (GroupByValues, AggregatedProfileValue)| {
            let whole =
                if query.value == RecordingRuleAggregation::Together { reading.together } else { reading.per_process };
            let share = sums.as_ref().map_or(1.0, |sums| sums.get(&group).map_or(0.0, |[own, all]| own / all));
            SeriesGroupAggregate { group, total: (whole * share).round() as i64 }
        };
        Ok(groups.into_iter().map(average).collect())
    }
}

/// The data for a recording rule's average, keyed by the values of the rule's grouping labels. Index 0 is the weighted sum of the samples
/// whose stack contains the rule's function. Index 1 is the weighted sum of all samples.
type GroupSums = BTreeMap<GroupByValues, [f64; 2]>;

fn add_sums(sums: &mut GroupSums, part: FunctionSeriesResult, factor: f64) -> usize {
    for series in part.functions {
        sums.entry(series.group).or_default()[0] +=
            factor * series.points.iter().map(|it| it.total as f64).sum::<f64>();
    }
    for totals in part.totals {
        sums.entry(totals.group).or_default()[1] +=
            factor * totals.points.iter().map(|it| it.value as f64).sum::<f64>();
    }
    sums.len() * size_of::<(GroupByValues, [f64; 2])>()
}
