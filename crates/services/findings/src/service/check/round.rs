//! One *round* over a tenant's services: inspect each of them, and store the verdicts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_api::roles::QueryPriority;
use flamelake_detection::finding::ReleaseVerdict;
use flamelake_model::selector::Selector;
use flamelake_model::{DAY_MS, ErrorCode, HOUR_MS, MINUTE_MS, StatusError, TenantId, TimeRange};
use tracing::warn;

use super::inspection::{Inspection, InspectionTrigger, judge_unseen};
use super::reader::{ProfileReader, ServiceInventory, select_service};
use crate::scope::{is_watched, oldest_ms};
use crate::service::FindingsService;
use crate::service::keep::change::CheckSummary;
use crate::service::keep::document::{FindingsDocument, ServiceCounts, service_key};
use crate::service::keep::verdict::Verdict;

/// The periodic checks stay this far behind the current time, because the newest profiles have not arrived yet.
pub(crate) const DELAY_MS: i64 = MINUTE_MS;
/// How much each periodic check overlaps the time range of the previous one, so that it also finds profiles that arrived late. A profile's
/// timestamp is its start, and the profile may cover a long time or wait in an agent or a collector. The value equals the default of
/// `validation.reject-older-than`.
pub(crate) const LATE_MS: i64 = HOUR_MS;
/// A round without changes is stored only this often. A querier that takes over repeats the checks that followed.
const PROGRESS_STORED_EVERY_MS: i64 = HOUR_MS;
const REFRESH_DAYS_MAX: i64 = 31;
/// Results are stored this often, so that a long check of many services loses little when its process is killed.
const STORE_EVERY: Duration = Duration::from_secs(20);

/// Marks a tenant as being refreshed until it is dropped.
struct RefreshGuard<'a>(&'a FindingsService, &'a TenantId);

impl Drop for RefreshGuard<'_> {
    fn drop(&mut self) {
        self.0.refreshing.lock().remove(self.1);
    }
}

impl FindingsService {
    /// Checks the tenant's profiles that are new since the last periodic check. Returns the updated findings and releases.
    pub(crate) async fn watch_tenant(&self, tenant: &TenantId) -> Result<FindingsDocument, StatusError> {
        let reader = self.reader(tenant, QueryPriority::Background);
        let started = self.deps.clock.monotonic();
        let stored = self.store.load(tenant).await?;
        let known = self.without_expired(tenant, stored.clone());
        self.publish_read(tenant, &known).await;
        // The catalog is read after the document, so it has every delete that the document knows.
        self.refresh_catalog(tenant).await?;
        let until_ms = reader.now_ms - DELAY_MS;
        let (from_ms, occasion) = known
            .watched_ms
            .map(|stored_ms| {
                self.progress.of(tenant).share.watched_ms.map_or(stored_ms, |own_ms| own_ms.max(stored_ms))
            })
            .map_or((until_ms, InspectionTrigger::FirstRound), |watched_ms| (watched_ms, InspectionTrigger::Round));
        let span = TimeRange::half_open(from_ms.clamp(until_ms - DAY_MS, until_ms), until_ms);
        let recent = TimeRange::half_open(span.from_ms - LATE_MS, until_ms);
        let mut services = reader.list_services(&Selector::all(), recent).await?;
        let service_counts = count_services(&reader, &services, until_ms);
        // A release that waits for its verdict is checked even if its service has no new profiles.
        for stored in known.releases.iter().filter(|stored| stored.release.verdict == ReleaseVerdict::Pending) {
            services.entry(stored.release.service.clone()).or_default();
        }
        let (mut verdicts, _) = self.inspect(&reader, &known, &services, span, occasion).await?;
        let absent =
            known.findings.iter().map(|stored| &stored.finding).filter(|it| !services.contains_key(&it.service));
        verdicts.extend(absent.filter_map(|finding| judge_unseen(finding, until_ms)));
        let has_counts = service_counts.is_some();
        let summary = CheckSummary { watched_ms: Some(until_ms), service_counts, ..CheckSummary::default() };
        // A longer round may have stored verdicts already.
        let is_calm = self.deps.clock.monotonic().saturating_sub(started) < STORE_EVERY
            && is_only_progress(&stored, &verdicts, &summary, reader.now_ms);
        let mut document = stored;
        if !is_calm {
            self.commit(tenant, &known, &verdicts, summary).await?;
            document = self.store.load(tenant).await?;
        }
        let share = &mut self.progress.of(tenant).share;
        share.watched_ms = Some(until_ms);
        share.counted_ms = has_counts.then_some(until_ms).or(share.counted_ms);
        Ok(document)
    }

