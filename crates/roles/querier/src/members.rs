//! Sends a query to the ingesters that may hold rows of its tenant.

use std::collections::BTreeSet;

use flamelake_api::roles::{ClusterMemberClient, IngesterQuery, IngesterQueryApi};
use flamelake_model::{ErrorCode, StatusError};
use flamelake_query_model::query::{PartialAnswer, Query, QueryStats};
use flamelake_runtime::query_memory::MemoryReservation;
use futures::future::try_join_all;

use crate::failover::{FailoverDeadline, query_with_retry};
use crate::marked::{MarkedIngesters, request_for_ingester};
use crate::merge::{await_and_charge, merge};
use crate::request_view::RequestView;

/// The ingesters in the ring at the time a query was planned, and how to handle their failures.
#[derive(Debug)]
pub(crate) struct AllIngesters {
    pub(crate) members: Vec<ClusterMemberClient<dyn IngesterQueryApi>>,
    /// The ingesters that register in a tenant's catalog before they accept its rows. A query can skip such an ingester if the catalog does
    /// not name it.
    pub(crate) marking: BTreeSet<String>,
    /// If true, an unreachable ingester is reported in the answer instead of failing the query.
    pub(crate) partial: bool,
    /// How to handle ingesters that do not answer. With `None`, the query fails after one retry and names the ingester.
    pub(crate) failover: Option<FailoverDeadline>,
}

/// The answer of one ingester, or of its stand-in.
#[derive(Debug)]
pub(crate) struct IngesterAnswer {
    pub(crate) ingester: String,
    pub(crate) answer: PartialAnswer,
    _charge: MemoryReservation,
}

/// Merges the answers of the ingesters.
pub(crate) async fn merge_answers(
    request: &IngesterQuery,
    answers: Vec<IngesterAnswer>,
) -> Result<PartialAnswer, StatusError> {
    if answers.is_empty() {
        return Ok(PartialAnswer { result: request.query.empty_result(), stats: QueryStats::default() });
    }
    merge(&request.query, answers.into_iter().map(|one| one.answer).collect(), &request.memory).await
}

impl AllIngesters {
    /// Returns the merged answers, in which a profile that is stored twice counts twice.
    pub(crate) async fn query(
        &self,
        request: &IngesterQuery,
        marked: &MarkedIngesters,
        view: &RequestView,
    ) -> Result<PartialAnswer, StatusError> {
        merge_answers(request, self.query_each(request, marked, view).await?).await
    }

    /// Returns the answer of each ingester that may have matching rows.
    pub(crate) async fn query_each(
        &self,
        request: &IngesterQuery,
        marked: &MarkedIngesters,
        view: &RequestView,
    ) -> Result<Vec<IngesterAnswer>, StatusError> {
        if self.members.is_empty() {
            return Err(StatusError::unavailable(
                "the query cannot read recent profiles, because no ingester is registered: check that the ingesters are running",
            ));
        }
        let may_have_rows =
            marked.ingester_filter(&self.members.iter().map(|member| member.name.as_str()).collect(), &self.marking);
        let is_needed = |name: &str| may_have_rows(name) && !view.ends_before_head(name, request);
        let asked: Vec<_> = self.members.iter().filter(|member| is_needed(&member.name)).collect();
        if asked.is_empty() {
            return Ok(Vec::new());
        }
        let mut shared = request.clone();
        // Ingesters may send back complete call trees up to a total size in bytes that the query sets. Give each ingester an equal share of
        // that size.
        shared.query.limit_whole_sums(|bytes| bytes / asked.len());
        let request = &shared;
        let call = |member: &'_ ClusterMemberClient<dyn IngesterQueryApi>| {
            let ingester = member.name.clone();
            async move {
                let (answer, _charge) = await_and_charge(self.query_one(&ingester, request), &request.memory).await?;
                view.record_head_start(&ingester, request, &answer.stats);
                Ok::<_, StatusError>(IngesterAnswer { ingester, answer, _charge })
            }
        };
        let calls: Vec<_> = asked.into_iter().map(call).collect();
        try_join_all(calls).await
    }

    /// Sends a request to the member with this name, or to its stand-in.
    pub(crate) async fn query_one(&self, name: &str, request: &IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let member = self.members.iter().find(|member| member.name == name).expect("the name is that of a member");
        // A watermark is the last segment of a write-ahead log that is stored in blocks. Each ingester needs the watermarks of its own logs
        // only. But if there is just one ingester, send it all of them, because a single server can have logs under an earlier name.
        let own = (self.members.len() > 1).then(|| request_for_ingester(name, request));
        let request = own.as_ref().unwrap_or(request);
        let answer = match &self.failover {
            Some(failover) => Box::pin(failover.query(member, request)).await,
            None => Box::pin(query_with_retry(member, request)).await,
        };
        match answer {
            Err(error) if self.partial && error.code == ErrorCode::Unavailable => {
                Ok(excluded_answer(&request.query, error.message))
            }
            answer => answer,
        }
    }
}

/// Builds an empty result in place of data that could not be read. `note` tells the user which data is missing.
pub(crate) fn excluded_answer(query: &Query, note: String) -> PartialAnswer {
    let stats = QueryStats { excluded: vec![note], ..QueryStats::default() };
    PartialAnswer { result: query.empty_result(), stats }
}

#[cfg(test)]
mod tests;
