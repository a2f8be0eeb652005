//! Caches the settings that say which packages are a service's own code, as opposed to libraries, so that queries need not read them from
//! the bucket.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::OwnCodeRuleStore;
use flamelake_model::{StatusError, TenantId, TenantLife};
use flamelake_query_model::stack_filter::{OWN_CODE_SETTING_PREFIX, StackFilter};
use parking_lot::Mutex;

use super::TenantSettingsService;

/// How long the settings are cached. A change through another process takes effect after at most this time.
const KEPT_FOR: Duration = Duration::from_secs(10);

type Corrections = Arc<BTreeMap<String, StackFilter>>;
/// A cache of each tenant's settings that say which packages are the user's own code, as opposed to libraries. Each entry also has the
/// monotonic time at which it expires.
pub(super) type RecentCorrections = Arc<Mutex<HashMap<TenantLife, (Duration, Corrections)>>>;

#[async_trait]
impl OwnCodeRuleStore for TenantSettingsService {
    async fn corrections(&self, tenant: &TenantId) -> Result<Corrections, StatusError> {
        let now = self.clock.monotonic();
        let life = self.lives.current(tenant);
        if let Some((_, known)) = self.corrections.lock().get(&life).filter(|(until, _)| now < *until) {
            return Ok(Arc::clone(known));
        }
        // Skip invalid values, which earlier releases accepted without validation.
        let parsed = self.load(tenant).await?.into_iter().filter_map(|(name, stored)| {
            Some((
                name.strip_prefix(OWN_CODE_SETTING_PREFIX)?.to_owned(),
                StackFilter::parse_own_code_setting(&stored.value).ok()?,
            ))
        });
        let found = Arc::new(parsed.collect());
        let mut recent = self.corrections.lock();
        recent.retain(|_, (until, _)| now < *until);
        recent.insert(life, (now + KEPT_FOR, Arc::clone(&found)));
        Ok(found)
    }
}
