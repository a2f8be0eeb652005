//! Handles a push: prepares every profile, sends the valid ones to the ingester, and reports the failures.
//!
//! A push can succeed in part (docs/compatibility/ingest.md#order-of-the-steps). Every profile is tried, and valid ones are stored even if
//! the call fails.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::AppendRequest;
use flamelake_config::Limits;
use flamelake_model::{Coded, ErrorCode, StatusError, TenantId, label_name};
use futures::{StreamExt as _, stream};
use tracing::Instrument as _;
use xxhash_rust::xxh3::xxh3_128;

use crate::error::{PushError, Reason};
use crate::inflight::Reservation;
use crate::labels;
use crate::prepare::PreparedProfile;
use crate::refusals::{self, DiscardReport};
use crate::relabel::PushRules;
use crate::request::{Job, Recording, Request};
use crate::route::to_client_error;
use crate::{Distributor, PushBatch, RawProfile};

/// Maximum length of the combined error message of a request. Further errors are only counted.
const ERRORS_TEXT_BYTES_MAX: usize = 64 << 10;

/// The size of the frames that `distributor.push.timeout` is meant for. A larger push waits a multiple of it.
const BYTES_PER_TIMEOUT: usize = 4 << 20;

/// The service of the first profile, which represents the request in `/api/v1/discarded`.
fn service_of(jobs: &[Job]) -> &str {
    jobs.first().map_or("", |job| refusals::service(&job.labels))
}

/// The result of one profile.
type Outcome = Result<(), PushError>;

impl Distributor {
    /// Stores a batch. `Ok` means that every profile is durable and visible to queries, unless it was empty or dropped by a rule.
    ///
    /// # Errors
    /// The error has the code of the first failed profile, and its message names all failed ones. The other profiles are stored.
    pub async fn push(&self, tenant: &TenantId, batch: PushBatch) -> Result<(), StatusError> {
        self.push_each(tenant, batch).await?.into_result()
    }

    /// Like [`Distributor::push`], but succeeds if some profiles were stored and all others are invalid. It then returns the number of
    /// invalid profiles and the error message.
    ///
    /// # Errors
    /// The code of the first failed profile, if no profile was stored or if a retry may help.
    pub async fn push_partially(
        &self,
        tenant: &TenantId,
        batch: PushBatch,
    ) -> Result<Option<(usize, String)>, StatusError> {
        self.push_each(tenant, batch).await?.into_partial_result()
    }

    /// Stores the empty profiles that a decoder derived from a request. They never decide its answer.
    pub(crate) async fn push_idle(&self, tenant: &TenantId, series: Vec<crate::PushSeries>) {
        if !series.is_empty()
            && let Err(error) = self.push(tenant, PushBatch { series }).await
        {
            tracing::debug!(%tenant, error = %error, "empty profiles not stored");
        }
    }

    async fn push_each(&self, tenant: &TenantId, batch: PushBatch) -> Result<PushOutcomes, StatusError> {
        let limits = self.limits.for_tenant(tenant);
        let jobs = jobs(batch, &limits);
        if jobs.is_empty() {
            return Err(StatusError::from_coded(&PushError::NoProfiles));
        }
        let mut request = Request::new(tenant.clone(), &limits, PushRules::new(&limits, &self.default_rules));
        request.recording = Recording::of(&jobs);
        let request = Arc::new(request);
        let _inflight = self.reserve(&request, &jobs)?;
        let names: Vec<ProfileRef> = jobs.iter().map(ProfileRef::of).collect();
        let span = tracing::trace_span!(target: "flamelake::span", "decode", profiles = jobs.len());
        let prepared = self.prepare(&request, jobs, limits.push_max_concurrency).instrument(span).await;
        if let Err(error) = request.check_size() {
            let (profiles, bytes) = request.totals();
            let (reason, message) = (Reason::BodySizeLimitExceeded, error.to_string());
            self.metrics
                .record_discarded(tenant, DiscardReport { reason, profiles, bytes, service: "", message: &message });
            return Err(StatusError::from_coded(&error));
        }
        let outcomes = self.store(tenant, prepared).await;
        Ok(PushOutcomes { names, outcomes })
    }

    /// Reserves the estimated uncompressed size of the profiles until the push is answered.
    fn reserve(&self, request: &Request, jobs: &[Job]) -> Result<Reservation, StatusError> {
        let bytes = jobs.iter().map(|job| request.bytes_estimate(&job.content)).sum();
        self.inflight.reserve(&request.tenant, bytes).map_err(|used| {
            let max = self.config.inflight_bytes_max;
            let message = format!(
                "{used} bytes of profiles are in work and {bytes} more would pass {} (distributor.inflight-bytes-max); try again",
                max.0
            );
            let (reason, profiles) = (Reason::InflightBytes, jobs.len() as u64);
            let refused = DiscardReport { reason, profiles, bytes, service: service_of(jobs), message: &message };
            self.metrics.record_discarded(&request.tenant, refused);
            StatusError::from_coded(&PushError::Rejected { reason, message })
        })
    }

    /// Prepares the profiles concurrently, and returns the results in request order.
    async fn prepare(
        &self,
        request: &Arc<Request>,
        jobs: Vec<Job>,
        concurrency: usize,
    ) -> Vec<Result<Option<PreparedProfile>, PushError>> {
        let concurrency = if concurrency == 0 { jobs.len() } else { concurrency };
        stream::iter(jobs)
            .map(|job| self.workers.prepare(Arc::clone(request), job))
            .buffered(concurrency)
            .collect()
            .await
    }

