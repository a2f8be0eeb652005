//! Queries about functions: their time series, the costliest functions, and the search by name.

mod grid;
mod top;
mod index;

use flamelake_model::StatusError;
use flamelake_model::function_series::FunctionSeriesResult;
use flamelake_model::query::FunctionSeriesQuery;

pub(crate) use self::grid::{Grid, check_points, check_values};
pub(crate) use self::top::TopFunctions;
use crate::QueryApi;
use crate::check::FunctionSeriesInput;
use crate::request::Request;
use crate::selection::SelfValueOwner;

impl QueryApi {
    /// Returns the exact time series of functions. Empty if the range is older than the look-back limit.
    pub(crate) async fn function_series(
        &self,
        request: &Request,
        input: &FunctionSeriesInput,
    ) -> Result<FunctionSeriesResult, StatusError> {
        let Some(query) = self.check_functions(request, input).await? else { return Ok(Default::default()) };
        self.read_unweighted_series(request, query, SelfValueOwner::Innermost).await
    }

    /// Validates the request. Returns `None` if its range is older than the look-back limit.
    pub(crate) async fn check_functions(
        &self,
        request: &Request,
        input: &FunctionSeriesInput,
    ) -> Result<Option<FunctionSeriesQuery>, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        self.check(request, input.start, |checker| checker.function_series(input)).await
    }
}
