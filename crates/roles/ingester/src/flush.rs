//! Writes a tenant's head into a block, or into several if it has very many services.
//!
//! One catalog commit adds the blocks and advances the *watermarks*: for each log, the last segment that is stored in blocks. A query
//! therefore finds each row either in the head or in a block, never in both or in neither (promise P2 in ARCHITECTURE.md).

use std::sync::Arc;

use bytes::Bytes;
use flamelake_block::meta::{BlockMeta, WriteAheadLogRange};
use flamelake_block::writer::{FinishedBlock, block_folder};
use flamelake_catalog::{CatalogCommitOutcome, CatalogError, CatalogState, Commit};
use flamelake_model::{ErrorCode, HasErrorCode as _, TenantId};
use flamelake_object_storage::{Bucket, SpacePurpose};
use futures::future::try_join_all;
use tracing::field::Empty;
use tracing::{Instrument as _, Span, debug, info, warn};

use crate::encode::{encode_blocks, log_ranges};
use crate::error::IngesterError;
use crate::head::generation::Generation;
use crate::head::{FlushRetry, TenantHead};
use crate::retention::{answers_for_blocks, drop_expired};
use crate::shared::IngesterState;

/// Maximum number of attempts when a commit conflicts with other commits. After that, the flush fails and is retried later.
const COMMIT_ATTEMPTS_MAX: u32 = 5;

/// Flushes one tenant. Returns once all rows that it had in memory at the time of the call are in a committed block.
pub(crate) async fn flush_tenant(shared: &Arc<IngesterState>, tenant: &Arc<TenantHead>) -> Result<(), IngesterError> {
    let _one_at_a_time = tenant.flush.lock().await;
    // The rows in memory decide which symbol tables are replaced, and that must not depend on when the timer last ran.
    drop_expired(shared, tenant, shared.clock.monotonic());
    // Collect the tracing spans of pushes first, and select the rows to flush afterwards. This order guarantees that the flush includes the
    // rows of every collected span.
    let traces = tenant.traces.take();
    let generations = tenant.close_generations();
    if generations.is_empty() {
        return Ok(());
    }
    let span = tracing::trace_span!(target: "flamelake::span", parent: None, "flush", tenant = %tenant.tenant, flamelake.block = Empty);
    for trace in &traces {
        span.follows_from(trace);
    }
    let timer = shared.metrics.flush_seconds.start_timer();
    let result = commit_blocks(shared, &tenant.tenant, &generations, &traces).instrument(span).await;
    timer.observe_duration();
    match result {
        Ok(FlushOutcome { version, block }) => {
            let block = block.as_deref().filter(|_| answers_for_blocks(&shared.config));
            tenant.mark_committed(&shared.head.memory, &generations, block, version, shared.clock.monotonic());
            *tenant.retry.lock() = FlushRetry::default();
            shared.metrics.flushes_total.inc();
            Ok(())
        }
        Err(error) => {
            // The rows are still only in memory and in the log, so their tracing spans stay open until the next attempt.
            for trace in traces {
                tenant.traces.track(|| trace);
            }
            shared.metrics.flush_failures_total.inc();
            tenant.retry.lock().record_failure(shared.clock.monotonic());
            Err(error)
        }
    }
}

/// Where flushed rows are stored.
struct FlushOutcome {
    /// A catalog version whose blocks contain all of the rows.
    version: u64,
    /// The first block that this flush has committed. `None` if the rows were in blocks already.
    block: Option<Arc<BlockMeta>>,
}

