//! Clears the query caches of removed tenants. No query can reach these entries, but they still contain the tenant's data, such as function
//! names.

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;

use super::Deps;
use crate::contribution::Contribution;

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Returns a task that calls `forget` for each tenant that is erased.
pub(super) fn watch<F: Future<Output = ()> + Send + 'static>(
    deps: &Deps<'_>,
    name: &'static str,
    forget: impl Fn(TenantId) -> F + Send + Sync + 'static,
) -> Contribution {
    let lives = deps.limits.lives();
    let clock = Arc::clone(deps.clock);
    let watch = async move {
        let mut handled = lives.tenant_removal_counts_since_startup();
        loop {
            clock.sleep(CHECK_EVERY).await;
            for (tenant, endings) in lives.tenant_removal_counts_since_startup() {
                if handled.insert(tenant.clone(), endings) != Some(endings) {
                    forget(tenant).await;
                }
            }
        }
    };
    Contribution::default().with_finite_task(name, watch)
}
