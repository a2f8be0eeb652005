//! Finds the tenants that this process owns, and follows the changes of their catalogs with as few requests as possible.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::roles::inquiry::{Respondent, from_json, to_json};
use flamelake_catalog::{CatalogError, CatalogState};
use flamelake_model::{StatusError, TenantId};

use crate::Compactor;
use crate::agenda::CatalogFacts;

impl Compactor {
    /// Lists the owned tenants, sorted, and forgets all others. Their grace periods stop counting in this process.
    pub(crate) async fn owned_tenants(&self) -> Result<Vec<TenantId>, CatalogError> {
        let all = self.deps.catalog.tenants().await?;
        let (owned, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|tenant| self.deps.ownership.owns(tenant));
        let is_owned = |tenant: &TenantId| owned.binary_search(tenant).is_ok();
        for tenant in others.iter().chain(&self.agenda.retain(is_owned)) {
            self.deps.catalog.stop_observing(tenant);
        }
        self.excluded.lock().retain(|tenant, _| is_owned(tenant) || self.shared.contains(tenant));
        Ok(owned)
    }

    /// Returns the facts of the newest known state. It sends requests only if a poll is due.
    pub(crate) async fn facts(&self, tenant: &TenantId) -> Result<CatalogFacts, CatalogError> {
        let catalog = &self.deps.catalog;
        let Some(known) = self.agenda.facts(tenant) else {
            return Ok(self.note(tenant, &*catalog.load(tenant).await?));
        };
        // Other roles of this process share the cache, so their commits are noticed for free.
        let cached = catalog.peek(tenant);
        if let Some(newer) = cached.as_ref().filter(|cached| cached.version > known.version) {
            return Ok(self.note(tenant, newer));
        }
        let now = self.deps.clock.monotonic();
        if !self.agenda.is_poll_due(tenant, now) {
            return Ok(known);
        }
        // Loading a cached state costs one request too, and keeps it fresh enough to be continued later.
        if cached.is_some() || catalog.has_version_after(tenant, known.version).await? {
            return Ok(self.note(tenant, &*catalog.load_unlisted(tenant).await?));
        }
        self.agenda.polled(tenant, known, now);
        Ok(known)
    }

    /// Returns a state of at least `version`, from the cache if possible.
    pub(crate) async fn state_from(&self, tenant: &TenantId, version: u64) -> Result<Arc<CatalogState>, CatalogError> {
        match self.deps.catalog.cached(tenant).filter(|cached| cached.version >= version) {
            Some(cached) => Ok(cached),
            None => self.deps.catalog.load_unlisted(tenant).await,
        }
    }

    /// Records a state that has just been read.
    pub(crate) fn note(&self, tenant: &TenantId, state: &CatalogState) -> CatalogFacts {
        let facts = CatalogFacts::of(&self.deps.catalog, state);
        self.agenda.polled(tenant, facts, self.deps.clock.monotonic());
        facts
    }
}

/// Reports the size of the owned tenants, or only of those with a limit on it.
#[async_trait::async_trait]
impl Respondent for Compactor {
    async fn answer(&self, request: &[u8]) -> Result<Vec<u8>, StatusError> {
        let only_limited = from_json::<bool>(request)?;
        let mut sizes = self.agenda.sizes();
        sizes.retain(|(tenant, _)| {
            (!only_limited || self.deps.limits.for_tenant(tenant).max_stored_bytes.0 > 0)
                && self.deps.ownership.owns(tenant)
        });
        Ok(to_json(&BTreeMap::from_iter(sizes.iter().map(|(tenant, bytes)| (tenant.as_str(), bytes)))))
    }
}
