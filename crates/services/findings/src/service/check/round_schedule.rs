//! Schedules the *rounds*, the periodic checks of each tenant. Tenants are checked one after the other, so a process
//! runs only one background query at a time.
//!
//! A tenant without recent profiles is skipped. Detecting that needs no request to the bucket.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_api::roles::ProfileAbsenceQuery;
use flamelake_detection::finding::ReleaseVerdict;
use flamelake_model::{HOUR_MS, MINUTE_MS, StatusError, TenantId};
use flamelake_runtime::boxed;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::inspection::judge_unseen;
use super::round::{DELAY_MS, LATE_MS};
use crate::metrics::OpenCounts;
use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::keep::change::CheckSummary;
use crate::service::keep::document::FindingsDocument;

/// A tenant that has sent no profiles for an hour is checked for new ones only this often.
pub(crate) const SILENT_EVERY_MS: i64 = 15 * MINUTE_MS;
/// How often the stored findings of an idle tenant are read again, because a request to another querier may have changed them.
const RELOAD_EVERY_MS: i64 = 24 * HOUR_MS;
const RELOAD_OPEN_EVERY_MS: i64 = HOUR_MS;

/// What the background task remembers between its periodic checks for findings. It is only a cache, so losing it is harmless.
#[derive(Debug, Default)]
pub(crate) struct WatchState {
    tenants: BTreeMap<TenantId, TenantWatchState>,
    /// The tenants that may have stored findings or releases, which must be deleted when they expire. `marked_ms` is when these tenants
    /// were listed.
    marked: BTreeSet<TenantId>,
    marked_ms: Option<i64>,
}

#[derive(Debug, Default)]
struct TenantWatchState {
    /// The number that distinguishes this tenant from removed tenants of the same name. The state is dropped when the
    /// number changes.
    life: u64,
    /// The start of the time range whose profiles have not been checked for findings yet, in Unix milliseconds.
    unwatched_ms: i64,
    /// When a check last found that the tenant has no new profiles.
    silent_ms: i64,
    /// When the tenant's stored findings were last read from the bucket. `has_work`, `has_open` and `oldest_ms` summarise the findings as
    /// of that time.
    loaded_ms: Option<i64>,
    /// Whether a release awaits its verdict, or a dismissal its end.
    has_work: bool,
    has_open: bool,
    oldest_ms: Option<i64>,
}

impl FindingsService {
    /// Periodically checks the tenants that this process is responsible for, until `stop` is cancelled.
    #[boxed]
    pub async fn run(self, stop: CancellationToken) {
        let rounds = async {
            let mut schedule = WatchState::default();
            let mut pause = self.interval;
            loop {
                self.deps.clock.sleep(pause).await;
                let started = self.deps.clock.monotonic();
                if let Err(error) = Box::pin(self.visit_owned_tenants(&mut schedule)).await {
                    info!(%error, "cannot list the tenants to check for findings; will retry");
                }
                // Pause for at least a fifth of the interval, even if checking all tenants took longer than the interval.
                pause = self
                    .interval
                    .saturating_sub(self.deps.clock.monotonic().saturating_sub(started))
                    .max(self.interval / 5);
            }
        };
        stop.run_until_cancelled(rounds).await;
    }

    /// Runs one periodic check for findings on each tenant that this process is responsible for.
    pub(crate) async fn visit_owned_tenants(&self, schedule: &mut WatchState) -> Result<(), StatusError> {
        let limits = &self.deps.limits;
        let now_ms = self.now_ms();
        // Refresh the cached list of tenants with findings once per hour. Use the absolute time difference, so that a large backward jump
        // of the clock also triggers a refresh.
        if schedule.marked_ms.is_none_or(|at_ms| (now_ms - at_ms).abs() >= HOUR_MS) {
            schedule.marked = self.store.list_tenants_with_findings().await?.into_iter().collect();
            schedule.marked_ms = Some(now_ms);
        }
        let mut tenants = self.list_tenants_to_check(&(self.deps.list_unflushed_tenants)().await).await?;
        tenants.extend(schedule.marked.iter().cloned());
        let owned: BTreeSet<TenantId> = tenants.into_iter().filter(|tenant| (self.deps.owns)(tenant)).collect();
        let lives = limits.lives();
        let is_gone = |tenant: &TenantId, notes: &mut TenantWatchState| {
            !owned.contains(tenant) || notes.life != lives.current_life_number(tenant)
        };
        for (tenant, _) in schedule.tenants.extract_if(.., is_gone) {
            self.metrics.set_open(&tenant, OpenCounts::default());
            self.pause_expiry(&tenant);
        }
        for tenant in owned {
            let new = || TenantWatchState {
                life: lives.current_life_number(&tenant),
                unwatched_ms: now_ms - DELAY_MS,
                ..TenantWatchState::default()
            };
            let is_marked = schedule.marked.contains(&tenant);
            let notes = schedule.tenants.entry(tenant.clone()).or_insert_with(new);
            if let Err(error) = Box::pin(self.visit(&tenant, notes, is_marked)).await {
                warn!(%tenant, %error, "cannot analyse this tenant's profiles for problems such as regressions and leaks; will retry automatically");
            }
        }
        Ok(())
    }

