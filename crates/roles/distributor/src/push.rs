//! Handles a push: prepares every profile, sends the valid ones to the ingester, and reports the failures.
//!
//! A push can succeed in part (docs/compatibility/ingest.md#order-of-the-steps). Every profile is tried, and valid ones are stored even if
//! the call fails. Only the limits on the rate, the request size, the bytes in flight, the tenant's stored bytes and its quota refuse a
//! request as a whole.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::AppendRequest;
use flamelake_config::Limits;
use flamelake_model::{ErrorCode, StatusError, TenantId, label_name};
use flamelake_rpc::RpcError;
use futures::{StreamExt as _, stream};
use tracing::Instrument as _;
use xxhash_rust::xxh3::xxh3_128;

use crate::costs::AcceptedProfile;
use crate::error::{DiscardReason, PushError};
use crate::inflight::InflightReservation;
use crate::prepare::PreparedProfile;
use crate::rate_limit::format_binary_size;
use crate::refusals::{self, DiscardReport};
use crate::report::{BUSY_RETRY_AFTER, Outcome, ProfileRef, PushReport};
use crate::request::{ProfileJob, Request, recording_span};
use crate::route::to_client_error;
use crate::sent_profiles::SentProfiles;
use crate::{Distributor, IncomingSeries, PushBatch, UnvalidatedProfile, labels};

/// A push gets one `distributor.push.timeout` for each started portion of this many bytes. For example, 9 MiB of encoded profiles get three
/// times the timeout.
const BYTES_PER_TIMEOUT: usize = 4 << 20;

/// Returns the service name of the request's first profile. `/api/v1/discarded` lists the whole request under this service if it exceeds
/// the limit on stored bytes or on bytes in flight.
pub(crate) fn service_of(jobs: &[ProfileJob]) -> &str {
    jobs.first().map_or("", |job| refusals::service_name(&job.labels))
}

/// A push whose profiles are checked and encoded, but not yet sent to an ingester.
pub(crate) struct PreparedPush {
    request: Arc<Request>,
    /// One entry for each profile that the client sent.
    names: Vec<ProfileRef>,
    services: Vec<String>,
    prepared: Vec<Result<Option<PreparedProfile>, PushError>>,
    _inflight: InflightReservation,
}

impl Distributor {
    /// Stores a batch. `Ok` means that every profile is durable and visible to queries, unless it was empty or dropped by a rule.
    ///
    /// # Errors
    /// The error has the code of the first transient failure, or else of the first failure. Its message names the failed profiles. The
    /// other profiles are stored.
    pub async fn push(&self, tenant: &TenantId, batch: PushBatch) -> Result<(), StatusError> {
        let report = self.push_each(&self.limits.for_tenant(tenant), tenant, batch.series, Vec::new()).await;
        report.and_then(PushReport::into_result).map_err(|error| error.status)
    }

    /// Stores the profiles that a decoder found in a request. `sender` has the limits of the tenant that the request names.
    ///
    /// `idle` holds the empty profiles that the decoder added to record that a process was running but did no work. They count against the
    /// same limits as other profiles. Their failures are not reported, because the client did not send them.
    pub(crate) async fn push_decoded(
        &self,
        sender: &Limits,
        tenant: &TenantId,
        series: Vec<IncomingSeries>,
        idle: Vec<IncomingSeries>,
    ) -> Result<PushReport, RpcError> {
        let is_only_idle = series.is_empty();
        let report = self.push_each(sender, tenant, series, idle).await;
        if is_only_idle { Ok(PushReport::default()) } else { report }
    }

    /// Takes a request through all steps: check its limits, prepare each profile, send the profiles to the ingesters, and collect the
    /// failures.
    async fn push_each(
        &self,
        sender: &Limits,
        tenant: &TenantId,
        series: Vec<IncomingSeries>,
        idle: Vec<IncomingSeries>,
    ) -> Result<PushReport, RpcError> {
        let push = self.prepare_push(sender, tenant, series, idle).await?;
        Ok(self.store_push(push).await)
    }

