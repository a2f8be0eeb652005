//! Clears the query caches of removed tenants. No query can reach these entries, but they still contain the tenant's data, such as function
//! names.

use std::sync::Arc;
use std::time::Duration;

use super::Deps;
use crate::contribution::{Contribution, ForgetTenant};

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Returns the task that clears all `caches` of each tenant that is erased.
pub(super) fn watch(deps: &Deps<'_>, caches: Vec<ForgetTenant>) -> Contribution {
    let lives = deps.limits.lives();
    let clock = Arc::clone(deps.clock);
    let watch = async move {
        let mut handled = lives.tenant_removal_counts_since_startup();
        loop {
            clock.sleep(CHECK_EVERY).await;
            for (tenant, endings) in lives.tenant_removal_counts_since_startup() {
                if handled.insert(tenant.clone(), endings) != Some(endings) {
                    futures::future::join_all(caches.iter().map(|forget| forget(tenant.clone())).collect::<Vec<_>>())
                        .await;
                }
            }
        }
    };
    Contribution::default().with_finite_task("caches of removed tenants", watch)
}
