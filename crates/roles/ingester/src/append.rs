//! The ingester's write path. For each push, the ingester does the following:
//!
//! - It makes sure that the tenant's catalog directs queries to this ingester. That catalog entry is called a *mark* (see `marks.rs`).
//! - It reserves memory, and drops the profiles that it has already stored.
//! - It replaces cumulative values by their increase (see `previous.rs`).
//! - It writes the other profiles to the write-ahead log, adds them to the rows in memory, and acknowledges the push.
//!
//! Another process may close the log permanently, in order to recover its rows. Such a log is called *sealed*.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_api::roles::{AppendRequest, ProfileToAppend};
use flamelake_journal::{Journal, JournalEntry, JournalError};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_runtime::health::Severity;
use futures::FutureExt as _;
use tracing::Instrument as _;
use tracing::field::Empty;

use crate::decoded_frames::{Arrival, DecodedFrames};
use crate::dedup::{DedupStatus, PushTicket, copy_times, wait_for_outcome};
use crate::error::IngesterError;
use crate::head::TenantHead;
use crate::head::memory::Reservation;
use crate::marks::{self, MarkGuard};
use crate::previous::Step;
use crate::retention::reserve_memory;
use crate::shared::IngesterState;

/// Upper estimate of how many bytes of memory one byte of an encoded profile needs once its rows are stored. Varints become fixed-width
/// columns, and new symbols are indexed.
const HEAD_BYTES_PER_FRAME_BYTE: u64 = 6;

/// How long a push waits for a new write-ahead log if another process has permanently closed the current one.
pub(crate) const NEXT_LOG_WAIT: Duration = Duration::from_secs(5);

type Outcome = Result<(), StatusError>;

/// The result of one attempt to write a push. `outcomes` has one entry per encoded profile. `sealed` names the write-ahead log if the write
/// failed because another process had permanently closed that log.
struct AppendResult {
    outcomes: Vec<Outcome>,
    sealed: Option<String>,
}

/// The encoded profiles of a request that must be written to the write-ahead log. Duplicates are not included.
struct Batch {
    tenant: TenantId,
    frames: Vec<Bytes>,
    decoded: DecodedFrames,
    tickets: Vec<PushTicket>,
    /// What must be undone in the previous profiles of processes if the write fails.
    steps: Vec<Step>,
    /// The write-ahead log to write to. It is chosen before the write, because the tenant's catalog must first get an entry (`mark`) that
    /// names this log. That entry directs queries to this ingester.
    journal: Result<Arc<Journal>, IngesterError>,
    mark: Option<MarkGuard>,
    _reservation: Reservation,
}

/// Makes the frames (encoded profiles) durable and visible to queries. Returns one outcome per frame.
///
/// Another ingester may have considered this process dead and closed (sealed) its write-ahead log. The request is then retried on the next
/// log. By then this ingester has replayed the sealed log, so the deduplication prevents any frame from being counted twice.
pub(crate) async fn append(shared: &Arc<IngesterState>, request: AppendRequest) -> Result<Vec<Outcome>, StatusError> {
    let AppendRequest { tenant, frames } = &request;
    // The first attempt consumes the request. The copy is cheap, because it shares the encoded bytes.
    let copy = |frame: &ProfileToAppend| ProfileToAppend { decoded: None, ..frame.clone() };
    let again = AppendRequest { tenant: tenant.clone(), frames: frames.iter().map(copy).collect() };
    let AppendResult { outcomes, sealed } = append_once(shared, request).await?;
    let Some(log) = sealed else { return Ok(outcomes) };
    let is_open = tokio::select! {
        biased;
        is_open = shared.log.wait_for_next_log(&log) => is_open,
        () = shared.clock.sleep(NEXT_LOG_WAIT) => false,
    };
    if is_open { Ok(append_once(shared, again).await?.outcomes) } else { Ok(outcomes) }
}

