//! Finds the services that run a function.

use flamelake_model::StatusError;
use flamelake_model::function_index::FunctionSearchResult;
use flamelake_model::query::Query;

use crate::QueryApi;
use crate::check::FunctionIndexInput;
use crate::request::Request;

impl QueryApi {
    /// Searches for functions by name, and returns the services that run them. Empty if the range is older than the look-back limit.
    pub(crate) async fn function_index(
        &self,
        request: &Request,
        input: &FunctionIndexInput,
    ) -> Result<FunctionSearchResult, StatusError> {
        let request = &request.narrow_to_all(&[&input.label_selector]);
        let query = self.check(request, input.start, |checker| checker.function_index(input)).await?;
        let Some(query) = query else {
            return Ok(FunctionSearchResult::new(input.limit));
        };
        self.execute(request, Query::from(query)).await
    }
}