/// Writes the generations (batches of in-memory rows) into blocks, and commits these.
async fn commit_blocks(
    shared: &Arc<IngesterState>,
    tenant: &TenantId,
    generations: &[Arc<Generation>],
    traces: &[Span],
) -> Result<FlushOutcome, IngesterError> {
    let catalog_error = |source| IngesterError::Catalog { tenant: tenant.clone(), source };
    let mut generations = generations.to_vec();
    let mut bucket = shared.bucket.clone();
    for _ in 0..COMMIT_ATTEMPTS_MAX {
        // If the rows come from several write-ahead logs, another ingester may already have flushed one of those logs. Overlooking its
        // commit would duplicate rows in the new block. A normal load of the catalog stops at the first missing commit, and could overlook
        // later ones. So in this case, list the catalog's files.
        let has_several_logs = generations.windows(2).any(|pair| pair[0].log != pair[1].log);
        let loaded = if has_several_logs {
            shared.catalog.load_and_detect_lost_commits(tenant).await
        } else {
            shared.catalog.load(tenant).await
        };
        let mut state = loaded.map_err(catalog_error)?;
        if let Some(evidence) = lost_watermark(&generations, &state) {
            (_, state) = shared.catalog.repair_after_lost_commits(tenant, evidence).await.map_err(catalog_error)?;
        }
        // Drop the batches of rows (generations) that are in blocks already. The cause can be an earlier commit whose response was lost, a
        // recovery by another ingester, or a catalog repair.
        generations.retain(|generation| generation.to > state.last_flushed_segment(&generation.log));
        if generations.is_empty() {
            return Ok(FlushOutcome { version: state.version, block: None });
        }
        let ranges = log_ranges(&generations, &state);
        let blocks = encode(shared, tenant, &state, &generations).await?;
        if let Err(error) = upload_all(shared, &bucket, tenant, &blocks).await {
            if !bucket.detect_refused_key(tenant).await {
                return Err(error);
            }
            // These rows are acknowledged, and the log of all tenants cannot shrink until they are in blocks. So they get the bucket's own
            // key, which they also have in the log. The blocks are built again, so that a late delete of their files cannot hit them.
            bucket = bucket.without_tenant_keys();
            continue;
        }
        let add: Vec<Arc<BlockMeta>> = blocks.into_iter().map(|block| Arc::new(block.meta)).collect();
        let ids = add.iter().map(|meta| meta.ulid.to_string()).collect::<Vec<_>>().join(" ");
        let bytes: u64 = add.iter().map(|meta| meta.bytes).sum();
        let profiles: u64 = add.iter().flat_map(|meta| &meta.partitions).map(|partition| partition.profiles).sum();
        // For each write-ahead log, the catalog records the last segment that is stored in blocks. The commit advances that position. It
        // also states the old position, so that it is refused if another process has advanced the position meanwhile.
        let covered = ranges
            .iter()
            .map(|range| (range.log.clone(), (state.last_flushed_segment(&range.log), range.to)))
            .collect();
        let block = add.first().cloned();
        let commit = Commit { add, covered, ..Commit::default() };
        match shared.catalog.commit(tenant, commit).await.map_err(catalog_error)? {
            CatalogCommitOutcome::Committed(state) => {
                info!(%tenant, blocks = ids, version = state.version, bytes, profiles, "head flushed");
                for span in traces.iter().chain([&Span::current()]) {
                    span.record("flamelake.block", ids.as_str());
                }
                return Ok(FlushOutcome { version: state.version, block });
            }
            CatalogCommitOutcome::AlreadyDone(state) => {
                return Ok(FlushOutcome { version: state.version, block: None });
            }
            // The commit was refused. Either a block id is older than the oldest that the catalog still accepts, or another process has
            // committed some of these rows meanwhile. Reload the catalog and rebuild the blocks from the remaining rows.
            other => {
                warn!(%tenant, blocks = ids, outcome = ?other, "a new block of profiles was out of date before it could be added to the tenant's list of blocks. The ingester will write it again; no action is needed unless this keeps happening")
            }
        }
    }
    Err(catalog_error(CatalogError::Contention { tenant: tenant.clone(), attempts: COMMIT_ATTEMPTS_MAX }))
}