    /// Checks the limits of a request, and prepares each profile.
    pub(crate) async fn prepare_push(
        &self,
        sender: &Limits,
        tenant: &TenantId,
        series: Vec<IncomingSeries>,
        idle: Vec<IncomingSeries>,
    ) -> Result<PreparedPush, RpcError> {
        let limits = self.limits.for_tenant(tenant);
        let idle = jobs(idle, &limits);
        let mut jobs = jobs(series, &limits);
        let names: Vec<ProfileRef> = jobs.iter().map(ProfileRef::from_job).collect();
        let recording_span = recording_span(&jobs);
        jobs.extend(idle);
        if jobs.is_empty() {
            return Err(StatusError::from_error_with_code(&PushError::NoProfiles).into());
        }
        self.check_stored_bytes(tenant, &limits, &jobs)?;
        self.check_quota(tenant, &limits, &jobs)?;
        let services: Vec<_> = jobs.iter().map(|job| refusals::service_name(&job.labels).to_owned()).collect();
        let mut request = Request::new(tenant.clone(), sender, &limits, &self.default_rules);
        request.recording_span = recording_span;
        request.stores_sizes = self.usage_meter().stores_sizes();
        // The rate limit admits or refuses a request as a whole, before all its profiles are decompressed. So it needs an estimate of the
        // request's size. A request with a single profile needs no estimate, because its exact size is known before the check.
        request.rate_bytes =
            (jobs.len() > 1).then(|| jobs.iter().map(|job| request.rate_estimate(&job.content, &job.labels)).sum());
        let request = Arc::new(request);
        let inflight = self.reserve(&request, &jobs)?;
        let span = tracing::trace_span!(target: "flamelake::span", "decode", profiles = jobs.len());
        let prepared = self.prepare(&request, jobs, limits.push_max_concurrency).instrument(span).await;
        // The uncompressed size is known only now. Nothing has been sent to an ingester yet, so the whole request can still be refused.
        if let Err(error) = request.check_size() {
            let (profiles, bytes) = request.totals();
            let reason = DiscardReason::BodySizeLimitExceeded;
            let message = error.to_string();
            self.metrics
                .record_discarded(tenant, DiscardReport { reason, profiles, bytes, service: "", message: &message });
            return Err(StatusError::from_error_with_code(&error).into());
        }
        Ok(PreparedPush { request, names, services, prepared, _inflight: inflight })
    }

    /// Sends the prepared profiles to the ingesters, and collects the failures.
    pub(crate) async fn store_push(&self, push: PreparedPush) -> PushReport {
        let PreparedPush { request, names, services, prepared, _inflight } = push;
        let tenant = &request.tenant;
        let describe = |(service, result): (String, &Result<Option<PreparedProfile>, PushError>)| {
            let PreparedProfile { start_ms, bytes, samples, took, .. } = *result.as_ref().ok()?.as_ref()?;
            Some((service, AcceptedProfile { start_ms, bytes, samples, took }))
        };
        let sent = SentProfiles::new(self, tenant, services.into_iter().zip(&prepared).map(describe).collect());
        let mut outcomes = self.store(tenant, prepared).await;
        sent.count(&mut outcomes, request.stores_sizes);
        let rate_wait = request.rate_decision.get().and_then(|decision| decision.err());
        // Build the report only for the profiles that the client sent. The decoder may have appended empty profiles that represent idle
        // processes. Those have no entry in `names`, so `zip` drops their outcomes.
        PushReport::new(names.into_iter().zip(outcomes), rate_wait)
    }

