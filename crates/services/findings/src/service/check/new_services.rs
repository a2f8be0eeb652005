//! Checks new services for known patterns of wasteful code when a user requests findings. This check needs only one profile, but the
//! periodic run could take up to six hours to reach a new service.

use std::time::Duration;

use flamelake_api::roles::QueryPriority;
use flamelake_model::{HOUR_MS, StatusError, TenantId, TimeRange};
use tracing::debug;

use super::inspection::{ADVICE_EVERY_MS, Inspection, InspectionTrigger};
use super::reader::select_service;
use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::keep::change::CheckSummary;

/// The maximum numbers of tenants and of new services that one request checks, and the maximum time that it spends on them. The periodic
/// check handles the rest.
const TENANTS_MAX: usize = 20;
pub(crate) const NEW_SERVICES_MAX: usize = 20;
const TIME_MAX: Duration = Duration::from_secs(2);

impl FindingsService {
    /// Checks services that are new to a tenant for known patterns of wasteful code, within a time limit. Errors are only logged, so that
    /// the caller can still list the stored findings. Returns whether any service was checked.
    pub(crate) async fn advise_new_services(&self, tenants: &[TenantId], only: Option<&str>) -> bool {
        let mut services_left = NEW_SERVICES_MAX;
        let advise_all = async {
            for tenant in tenants.iter().take(TENANTS_MAX) {
                if let Err(error) = Box::pin(self.advise(tenant, only, &mut services_left)).await {
                    debug!(%tenant, %error, "cannot check new services for known waste");
                }
            }
        };
        tokio::select! {
            () = advise_all => {}
            () = self.deps.clock.sleep(TIME_MAX) => {}
        }
        services_left < NEW_SERVICES_MAX
    }

    async fn advise(
        &self,
        tenant: &TenantId,
        only: Option<&str>,
        services_left: &mut usize,
    ) -> Result<(), StatusError> {
        let reader = &self.reader(tenant, QueryPriority::Interactive);
        if !reader.limits.findings_enabled || *services_left == 0 {
            return Ok(());
        }
        let span = TimeRange::half_open(reader.now_ms - HOUR_MS, reader.now_ms + 1);
        let old = reader.list_names(TimeRange::half_open(span.from_ms - ADVICE_EVERY_MS, span.from_ms)).await?;
        let mut new = reader.list_names(span).await?;
        new.retain(|name| {
            !old.contains(name) && only.is_none_or(|only| only == name) && is_watched(&reader.limits, name)
        });
        if new.is_empty() {
            return Ok(());
        }
        let known = &self.load_retained(tenant).await?;
        let mut verdicts = Vec::new();
        let judged = known.findings.iter().filter(|stored| !stored.finding.kind.is_incident());
        for stored in judged {
            new.remove(&stored.finding.service);
        }
        for name in new.iter().take(*services_left) {
            *services_left -= 1;
            for (service, inventory) in &reader.list_services(&select_service(name), span).await? {
                Inspection { reader, known, service, inventory, span, occasion: InspectionTrigger::Refresh }
                    .give_advice(&mut verdicts)
                    .await?;
            }
        }
        if !verdicts.is_empty() {
            self.commit(tenant, known, &verdicts, CheckSummary::default()).await?;
        }
        Ok(())
    }
}
