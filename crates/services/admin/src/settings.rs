//! One tenant's record, as backups and restores see it.

use std::time::Duration;

use flamelake_config::{TenantLimits, parse_duration};
use flamelake_model::TenantLife;
use flamelake_wire::admin::TenantState;
use serde::{Deserialize, Serialize};

use crate::records::{RestoreRecord, TenantRecord};

/// A tenant's stored record: its state, title and limits, and the sources of restored profiles. It also has the number of earlier tenants
/// with the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TenantSettings(pub(crate) TenantRecord);

impl TenantSettings {
    /// The tenant's life number, which counts the earlier tenants that had the same name.
    pub fn earlier_tenants_with_same_name(&self) -> u64 {
        self.0.life
    }

    /// Whether the tenant is suspended, or was suspended when its removal began.
    pub fn is_suspended(&self) -> bool {
        self.0.is_suspended()
    }

    /// Whether the tenant is in the grace period of a removal, which `flamelake admin tenants resume` can cancel.
    pub fn is_removal_pending(&self) -> bool {
        self.0.state == TenantState::Removing
    }

    /// Whether the erasure of the tenant's data has begun or finished, so that the removal cannot be cancelled.
    pub fn has_erasure_begun(&self) -> bool {
        self.0.state >= TenantState::Erasing
    }

    /// Whether the erasure of the tenant's data has finished, so that its name can be reused.
    pub fn is_erasure_complete(&self) -> bool {
        self.0.state == TenantState::Removed
    }

    /// The tenant's `retention_period` as text, if it was set through the admin API.
    pub fn retention_period_as_text(&self) -> Option<&str> {
        self.find_limit("retention_period")
    }

    /// How long the tenant's data is kept, as single profiles or as hourly sums. `None` if it is kept for ever, or if the retention was not
    /// set through the admin API.
    pub fn retention(&self) -> Option<Duration> {
        parse_duration(self.retention_period_as_text()?).filter(|period| !period.is_zero())?;
        TenantLimits::RETENTION_LIMIT_NAMES.iter().filter_map(|name| parse_duration(self.find_limit(name)?)).max()
    }

    fn find_limit(&self, name: &str) -> Option<&str> {
        self.0.limits.get(name).or_else(|| self.0.plan.as_ref()?.limits.get(name)).map(String::as_str)
    }

    /// Returns the record of a restore from `source_tenant` into this tenant, or `None` if there was no such restore.
    pub fn record_of_restore_from(&self, source_tenant: &TenantLife) -> Option<&RestoreRecord> {
        self.0.origins.get(&source_tenant.to_string())
    }

    /// Lists the tenants whose profiles were restored into this tenant.
    pub fn list_restores_by_source_tenant(&self) -> impl Iterator<Item = (TenantLife, &RestoreRecord)> {
        self.0.origins.iter().filter_map(|(life, origin)| Some((TenantLife::parse(life)?, origin)))
    }

    /// Whether a restore into this tenant has begun and not ended.
    pub fn has_unfinished_restore(&self) -> bool {
        self.0.origins.values().any(|origin| !origin.is_complete)
    }
}