    /// Refuses the request if the tenant stores more than `max_stored_bytes`. While the stored size is unknown, the request passes.
    fn check_stored_bytes(&self, tenant: &TenantId, limits: &Limits, jobs: &[ProfileJob]) -> Result<(), StatusError> {
        let max = limits.max_stored_bytes.0;
        if max == 0 {
            return Ok(());
        }
        let Some(stored) = self.usage_meter().stored_bytes(tenant).filter(|stored| *stored > max) else {
            return Ok(());
        };
        let [stored, max] = [stored, max].map(|bytes| format_binary_size(bytes as f64));
        let reason = DiscardReason::StoredBytesLimit;
        let message = format!(
            "the tenant stores {stored}, more than its limit of {max} (max_stored_bytes): ask the operator to raise it, or delete profiles"
        );
        let profiles = jobs.len() as u64;
        let bytes = jobs.iter().map(|job| job.content.size_bytes()).sum();
        self.metrics.record_discarded(
            tenant,
            DiscardReport { reason, profiles, bytes, service: service_of(jobs), message: &message },
        );
        Err(StatusError::from_error_with_code(&PushError::Rejected { reason, message }))
    }

    /// Reserves the estimated uncompressed size of the profiles until the push is answered.
    fn reserve(&self, request: &Request, jobs: &[ProfileJob]) -> Result<InflightReservation, RpcError> {
        let bytes = jobs.iter().map(|job| request.bytes_estimate(&job.content)).sum();
        self.inflight.reserve(&request.tenant, bytes).map_err(|used| {
            let max = self.config.inflight_bytes_max;
            let message = format!(
                "the server is already processing {used} bytes of profiles, and {bytes} more would exceed the limit of {} (distributor.inflight-bytes-max); try again",
                max.0
            );
            let reason = DiscardReason::InflightBytes;
            let profiles = jobs.len() as u64;
            let refused = DiscardReport { reason, profiles, bytes, service: service_of(jobs), message: &message };
            self.metrics.record_discarded(&request.tenant, refused);
            let status = StatusError::from_error_with_code(&PushError::Rejected { reason, message });
            RpcError { status, retry_after: Some(BUSY_RETRY_AFTER) }
        })
    }

    /// Prepares the profiles concurrently, and returns the results in request order.
    async fn prepare(
        &self,
        request: &Arc<Request>,
        jobs: Vec<ProfileJob>,
        concurrency: usize,
    ) -> Vec<Result<Option<PreparedProfile>, PushError>> {
        let concurrency = if concurrency == 0 { jobs.len() } else { concurrency };
        stream::iter(jobs)
            .map(|job| self.workers.prepare(Arc::clone(request), job))
            .buffered(concurrency)
            .collect()
            .await
    }

    /// Sends all frames to the ingester in one call, and returns one outcome per profile. A profile without frames succeeds.
    async fn store(
        &self,
        tenant: &TenantId,
        prepared: Vec<Result<Option<PreparedProfile>, PushError>>,
    ) -> Vec<Outcome> {
        // A profile is encoded as one frame per service, and the ingester answers with one outcome per frame. Remember how many frames each
        // profile has, to map the outcomes back.
        let mut frames = Vec::with_capacity(prepared.len());
        let mut take_frames = |mut profile: PreparedProfile| {
            let count = profile.frames.len();
            frames.append(&mut profile.frames);
            count
        };
        let counts: Vec<_> =
            prepared.into_iter().map(|result| result.map(|profile| profile.map_or(0, &mut take_frames))).collect();
        let request = AppendRequest { tenant: tenant.clone(), frames };
        let mut appended = if request.frames.is_empty() { Vec::new() } else { self.append(request).await }.into_iter();
        let mut next = || appended.next().unwrap_or_else(|| Err(missing_outcome())).map_err(PushError::Storage);
        let mut outcome = |frames: usize| {
            // Consume all outcomes of this profile even after a failure. Otherwise the next profile would get the remaining ones.
            (0..frames).map(|_| next()).fold(Ok(()), Result::and)
        };
        counts.into_iter().map(|count| outcome(count?)).collect()
    }

