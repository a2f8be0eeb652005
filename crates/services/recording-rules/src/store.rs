//! Stores rules and evaluated windows in the bucket, and lists the tenants that have rules.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::{Bucket, DocumentVersionId, VersionedTenantDocument};
use flamelake_runtime::clock::SharedClock;
use serde::{Deserialize, Serialize};

use crate::rule::Rule;
use crate::window::Window;

/// The key prefix under which the bucket has one empty object per tenant that has or had recording rules. Listing it finds these tenants
/// without a scan of all tenants.
const TENANTS: &str = "recording-rules/";

/// Rules sorted by id, which is also the order of their creation.
pub(crate) type RulesById = BTreeMap<String, Rule>;

#[derive(Debug, Default, Serialize, Deserialize)]
struct RulesDocument {
    rules: RulesById,
}

/// A tenant's stored rules as they were last read.
#[derive(Debug)]
pub(crate) struct CachedRules {
    place: DocumentVersionId,
    rules: RulesById,
    /// When the rules were read, on the monotonic clock.
    read_at: Duration,
}

/// Stores the recording rules of all tenants, and their results, in the bucket. Each change is written as a new numbered version of a
/// document.
#[derive(Clone, Debug)]
pub(crate) struct RuleStore {
    rules: VersionedTenantDocument<RulesDocument>,
    pub(crate) windows: VersionedTenantDocument<Window>,
}

impl RuleStore {
    pub(crate) fn new(bucket: Bucket, clock: SharedClock) -> Self {
        let rules = VersionedTenantDocument::new(
            bucket.clone(),
            SharedClock::clone(&clock),
            "recording-rules",
            "recording rules",
        );
        let windows = VersionedTenantDocument::new(bucket, clock, "recording-windows", "windows of recording rules");
        Self { rules, windows }
    }

    pub(crate) async fn load(&self, tenant: &TenantId) -> Result<RulesById, StatusError> {
        Ok(self.rules.read_newest(tenant).await?.map(|(_, all)| all.rules).unwrap_or_default())
    }

    /// Returns a tenant's stored rules, and caches them in `known`. If `known` is recent, this only checks that the bucket has no newer
    /// version, which takes one small request. `now` is the time on the monotonic clock.
    pub(crate) async fn reload(
        &self,
        tenant: &TenantId,
        known: &mut Option<CachedRules>,
        now: Duration,
    ) -> Result<RulesById, StatusError> {
        if let Some(known) = known.as_ref()
            && now.saturating_sub(known.read_at) < VersionedTenantDocument::<RulesDocument>::MAX_POLL_INTERVAL
            && !self.rules.has_newer_version(tenant, &known.place).await?
        {
            return Ok(known.rules.clone());
        }
        let (place, RulesDocument { rules }) = self.rules.read_newest(tenant).await?.unwrap_or_default();
        *known = Some(CachedRules { place, rules: rules.clone(), read_at: now });
        Ok(rules)
    }

    pub(crate) async fn change(
        &self,
        tenant: &TenantId,
        change: impl Fn(&mut RulesById) -> Result<(), StatusError>,
    ) -> Result<(), StatusError> {
        // First write the empty object that marks the tenant as having rules. The evaluation finds tenants by these objects, so a stored
        // rule is never overlooked.
        let marked = self.rules.bucket().put(&format!("{TENANTS}{tenant}"), Bytes::new()).await;
        marked.map_err(|error| StatusError::from_error_with_code(&error))?;
        self.rules.update_with(tenant, |all| change(&mut all.rules)).await
    }

    /// All tenants that have any data in the bucket.
    pub(crate) async fn tenants_with_data(&self) -> Result<Vec<TenantId>, StatusError> {
        let listed = self.rules.bucket().list_folders("tenants/").await;
        let names = listed.map_err(|error| StatusError::from_error_with_code(&error))?;
        Ok(names.iter().filter_map(|name| TenantId::parse(name).ok()).collect())
    }

    /// The tenants that have ever created rules through the API.
    pub(crate) async fn tenants(&self) -> Result<Vec<TenantId>, StatusError> {
        let listed =
            self.rules.bucket().list(TENANTS).await.map_err(|error| StatusError::from_error_with_code(&error))?;
        Ok(listed.iter().filter_map(|entry| TenantId::parse(entry.key.strip_prefix(TENANTS)?).ok()).collect())
    }
}
