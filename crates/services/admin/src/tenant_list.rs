//! Finds the tenants that have profiles, for patterns and for `max_tenants_from_label` (docs/design/teams.md#which-tenants-exist).
//!
//! The list is refreshed only on demand, so it costs nothing in an installation that uses neither. A background task refreshes it, so that
//! a request can stop waiting without cancelling the work.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::broadcast::{ClusterBroadcastTopic, ClusterBroadcaster};
use flamelake_auth::TenantList;
use flamelake_model::{NamePattern, StatusError, TenantId, TenantLife};
use flamelake_wire::admin::TenantState;
use futures::future::join_all;

use crate::changes::to_status;
use crate::members::MemberRequest;
use crate::service::AdminService;

/// How often the empty tenants are determined, which costs more than a listing.
const EMPTY_AGE_MAX: Duration = Duration::from_secs(300);
/// How long a push and a query wait for a refresh. After that, they use the older list.
const PUSH_WAIT: Duration = Duration::from_secs(2);
const QUERY_WAIT: Duration = Duration::from_secs(20);
/// Maximum number of catalogs that are loaded concurrently.
const CATALOGS_AT_ONCE: usize = 64;

/// The tenants that have a folder, but no profiles.
#[derive(Debug, Default)]
struct EmptyTenants {
    tenants: BTreeSet<TenantId>,
    found_at: Option<Duration>,
}

/// The tenants of which an ingester has rows that are not in blocks. A new tenant may not have a folder in the bucket yet.
#[derive(Debug)]
pub struct UnflushedTenants {
    /// The tenants that the members have reported.
    pub tenants: BTreeSet<TenantId>,
    /// False if the list may be incomplete.
    pub have_all_answered: bool,
}

/// Requests the tenants with unflushed rows from all members of the cluster.
pub async fn list_unflushed_tenants(members: &(dyn ClusterBroadcaster + 'static)) -> UnflushedTenants {
    let answers =
        members.broadcast::<Vec<String>>(ClusterBroadcastTopic::Admin, &MemberRequest::UnflushedTenants).await;
    let have_all_answered = answers.iter().all(|answer| answer.result.is_ok());
    let names = answers.into_iter().flat_map(|answer| answer.result.unwrap_or_default());
    UnflushedTenants { tenants: names.flat_map(|name| TenantId::parse(&name)).collect(), have_all_answered }
}

#[async_trait]
impl TenantList for AdminService {
    async fn find_matching(&self, patterns: &[NamePattern]) -> Result<Vec<TenantId>, StatusError> {
        self.await_fresh_list(QUERY_WAIT).await;
        let list = self.known_tenants.list.lock();
        if !list.has_folders {
            let why = "cannot find the tenants of a pattern, because the bucket cannot be listed: try again, or name the tenants";
            return Err(StatusError::unavailable(why));
        }
        let matches = |tenant: &&TenantId| patterns.iter().any(|pattern| pattern.matches(tenant.as_str()));
        Ok(list.tenants.iter().filter(matches).cloned().collect())
    }

    async fn add_within_limit(&self, tenant: &TenantId, prefix: &str, max: usize) -> bool {
        if self.known_tenants.list.lock().tenants.contains(tenant) {
            return true;
        }
        // The limit does not apply to a tenant that an operator has created.
        let max = if self.deps.directory.find_tenant(tenant).is_some() { 0 } else { max };
        if max > 0 {
            self.await_fresh_list(PUSH_WAIT).await;
        }
        self.known_tenants.list.lock().add_within_limit(tenant, prefix, max, self.monotonic())
    }
}

impl AdminService {
    fn monotonic(&self) -> Duration {
        self.deps.directory.clock.monotonic()
    }

    fn is_list_fresh(&self) -> bool {
        self.known_tenants.list.lock().is_fresh(self.monotonic())
    }

    async fn await_fresh_list(&self, wait_max: Duration) {
        let refreshed = self.known_tenants.refreshed.notified();
        if self.is_list_fresh() {
            return;
        }
        self.known_tenants.wanted.notify_one();
        tokio::select! {
            () = refreshed => {}
            () = self.deps.directory.clock.sleep(wait_max) => {}
        }
    }

    /// Refreshes the list whenever a request finds it too old.
    pub(crate) async fn keep_tenant_list(&self) {
        let mut empty = EmptyTenants::default();
        loop {
            self.known_tenants.wanted.notified().await;
            if !self.is_list_fresh() {
                Box::pin(self.refresh_tenant_list(&mut empty)).await;
            }
            self.known_tenants.refreshed.notify_waiters();
        }
    }

    async fn refresh_tenant_list(&self, empty: &mut EmptyTenants) {
        let UnflushedTenants { tenants: unflushed, have_all_answered } =
            list_unflushed_tenants(&*self.deps.members).await;
        let mut found = unflushed.clone();
        let folders = self.deps.catalog.tenants().await.map_err(to_status);
        let is_listed = self.record_outcome("tenants", folders.map(|folders| found.extend(folders)));

        let is_due = empty.found_at.is_none_or(|at| self.monotonic().saturating_sub(at) >= EMPTY_AGE_MAX);
        if is_due && is_listed {
            // If they cannot be determined, no tenant counts as empty.
            let tenants = self.find_empty_tenants(&found - &unflushed).await.unwrap_or_default();
            *empty = EmptyTenants { tenants, found_at: Some(self.monotonic()) };
        }
        empty.tenants.retain(|tenant| !unflushed.contains(tenant));

        let mut list = self.known_tenants.list.lock();
        list.has_folders |= is_listed;
        list.replace(found, is_listed && have_all_answered, &empty.tenants, self.monotonic());
    }

    /// Whether the tenant's catalog has been written to, and lists no blocks.
    async fn has_empty_catalog(&self, tenant: &TenantId) -> bool {
        // The objects of an erased tenant vanish on purpose, and loading its catalog would try to repair it.
        if !self.deps.directory.state_of(tenant).is_ok_and(|state| state < TenantState::Erasing) {
            return false;
        }
        let catalog = self.deps.catalog.load_without_periodic_listing(tenant).await;
        catalog.is_ok_and(|catalog| catalog.version > 0 && catalog.blocks.is_empty())
    }

    /// Returns the candidates without blocks. Compactors learn of a first block late, so tenants with recent pushes do not count.
    async fn find_empty_tenants(&self, candidates: BTreeSet<TenantId>) -> Result<BTreeSet<TenantId>, StatusError> {
        let sizes = self.read_stored_bytes(false).await;
        let mut empty = BTreeSet::new();
        let mut unreported = Vec::new();
        for tenant in candidates {
            match sizes.get(tenant.as_str()) {
                Some(0) => _ = empty.insert(tenant),
                Some(_) => {}
                None => unreported.push(tenant),
            }
        }
        // A compactor that has just started has not visited all its tenants yet.
        for some in unreported.chunks(CATALOGS_AT_ONCE) {
            let are_empty =
                join_all(some.iter().map(|tenant| self.has_empty_catalog(tenant)).collect::<Vec<_>>()).await;
            empty
                .extend(some.iter().zip(are_empty).filter(|(_, is_empty)| *is_empty).map(|(tenant, _)| tenant.clone()));
        }
        if empty.is_empty() {
            return Ok(empty);
        }
        let today = self.today();
        let meters = self.read_meters(today - 1..=today, None).await?;
        for (key, services) in meters.values().flat_map(|day| &day.0) {
            if let Some(life) = TenantLife::parse(key).filter(|_| services.values().any(|work| work.profiles > 0)) {
                empty.remove(&life.tenant);
            }
        }
        Ok(empty)
    }
}
