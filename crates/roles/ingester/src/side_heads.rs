//! Answers in the place of an ingester that does not answer itself, from its log in the bucket.
//!
//! Every acknowledged push is a finished object, and a listing shows it. So whoever lists the log after a question has come knows all that the
//! answer must hold, whether the owner is dead, slow or asleep; nothing is sealed and nothing is committed. What was read stays in a head of its own
//! beside this ingester's, and the next question reads on from there.
//!
//! The owner may go on meanwhile: it commits blocks and deletes what they cover. Then rows above the caller's watermarks may be gone from the log.
//! The catalog tells, read after the log: unless its watermarks for this log are the caller's, the question is refused and planned anew.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flamelake_api::roles::IngesterQuery;
use flamelake_journal::{JournalError, LogStore, OldEpoch, older_epochs};
use flamelake_model::query::PartialAnswer;
use flamelake_model::{StatusError, TenantId};
use futures::StreamExt;
use parking_lot::Mutex;
use tracing::{info, warn};

use crate::error::IngesterError;
use crate::query;
use crate::recovery::{is_covered, replay_segment};
use crate::shared::Shared;

/// A head that nobody has asked for this long is dropped; a log that did not fit is tried again after it.
const IDLE: Duration = Duration::from_secs(60);

/// The heads of all ingesters that this one answers for.
#[derive(Debug, Default)]
pub(crate) struct SideHeads(Mutex<BTreeMap<String, Side>>);

#[derive(Debug)]
enum Side {
    Head(Arc<SideHead>),
    /// Since when.
    TooLarge(Duration),
}

#[derive(Debug)]
struct SideHead {
    shared: Arc<Shared>,
    /// Readings of the log that have begun.
    begun: AtomicU64,
    /// One reads at a time; the others wait for what it finds.
    progress: tokio::sync::Mutex<Progress>,
    asked_at: Mutex<Duration>,
}

#[derive(Debug, Default)]
struct Progress {
    /// Number of the last reading that came to the end of the log.
    done: u64,
    /// Up to which segment each log is in the head.
    read: BTreeMap<String, u64>,
    /// Logs that had a successor when they were read to their end: nothing is ever added to them.
    whole: BTreeSet<String>,
    /// The log does not fit.
    is_too_large: bool,
}

impl SideHeads {
    /// Bytes that all of them hold.
    fn held(&self) -> u64 {
        let held = |side: &Side| match side {
            Side::Head(side) => side.shared.head.memory.held(),
            Side::TooLarge(_) => 0,
        };
        self.0.lock().values().map(held).sum()
    }

    /// Drops heads that nobody asks for: their ingesters are back, or their rows are in blocks.
    pub(crate) fn drop_idle(&self, now: Duration) {
        self.0.lock().retain(|_, side| {
            let since = match side {
                Side::Head(side) => *side.asked_at.lock(),
                Side::TooLarge(since) => *since,
            };
            now.saturating_sub(since) < IDLE
        });
    }

    fn of(
        &self,
        missing: &str,
        now: Duration,
        open: impl FnOnce() -> Arc<Shared>,
    ) -> Result<Arc<SideHead>, IngesterError> {
        let mut heads = self.0.lock();
        let side = heads.entry(missing.to_owned()).or_insert_with(|| {
            info!(ingester = missing, "answers for another ingester from its log");
            let (shared, begun, progress) = (open(), AtomicU64::new(0), tokio::sync::Mutex::default());
            Side::Head(Arc::new(SideHead { shared, begun, progress, asked_at: Mutex::default() }))
        });
        match side {
            Side::Head(side) => {
                *side.asked_at.lock() = now;
                Ok(Arc::clone(side))
            }
            Side::TooLarge(_) => Err(IngesterError::LogTooLarge { ingester: missing.to_owned() }),
        }
    }

