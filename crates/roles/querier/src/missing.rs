//! An ingester that does not answer. Its rows are in no block yet, but its log lies in the bucket, so another one answers in its place: at once if
//! no connection can be made, after a moment if it keeps silent. One of the two answers counts, never both.
//!
//! If nobody answers, the query waits until the ingester is back, or until a peer has turned its log into blocks and the ring goes on
//! without it. Then the query is planned again.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{IngesterQuery, IngesterQueryApi, Member, QueryTargets};
use flamelake_model::query::PartialAnswer;
use flamelake_model::{ErrorCode, StatusError};
use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SharedClock;
use tracing::debug;

/// First pause before a member that cannot be reached is asked once more; doubled each time.
const PAUSE: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// A member that has not answered for so long is asked whether it is there at all, again and again: a long query is no reason to read its log.
const SILENT_AFTER: Duration = Duration::from_secs(1);
/// With `querier.timeout` 0, a query waits this long.
const PATIENCE: Duration = Duration::from_secs(120);

/// How long a query waits for a member, and how it learns that this is in vain.
#[derive(Clone)]
pub(crate) struct Patience {
    pub(crate) ring: Arc<dyn QueryTargets>,
    /// Of the ring that the query was planned with.
    pub(crate) epoch: u64,
    pub(crate) clock: SharedClock,
    /// Monotonic.
    pub(crate) until: Duration,
}

impl std::fmt::Debug for Patience {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Patience until {:?}", self.until)
    }
}

/// How long a query may wait: less than its time limit, so that its error can name whom it waited for.
pub(crate) fn patience_of(timeout: Duration) -> Duration {
    if timeout.is_zero() { PATIENCE } else { timeout - timeout / 10 }
}

impl Patience {
    /// The member's answer. `unavailable` if it does not come in time, and as soon as the ring goes on without the member.
    pub(crate) async fn ask(
        &self,
        member: &Member<dyn IngesterQueryApi>,
        request: &IngesterQuery,
    ) -> Result<PartialAnswer, StatusError> {
        tokio::select! {
            biased;
            answer = self.persist(member, request) => answer,
            () = self.gone(&member.name) => {
                // Who waits for nobody would else leave it out of the answer.
                let code = if self.until.is_zero() { ErrorCode::FailedPrecondition } else { ErrorCode::Unavailable };
                Err(StatusError::new(code, format!("ingester {} is no longer a member", member.name)))
            }
        }
    }

    async fn persist(
        &self,
        member: &Member<dyn IngesterQueryApi>,
        request: &IngesterQuery,
    ) -> Result<PartialAnswer, StatusError> {
        let mut backoff = Backoff::new(PAUSE, PAUSE_MAX);
        loop {
            let is_recoverable = self.ring.is_recoverable(&member.name);
            let answer =
                if is_recoverable { self.ask_either(member, request).await } else { ask_twice(member, request).await };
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

    /// The member's own answer, or that of a stand-in once the member cannot be reached or keeps silent.
    async fn ask_either(
        &self,
        member: &Member<dyn IngesterQueryApi>,
        request: &IngesterQuery,
    ) -> Result<PartialAnswer, StatusError> {
        let is_unavailable = |answer: &Result<_, StatusError>| {
            answer.as_ref().is_err_and(|error: &StatusError| error.code == ErrorCode::Unavailable)
        };
        let mut own = std::pin::pin!(ask_twice(member, request));
        let refused = tokio::select! {
            biased;
            answer = own.as_mut() => Some(answer),
            () = self.silent(&member.name) => None,
        };
        match refused {
            Some(answer) if is_unavailable(&answer) => {
                return self.ask_stand_ins(member, request).await.unwrap_or(answer);
            }
            Some(answer) => return answer,
            None => {}
        }
        let mut stand_ins = std::pin::pin!(self.ask_stand_ins(member, request));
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

    /// Ends once the member does not even tell that it is there.
    async fn silent(&self, name: &str) {
        loop {
            self.clock.sleep(SILENT_AFTER).await;
            if !self.ring.is_there(name).await {
                return;
            }
        }
    }

    /// What the first that can answers in the member's place; `None` if nobody can.
    async fn ask_stand_ins(
        &self,
        member: &Member<dyn IngesterQueryApi>,
        request: &IngesterQuery,
    ) -> Option<Result<PartialAnswer, StatusError>> {
        for stand_in in self.ring.stand_ins(&member.name) {
            match stand_in.api.query_for(&member.name, request.clone()).await {
                // Gone too, older than this method, or without room for the log.
                Err(error) if cannot_stand_in(error.code) => {
                    debug!(member = member.name, stand_in = stand_in.name, %error, "no answer from the log of a missing ingester");
                }
                answer => return Some(answer),
            }
        }
        None
    }

    async fn gone(&self, name: &str) {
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

/// Once more if the member could not be reached: a connection may have been an old one.
pub(crate) async fn ask_twice(
    member: &Member<dyn IngesterQueryApi>,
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
