//! A fair queue: pushes wait in one queue per tenant, and each waiting tenant gets an equal share of the bytes that are written to the log.
//!
//! The algorithm is start-time fair queueing. Each tenant has a counter of the bytes that it was served since all queues were last empty.
//! The tenant with the lowest counter goes first. When an idle tenant returns, its counter is raised to that of the push served last, so
//! idle time earns no credit.
//!
//! A tenant with a thousand waiting pushes thus delays another tenant by only one push. Each tenant's pushes keep their order.

use std::collections::{BTreeSet, HashMap, VecDeque};

use flamelake_model::TenantId;

/// The waiting pushes of all tenants.
#[derive(Debug)]
pub(super) struct FairQueue<T> {
    queues: HashMap<TenantId, TenantQueue<T>>,
    /// The tenants with waiting pushes, in the order in which they are served. Each is paired with its counter of served bytes, and the
    /// lowest counter goes first.
    order: BTreeSet<(u64, TenantId)>,
    /// The virtual time of fair queueing, in bytes. Each tenant has a counter of served bytes, and serving a push sets this field to its
    /// tenant's counter, not including that push. When an idle tenant returns, its counter is raised to this value, so idle time earns no
    /// credit.
    now: u64,
    bytes: usize,
}

#[derive(Debug)]
struct TenantQueue<T> {
    /// Each push with its size in bytes.
    waiting: VecDeque<(T, usize)>,
    /// Counts the bytes of this tenant's pushes that were served. The tenant with the lowest counter is served next. Fair queueing calls it
    /// the virtual start time.
    start: u64,
}

impl<T> FairQueue<T> {
    pub(super) fn new() -> Self {
        Self { queues: HashMap::new(), order: BTreeSet::new(), now: 0, bytes: 0 }
    }

    /// Returns the total size of the waiting pushes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(super) fn push(&mut self, tenant: &TenantId, bytes: usize, push: T) {
        let queue =
            self.queues.entry(tenant.clone()).or_insert_with(|| TenantQueue { waiting: VecDeque::new(), start: 0 });
        if queue.waiting.is_empty() {
            queue.start = queue.start.max(self.now);
            self.order.insert((queue.start, tenant.clone()));
        }
        queue.waiting.push_back((push, bytes));
        self.bytes += bytes;
    }

    /// Takes pushes in fair order until their total size reaches `bytes_max`. The last one may exceed it.
    pub(super) fn take(&mut self, bytes_max: usize) -> Vec<T> {
        let mut taken = Vec::new();
        let mut sum = 0;
        while sum < bytes_max
            && let Some((push, bytes)) = self.pop()
        {
            taken.push(push);
            sum += bytes;
        }
        if self.order.is_empty() {
            self.now = 0;
            self.queues = HashMap::new();
        }
        taken
    }

    fn pop(&mut self) -> Option<(T, usize)> {
        let (start, tenant) = self.order.pop_first()?;
        let queue = self.queues.get_mut(&tenant)?;
        let (push, bytes) = queue.waiting.pop_front()?;
        self.now = start;
        // An empty push counts as one byte, so that the tenant's counter of served bytes still advances.
        queue.start = start.saturating_add(bytes.max(1) as u64);
        if !queue.waiting.is_empty() {
            self.order.insert((queue.start, tenant));
        }
        self.bytes = self.bytes.saturating_sub(bytes);
        Some((push, bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(name: &str) -> TenantId {
        TenantId::parse(name).unwrap()
    }

    #[test]
    fn a_flood_delays_others_by_one_push() {
        let mut queues = FairQueue::new();
        let loud = tenant("loud");
        let quiet = tenant("quiet");
        for at in 0..5 {
            queues.push(&loud, 10, ("loud", at));
        }
        assert_eq!(queues.take(15), [("loud", 0), ("loud", 1)], "alone it has everything");
        queues.push(&quiet, 1, ("quiet", 0));
        queues.push(&quiet, 1, ("quiet", 1));
        assert_eq!(queues.take(1), [("quiet", 0)]);
        assert_eq!(queues.take(12), [("quiet", 1), ("loud", 2), ("loud", 3)]);
        assert_eq!((queues.bytes(), queues.is_empty()), (10, false));
        assert_eq!(queues.take(usize::MAX), [("loud", 4)]);
        assert_eq!((queues.bytes(), queues.is_empty(), queues.take(1)), (0, true, vec![]));
    }

    #[test]
    fn who_was_away_has_nothing_saved() {
        let mut queues = FairQueue::new();
        let old = tenant("old");
        let new = tenant("new");
        for _ in 0..100 {
            queues.push(&old, 10, "old");
        }
        assert_eq!(queues.take(500).len(), 50);
        for _ in 0..100 {
            queues.push(&new, 10, "new");
        }
        let taken = queues.take(200);
        assert_eq!(
            taken.iter().filter(|name| **name == "new").count(),
            11,
            "it begins where the other was served last: {taken:?}"
        );
    }

    #[test]
    fn large_pushes_count_for_more() {
        let mut queues = FairQueue::new();
        let large = tenant("large");
        let small = tenant("small");
        for _ in 0..10 {
            queues.push(&large, 1000, "large");
        }
        for _ in 0..100 {
            queues.push(&small, 100, "small");
        }
        let taken = queues.take(4000);
        assert_eq!(taken.iter().filter(|name| **name == "large").count(), 2, "{taken:?}");
        assert_eq!(taken.iter().filter(|name| **name == "small").count(), 20);
    }
}
