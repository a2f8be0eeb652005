//! Runs decoding on a limited number of threads, on which tenants take turns.

use std::sync::Arc;

use flamelake_api::roles::{Budget, SourceMapLookupResult, SourceMaps};
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{StatusError, TenantId, label_name};
use flamelake_runtime::spawn_blocking;

use crate::core_permit::{CorePermit, PERMIT_BYTES};
use crate::error::PushError;
use crate::labels;
use crate::prepare::{PrepareProgress, PreparedProfile, Preparer};
use crate::request::{ProfileJob, Request};

/// A body that may be compressed counts as this many times its size.
const PACKED_RATIO: u64 = 128;

/// Returns the size to pass to [`Workers::run`] for a body that may be compressed.
pub(crate) fn estimate_unpacked(bytes: u64) -> u64 {
    bytes.saturating_mul(PACKED_RATIO)
}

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
        let bytes = request.bytes_estimate(&job.content);
        let labels = Arc::clone(&job.labels);
        let mut versions = WellKnownLabelKind::Version.label_names().iter().map(|name| labels::get(&labels, name));
        let maps = self.source_maps.as_ref().zip(versions.find(|version| !version.is_empty()));
        let preparer = Arc::clone(&self.preparer);
        let own_request = Arc::clone(&request);
        let may_pause = maps.is_some();
        let progress = self.run(&request.tenant, bytes, move || preparer.prepare(&own_request, job, may_pause)).await;
        let (mut half, frames) = match progress.map_err(PushError::Storage)? {
            PrepareProgress::Done(outcome) => return outcome,
            PrepareProgress::Paused(half, frames) => (half, frames),
        };
        let service = labels::get(&labels, label_name::SERVICE_NAME);
        let originals = match maps {
            Some((maps, version)) => maps.find_originals(&request.tenant, service, version, &frames).await,
            None => SourceMapLookupResult::default(),
        };
        let preparer = Arc::clone(&self.preparer);
        let own_request = Arc::clone(&request);
        let finish = move || {
            half.apply_source_maps(originals);
            preparer.finish(&own_request, *half)
        };
        self.run(&request.tenant, bytes, finish).await.map_err(PushError::Storage)?
    }

    /// Runs `work`, which decodes `bytes` of uncompressed input, with a permit of `tenant`.
    ///
    /// Small work runs on the calling thread. No more threads decode than there are cores, and the process has one async thread more than
    /// that, so connections are still served. Other work runs on a blocking thread, and keeps its permit even if the caller is cancelled.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        tenant: &TenantId,
        bytes: u64,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, StatusError> {
        let permit = CorePermit::take(&self.budget, tenant, bytes).await;
        if bytes <= PERMIT_BYTES {
            let result = work();
            permit.pass_on();
            return Ok(result);
        }
        let work = spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        work.await.map_err(|error| {
            tracing::error!(error = %error, "internal error: a thread that decodes profiles panicked or was cancelled");
            StatusError::internal("internal error while decoding the profiles; see the server logs")
        })
    }
}
