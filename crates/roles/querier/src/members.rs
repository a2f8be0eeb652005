//! Sends a query to all ingesters of a cluster.

use flamelake_api::roles::{IngesterQuery, IngesterQueryApi, Member};
use flamelake_model::query::{PartialAnswer, PartialQuery, PartialResult, QueryStats};
use flamelake_model::{ErrorCode, StatusError};

use crate::failover::{FailoverDeadline, query_with_retry};
use crate::merge::{gather, merge};

/// A snapshot of the ingesters. Any of them may hold rows of any series, so a query needs an answer from each.
#[derive(Debug)]
pub(crate) struct AllIngesters {
    pub(crate) members: Vec<Member<dyn IngesterQueryApi>>,
    /// If true, an unreachable ingester is reported in the answer instead of failing the query.
    pub(crate) partial: bool,
    /// How to handle ingesters that do not answer. With `None`, the query fails after one retry and names the ingester.
    pub(crate) failover: Option<FailoverDeadline>,
}

impl AllIngesters {
    pub(crate) async fn query(&self, request: &IngesterQuery) -> Result<PartialAnswer, StatusError> {
        if self.members.is_empty() {
            return Err(StatusError::unavailable("no ingester is known: the answer would be incomplete"));
        }
        let parts = gather(self.members.iter().map(|member| async move {
            let answer = match &self.failover {
                Some(failover) => failover.query(member, request).await,
                None => query_with_retry(member, request).await,
            };
            match answer {
                Err(error) if self.partial && error.code == ErrorCode::Unavailable => {
                    Ok(excluded_part(&request.query, error.message))
                }
                answer => answer,
            }
        }))
        .await?;
        merge(&request.query, parts).await
    }
}

/// Builds an empty partial answer that reports what is missing.
pub(crate) fn excluded_part(query: &PartialQuery, note: String) -> PartialAnswer {
    let stats = QueryStats { set_aside: vec![note], ..QueryStats::default() };
    PartialAnswer { result: PartialResult::empty(query), stats }
}

#[cfg(test)]
mod tests;