    /// Sends all frames in one append, and returns one outcome per profile. A profile without frames or samples succeeds.
    async fn store(
        &self,
        tenant: &TenantId,
        prepared: Vec<Result<Option<PreparedProfile>, PushError>>,
    ) -> Vec<Outcome> {
        let mut frames = Vec::new();
        let mut take_frames = |mut profile: PreparedProfile| {
            let count = profile.frames.len();
            frames.append(&mut profile.frames);
            (count, profile.samples == 0)
        };
        let counts: Vec<_> =
            prepared.into_iter().map(|one| one.map(|one| one.map_or((0, true), &mut take_frames))).collect();
        let request = AppendRequest { tenant: tenant.clone(), frames };
        let mut appended = if request.frames.is_empty() { Vec::new() } else { self.append(request).await }.into_iter();
        let mut next = || appended.next().unwrap_or_else(|| Err(missing_outcome())).map_err(PushError::Storage);
        let mut outcome = |(frames, is_empty): (usize, bool)| {
            let stored = (0..frames).map(|_| next()).fold(Ok(()), Result::and);
            if is_empty { Ok(()) } else { stored }
        };
        counts.into_iter().map(|count| outcome(count?)).collect()
    }

    /// Returns one outcome per frame. If the whole call fails, every frame gets its error.
    async fn append(&self, request: AppendRequest) -> Vec<Result<(), StatusError>> {
        let (tenant, count) = (request.tenant.clone(), request.frames.len());
        // A push that times out may still be stored, so a large file must not time out merely for its size.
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
                tracing::warn!(%tenant, profiles = count, code = %error.code, error = %error, "profiles not stored");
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
    StatusError::internal("the ingester told fewer outcomes than it was given frames")
}

/// Identifies a profile in error messages.
struct ProfileRef {
    series: usize,
    id: String,
}

impl ProfileRef {
    fn of(job: &Job) -> Self {
        Self { series: job.series, id: job.id.clone() }
    }
}

/// The outcome of each profile of a request.
struct PushOutcomes {
    names: Vec<ProfileRef>,
    outcomes: Vec<Outcome>,
}

impl PushOutcomes {
    fn into_result(self) -> Result<(), StatusError> {
        report(&self.names, self.outcomes)
    }

    fn into_partial_result(self) -> Result<Option<(usize, String)>, StatusError> {
        let refused = self.outcomes.iter().filter(|outcome| outcome.is_err()).count();
        let is_invalid = |error: &PushError| error.code() == ErrorCode::InvalidArgument;
        let all_invalid = self.outcomes.iter().filter_map(|outcome| outcome.as_ref().err()).all(is_invalid);
        let some_stored = refused < self.outcomes.len();
        match self.into_result() {
            Err(error) if all_invalid && some_stored => Ok(Some((refused, error.message))),
            other => other.map(|()| None),
        }
    }
}

/// Creates one job per profile in request order, with normalised labels.
fn jobs(batch: PushBatch, limits: &Limits) -> Vec<Job> {
    // A single profile cannot be a repeat, so its content need not be hashed.
    let is_alone = batch.series.iter().map(|series| series.profiles.len()).sum::<usize>() < 2;
    let mut repeats = RepeatCounter::default();
    let mut jobs = Vec::new();
    for (series, one) in batch.series.into_iter().enumerate() {
        if one.profiles.is_empty() {
            continue;
        }
        let session = one.labels.iter().find(|(name, id)| name == label_name::SESSION_ID && !id.is_empty()).cloned();
        let labels = Arc::new(labels::prepare(one.labels, limits.max_sessions_per_series as u64));
        let sent_labels = session.map(|session| Arc::new(labels::with_session(&labels, session)));
        for profile in one.profiles {
            let RawProfile { content, id } = profile;
            let repeat =
                if is_alone { 0 } else { repeats.count(sent_labels.as_ref().unwrap_or(&labels), &id, content.hash()) };
            jobs.push(Job {
                series,
                id,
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

/// Counts equal profiles of one request (see `profile_id`).
#[derive(Default)]
struct RepeatCounter(HashMap<u128, u64>);

impl RepeatCounter {
    /// Records a profile and returns the number of equal ones before it.
    fn count(&mut self, labels: &[(String, String)], id: &str, content: u128) -> u64 {
        let mut key = content.to_le_bytes().to_vec();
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

/// Combines all errors into one with the code of the first. Several messages are joined as `N errors: a; b`.
fn report(names: &[ProfileRef], outcomes: Vec<Outcome>) -> Result<(), StatusError> {
    let failed: Vec<(&ProfileRef, PushError)> =
        names.iter().zip(outcomes).filter_map(|(name, outcome)| Some((name, outcome.err()?))).collect();
    let Some((_, first)) = failed.first() else { return Ok(()) };
    let code = first.code();
    let mut text = if failed.len() > 1 { format!("{} errors: ", failed.len()) } else { String::new() };
    for (at, (name, error)) in failed.iter().enumerate() {
        if text.len() > ERRORS_TEXT_BYTES_MAX {
            write!(text, "; and {} more", failed.len() - at).expect("writing to a String");
            break;
        }
        let separator = if at > 0 { "; " } else { "" };
        write!(text, "{separator}push series with index {} and id {} failed: {error}", name.series, name.id)
            .expect("writing to a String");
    }
    Err(StatusError::new(code, text))
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod properties;
