//! Runs one request to the store, with its timeout, retries, metrics and tracing span.

use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, select};
use tracing::{Instrument as _, Span};

use super::{Bucket, Inner};
use crate::error::StorageError;
use crate::hedge::hedged;
use crate::retry::is_transient;

impl Bucket {
    /// Runs a read request. If it is slow, the same request is sent a second time, and the first response is used.
    pub(super) async fn read<T, F: Future<Output = Result<T, object_store::Error>>>(
        &self,
        operation: &'static str,
        key: &str,
        bytes: u64,
        attempt: impl Fn() -> F,
    ) -> Result<T, StorageError> {
        let Inner { clock, retry, metrics, hedges, .. } = &*self.inner;
        if retry.hedge_after.is_zero() {
            return self.request(operation, key, bytes, attempt).await;
        }
        // Large reads naturally take longer, so add one second per 16 MiB.
        let after = retry.hedge_after + Duration::from_secs(bytes >> 24);
        let count = || metrics.hedges.inc();
        self.request(operation, key, bytes, || hedged(clock, after, hedges, count, &attempt)).await
    }

    /// Runs one attempt with a timeout. If it fails or is late, the bucket's health is tested.
    pub(super) async fn run_attempt<T>(
        &self,
        operation: &'static str,
        key: &str,
        bytes: u64,
        attempt: impl Future<Output = Result<T, object_store::Error>>,
    ) -> Result<T, StorageError> {
        let Inner { clock, retry, health, .. } = &*self.inner;
        let timeout = retry.timeout_for(bytes);
        let deadline = health.wait_for_deadline(clock, operation, bytes, timeout);
        let result = match select(pin!(attempt), pin!(deadline)).await {
            Either::Left((result, _)) => result.map_err(|source| StorageError::from_store(operation, key, source)),
            Either::Right(_) => Err(StorageError::TimedOut {
                operation,
                key: key.to_owned(),
                timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            }),
        };
        health.record(operation, &result, clock.monotonic());
        result
    }

    /// Runs a request that cannot be retried.
    pub(crate) async fn request_once<T>(
        &self,
        operation: &'static str,
        key: &str,
        bytes: u64,
        attempt: impl Future<Output = Result<T, object_store::Error>>,
    ) -> Result<T, StorageError> {
        let Inner { clock, metrics, .. } = &*self.inner;
        let started = clock.monotonic();
        let request = self.run_attempt(operation, key, bytes, attempt);
        let result = request.instrument(span_of(operation, key)).await;
        let taken = clock.monotonic().saturating_sub(started).as_secs_f64();
        metrics.requests.with_label_values(&[operation, outcome(&result)]).observe(taken);
        result
    }

    /// Runs one operation with timeouts, retries and pauses, and measures it as a whole.
    pub(crate) async fn request<T, F: Future<Output = Result<T, object_store::Error>>>(
        &self,
        operation: &'static str,
        key: &str,
        bytes: u64,
        attempt: impl Fn() -> F,
    ) -> Result<T, StorageError> {
        let Inner { clock, retry, metrics, .. } = &*self.inner;
        let started = clock.monotonic();
        let span = span_of(operation, key);
        let mut number = 1;
        let result = loop {
            let request = self.run_attempt(operation, key, bytes, attempt());
            let result = request.instrument(span.clone()).await;
            let error = match result {
                Ok(value) => break Ok(value),
                Err(error) => error,
            };
            let throttled = retry.throttled_pause(&error, clock.monotonic().saturating_sub(started), clock);
            if throttled.is_none() && (number >= retry.attempts_max || !is_transient(&error)) {
                break Err(error);
            }
            log_retry(operation, key, number, &error);
            metrics.retries.with_label_values(&[operation]).inc();
            clock.sleep(throttled.unwrap_or_else(|| retry.pause(number, clock))).await;
            number += u32::from(throttled.is_none());
        };
        let taken = clock.monotonic().saturating_sub(started).as_secs_f64();
        metrics.requests.with_label_values(&[operation, outcome(&result)]).observe(taken);
        result
    }
}

fn log_retry(operation: &str, key: &str, number: u32, error: &StorageError) {
    let cause = error as &dyn std::error::Error;
    // Log a timeout as a warning, unlike other retried errors, because it explains a long wait that users notice.
    if matches!(error, StorageError::TimedOut { .. }) {
        tracing::warn!(operation, key, number, error = cause, "a request to the object store timed out; retrying");
    } else {
        tracing::debug!(operation, key, number, error = cause, "a request to the object store failed; retrying");
    }
}

/// Creates the tracing span of one storage operation, which covers all its attempts. The span's target, `flamelake_telemetry::SPAN`, puts
/// it into the traces that Flamelake exports about itself.
fn span_of(operation: &'static str, key: &str) -> Span {
    tracing::trace_span!(target: "flamelake::span", "bucket", otel.name = format!("bucket {operation}"), key)
}

fn outcome<T>(result: &Result<T, StorageError>) -> &'static str {
    match result {
        Ok(_) => "ok",
        Err(StorageError::NotFound { .. }) => "not_found",
        Err(StorageError::OutOfSpace { .. } | StorageError::OnlyReserveLeft | StorageError::NoRoom { .. }) => {
            "out_of_space"
        }
        Err(StorageError::TimedOut { .. }) => "timed_out",
        Err(
            StorageError::Unusable { .. }
            | StorageError::Undecided { .. }
            | StorageError::ArbiterListing { .. }
            | StorageError::Other { .. },
        ) => "error",
    }
}