    async fn visit(&self, tenant: &TenantId, notes: &mut TenantWatchState, is_marked: bool) -> Result<(), StatusError> {
        let limits = self.deps.limits.for_tenant(tenant);
        let now_ms = self.now_ms();
        if limits.findings_enabled && (notes.has_work || self.has_new_profiles(tenant, notes).await) {
            let document = self.watch_tenant(tenant).await?;
            notes.unwatched_ms = now_ms - DELAY_MS;
            let document = self.remove_overdue(tenant, document).await?;
            self.note(tenant, notes, &document);
            return Ok(());
        }
        let every_ms = if notes.has_open { RELOAD_OPEN_EVERY_MS } else { RELOAD_EVERY_MS };
        let is_stale = is_marked && notes.loaded_ms.is_none_or(|at_ms| (now_ms - at_ms).abs() >= every_ms);
        if is_stale || self.is_expiring(tenant, notes.oldest_ms) {
            // The tenant has no profiles, so the pods of its findings may be gone. `commit` writes nothing if the document is unchanged.
            let known = self.store.load(tenant).await?;
            let watched =
                known.findings.iter().map(|stored| &stored.finding).filter(|it| is_watched(&limits, &it.service));
            let verdicts: Vec<_> = watched.filter_map(|finding| judge_unseen(finding, now_ms)).collect();
            self.commit(tenant, &known, &verdicts, CheckSummary::default()).await?;
            let document = self.remove_overdue(tenant, self.store.load(tenant).await?).await?;
            self.note(tenant, notes, &document);
        }
        Ok(())
    }

    /// Whether the tenant may have profiles that no periodic check has seen yet.
    async fn has_new_profiles(&self, tenant: &TenantId, notes: &mut TenantWatchState) -> bool {
        let now_ms = self.now_ms();
        if notes.silent_ms - notes.unwatched_ms >= HOUR_MS && (now_ms - notes.silent_ms).abs() < SILENT_EVERY_MS {
            return false;
        }
        let start_ms = notes.unwatched_ms - LATE_MS;
        let query = ProfileAbsenceQuery { tenant: tenant.clone(), start_ms, end_ms: now_ms, is_confirmed: false };
        let is_silent = self.deps.querier.is_silent(query).await;
        notes.silent_ms = if is_silent { now_ms } else { 0 };
        !is_silent
    }

    fn note(&self, tenant: &TenantId, notes: &mut TenantWatchState, document: &FindingsDocument) {
        let limits = self.deps.limits.for_tenant(tenant);
        let retained_from_ms = self.retained_from_ms(tenant);
        let releases = document.releases.iter().map(|stored| &stored.release);
        let mut releases = releases.filter(|release| release.since_ms >= retained_from_ms);
        let has_pending =
            releases.any(|release| release.verdict == ReleaseVerdict::Pending && is_watched(&limits, &release.service));
        let unresolved =
            || document.findings.iter().map(|stored| &stored.finding).filter(|it| it.resolved_ms.is_none());
        let mut dismissals = unresolved().filter_map(|finding| finding.dismissal.as_ref());
        notes.has_work = has_pending || dismissals.any(|dismissal| dismissal.until_ms.is_some());
        notes.has_open = unresolved().next().is_some();
        notes.loaded_ms = Some(self.now_ms());
        notes.oldest_ms = document.oldest_ms();
    }
}
