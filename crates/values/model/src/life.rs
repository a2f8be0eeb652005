//! Distinguishes tenants that have used the same name at different times (docs/design/admin.md#lives).
//!
//! A tenant can be removed and created again under the same name. Each such use of the name is a *life*. State that can outlast a removal
//! must be keyed by [`TenantLife`] or check [`TenantLives`], because the name alone is not enough.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use crate::TenantId;

/// One use of a tenant name, from the tenant's creation to its removal. It is displayed as `acme` for the first life, and as `acme@1` for
/// the second.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TenantLife {
    /// The tenant's name.
    pub tenant: TenantId,
    /// The number of the life, counted from 0.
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

/// This process's view of the current life of each tenant name. Removing a tenant immediately starts the next life of its name. Clones
/// share their state.
#[derive(Clone, Debug, Default)]
pub struct TenantLives(Arc<RwLock<Known>>);

#[derive(Debug, Default)]
struct Known {
    /// The current life of each tenant name that is no longer in its first life.
    later: HashMap<TenantId, LaterLife>,
    is_complete: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct LaterLife {
    number: u64,
    endings: u64,
}

impl TenantLives {
    /// Returns the current life of a tenant name, to which any new state belongs.
    pub fn current(&self, tenant: &TenantId) -> TenantLife {
        TenantLife { tenant: tenant.clone(), number: self.number(tenant) }
    }

    /// The number of the [current](Self::current) life.
    pub fn number(&self, tenant: &TenantId) -> u64 {
        self.find(tenant).number
    }

    /// Counts the removals of this tenant name that this process has observed. Unlike the life number, the count does not jump when the
    /// lives are first loaded, so it is a suitable key for state that is built during startup.
    pub fn count_removals(&self, tenant: &TenantId) -> u64 {
        self.find(tenant).endings
    }

    /// Lists the tenant names with their [number of observed removals](Self::count_removals). Names with a count of 0 are omitted.
    pub fn list_removal_counts(&self) -> HashMap<TenantId, u64> {
        let known = self.0.read().unwrap_or_else(PoisonError::into_inner);
        let ended = known.later.iter().filter(|(_, life)| life.endings > 0);
        ended.map(|(tenant, life)| (tenant.clone(), life.endings)).collect()
    }

    /// Records the current life of a name.
    pub fn set(&self, tenant: &TenantId, number: u64) {
        if self.number(tenant) != number {
            let Known { later, is_complete } = &mut *self.0.write().unwrap_or_else(PoisonError::into_inner);
            let life = later.entry(tenant.clone()).or_default();
            *life = LaterLife { number, endings: life.endings + u64::from(*is_complete) };
        }
    }

    /// Records that the initial load has finished. From now on, each change of a life number counts as a removal.
    pub fn mark_complete(&self) {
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
        lives.set(&tenant, 2);
        lives.mark_complete();
        lives.set(&tenant, 2);
        assert_eq!((TenantLife::parse("acme@2"), lives.count_removals(&tenant)), (Some(lives.current(&tenant)), 0));
        lives.set(&tenant, 3);
        assert_eq!((&*lives.current(&tenant).to_string(), lives.count_removals(&tenant)), ("acme@3", 1));
    }
}