    /// The answer of `missing`. `open` makes an empty head whose memory is the bound of all of them.
    pub(crate) async fn query(
        &self,
        own: &Shared,
        logs: &Arc<dyn LogStore>,
        missing: &str,
        request: IngesterQuery,
        open: impl FnOnce() -> Arc<Shared>,
    ) -> Result<PartialAnswer, StatusError> {
        let to_status = |error: IngesterError| StatusError::from_coded(&error);
        let side = self.of(missing, own.clock.monotonic(), open).map_err(to_status)?;
        if !self.read_on(&side, logs, missing).await.map_err(to_status)? {
            // The query is planned again, and finds a new head.
            self.0.lock().remove(missing);
            let (tenant, version) = (request.tenant, request.catalog_version);
            return Err(to_status(IngesterError::StaleCatalog { tenant, version }));
        }
        // After the log: what was deleted from it until then is covered by what is read now.
        check_watermarks(own, missing, &request).await.map_err(to_status)?;
        own.metrics.answers_for_others_total.inc();
        query::answer(own, &side.shared.head, request).await
    }

    /// Returns once all is in the head that the log held at the call. False if the head has rows of a log that is gone: the catalog may
    /// have forgotten its watermark, so they would count twice.
    async fn read_on(&self, side: &SideHead, logs: &Arc<dyn LogStore>, missing: &str) -> Result<bool, IngesterError> {
        let begun = side.begun.load(Ordering::Acquire);
        let mut progress = side.progress.lock().await;
        if progress.is_too_large {
            return Err(IngesterError::LogTooLarge { ingester: missing.to_owned() });
        }
        // Somebody has begun after this call, and read to the end.
        if progress.done > begun {
            return Ok(true);
        }
        let turn = side.begun.fetch_add(1, Ordering::AcqRel) + 1;
        let epochs = older_epochs(logs, missing, None).await?;
        if progress.read.keys().any(|log| epochs.iter().all(|epoch| epoch.log_name() != *log)) {
            return Ok(false);
        }
        for (position, epoch) in epochs.iter().enumerate() {
            let log = epoch.log_name();
            if progress.whole.contains(&log) {
                continue;
            }
            self.read_epoch(side, epoch, &mut progress, missing).await?;
            if position + 1 < epochs.len() {
                progress.whole.insert(log);
            }
        }
        progress.done = turn;
        Ok(true)
    }

    /// What was read counts even if the caller goes away in the middle.
    async fn read_epoch(
        &self,
        side: &SideHead,
        epoch: &OldEpoch,
        progress: &mut Progress,
        missing: &str,
    ) -> Result<(), IngesterError> {
        let log = epoch.log_name();
        let mut segments = epoch.segments(progress.read.get(&log).copied().unwrap_or_default()).await?;
        while let Some(segment) = segments.next().await {
            match segment {
                Ok(segment) => {
                    replay_segment(&side.shared, &log, &segment).await?;
                    progress.read.insert(log.clone(), segment.seq);
                }
                // Deleted because blocks cover it. Else it is damage, which the recovery of this log names.
                Err(JournalError::Missing { to: seq, .. } | JournalError::Vanished { seq, .. })
                    if is_covered(&side.shared, &log, seq).await? => {}
                Err(error) => return Err(error.into()),
            }
            if self.held() > side.shared.head.memory.max() {
                progress.is_too_large = true;
                warn!(
                    ingester = missing,
                    "the log of another ingester is too large to answer from: queries wait for its recovery"
                );
                self.0.lock().insert(missing.to_owned(), Side::TooLarge(side.shared.clock.monotonic()));
                return Err(IngesterError::LogTooLarge { ingester: missing.to_owned() });
            }
        }
        Ok(())
    }
}

/// Are the caller's watermarks of these logs still the newest?
async fn check_watermarks(own: &Shared, missing: &str, request: &IngesterQuery) -> Result<(), IngesterError> {
    let tenant: &TenantId = &request.tenant;
    // With a listing, because a chain of commits with a lost version looks current, and would hide blocks whose segments are deleted.
    let state = own.catalog.load_listed(tenant).await;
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
