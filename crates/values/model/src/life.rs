//! Distinguishes tenants that have used the same name at different times (docs/design/admin.md#lives).
//!
//! A tenant can be removed and created again under the same name. Each such use of the name is a *life*. Data that can outlast a removal,
//! such as a cache entry, must not be attributed to the new tenant. It must therefore be keyed by [`TenantLife`], or be checked against
//! [`TenantLives`].

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use crate::TenantId;

/// One use of a tenant name, from the tenant's creation to its removal. The first tenant named `acme` is displayed as `acme`. A tenant that
/// reuses the name after a removal is displayed as `acme@1`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TenantLife {
    /// The tenant's name.
    pub tenant: TenantId,
    /// Which use of the name this is: 0 for the first tenant with this name, 1 for a tenant that is created after the first was removed,
    /// and so on.
    pub number: u64,
}

impl TenantLife {
    /// Parses the displayed form, such as `acme` or `acme@1`. Also accepts `acme@0`.
    pub fn parse(text: &str) -> Option<Self> {
        let (name, number) = text.split_once('@').unwrap_or((text, "0"));
        Some(Self { tenant: TenantId::parse(name).ok()?, number: number.parse().ok()? })
    }
}

impl fmt::Display for TenantLife {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.number {
            0 => self.tenant.fmt(f),
            number => write!(f, "{}@{number}", self.tenant),
        }
    }
}

/// Tracks the current *life* of each tenant name, as far as this process knows it. A life is one use of the name, from a tenant's creation
/// to its removal. Removing a tenant immediately starts the next life of its name. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct TenantLives(Arc<RwLock<RemovalHistory>>);

#[derive(Debug, Default)]
struct RemovalHistory {
    /// For each tenant name that has been removed at least once, how often that has happened.
    later: HashMap<TenantId, LaterLife>,
    /// The tenants whose objects are being deleted from the bucket.
    erasing: HashSet<TenantId>,
    is_complete: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct LaterLife {
    number: u64,
    endings: u64,
}

impl TenantLives {
    /// Returns the identity of the tenant that currently has this name: the name, and the number of removed tenants that had it before. Use
    /// it as the key for new data, so that a later tenant with the same name does not see that data.
    pub fn current(&self, tenant: &TenantId) -> TenantLife {
        TenantLife { tenant: tenant.clone(), number: self.current_life_number(tenant) }
    }

    /// Returns how many earlier tenants had this name and were removed. It is the number in the result of [`current`](Self::current).
    pub fn current_life_number(&self, tenant: &TenantId) -> u64 {
        self.find(tenant).number
    }

    /// Counts how often a tenant with this name was removed since this process started.
    ///
    /// Use this count in the key of per-tenant state that is built during startup, and not the total number of removals. The total can jump
    /// during startup, when earlier removals are loaded. State that was built before the jump would then seem to belong to a removed
    /// tenant.
    pub fn tenant_removals_since_startup(&self, tenant: &TenantId) -> u64 {
        self.find(tenant).endings
    }

    /// Lists the tenant names with their [number of observed removals](Self::tenant_removals_since_startup). Names with a count of 0
    /// are omitted.
    pub fn tenant_removal_counts_since_startup(&self) -> HashMap<TenantId, u64> {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let ended = known.later.iter().filter(|(_, life)| life.endings > 0);
        ended.map(|(tenant, life)| (tenant.clone(), life.endings)).collect()
    }

    /// Records how many earlier tenants had this name and were removed.
    pub fn set_life_number(&self, tenant: &TenantId, number: u64) {
        if self.current_life_number(tenant) != number {
            let RemovalHistory { later, is_complete, .. } =
                &mut *self.0.write().unwrap_or_else(PoisonError::into_inner);
            let life = later.entry(tenant.clone()).or_default();
            *life = LaterLife { number, endings: life.endings + u64::from(*is_complete) };
        }
    }

    /// Records whether the tenant's objects are being deleted from the bucket.
    pub fn set_being_erased(&self, tenant: &TenantId, is_being_erased: bool) {
        let erasing = &mut self.0.write().unwrap_or_else(PoisonError::into_inner).erasing;
        if is_being_erased {
            erasing.insert(tenant.clone());
        } else {
            erasing.remove(tenant);
        }
    }

    /// Whether the tenant's objects are being deleted from the bucket, so that missing objects do not indicate damage.
    pub fn is_being_erased(&self, tenant: &TenantId) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).erasing.contains(tenant)
    }

    /// Records that the history of tenant removals has been loaded at startup. From now on, a change in a tenant name's number of removals
    /// counts as a removal that happened while this process was running.
    pub fn mark_tenant_removal_history_loaded(&self) {
        self.0.write().unwrap_or_else(PoisonError::into_inner).is_complete = true;
    }

    fn find(&self, tenant: &TenantId) -> LaterLife {
        self.0.read().unwrap_or_else(PoisonError::into_inner).later.get(tenant).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn learning_a_life_at_the_start_ends_none() {
        let lives = TenantLives::default();
        let tenant = TenantId::parse("acme").unwrap();
        assert_eq!(lives.current(&tenant).to_string(), "acme");
        lives.set_life_number(&tenant, 2);
        lives.mark_tenant_removal_history_loaded();
        lives.set_life_number(&tenant, 2);
        assert_eq!(
            (TenantLife::parse("acme@2"), lives.tenant_removals_since_startup(&tenant)),
            (Some(lives.current(&tenant)), 0)
        );
        lives.set_life_number(&tenant, 3);
        assert_eq!((&*lives.current(&tenant).to_string(), lives.tenant_removals_since_startup(&tenant)), ("acme@3", 1));
    }
}