/// Makes one attempt to write the request to the log that is currently open.
async fn append_once(shared: &Arc<IngesterState>, request: AppendRequest) -> Result<AppendResult, StatusError> {
    // These errors come before the write. `failed_precondition` tells the distributor so, and it tries another ingester.
    let to_status = |error: IngesterError| match StatusError::from_error_with_code(&error) {
        status if status.code == ErrorCode::Unavailable => {
            StatusError { code: ErrorCode::FailedPrecondition, ..status }
        }
        status => status,
    };
    if shared.stopping.is_cancelled() {
        return Err(to_status(IngesterError::ShuttingDown));
    }
    if shared.bucket.is_key_refused(&request.tenant) {
        return Err(to_status(IngesterError::KeyRefused));
    }
    let bytes: u64 = request.frames.iter().map(|frame| frame.encoded.len() as u64).sum();
    shared.bucket.check_free_space_for_push(bytes).map_err(|error| StatusError::from_error_with_code(&error))?;
    let head = unless_bucket_fails(shared, shared.open_tenant(&request.tenant)).await.map_err(to_status)?;
    let journal = shared.journal();
    // Before writing, make sure that the tenant's catalog directs queries to this ingester. Without that entry (a mark), a query could miss
    // rows that have been acknowledged.
    let mark = match &journal {
        Ok(journal) if shared.needs_marks => Some(
            unless_bucket_fails(shared, marks::acquire(shared, &head, &journal.log_name())).await.map_err(to_status)?,
        ),
        _ => None,
    };
    // Reserve memory before writing, because a profile that is in the write-ahead log can no longer be refused.
    let reservation = reserve_memory(shared, bytes * HEAD_BYTES_PER_FRAME_BYTE).map_err(|error| {
        shared.metrics.head_full_total.inc();
        shared.flush_requested.notify_one();
        to_status(error)
    })?;
    let mut batch = Batch {
        tenant: request.tenant.clone(),
        frames: Vec::with_capacity(request.frames.len()),
        decoded: Vec::with_capacity(request.frames.len()),
        tickets: Vec::with_capacity(request.frames.len()),
        steps: Vec::new(),
        journal,
        mark,
        _reservation: reservation,
    };
    let mut outcomes = Vec::with_capacity(request.frames.len());
    for frame in request.frames {
        outcomes.push(begin(shared, &head, &mut batch, frame));
    }
    let span = tracing::trace_span!(target: "flamelake::span", "append", frames = batch.frames.len(), bytes);
    let tenant = batch.tenant.clone();
    let was_half_full = shared.half_full_log().is_some();
    let (written, sealed) = write(shared, batch).instrument(span).await;
    // This write has made the log half full. Wake the flush task now, because a small log could fill up completely before the next periodic
    // check.
    if !was_half_full && shared.half_full_log().is_some() {
        shared.flush_requested.notify_one();
    }
    if written.is_ok() {
        trace_until_flushed(shared, &tenant);
    }
    // Some profiles may be retries that a concurrent request is still writing. Wait for those only now, after this request's own write.
    // Otherwise two requests with common profiles could deadlock.
    let mut settled = Vec::with_capacity(outcomes.len());
    for outcome in outcomes {
        settled.push(match outcome {
            FrameState::First => written.clone(),
            FrameState::Settled(outcome) => outcome,
            FrameState::Retry(waiting) => wait_for_outcome(waiting).await,
        });
    }
    Ok(AppendResult { outcomes: settled, sealed })
}

/// Runs a step that needs the bucket only for a tenant's first push. While the bucket is failing, the push does not wait for it.
async fn unless_bucket_fails<T>(
    shared: &IngesterState,
    step: impl Future<Output = Result<T, IngesterError>>,
) -> Result<T, IngesterError> {
    match shared.bucket.sickness_of_reads() {
        Some(sickness) if sickness.severity == Severity::Failing => {
            step.now_or_never().unwrap_or(Err(IngesterError::BucketFailing))
        }
        _ => step.await,
    }
}

/// For a traced push, opens a tracing span that lasts until a flush writes the push's rows into a block.
fn trace_until_flushed(shared: &IngesterState, tenant: &TenantId) {
    if let Some(head) = shared.head.tenant(tenant) {
        head.traces.track(|| tracing::trace_span!(target: "flamelake::span", "in head", flamelake.block = Empty));
    }
}

