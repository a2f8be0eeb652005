//! Answers queries for an unreachable ingester by reading its write-ahead log in the bucket.
//!
//! Every acknowledged push is in a complete object in the bucket. A listing made after the query arrived therefore shows all rows that the
//! result must contain, whether that ingester is dead, slow or suspended. Its log stays open for writes, and no blocks are committed. The
//! rows are loaded into a *stand-in head*, an in-memory store that is separate from this ingester's own rows. The next query continues reading
//! where the last one stopped.
//!
//! Meanwhile the unreachable ingester may write rows into blocks and delete their segments. The query would then miss these rows, because
//! its plan does not list the new blocks. To detect this, the catalog is read after the log. Its watermarks (the last segment of each log
//! that is in blocks) for that ingester must equal those of the query. Otherwise the query is refused and planned again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flamelake_api::roles::IngesterQuery;
use flamelake_journal::{JournalError, LogStore, ReplayableLogHandle, open_replayable_logs};
use flamelake_model::{StatusError, TenantId};
use flamelake_query_model::query::{Kind, PartialAnswer};
use futures::StreamExt;
use parking_lot::Mutex;
use tracing::{info, warn};

use crate::error::IngesterError;
use crate::query;
use crate::recovery::{is_covered, replay_segment};
use crate::shared::IngesterState;

/// The in-memory copy of an unreachable ingester's rows is dropped when it has not been queried for this duration. A log that was too large
/// to load is tried again after the same time.
const IDLE: Duration = Duration::from_secs(60);

/// The in-memory copies of the rows of unreachable ingesters (stand-in heads), by ingester name.
#[derive(Debug, Default)]
pub(crate) struct StandInHeads(Mutex<BTreeMap<String, StandInHeadState>>);

#[derive(Debug)]
enum StandInHeadState {
    Head(Arc<StandInHead>),
    /// The log did not fit into memory. The value is the monotonic time of that attempt.
    TooLarge(Duration),
}

#[derive(Debug)]
struct StandInHead {
    shared: Arc<IngesterState>,
    /// How many times a query has begun to read the new segments of the unreachable ingester's log.
    passes_started: AtomicU64,
    /// How far the log has been read. The lock lets only one query read the log at a time; other queries wait and use its result.
    progress: tokio::sync::Mutex<ReadProgress>,
    queried_at: Mutex<Duration>,
}

#[derive(Debug, Default)]
struct ReadProgress {
    /// Each attempt to read the log's new segments is a numbered pass. This is the number of the last pass that reached the end of the log.
    last_complete_pass: u64,
    /// For each write-ahead log, the last segment that has been loaded into memory.
    read: BTreeMap<String, u64>,
    /// The write-ahead logs that were read to the end after their ingester had opened a newer log. They cannot grow any more.
    finished_logs: BTreeSet<String>,
    /// Whether reading stopped because the log does not fit into memory.
    is_too_large: bool,
}

impl StandInHeads {
    /// Returns the bytes of memory that hold rows of unreachable ingesters.
    fn used_bytes(&self) -> u64 {
        let held = |side: &StandInHeadState| match side {
            StandInHeadState::Head(side) => side.shared.head.memory.used_bytes(),
            StandInHeadState::TooLarge(_) => 0,
        };
        self.0.lock().values().map(held).sum()
    }

    /// Drops the in-memory copies of other ingesters' rows that are no longer queried. Those ingesters are reachable again, or their rows
    /// are in blocks.
    pub(crate) fn drop_idle(&self, now: Duration) {
        self.0.lock().retain(|_, side| {
            let since = match side {
                StandInHeadState::Head(side) => *side.queried_at.lock(),
                StandInHeadState::TooLarge(since) => *since,
            };
            now.saturating_sub(since) < IDLE
        });
    }

