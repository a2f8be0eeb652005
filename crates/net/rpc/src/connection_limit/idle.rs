//! The idle connections of a port, in the order in which they are evicted.
//!
//! The first is the longest idle connection of the tenant that has the most. So a tenant that leaks connections loses only its own.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A hash of the tenant header of a connection's last request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct TenantKey(pub(super) u64);

impl TenantKey {
    /// For connections of operators and health checks, and for those that have not sent an authorised request.
    pub(super) const NONE: Self = Self(0);
    /// For clients that do not name a tenant.
    pub(super) const ANONYMOUS: Self = Self(1);
}

/// When a connection became idle, as a number that only grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IdleSince(pub(super) u64);

/// The rank of a tenant. The highest one loses a connection next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    count: usize,
    oldest: Reverse<IdleSince>,
    tenant: TenantKey,
}

#[derive(Debug)]
pub(super) struct IdleConnections<T> {
    by_tenant: HashMap<TenantKey, BTreeMap<IdleSince, T>>,
    ranks: BTreeSet<Rank>,
}

impl<T: Copy> IdleConnections<T> {
    pub(super) fn new() -> Self {
        Self { by_tenant: HashMap::new(), ranks: BTreeSet::new() }
    }

    pub(super) fn insert(&mut self, tenant: TenantKey, since: IdleSince, connection: T) {
        self.change(tenant, |connections| connections.insert(since, connection));
    }

    pub(super) fn remove(&mut self, tenant: TenantKey, since: IdleSince) {
        self.change(tenant, |connections| connections.remove(&since));
    }

    /// Returns the connection that is evicted next.
    pub(super) fn first(&self) -> Option<T> {
        let rank = self.ranks.last()?;
        self.by_tenant.get(&rank.tenant)?.get(&rank.oldest.0).copied()
    }

    /// Whether `tenant`, with one more idle connection, would have at least as many as any other.
    pub(super) fn would_have_most(&self, tenant: TenantKey) -> bool {
        let own = self.by_tenant.get(&tenant).map_or(0, BTreeMap::len) + 1;
        self.ranks.last().is_none_or(|highest| own >= highest.count)
    }

    fn change(&mut self, tenant: TenantKey, change: impl FnOnce(&mut BTreeMap<IdleSince, T>) -> Option<T>) {
        let rank_of = |connections: &BTreeMap<IdleSince, T>| {
            let (oldest, _) = connections.first_key_value()?;
            Some(Rank { count: connections.len(), oldest: Reverse(*oldest), tenant })
        };
        let connections = self.by_tenant.entry(tenant).or_default();
        if let Some(rank) = rank_of(connections) {
            self.ranks.remove(&rank);
        }
        change(connections);
        if let Some(rank) = rank_of(connections) {
            self.ranks.insert(rank);
        } else {
            self.by_tenant.remove(&tenant);
        }
    }
}
