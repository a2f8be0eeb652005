//! Which services run a function.

use flamelake_model::StatusError;
use flamelake_model::function_index::FunctionIndex;
use flamelake_model::query::PartialQuery;

use crate::Querier;
use crate::check::FunctionIndexInput;
use crate::service::{Answer, Caller};

impl Querier {
    /// Functions by name and where they run; nothing when the range lies before the look-back.
    pub(crate) async fn function_index(
        &self,
        caller: &Caller,
        input: &FunctionIndexInput,
    ) -> Result<Answer<FunctionIndex>, StatusError> {
        let query = self.check(caller, |checker| checker.function_index(input))?;
        let Some(query) = query else {
            return Ok(Answer { value: FunctionIndex::new(input.limit), set_aside: Vec::new() });
        };
        self.whole(caller, PartialQuery::Functions(query)).await
    }
}
