//! Validates queries about functions, and reads the time series of functions.

use flamelake_model::StatusError;
use flamelake_query_model::function_series::FunctionSeriesResult;
use flamelake_query_model::query::FunctionSeriesQuery;

use crate::QueryFrontend;
use crate::check::FunctionSeriesInput;
use crate::request::Request;
use crate::selection::SelfValueOwner;

impl QueryFrontend {
    /// Returns the exact time series of functions. Empty if the range is older than the look-back limit.
    pub async fn function_series(
        &self,
        request: &Request,
        input: &FunctionSeriesInput,
    ) -> Result<FunctionSeriesResult, StatusError> {
        let Some(query) = self.check_functions(request, input).await? else { return Ok(Default::default()) };
        self.read_unweighted_series(request, query, SelfValueOwner::Innermost).await
    }

    /// Validates the request. Returns `None` if its range is older than the look-back limit.
    pub async fn check_functions(
        &self,
        request: &Request,
        input: &FunctionSeriesInput,
    ) -> Result<Option<FunctionSeriesQuery>, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        self.check(request, input.start, |checker| checker.function_series(input)).await
    }
}
