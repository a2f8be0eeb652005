//! The tenants that this process knows to have profiles. `tenant_list` finds them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_model::TenantId;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// How long the list is used before it is refreshed.
const LIST_AGE_MAX: Duration = Duration::from_secs(10);
/// How long a tenant that this process has added stays in the list if none of its profiles is stored.
const ADDED_AGE_MAX: Duration = Duration::from_secs(60);

/// This process's list, and the signals between requests and the task that refreshes it.
#[derive(Debug, Default)]
pub(crate) struct KnownTenants {
    pub(crate) list: Mutex<List>,
    pub(crate) wanted: Notify,
    pub(crate) refreshed: Notify,
}

/// Times are those of the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct List {
    pub(crate) tenants: BTreeSet<TenantId>,
    /// When this process added each tenant that a refresh may not find yet.
    added: BTreeMap<TenantId, Duration>,
    /// When the last refresh ended, even if it failed.
    refreshed_at: Option<Duration>,
    /// Whether the bucket has ever been listed.
    pub(crate) has_folders: bool,
}

impl List {
    pub(crate) fn is_fresh(&self, now: Duration) -> bool {
        self.refreshed_at.is_some_and(|at| now.saturating_sub(at) < LIST_AGE_MAX)
    }

    pub(crate) fn add_within_limit(&mut self, tenant: &TenantId, prefix: &str, max: usize, now: Duration) -> bool {
        if self.tenants.contains(tenant) {
            return true;
        }
        let siblings = self.tenants.iter().filter(|known| known.as_str().starts_with(prefix));
        if max > 0 && siblings.count() >= max {
            return false;
        }
        self.added.retain(|_, at| now.saturating_sub(*at) < ADDED_AGE_MAX);
        self.added.insert(tenant.clone(), now);
        self.tenants.insert(tenant.clone())
    }

    /// Takes over the result of a refresh. If that is not complete, the known tenants stay, unless they are empty.
    pub(crate) fn replace(
        &mut self,
        mut found: BTreeSet<TenantId>,
        is_complete: bool,
        empty: &BTreeSet<TenantId>,
        now: Duration,
    ) {
        if !is_complete {
            found.append(&mut self.tenants);
        }
        found.retain(|tenant| !empty.contains(tenant));
        self.added.retain(|_, at| now.saturating_sub(*at) < ADDED_AGE_MAX);
        found.extend(self.added.keys().cloned());
        self.tenants = found;
        self.refreshed_at = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenants(names: &str) -> BTreeSet<TenantId> {
        names.split_whitespace().map(|name| TenantId::parse(name).unwrap()).collect()
    }

    fn add(list: &mut List, name: &str, now: Duration) -> bool {
        list.add_within_limit(&TenantId::parse(name).unwrap(), "ns-", 2, now)
    }

    #[test]
    fn an_empty_tenant_makes_room_for_a_new_one() {
        let mut list = List::default();
        list.replace(tenants("ns-a ns-b other"), true, &tenants(""), Duration::ZERO);
        assert!(add(&mut list, "ns-a", Duration::ZERO) && !add(&mut list, "ns-c", Duration::ZERO));
        list.replace(tenants("ns-a ns-b other"), true, &tenants("ns-b"), Duration::ZERO);
        assert!(add(&mut list, "ns-c", Duration::ZERO) && !add(&mut list, "ns-b", Duration::ZERO));
    }

    #[test]
    fn a_tenant_leaves_only_if_a_complete_refresh_lacks_it() {
        let mut list = List::default();
        assert!(add(&mut list, "ns-a", Duration::ZERO));
        list.replace(tenants("ns-b"), true, &tenants(""), LIST_AGE_MAX);
        assert_eq!(list.tenants, tenants("ns-a ns-b"), "the first push may still be on its way");
        list.replace(tenants(""), false, &tenants(""), ADDED_AGE_MAX);
        assert_eq!(list.tenants, tenants("ns-a ns-b"));
        list.replace(tenants("ns-b"), true, &tenants(""), ADDED_AGE_MAX);
        assert_eq!(list.tenants, tenants("ns-b"));
    }
}
