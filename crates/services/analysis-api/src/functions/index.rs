//! Finds the services that run a function.

use flamelake_model::StatusError;
use flamelake_query_frontend::check::FunctionIndexInput;
use flamelake_query_frontend::request::Request;
use flamelake_query_model::function_index::FunctionSearchResult;
use flamelake_query_model::query::Query;

use crate::AnalysisApi;

impl AnalysisApi {
    /// Searches for functions by name, and returns the services that run them. Empty if the range is older than the look-back limit.
    pub(crate) async fn function_index(
        &self,
        request: &Request,
        input: &FunctionIndexInput,
    ) -> Result<FunctionSearchResult, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        let query = self.frontend.check(request, input.start, |checker| checker.function_index(input)).await?;
        let Some(query) = query else {
            return Ok(FunctionSearchResult::new(input.limit));
        };
        self.frontend.execute(request, Query::from(query)).await
    }
}
