//! Gives each tenant its own state behind its own lock, so that work on one tenant never delays another.
//!
//! The map from tenants to their state is divided into shards. A push locks its shard only for the lookup.

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_model::{TenantId, TenantLives};
use parking_lot::{Mutex, RwLock};
use xxhash_rust::xxh3::xxh3_64;

const SHARDS: usize = 64;

/// One part of the map from tenants to their state. Each state is stored with a number that changes when the tenant is erased and its name
/// is used again.
type Shard<T> = RwLock<HashMap<TenantId, (u64, Arc<Mutex<T>>)>>;

/// A map with one value of `T` per tenant, created on first use. A tenant that is removed and created again under the same name gets a new
/// value.
#[derive(Debug)]
pub(crate) struct PerTenant<T> {
    shards: Vec<Shard<T>>,
    lives: TenantLives,
}

impl<T> PerTenant<T> {
    pub(crate) fn new(lives: TenantLives) -> Self {
        Self { shards: (0..SHARDS).map(|_| Shard::default()).collect(), lives }
    }

    /// Returns the state of a tenant, if it has any.
    pub(crate) fn get(&self, tenant: &TenantId) -> Option<Arc<Mutex<T>>> {
        let life = self.lives.current_life_number(tenant);
        self.shard(tenant).read().get(tenant).filter(|(own, _)| *own == life).map(|(_, state)| Arc::clone(state))
    }

    /// Returns the state of a tenant, which `create` makes on first use.
    pub(crate) fn get_or_create(&self, tenant: &TenantId, create: impl FnOnce() -> T) -> Arc<Mutex<T>> {
        self.get(tenant).unwrap_or_else(|| {
            let life = self.lives.current_life_number(tenant);
            let mut shard = self.shard(tenant).write();
            if shard.get(tenant).is_some_and(|(own, _)| *own != life) {
                shard.remove(tenant);
            }
            Arc::clone(&shard.entry(tenant.clone()).or_insert_with(|| (life, Arc::new(Mutex::new(create())))).1)
        })
    }

    /// Removes the states for which `keep` returns `false`. A state that is in use stays, so this never waits for a tenant's lock.
    pub(crate) fn retain(&self, keep: impl Fn(&T) -> bool) {
        for shard in &self.shards {
            shard.write().retain(|_, (_, state)| Arc::get_mut(state).is_none_or(|state| keep(state.get_mut())));
        }
    }

    fn shard(&self, tenant: &TenantId) -> &Shard<T> {
        &self.shards[xxh3_64(tenant.as_str().as_bytes()) as usize % SHARDS]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_locked_tenant_delays_no_other_and_is_not_removed() {
        let tenant = |number: usize| TenantId::parse(&format!("t{number}")).unwrap();
        let states = PerTenant::new(TenantLives::default());
        let busy = states.get_or_create(&tenant(0), || 0);
        let _locked = busy.lock();
        for number in 1..1000 {
            assert_eq!(*states.get_or_create(&tenant(number), || number).lock(), number);
        }
        states.retain(|number| *number == 7);
        let left: Vec<usize> = (0..1000).filter(|number| states.get(&tenant(*number)).is_some()).collect();
        assert_eq!(left, [0, 7]);
    }
}