/// Checks whether the catalog has lost one of this ingester's commits, and if so returns a description of the gap. The rows to flush begin
/// at the log position where the previous flush ended. If the catalog records an earlier position, the commit of that flush is missing.
fn lost_watermark(generations: &[Arc<Generation>], state: &CatalogState) -> Option<String> {
    let is_ahead = |range: &WriteAheadLogRange| range.from > state.last_flushed_segment(&range.log);
    let WriteAheadLogRange { log, from, .. } = log_ranges(generations, state).into_iter().find(is_ahead)?;
    Some(format!(
        "the catalog covers log {log} up to {}, and the ingester has committed up to {from}",
        state.last_flushed_segment(&log)
    ))
}

async fn encode(
    shared: &Arc<IngesterState>,
    tenant: &TenantId,
    state: &Arc<CatalogState>,
    generations: &[Arc<Generation>],
) -> Result<Vec<FinishedBlock>, IngesterError> {
    let shared = Arc::clone(shared);
    let state = Arc::clone(state);
    let generations = generations.to_vec();
    let owner = tenant.clone();
    let write = move || encode_blocks(&shared.catalog, &owner, &state, &generations);
    flamelake_runtime::spawn_blocking(write)
        .await
        .map_err(|_| IngesterError::TaskFailed { what: "the block writer" })?
        .map_err(|source| IngesterError::WriteBlock { tenant: tenant.clone(), source })
}

/// Uploads the blocks. `block.json` is written last, because it marks a block as complete.
async fn upload_all(
    shared: &IngesterState,
    bucket: &Bucket,
    tenant: &TenantId,
    blocks: &[FinishedBlock],
) -> Result<(), IngesterError> {
    let failed = |source| IngesterError::Upload { tenant: tenant.clone(), source };
    let check_free_space = |bytes| shared.bucket.check_free_space_for_block(bytes, SpacePurpose::Addition);
    check_free_space(blocks.iter().map(|block| block.meta.bytes).sum()).map_err(failed)?;
    for (at, block) in blocks.iter().enumerate() {
        let folder = block_folder(tenant, block.meta.ulid);
        let Some((description, tables)) = block.files.split_last() else { continue };
        let put = |(file, bytes): &(String, Bytes)| {
            let key = format!("{folder}{file}");
            let bucket = bucket.clone();
            let bytes = bytes.clone();
            async move { bucket.put(&key, bytes).await }
        };
        // Other tenants are flushed at the same time, so check the space again before the block is complete.
        let uploaded = try_join_all(tables.iter().map(put)).await;
        if let Err(error) = uploaded.and_then(|_| check_free_space(description.1.len() as u64)) {
            discard(shared, tenant, blocks).await;
            return Err(failed(error));
        }
        if let Err(error) = put(description).await {
            // Clean up only if the upload certainly failed: either more blocks were still to be uploaded, or the storage is full. Otherwise
            // the last file may have been stored despite the error. The blocks would then be complete, and a catalog repair could add them
            // to the catalog at any time.
            if at + 1 < blocks.len() || error.code() == ErrorCode::ResourceExhausted {
                discard(shared, tenant, blocks).await;
            }
            return Err(failed(error));
        }
    }
    Ok(())
}

/// Deletes the files of blocks that will never be committed. Otherwise, on a full disk, every attempt would leave its files behind for a
/// day.
async fn discard(shared: &IngesterState, tenant: &TenantId, blocks: &[FinishedBlock]) {
    for block in blocks {
        let folder = block_folder(tenant, block.meta.ulid);
        // Delete `block.json` first, so that a partly deleted block never looks complete.
        for (file, _) in block.files.iter().rev() {
            if let Err(error) = shared.bucket.delete(&format!("{folder}{file}")).await {
                debug!(%tenant, block = %block.meta.ulid, file, error = &error as &dyn std::error::Error, "cannot delete a file of an uncommitted block; the compactor will remove it later");
            }
        }
    }
}
