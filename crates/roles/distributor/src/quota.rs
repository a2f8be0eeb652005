//! Applies a tenant's `monthly_quota_bytes` to its pushes. A compactor reports how much is used (docs/design/billing.md#quotas).

use flamelake_config::{ByteSize, Limits};
use flamelake_model::{StatusError, TenantId};
use flamelake_wire::billing::{Quota, QuotaState};
use flamelake_wire::moment::to_utc_date_time;

use crate::Distributor;
use crate::error::{DiscardReason, PushError};
use crate::push::service_of;
use crate::refusals::DiscardReport;
use crate::request::ProfileJob;

impl Distributor {
    /// Refuses the request if the tenant's quota is used up, and records a warning if it nearly is. While the use is unknown, the request
    /// passes.
    pub(crate) fn check_quota(
        &self,
        tenant: &TenantId,
        limits: &Limits,
        jobs: &[ProfileJob],
    ) -> Result<(), StatusError> {
        let Some(quota) = self.find_quota(tenant, limits).filter(|quota| quota.state != QuotaState::Ok) else {
            return Ok(());
        };
        let used = ByteSize(quota.used_bytes).to_rounded_text();
        let limit = ByteSize(quota.limit_bytes).to_rounded_text();
        let reset = to_utc_date_time(quota.resets_at_ms).date();
        let facts = format!("the tenant has pushed {used} of its monthly quota of {limit} (monthly_quota_bytes)");
        if quota.state == QuotaState::Warning {
            let message = format!("{facts}. Once it is used up, pushes are refused until {reset} 00:00 UTC");
            let reason = DiscardReason::QuotaNearlyUsed;
            self.metrics
                .refusals
                .add(tenant, DiscardReport { reason, profiles: 0, bytes: 0, service: "", message: &message });
            return Ok(());
        }
        let message =
            format!("{facts}: pushes are refused until {reset} 00:00 UTC, or ask the operator for a larger quota");
        let reason = DiscardReason::MonthlyQuota;
        let profiles = jobs.len() as u64;
        let bytes = jobs.iter().map(|job| job.content.size_bytes()).sum();
        let refused = DiscardReport { reason, profiles, bytes, service: service_of(jobs), message: &message };
        self.metrics.record_discarded(tenant, refused);
        Err(StatusError::from_error_with_code(&PushError::Rejected { reason, message }))
    }

    fn find_quota(&self, tenant: &TenantId, limits: &Limits) -> Option<Quota> {
        let limit_bytes = Some(limits.monthly_quota_bytes.0).filter(|bytes| *bytes > 0)?;
        let used = self.usage_meter().monthly_bytes(tenant, self.clock.unix_nanos() / 1_000_000)?;
        Quota::new(used.bytes, limit_bytes, used.until_ms)
    }
}
