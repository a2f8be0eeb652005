//! Failover for an ingester that does not answer a query.
//!
//! The ingester's rows are not in blocks yet, but they are in its write-ahead log. If that log is in the bucket, another ingester, called a
//! *stand-in*, can answer from it. The stand-in is queried at once if the connection fails, or after a short delay if the first ingester
//! does not respond. Only one of the two answers is used.
//!
//! If no stand-in can answer, the query waits for the ingester to come back. Meanwhile, another ingester may write the log into blocks and
//! remove the failed ingester from the cluster. The query is then planned again.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{ClusterMemberClient, IngesterQuery, IngesterQueryApi, QueryIngesterLocator};
use flamelake_model::{ErrorCode, StatusError};
use flamelake_query_model::query::PartialAnswer;
use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SharedClock;
use tracing::debug;

/// The first pause before retrying an unreachable ingester. It doubles with each retry, up to `PAUSE_MAX`.
const PAUSE: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The interval at which an ingester that has not answered yet is checked for reachability. Another ingester reads its log only if a check
/// fails, and not because the query is merely slow.
const SILENT_AFTER: Duration = Duration::from_secs(1);
/// How long a query waits for an ingester if `querier.timeout` is 0.
const FAILOVER_TIMEOUT_DEFAULT: Duration = Duration::from_secs(120);

/// Queries an ingester until a deadline passes or the ingester leaves the cluster. It retries, and lets other ingesters answer from the
/// unreachable ingester's log.
#[derive(Clone)]
pub(crate) struct FailoverDeadline {
    /// Lists the current ingesters and, for each, the other ingesters that can answer from its log.
    pub(crate) ring: Arc<dyn QueryIngesterLocator>,
    /// The version of the cluster's member list with which the query was planned.
    pub(crate) epoch: u64,
    pub(crate) clock: SharedClock,
    /// The time on the monotonic clock at which the query stops waiting for the ingester. It is zero if the query must not wait, because
    /// partial results are allowed.
    pub(crate) until: Duration,
}

impl std::fmt::Debug for FailoverDeadline {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "FailoverDeadline until {:?}", self.until)
    }
}

/// Returns how long a query may wait for an ingester. This is less than its timeout, so that the error can name the ingester.
pub(crate) fn failover_timeout(timeout: Duration) -> Duration {
    if timeout.is_zero() { FAILOVER_TIMEOUT_DEFAULT } else { timeout - timeout / 10 }
}

impl FailoverDeadline {
    /// Returns the answer of the ingester, or of another ingester that has read its log. Fails at the deadline, or as soon as the ingester
    /// leaves the cluster. An ingester whose log others cannot read is retried only once.
    pub(crate) async fn query(
        &self,
        member: &ClusterMemberClient<dyn IngesterQueryApi>,
        request: &IngesterQuery,
    ) -> Result<PartialAnswer, StatusError> {
        tokio::select! {
            biased;
            answer = self.retry_until_deadline(member, request) => answer,
            () = self.until_removed(&member.name) => {
                // The ingester has left the cluster and its rows are now in blocks, so the querier must plan the query again. Choose an
                // error code that makes it do so. If partial results are allowed (`until` is zero), `Unavailable` would just leave the rows
                // out of the answer, so use `FailedPrecondition`.
                let code = if self.until.is_zero() { ErrorCode::FailedPrecondition } else { ErrorCode::Unavailable };
                Err(StatusError::new(code, format!("ingester {} left the ring while the query was running", member.name)))
            }
        }
    }

    async fn retry_until_deadline(
        &self,
        member: &ClusterMemberClient<dyn IngesterQueryApi>,
        request: &IngesterQuery,
    ) -> Result<PartialAnswer, StatusError> {
        let mut backoff = Backoff::new(PAUSE, PAUSE_MAX);
        loop {
            let is_recoverable = self.ring.is_recoverable(&member.name);
            let answer = if is_recoverable {
                self.query_or_fail_over(member, request).await
            } else {
                query_with_retry(member, request).await
            };
            let error = match answer {
                Err(error) if error.code == ErrorCode::Unavailable => error,
                answer => return answer,
            };
            let pause = backoff.next_pause();
            if !is_recoverable || self.clock.monotonic() + pause >= self.until {
                return Err(error);
            }
            self.clock.sleep(pause).await;
        }
    }

