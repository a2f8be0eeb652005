//! Applies the retention to findings and releases (docs/design/findings.md#deletes-and-retention). Like profiles, they are hidden at once,
//! and removed after a grace period. So they return if a mistyped retention is corrected.

use std::collections::BTreeSet;

use flamelake_catalog::{BlockRemovalCondition, CleanupOnset, Ulid};
use flamelake_model::{StatusError, TenantId};

use super::change::Change;
use super::document::FindingsDocument;
use crate::scope::oldest_ms;
use crate::service::FindingsService;

const CONDITION: BlockRemovalCondition = BlockRemovalCondition::ExpiredFinding;

/// Returns the id under which the grace period of an entry is measured. Entries with the same timestamp expire together.
fn to_id(time_ms: i64) -> Ulid {
    Ulid::from_parts(time_ms.max(0).unsigned_abs(), 0)
}

impl FindingsService {
    /// Returns the time before which the tenant's findings and releases have expired, in Unix milliseconds.
    pub(crate) fn retained_from_ms(&self, tenant: &TenantId) -> i64 {
        oldest_ms(self.now_ms(), self.deps.limits.for_tenant(tenant).retention_period)
    }

    pub(crate) fn without_expired(&self, tenant: &TenantId, mut document: FindingsDocument) -> FindingsDocument {
        let retained_from_ms = self.retained_from_ms(tenant);
        document.drop_by_time(|time_ms| time_ms < retained_from_ms);
        document
    }

    /// Loads the tenant's findings and releases, without the expired ones.
    pub(crate) async fn load_retained(&self, tenant: &TenantId) -> Result<FindingsDocument, StatusError> {
        Ok(self.without_expired(tenant, self.store.load(tenant).await?))
    }

    /// Whether [`remove_overdue`](Self::remove_overdue) has to run. `oldest_ms` is the timestamp of the tenant's oldest entry.
    pub(crate) fn is_expiring(&self, tenant: &TenantId, oldest_ms: Option<i64>) -> bool {
        oldest_ms.is_some_and(|time_ms| time_ms < self.retained_from_ms(tenant))
            || self.deps.catalog.grace_periods_need_update(tenant, CONDITION)
    }

    /// Removes the entries that have been expired for the whole grace period, and returns what is left of the stored `document`. Only the
    /// process that is responsible for the tenant may call this.
    pub(crate) async fn remove_overdue(
        &self,
        tenant: &TenantId,
        document: FindingsDocument,
    ) -> Result<FindingsDocument, StatusError> {
        // Most tenants have no entries, and should not cost a request.
        if document.oldest_ms().is_none() && !self.is_expiring(tenant, None) {
            return Ok(document);
        }
        let grace = self.deps.retention_grace;
        let retained_from_ms = self.retained_from_ms(tenant);
        let expired = document.list_times().filter(|time_ms| *time_ms < retained_from_ms);
        let expired = expired.map(|time_ms| (to_id(time_ms), CleanupOnset::Normal)).collect();
        let tracked = self.deps.catalog.track_grace_periods(tenant, CONDITION, expired, grace).await;
        let mut overdue = tracked.map_err(|error| StatusError::from_error_with_code(&error))?;
        overdue.retain(|_, wait| wait.elapsed() >= grace);
        if overdue.is_empty() {
            return Ok(document);
        }

        let times: BTreeSet<_> =
            document.list_times().filter(|time_ms| overdue.contains_key(&to_id(*time_ms))).collect();
        let days = document.history.iter().flat_map(|history| &history.days);
        if let Some(day_ms) = days.filter(|day_ms| times.contains(day_ms)).max() {
            self.store.expire_history(tenant, *day_ms).await?;
        }
        self.submit(tenant, Change::Expire(times)).await?;
        // Older stored versions of the document still contain the removed entries.
        self.store.delete_old_versions(tenant).await?;
        self.store.load(tenant).await
    }

    /// Adds the unexpired episodes of the history to a live `document`, for a reader.
    pub(crate) async fn add_history(
        &self,
        tenant: &TenantId,
        document: &mut FindingsDocument,
    ) -> Result<(), StatusError> {
        if document.history.is_none() {
            return Ok(());
        }
        let retained_from_ms = self.retained_from_ms(tenant);
        let mut ended = self.store.load_history(tenant).await?.findings;
        // An episode is in both documents while it moves.
        let live: BTreeSet<_> = document.findings.iter().map(|stored| &stored.finding.id).collect();
        ended.retain(|stored| stored.age_ms() >= retained_from_ms && !live.contains(&stored.finding.id));
        document.findings.append(&mut ended);
        document.settle(self.now_ms());
        Ok(())
    }

    /// Stops measuring the tenant's grace periods, because another process is now responsible for it.
    pub(crate) fn pause_expiry(&self, tenant: &TenantId) {
        self.deps.catalog.pause_grace_period(tenant, CONDITION);
    }
}