/// The deduplication result for one encoded profile (frame) of a request, which determines where its outcome comes from.
enum FrameState {
    /// The encoded profile is not a retry. This request writes it, and it gets the outcome of that write.
    First,
    /// The outcome is already known: the encoded profile is invalid, or was stored earlier.
    Settled(Outcome),
    /// Another request is writing the same profile right now. This copy gets the outcome of that write.
    Retry(tokio::sync::watch::Receiver<Option<Outcome>>),
}

/// Checks whether an encoded profile (a frame) is a retry, by looking up its id among the recent profile ids. Adds it to the batch if it is
/// new.
fn begin(shared: &IngesterState, head: &TenantHead, batch: &mut Batch, mut frame: ProfileToAppend) -> FrameState {
    let header = match ProfileFrame::peek_header(&frame.encoded) {
        Ok(header) => header,
        Err(source) => {
            let error = IngesterError::Frame { tenant: batch.tenant.clone(), source };
            return FrameState::Settled(Err(StatusError::from_error_with_code(&error)));
        }
    };
    let times = copy_times(header.id, header.time_ns);
    match shared.dedup.begin(shared.dedup_key(&batch.tenant, header.service_name, header.id), times) {
        DedupStatus::First(ticket) => {
            let is_new = ticket.is_certainly_new;
            if !is_new && head.check_for_copy(header.service_name, header.id, times) {
                ticket.mark_stored(shared.clock.monotonic());
                shared.metrics.duplicates_total.inc();
                return FrameState::Settled(Ok(()));
            }
            batch.steps.extend(shared.previous.follow(&batch.tenant, &mut frame, shared.clock.monotonic()));
            // Keep the decoded form of the profile. This saves decoding it again when its rows are added to memory after the log write.
            let kept = frame.decoded.and_then(|decoded| shared.decoded_budget.try_keep(decoded, frame.encoded.len()));
            batch.decoded.push((Arrival { shard_key: frame.shard_key, is_new }, kept));
            batch.frames.push(frame.encoded);
            batch.tickets.push(ticket);
            FrameState::First
        }
        DedupStatus::Stored => {
            shared.metrics.duplicates_total.inc();
            FrameState::Settled(Ok(()))
        }
        DedupStatus::Wait(outcome) => {
            shared.metrics.duplicates_total.inc();
            FrameState::Retry(outcome)
        }
    }
}

/// Writes the batch to the log. Also returns the name of the log if another process has closed (sealed) it.
///
/// The write runs in its own task, so that it records its outcome even if the caller is cancelled. Retries of the same profiles wait for
/// that outcome.
async fn write(shared: &Arc<IngesterState>, batch: Batch) -> (Outcome, Option<String>) {
    if batch.frames.is_empty() {
        return (Ok(()), None);
    }
    let shared = Arc::clone(shared);
    let work = async move {
        let entry = JournalEntry { tenant: batch.tenant, frames: batch.frames };
        let result = match batch.journal {
            Ok(journal) => journal
                .append_with_decoded_payload(entry, Some(Box::new(batch.decoded)))
                .await
                .map(drop)
                .map_err(IngesterError::from),
            Err(error) => Err(error),
        };
        // Release the guard that keeps this ingester listed in the tenant's catalog, where queries look for it. The guard is no longer
        // needed, because the rows are now in memory or the write has failed.
        drop(batch.mark);
        let sealed = match &result {
            Err(IngesterError::Journal(JournalError::Sealed { log })) => Some(log.clone()),
            _ => None,
        };
        let outcome = result.map_err(|error| StatusError::from_error_with_code(&error));
        if outcome.as_ref().is_err_and(|error| error.code == ErrorCode::Unavailable) {
            shared.log_health.suspect();
        }
        if outcome.is_err() {
            shared.previous.undo(batch.steps);
        }
        let now = shared.clock.monotonic();
        for ticket in batch.tickets {
            match &outcome {
                Ok(()) => ticket.mark_stored(now),
                Err(error) => ticket.mark_failed(error.clone()),
            }
        }
        (outcome, sealed)
    };
    let task = tokio::spawn(work.in_current_span());
    let failed =
        |_| (Err(StatusError::from_error_with_code(&IngesterError::TaskFailed { what: "the log writer" })), None);
    task.await.unwrap_or_else(failed)
}
