//! Answers the queries of recording rules: the sum of all profiles in one time window, or their [average](averages).

mod averages;

use async_trait::async_trait;
use flamelake_api::roles::{
    ProfileAbsenceQuery, ProfileTotalsQuery, ProfileTotalsReader, QueryDescription, SeriesGroupAggregate,
};
use flamelake_model::{PossiblyIncompleteAnswer, StatusError};
use flamelake_query_model::query::{FunctionTimeSeries, PartialTimeSeries, Query};
use flamelake_tenant_rules::recording_rule::RecordingRuleAggregation;

use crate::QueryFrontend;
use crate::check::{FunctionSeriesInput, FunctionsInput, SeriesInput};
use crate::request::Request;

#[async_trait]
impl ProfileTotalsReader for QueryFrontend {
    async fn window_totals(
        &self,
        query: ProfileTotalsQuery,
    ) -> Result<PossiblyIncompleteAnswer<Vec<SeriesGroupAggregate>>, StatusError> {
        let request = self.begin_own_request(&query.tenant);
        let asked = async {
            match query.function.clone() {
                _ if query.value != RecordingRuleAggregation::Sum => Box::pin(self.averages(&request, &query)).await,
                None => Box::pin(self.totals(&request, &query)).await,
                Some(function) => Box::pin(self.totals_of(function, &request, &query)).await,
            }
        };
        Box::pin(self.run(&request, QueryDescription::of_method("RecordingRule"), asked)).await
    }

    async fn is_silent(&self, query: ProfileAbsenceQuery) -> bool {
        self.executor().is_silent(&query).await
    }
}

/// These methods compute the value of a recording rule in one time window. They query a time series with the window's length as its step,
/// and so get a point at each end of the window. Each point covers the time before it, so only the second is used.
impl QueryFrontend {
    async fn totals(
        &self,
        request: &Request,
        query: &ProfileTotalsQuery,
    ) -> Result<Vec<SeriesGroupAggregate>, StatusError> {
        let input = SeriesInput {
            profile_type: query.profile_type.to_string(),
            label_selector: query.selector.to_string(),
            start: query.start_ms,
            end: query.end_ms,
            step: seconds(query),
            group_by: query.group_by.clone(),
            ..SeriesInput::default()
        };
        let parts = self.series_sums(request, &input).await?;
        let total = |part: PartialTimeSeries| {
            let point = part.points.iter().find(|point| point.timestamp.0 == query.end_ms)?;
            Some(SeriesGroupAggregate { group: part.group, total: point.sum })
        };
        Ok(parts.into_iter().filter_map(total).collect())
    }

    /// Returns the totals of profiles over time, as the exact integer sums of all groups.
    async fn series_sums(&self, request: &Request, input: &SeriesInput) -> Result<Vec<PartialTimeSeries>, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        let checked = self.check(request, input.start, |checker| checker.series(input)).await?;
        let Some(checked) = checked else { return Ok(Default::default()) };
        self.execute(request, Query::from(checked.query)).await
    }

    async fn totals_of(
        &self,
        function: String,
        request: &Request,
        query: &ProfileTotalsQuery,
    ) -> Result<Vec<SeriesGroupAggregate>, StatusError> {
        let input = FunctionSeriesInput {
            profile_type: query.profile_type.to_string(),
            label_selector: query.selector.to_string(),
            start: query.start_ms,
            end: query.end_ms,
            step: seconds(query),
            group_by: query.group_by.clone(),
            functions: FunctionsInput::Names(vec![function]),
            ..FunctionSeriesInput::default()
        };
        let series = self.function_series(request, &input).await?;
        let total = |part: FunctionTimeSeries| {
            let point = part.points.iter().find(|point| point.timestamp.0 == query.end_ms)?;
            Some(SeriesGroupAggregate { group: part.group, total: point.total })
        };
        Ok(series.functions.into_iter().filter_map(total).collect())
    }
}

fn seconds(query: &ProfileTotalsQuery) -> f64 {
    (query.end_ms - query.start_ms) as f64 / 1000.0
}

#[cfg(test)]
mod tests;
