//! Tells apart the tenants that have had the same name (docs/design/admin.md#lives).
//!
//! A tenant can be removed and created again under the same name. Each such use of the name is a *life*. State that can outlast a removal
//! must be keyed by [`TenantLife`] or check [`Lives`], because the name alone is not enough.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use crate::TenantId;

/// One use of a name, from its creation to its removal. It displays as `acme` for the first life, and as `acme@1` for the next.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TenantLife {
    /// The name.
    pub tenant: TenantId,
    /// 0 for the first life.
    pub number: u64,
}

impl TenantLife {
    /// Parses what is displayed. It also accepts `acme@0`.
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

/// The current life of each tenant name, as far as this process knows. Removing a tenant starts the next life of its name at once. Clones
/// share their state.
#[derive(Clone, Debug, Default)]
pub struct Lives(Arc<RwLock<Known>>);

#[derive(Debug, Default)]
struct Known {
    /// Names in their first life are left out.
    later: HashMap<TenantId, LaterLife>,
    is_complete: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct LaterLife {
    number: u64,
    endings: u64,
}

impl Lives {
    /// The life to which new state of this name belongs.
    pub fn current(&self, tenant: &TenantId) -> TenantLife {
        TenantLife { tenant: tenant.clone(), number: self.number(tenant) }
    }

    /// The number of the [current](Self::current) life.
    pub fn number(&self, tenant: &TenantId) -> u64 {
        self.find(tenant).number
    }

    /// How often this process has seen a life of the name end. Unlike the number of the life, it does not jump when the lives are first
    /// loaded, so it suits state that is built during startup.
    pub fn count_endings(&self, tenant: &TenantId) -> u64 {
        self.find(tenant).endings
    }

    /// Lists the names with their [number of endings](Self::count_endings), unless that is 0.
    pub fn list_endings(&self) -> HashMap<TenantId, u64> {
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

    /// Records that all lives have been read, so that each further change is the end of one.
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
        let lives = Lives::default();
        let tenant = TenantId::parse("acme").unwrap();
        assert_eq!(lives.current(&tenant).to_string(), "acme");
        lives.set(&tenant, 2);
        lives.mark_complete();
        lives.set(&tenant, 2);
        assert_eq!((TenantLife::parse("acme@2"), lives.count_endings(&tenant)), (Some(lives.current(&tenant)), 0));
        lives.set(&tenant, 3);
        assert_eq!((&*lives.current(&tenant).to_string(), lives.count_endings(&tenant)), ("acme@3", 1));
    }
}
