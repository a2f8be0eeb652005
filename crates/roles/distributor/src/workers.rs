//! Runs decoding on a limited number of threads, on which tenants take turns.

use std::sync::Arc;

use flamelake_api::roles::{Budget, CoreUser, SourceMapLookupResult, SourceMaps};
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{StatusError, TenantId, label_name};
use flamelake_runtime::fair::FairPermit;
use flamelake_runtime::spawn_blocking;

use crate::error::PushError;
use crate::labels;
use crate::prepare::{PrepareProgress, PreparedProfile, Preparer};
use crate::request::{ProfileJob, Request};

/// Profiles up to this size are decoded on the calling thread. That takes up to 3 ms, and no more threads decode than there are cores.
/// The process has one async thread more than that, so connections are still served.
const INLINE_BYTES_MAX: u64 = 512 << 10;

/// Request bodies up to this size are decoded on the calling thread. It is lower than `INLINE_BYTES_MAX`, because bodies may be compressed.
const INLINE_BODY_BYTES_MAX: u64 = 4 << 10;

/// The decoding threads. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Workers {
    budget: Budget,
    preparer: Arc<Preparer>,
    source_maps: Option<Arc<dyn SourceMaps>>,
}

impl Workers {
    /// Creates the workers. If `threads` is 0, there is one thread per core.
    pub(crate) fn new(
        budget: Budget,
        threads: usize,
        preparer: Preparer,
        source_maps: Option<Arc<dyn SourceMaps>>,
    ) -> Self {
        if threads > 0 {
            budget.set_push_threads(threads);
        }
        Self { budget, preparer: Arc::new(preparer), source_maps }
    }

    /// Prepares one profile when a thread is free. Returns `None` if the profile is dropped, or has no samples and was refused. Neither is
    /// an error.
    pub(crate) async fn prepare(
        &self,
        request: Arc<Request>,
        job: ProfileJob,
    ) -> Result<Option<PreparedProfile>, PushError> {
        let turn = self.budget.take_core_for_push(&request.tenant).await;
        let is_small = request.bytes_estimate(&job.content) <= INLINE_BYTES_MAX;
        let labels = Arc::clone(&job.labels);
        let mut versions = WellKnownLabelKind::Version.label_names().iter().map(|name| labels::get(&labels, name));
        let maps = self.source_maps.as_ref().zip(versions.find(|version| !version.is_empty()));
        let preparer = Arc::clone(&self.preparer);
        let own_request = Arc::clone(&request);
        let may_pause = maps.is_some();
        let progress = run(turn, is_small, move || preparer.prepare(&own_request, job, may_pause)).await;
        let (mut half, frames) = match progress.map_err(PushError::Storage)? {
            PrepareProgress::Done(outcome) => return outcome,
            PrepareProgress::Paused(half, frames) => (half, frames),
        };
        let service = labels::get(&labels, label_name::SERVICE_NAME);
        let originals = match maps {
            Some((maps, version)) => maps.find_originals(&request.tenant, service, version, &frames).await,
            None => SourceMapLookupResult::default(),
        };
        let turn = self.budget.take_core_for_push(&request.tenant).await;
        let preparer = Arc::clone(&self.preparer);
        let finish = move || {
            half.apply_source_maps(originals);
            preparer.finish(&request, *half)
        };
        run(turn, is_small, finish).await.map_err(PushError::Storage)?
    }

    /// Runs `work`, which decodes a body of size `bytes`, when a thread is free.
    pub(crate) async fn decode<T: Send + 'static>(
        &self,
        tenant: &TenantId,
        bytes: u64,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, StatusError> {
        let turn = self.budget.take_core_for_push(tenant).await;
        run(turn, bytes <= INLINE_BODY_BYTES_MAX, work).await
    }

    /// Like [`Self::decode`], for a body that has been decompressed.
    pub(crate) async fn decode_plain<T: Send + 'static>(
        &self,
        tenant: &TenantId,
        bytes: u64,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, StatusError> {
        let turn = self.budget.take_core_for_push(tenant).await;
        run(turn, bytes <= INLINE_BYTES_MAX, work).await
    }
}

/// Runs small work inline and other work on a blocking thread. The thread slot (`turn`) is held until the work ends, even if the caller is
/// cancelled.
async fn run<T: Send + 'static>(
    turn: FairPermit<CoreUser>,
    is_small: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StatusError> {
    if is_small {
        return Ok(work());
    }
    let work = spawn_blocking(move || {
        let _turn = turn;
        work()
    });
    work.await.map_err(|error| {
        tracing::error!(error = %error, "internal error: a thread that decodes profiles panicked or was cancelled");
        StatusError::internal("internal error while decoding the profiles; see the server logs")
    })
}