    /// Queries the ingester. Once it is unreachable or does not respond, other ingesters are also asked to answer from its log. Returns
    /// only one of the answers.
    async fn query_or_fail_over(
        &self,
        member: &ClusterMemberClient<dyn IngesterQueryApi>,
        request: &IngesterQuery,
    ) -> Result<PartialAnswer, StatusError> {
        let is_unavailable = |answer: &Result<_, StatusError>| {
            answer.as_ref().is_err_and(|error: &StatusError| error.code == ErrorCode::Unavailable)
        };
        let mut own = std::pin::pin!(query_with_retry(member, request));
        let refused = tokio::select! {
            biased;
            answer = own.as_mut() => Some(answer),
            () = self.until_unreachable(&member.name) => None,
        };
        match refused {
            Some(answer) if is_unavailable(&answer) => {
                return self.query_stand_ins(member, request).await.unwrap_or(answer);
            }
            Some(answer) => return answer,
            None => {}
        }
        let mut stand_ins = std::pin::pin!(self.query_stand_ins(member, request));
        tokio::select! {
            biased;
            answer = own.as_mut() => match is_unavailable(&answer) {
                true => stand_ins.await.unwrap_or(answer),
                false => answer,
            },
            answer = stand_ins.as_mut() => match answer {
                Some(answer) => answer,
                None => own.await,
            },
        }
    }

    /// Returns once the ingester fails a reachability check.
    async fn until_unreachable(&self, name: &str) {
        loop {
            self.clock.sleep(SILENT_AFTER).await;
            if !self.ring.is_reachable(name).await {
                return;
            }
        }
    }

    /// Asks other ingesters in turn to answer from the log of `member`. Returns the result of the first that can, or `None` if none can.
    async fn query_stand_ins(
        &self,
        member: &ClusterMemberClient<dyn IngesterQueryApi>,
        request: &IngesterQuery,
    ) -> Option<Result<PartialAnswer, StatusError>> {
        for stand_in in self.ring.stand_ins(&member.name) {
            match stand_in.api.query_for(&member.name, request.clone()).await {
                // The other ingester is unreachable too, cannot read that log, or has no memory to load the log.
                Err(error) if cannot_stand_in(error.code) => {
                    debug!(member = member.name, stand_in = stand_in.name, %error, "a stand-in could not answer from the log of an unreachable ingester");
                }
                answer => return Some(answer),
            }
        }
        None
    }

    async fn until_removed(&self, name: &str) {
        let mut epoch = self.epoch;
        loop {
            self.ring.changed(epoch).await;
            let now = self.ring.all();
            if now.members.iter().all(|member| member.name != name) {
                return;
            }
            epoch = now.epoch.max(epoch);
        }
    }
}

fn cannot_stand_in(code: ErrorCode) -> bool {
    use ErrorCode::{DataLoss, DeadlineExceeded, ResourceExhausted, Unavailable, Unimplemented};
    matches!(code, Unavailable | Unimplemented | ResourceExhausted | DeadlineExceeded | DataLoss)
}

/// Queries the ingester, and retries once if it is unreachable, because the connection may have been stale.
pub(crate) async fn query_with_retry(
    member: &ClusterMemberClient<dyn IngesterQueryApi>,
    request: &IngesterQuery,
) -> Result<PartialAnswer, StatusError> {
    match member.api.query(request.clone()).await {
        Err(error) if error.code == ErrorCode::Unavailable => member
            .api
            .query(request.clone())
            .await
            .map_err(|error| StatusError { message: format!("ingester {}: {}", member.name, error.message), ..error }),
        answer => answer,
    }
}

#[cfg(test)]
mod tests;