    /// Checks a time span immediately, for one service or for all. Partial results are stored even if an error is
    /// returned.
    pub(crate) async fn refresh(
        &self,
        tenant: &TenantId,
        service: Option<&str>,
        span: TimeRange,
    ) -> Result<(), StatusError> {
        let reader = self.reader(tenant, QueryPriority::Interactive);
        if !reader.limits.findings_enabled {
            let why = "findings are switched off for this tenant: set the limit findings.enabled to true";
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        let span = span.intersection(TimeRange::half_open(
            oldest_ms(reader.now_ms, reader.limits.retention_period),
            reader.now_ms,
        ));
        if span.until_ms.saturating_sub(span.from_ms) > REFRESH_DAYS_MAX * DAY_MS {
            return Err(StatusError::invalid_argument(format!(
                "one request can analyse at most {REFRESH_DAYS_MAX} days of profiles for problems such as regressions and leaks: shorten the time range"
            )));
        }
        if !self.refreshing.lock().insert(tenant.clone()) {
            return Err(StatusError::resource_exhausted(
                "a refresh of this tenant's findings is already running: wait for it to finish",
            ));
        }
        let _guard = RefreshGuard(self, tenant);
        let known = self.load_retained(tenant).await?;
        let services = reader.list_services(&service.map_or_else(Selector::all, select_service), span).await?;
        let service_counts = count_services(&reader, &services, span.until_ms).filter(|_| service.is_none());
        let (verdicts, failure) = self.inspect(&reader, &known, &services, span, InspectionTrigger::Refresh).await?;
        self.commit(tenant, &known, &verdicts, CheckSummary { service_counts, ..CheckSummary::default() }).await?;
        failure.map_or(Ok(()), Err)
    }

    /// Checks each service for which findings are enabled. Returns the verdicts that are not stored yet, and the first error, if the check
    /// of a service failed.
    async fn inspect(
        &self,
        reader: &ProfileReader,
        known: &FindingsDocument,
        services: &BTreeMap<String, ServiceInventory>,
        span: TimeRange,
        occasion: InspectionTrigger,
    ) -> Result<(Vec<Verdict>, Option<StatusError>), StatusError> {
        let tenant = &reader.tenant;
        let clock = &self.deps.clock;
        let mut verdicts = Vec::new();
        let mut failure = None;
        let mut stored_at = clock.monotonic();
        for (service, inventory) in services.iter().filter(|(service, _)| is_watched(&reader.limits, service)) {
            if occasion != InspectionTrigger::Refresh && !(self.deps.owns)(tenant) {
                return Err(StatusError::unavailable(
                    "this querier stopped analysing the tenant's profiles for problems such as regressions and leaks, because another querier has taken over that work. No action is needed",
                ));
            }
            let result = Inspection { reader, known, service, inventory, span, occasion }.run(&mut verdicts).await;
            self.metrics.checks.with_label_values(&[if result.is_ok() { "ok" } else { "failed" }]).inc();
            if let Err(error) = result {
                warn!(%tenant, service, %error, "cannot analyse this service's profiles for problems such as regressions and leaks");
                failure.get_or_insert_with(|| {
                    StatusError::new(error.code, format!("service {service:?} could not be checked: {}", error.message))
                });
            }
            if !verdicts.is_empty() && clock.monotonic().saturating_sub(stored_at) >= STORE_EVERY {
                self.commit(tenant, known, &std::mem::take(&mut verdicts), CheckSummary::default()).await?;
                stored_at = clock.monotonic();
            }
        }
        Ok((verdicts, failure))
    }
}

/// Whether a round changes nothing but the time up to which the tenant is checked, and the `stored` time is still recent.
fn is_only_progress(stored: &FindingsDocument, verdicts: &[Verdict], summary: &CheckSummary, now_ms: i64) -> bool {
    let mut changed = stored.clone();
    changed.apply(verdicts, now_ms);
    changed.apply_summary(summary, now_ms);
    changed.watched_ms = stored.watched_ms;
    if let Some((new, old)) = changed.service_counts.as_mut().zip(stored.service_counts) {
        new.until_ms = old.until_ms;
    }
    changed == *stored
        && stored.watched_ms.is_some_and(|at_ms| (0..PROGRESS_STORED_EVERY_MS).contains(&(now_ms - at_ms)))
}

/// Counts the services for which findings are enabled. Also returns the hashed names of those whose profiles can show leaks. Returns `None`
/// if no such service has profiles.
fn count_services(
    reader: &ProfileReader,
    services: &BTreeMap<String, ServiceInventory>,
    until_ms: i64,
) -> Option<(ServiceCounts, BTreeSet<String>)> {
    let watched =
        || services.iter().filter(|(name, inventory)| is_watched(&reader.limits, name) && !inventory.types.is_empty());
    let with_memory: BTreeSet<_> =
        watched().filter(|(_, inventory)| inventory.can_show_leaks()).map(|(name, _)| service_key(name)).collect();
    let service_counts = ServiceCounts {
        until_ms,
        services: watched().count(),
        with_versions: watched().filter(|(_, inventory)| !inventory.rollouts.is_empty()).count(),
        with_memory: with_memory.len(),
    };
    (service_counts.services > 0).then_some((service_counts, with_memory))
}