    /// Sends encoded profiles (frames) to the ingester, and returns one outcome per frame. If the whole call fails, every frame gets its
    /// error.
    async fn append(&self, request: AppendRequest) -> Vec<Result<(), StatusError>> {
        let tenant = request.tenant.clone();
        let count = request.frames.len();
        // Give a larger push a longer timeout. After a timeout, the client cannot know whether its push was stored, so a push should not
        // time out merely because it is large.
        let bytes: usize = request.frames.iter().map(|frame| frame.encoded.len()).sum();
        let periods = u32::try_from(bytes.div_ceil(BYTES_PER_TIMEOUT).max(1)).unwrap_or(u32::MAX);
        let timeout = self.config.push_timeout.saturating_mul(periods);
        let append = self.ingester.append(request);
        let answer = if timeout.is_zero() {
            append.await
        } else {
            tokio::select! {
                biased;
                answer = append => answer,
                () = self.clock.sleep(timeout) => Err(timed_out(timeout)),
            }
        };
        match answer {
            Ok(outcomes) => outcomes.into_iter().map(to_client_error).collect(),
            Err(error) => {
                tracing::warn!(%tenant, profiles = count, code = %error.code, error = %error, "the ingester did not store some profiles of a push");
                vec![to_client_error(Err(error)); count]
            }
        }
    }
}

fn timed_out(waited: Duration) -> StatusError {
    let text = format!("the ingester did not answer in {waited:?} (distributor.push.timeout); try again");
    StatusError::new(ErrorCode::DeadlineExceeded, text)
}

fn missing_outcome() -> StatusError {
    StatusError::internal("internal error: the ingester did not return a result for every profile; please report this")
}

/// Creates one job per profile in request order, with normalised labels.
fn jobs(batch: Vec<IncomingSeries>, limits: &Limits) -> Vec<ProfileJob> {
    let count: usize = batch.iter().map(|series| series.profiles.len()).sum();
    // A single profile cannot be a duplicate within its request, so its content need not be hashed.
    let is_alone = count < 2;
    let mut repeats = RepeatCounter(HashMap::with_capacity(count));
    let mut jobs = Vec::with_capacity(count);
    for (series, one) in batch.into_iter().enumerate() {
        if one.profiles.is_empty() {
            continue;
        }
        // `labels::normalise` may shorten or drop the session id. The profile's id needs the original, so that equal profiles of two
        // processes are not mistaken for a retry.
        let session = one.labels.iter().find(|(name, id)| name == label_name::SESSION_ID && !id.is_empty()).cloned();
        let labels = Arc::new(labels::normalise(one.labels, limits.max_sessions_per_series as u64));
        let sent_labels = session.map(|session| Arc::new(labels::with_session(&labels, session)));
        for profile in one.profiles {
            let UnvalidatedProfile { content, id } = profile;
            let repeat =
                if is_alone { 0 } else { repeats.count(sent_labels.as_ref().unwrap_or(&labels), &id, content.hash()) };
            jobs.push(ProfileJob {
                series,
                id,
                is_pprof: matches!(content, flamelake_formats::ProfileContent::Pprof(_)),
                content,
                labels: Arc::clone(&labels),
                sent_labels: sent_labels.clone(),
                repeat,
                is_alone,
            });
        }
    }
    jobs
}

/// Numbers the identical profiles of one request. The number becomes part of the profile's id (see `profile_id`), so that the ingester
/// stores each of them instead of treating all but the first as retries.
struct RepeatCounter(HashMap<u128, u64>);

impl RepeatCounter {
    /// Records a profile and returns the number of equal ones before it.
    fn count(&mut self, labels: &[(String, String)], id: &str, content: u128) -> u64 {
        let mut key = Vec::with_capacity(1024);
        key.extend_from_slice(&content.to_le_bytes());
        for text in labels.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]).chain([id]) {
            key.extend_from_slice(&(text.len() as u64).to_le_bytes());
            key.extend_from_slice(text.as_bytes());
        }
        let count = self.0.entry(xxh3_128(&key)).or_default();
        let before = *count;
        *count += 1;
        before
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod properties;