    /// Drops the copy of the ingester `missing` if some of the tenant's rows in it are in blocks by now. They may have been deleted since,
    /// and their names would still be in the copy's symbol tables.
    fn drop_if_flushed(&self, missing: &str, request: &IngesterQuery) {
        let flushed: BTreeMap<_, _> = request.watermarks.iter().map(|mark| (mark.log.clone(), mark.through)).collect();
        let mut heads = self.0.lock();
        if let Some(StandInHeadState::Head(side)) = heads.get(missing)
            && side.shared.head.tenant(&request.tenant).is_some_and(|head| head.has_rows_in(&flushed))
        {
            heads.remove(missing);
        }
    }

    fn get_or_create(
        &self,
        missing: &str,
        now: Duration,
        open: impl FnOnce() -> Arc<IngesterState>,
    ) -> Result<Arc<StandInHead>, IngesterError> {
        let mut heads = self.0.lock();
        let side = heads.entry(missing.to_owned()).or_insert_with(|| {
            info!(ingester = missing, "answering queries for an unreachable ingester from its write-ahead log");
            let shared = open();
            let passes_started = AtomicU64::new(0);
            let progress = tokio::sync::Mutex::default();
            StandInHeadState::Head(Arc::new(StandInHead {
                shared,
                passes_started,
                progress,
                queried_at: Mutex::default(),
            }))
        });
        match side {
            StandInHeadState::Head(side) => {
                *side.queried_at.lock() = now;
                Ok(Arc::clone(side))
            }
            StandInHeadState::TooLarge(_) => Err(IngesterError::LogTooLarge { ingester: missing.to_owned() }),
        }
    }

    /// Answers a query on behalf of the unreachable ingester named `missing`. `open` creates an empty in-memory store for its rows. The
    /// memory limit of that store applies to the rows of all unreachable ingesters together.
    pub(crate) async fn query(
        &self,
        own: &IngesterState,
        logs: &Arc<dyn LogStore>,
        missing: &str,
        request: IngesterQuery,
        open: impl FnOnce() -> Arc<IngesterState>,
    ) -> Result<PartialAnswer, StatusError> {
        let to_status = |error: IngesterError| StatusError::from_error_with_code(&error);
        // Only a search for functions reads names that no selected row has.
        if matches!(request.query.kind, Kind::FunctionSearch(_)) {
            self.drop_if_flushed(missing, &request);
        }
        let side = self.get_or_create(missing, own.clock.monotonic(), open).map_err(to_status)?;
        let is_current = self.catch_up(&side, logs, missing).await.map_err(to_status)?;
        if !is_current || may_lack_rows(&side.shared, &request) {
            // Discard the loaded rows. The query is planned again, and then loads them afresh.
            self.0.lock().remove(missing);
            let tenant = request.tenant;
            let version = request.catalog_version;
            return Err(to_status(IngesterError::StaleCatalog { tenant, version }));
        }
        // Read the catalog after the log, not before. The log's owner deletes a segment only after committing its block. So the catalog
        // then reveals any rows that were flushed and deleted before this read reached them.
        check_watermarks(own, missing, &request).await.map_err(to_status)?;
        own.metrics.answers_for_others_total.inc();
        query::answer(own, &side.shared.head, request).await
    }

    /// Loads the current rows from the write-ahead logs of the unreachable ingester `missing` into the in-memory copy `side`.
    ///
    /// Returns `false` if `side` must be discarded, because it has rows of a log that has been deleted since. The catalog may no longer
    /// record that those rows are in blocks, so a query would count them twice.
    async fn catch_up(
        &self,
        side: &StandInHead,
        logs: &Arc<dyn LogStore>,
        missing: &str,
    ) -> Result<bool, IngesterError> {
        // Note how many reads of the log have started so far, before waiting for the lock. If another query starts a read while this call
        // waits, this call can use its result.
        let passes_started = side.passes_started.load(Ordering::Acquire);
        let mut progress = side.progress.lock().await;
        if progress.is_too_large {
            return Err(IngesterError::LogTooLarge { ingester: missing.to_owned() });
        }
        // Another query began to read the log after this call started, and has reached the end. So all rows that this call needs are
        // already loaded.
        if progress.last_complete_pass > passes_started {
            return Ok(true);
        }
        let pass = side.passes_started.fetch_add(1, Ordering::AcqRel) + 1;
        let epochs = open_replayable_logs(logs, missing, None).await?;
        if progress.read.keys().any(|log| epochs.iter().all(|epoch| epoch.log_name() != *log)) {
            return Ok(false);
        }
        for (position, epoch) in epochs.iter().enumerate() {
            let log = epoch.log_name();
            if progress.finished_logs.contains(&log) {
                continue;
            }
            self.read_epoch(side, epoch, &mut progress, missing).await?;
            if position + 1 < epochs.len() {
                progress.finished_logs.insert(log);
            }
        }
        progress.last_complete_pass = pass;
        Ok(true)
    }

