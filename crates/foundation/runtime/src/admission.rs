//! Limits how many requests run and how many wait. Further requests are rejected and can be retried later (promise P5 in ARCHITECTURE.md).
//!
//! Tenants take turns, and one tenant can fill at most half of the queue.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::fair::{FairPermit, FairSemaphore};

/// Names the party that waits, usually the tenants of a request. Requests with the same key share their turns and their limit.
type Key = String;

/// The error for a request that finds the queue full, or its party's half of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueFull {
    /// The number of waiting requests of the same party.
    pub waiting: usize,
    /// The size of the queue.
    pub waiting_max: usize,
}

/// A queue that requests pass before they run.
#[derive(Debug)]
pub struct Admission {
    running: FairSemaphore<Key>,
    /// Each [`AdmissionPermit`] holds a clone of this `Arc`, so its reference count shows whether any request is running.
    permits: Arc<()>,
    waiting: Mutex<WaitCounts>,
    waiting_max: usize,
    /// The semaphores of the tenants that have their own limit on concurrent requests. Unused semaphores are removed when the map grows.
    own: Mutex<HashMap<Key, TenantSlots>>,
}

#[derive(Debug)]
struct TenantSlots {
    max: usize,
    free: Arc<Semaphore>,
}

/// Allows one request to run. Dropping it frees the slot.
#[derive(Debug)]
pub struct AdmissionPermit {
    _permit: FairPermit<Key>,
    _own: Option<OwnedSemaphorePermit>,
    _counted: Arc<()>,
}

#[derive(Debug, Default)]
struct WaitCounts {
    all: usize,
    by_tenant: HashMap<Key, usize>,
}

/// Counts a request as waiting until the guard is dropped, so cancelled requests leave the queue too.
struct WaitGuard<'a>(&'a Admission, &'a Key);

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        let mut waiting = self.0.waiting.lock();
        waiting.all -= 1;
        if let Some(own) = waiting.by_tenant.get_mut(self.1) {
            *own -= 1;
            if *own == 0 {
                waiting.by_tenant.remove(self.1);
            }
        }
    }
}

impl Admission {
    /// Creates a queue in which `running_max` requests run and `waiting_max` wait.
    pub fn new(running_max: usize, waiting_max: usize) -> Self {
        Self {
            running: FairSemaphore::new(running_max),
            permits: Arc::default(),
            waiting: Mutex::default(),
            waiting_max,
            own: Mutex::default(),
        }
    }

    /// Whether no request is running.
    pub fn is_idle(&self) -> bool {
        Arc::strong_count(&self.permits) == 1
    }

    /// Waits until the request may run. `own_max` is the concurrency limit of these tenants, where 0 means no limit.
    pub async fn enter(&self, tenants: &Key, own_max: usize) -> Result<AdmissionPermit, QueueFull> {
        let own = self.tenant_semaphore(tenants, own_max);
        let mut wait_guard = None;
        let own = match own {
            None => None,
            Some(own) => match Arc::clone(&own).try_acquire_owned() {
                Ok(permit) => Some(permit),
                Err(_) => {
                    wait_guard = Some(self.join_queue(tenants)?);
                    // Acquiring cannot fail, because the semaphore is never closed.
                    own.acquire_owned().await.ok()
                }
            },
        };
        if let Some(permit) = self.running.try_acquire() {
            return Ok(AdmissionPermit { _permit: permit, _own: own, _counted: Arc::clone(&self.permits) });
        }
        if wait_guard.is_none() {
            wait_guard = Some(self.join_queue(tenants)?);
        }
        let permit = AdmissionPermit {
            _permit: self.running.acquire(tenants).await,
            _own: own,
            _counted: Arc::clone(&self.permits),
        };
        drop(wait_guard);
        Ok(permit)
    }

    /// Returns the semaphore for the tenants' concurrency limit, if they have one. A changed limit applies only to later requests.
    fn tenant_semaphore(&self, tenants: &Key, max: usize) -> Option<Arc<Semaphore>> {
        if max == 0 {
            return None;
        }
        let mut own = self.own.lock();
        if own.len() > self.waiting_max && !own.contains_key(tenants) {
            own.retain(|_, limit| limit.free.available_permits() < limit.max);
        }
        let fresh = || TenantSlots { max, free: Arc::new(Semaphore::new(max.min(Semaphore::MAX_PERMITS))) };
        let limit = own.entry(tenants.clone()).or_insert_with(fresh);
        if limit.max != max {
            *limit = fresh();
        }
        Some(Arc::clone(&limit.free))
    }

    fn join_queue<'a>(&'a self, tenants: &'a Key) -> Result<WaitGuard<'a>, QueueFull> {
        let mut waiting = self.waiting.lock();
        let own = waiting.by_tenant.get(tenants).copied().unwrap_or_default();
        if waiting.all >= self.waiting_max || own >= self.waiting_max.div_ceil(2) {
            return Err(QueueFull { waiting: own, waiting_max: self.waiting_max });
        }
        waiting.all += 1;
        *waiting.by_tenant.entry(tenants.clone()).or_default() += 1;
        Ok(WaitGuard(self, tenants))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn tenant(name: &str) -> Key {
        name.to_owned()
    }

    #[tokio::test]
    async fn one_runs_one_waits_the_third_is_refused() {
        let queue = Admission::new(1, 1);
        let a = tenant("a");
        let running = queue.enter(&a, 0).await.unwrap();
        let mut waiting = Box::pin(queue.enter(&a, 0));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(queue.enter(&a, 0).await.is_err());
        drop(running);
        let second = waiting.await.unwrap();
        assert_eq!(queue.waiting.lock().all, 0);
        assert!(!queue.is_idle());
        drop(second);
        assert!(queue.is_idle());
    }

    #[tokio::test]
    async fn a_cancelled_query_frees_its_place_in_the_queue() {
        let queue = Admission::new(1, 1);
        let a = tenant("a");
        let _running = queue.enter(&a, 0).await.unwrap();
        drop(Box::pin(queue.enter(&a, 0)).as_mut().now_or_never());
        assert!(Box::pin(queue.enter(&a, 0)).as_mut().now_or_never().is_none(), "waits, is not refused");
    }

    #[tokio::test]
    async fn a_tenant_runs_no_more_than_its_own_limit() {
        let queue = Admission::new(10, 10);
        let a = tenant("a");
        let b = tenant("b");
        let running = queue.enter(&a, 1).await.unwrap();
        let mut second = Box::pin(queue.enter(&a, 1));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(Box::pin(queue.enter(&b, 1)).as_mut().now_or_never().is_some());
        drop(running);
        assert!(second.as_mut().now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_flood_of_one_tenant_leaves_room_and_turns_for_others() {
        let queue = Admission::new(1, 10);
        let flood = tenant("flood");
        let other = tenant("other");
        let running = queue.enter(&flood, 0).await.unwrap();
        let mut of_flood: Vec<_> = (0..5).map(|_| Box::pin(queue.enter(&flood, 0))).collect();
        for waiting in &mut of_flood {
            assert!(waiting.as_mut().now_or_never().is_none());
        }
        assert!(queue.enter(&flood, 0).await.is_err());
        let mut of_other = Box::pin(queue.enter(&other, 0));
        assert!(of_other.as_mut().now_or_never().is_none());
        drop(running);
        let first = of_flood[0].as_mut().now_or_never().expect("the flood came first").unwrap();
        drop(first);
        assert!(of_other.as_mut().now_or_never().is_some(), "then it is the other's turn");
    }
}