    /// Reads the new segments of one log. Progress is saved after each segment, so it survives a cancelled query.
    async fn read_epoch(
        &self,
        side: &StandInHead,
        epoch: &ReplayableLogHandle,
        progress: &mut ReadProgress,
        missing: &str,
    ) -> Result<(), IngesterError> {
        let log = epoch.log_name();
        let mut segments = epoch.read_segments_after(progress.read.get(&log).copied().unwrap_or_default()).await?;
        while let Some(segment) = segments.next().await {
            match segment {
                Ok(segment) => {
                    replay_segment(&side.shared, &log, &segment).await?;
                    progress.read.insert(log.clone(), segment.seq);
                }
                // The segment was deleted because its rows are in blocks. Any other missing segment is damage, which the recovery of this
                // log reports.
                Err(JournalError::Missing { to: seq, .. } | JournalError::Vanished { seq, .. })
                    if is_covered(&side.shared, &log, seq).await? => {}
                Err(error) => return Err(error.into()),
            }
            if self.used_bytes() > side.shared.head.memory.max() || side.shared.must_give_way() {
                progress.is_too_large = true;
                warn!(
                    ingester = missing,
                    "an unreachable ingester's recent profiles cannot be queried, because its write-ahead log is too large for this process's memory. Restart that ingester, or wait until another ingester takes over its log"
                );
                self.0.lock().insert(missing.to_owned(), StandInHeadState::TooLarge(side.shared.clock.monotonic()));
                return Err(IngesterError::LogTooLarge { ingester: missing.to_owned() });
            }
        }
        Ok(())
    }
}

/// Whether a profile may have been skipped as the copy of a row that is in a block by now. A delete may have removed that row since.
fn may_lack_rows(copy: &IngesterState, request: &IngesterQuery) -> bool {
    let flushed = || request.watermarks.iter().map(|mark| (mark.log.clone(), mark.through)).collect();
    copy.head.tenant(&request.tenant).is_some_and(|head| head.has_skipped_copies() && head.has_rows_in(&flushed()))
}

/// Fails if the ingester `missing` has stored more of the tenant's rows in blocks since the query was planned. It compares the watermarks
/// (the last segment of each log that is in blocks) of the query and of the current catalog.
async fn check_watermarks(own: &IngesterState, missing: &str, request: &IngesterQuery) -> Result<(), IngesterError> {
    let tenant: &TenantId = &request.tenant;
    // Load the catalog by listing its files. A normal load reads one version after the other, and stops if a version is lost. It would then
    // miss later blocks, whose log segments are already deleted.
    let state = own.catalog.load_and_detect_lost_commits(tenant).await;
    let state = state.map_err(|source| IngesterError::Catalog { tenant: tenant.clone(), source })?;
    if state.version == request.catalog_version {
        return Ok(());
    }
    let folder = format!("{missing}/");
    let is_theirs = |log: &str| log.starts_with(&folder);
    let now: BTreeMap<&str, u64> =
        state.covered.iter().map(|(log, through)| (log.as_str(), *through)).filter(|(log, _)| is_theirs(log)).collect();
    let planned = request.watermarks.iter().map(|mark| (mark.log.as_str(), mark.through));
    let planned: BTreeMap<&str, u64> = planned.filter(|(log, _)| is_theirs(log)).collect();
    if now == planned {
        return Ok(());
    }
    Err(IngesterError::StaleCatalog { tenant: tenant.clone(), version: request.catalog_version })
}
