//! A semaphore that shares its permits fairly between keys, such as tenants. The code also calls a permit a turn.
//!
//! The waiting key that has recently had the fewest permits is served first, regardless of arrival order. Keys with equal counts are served
//! in rotation. A key with a thousand waiting requests therefore gets no more than its share, and a key with few requests hardly waits.
//!
//! Within a key, [jobs](JobId) are served in rotation. So a small query does not wait behind all parts of its tenant's large query.
//!
//! Some keys may be *urgent*. They never wait for the others, and so can hold all permits a second time. The others get what the urgent
//! keys leave, and always one permit, so that they cannot starve.
//!
//! There are two ways to use it:
//!
//! - [`FairSemaphore::acquire`] returns a permit that is held until it is dropped.
//! - [`FairSemaphore::run_with_permit`] wraps a future, which then holds a permit only while it computes.
//!
//! A wrapped future releases its permit whenever it waits for something, such as I/O. When it merely yields, it keeps the permit, so that
//! other work waits in this fair queue and not in the runtime's first-come queue. The exception is that a waiting key has had no more
//! permits than the future's own key: the permit is then passed on.

use std::collections::{HashMap, VecDeque};
use std::future::Future;
use std::hash::Hash;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// After this many permits have been granted, every key's count of permits is halved, so that old usage is forgotten within about a second.
/// This also limits how long a new key, whose count starts at 0, is preferred over the others.
const DECAY_EVERY: u64 = 256;

/// Identifies one of the parties, such as tenants, between which the semaphore's permits are shared fairly.
pub trait FairnessKey: Hash + Eq + Clone + Send + Sync + Unpin + 'static {}

impl<K: Hash + Eq + Clone + Send + Sync + Unpin + 'static> FairnessKey for K {}

/// Identifies a piece of work that can wait for several permits at once, such as a query that reads many blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobId(u64);

impl JobId {
    /// Returns an id that no other job of this process has.
    pub fn unique() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// A semaphore whose permits are shared fairly between keys. Clones share the same permits.
pub struct FairSemaphore<K: FairnessKey> {
    inner: Arc<Mutex<Inner<K>>>,
}

impl<K: FairnessKey> std::fmt::Debug for FairSemaphore<K> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let inner = self.inner.lock();
        f.debug_struct("FairSemaphore").field("held", &inner.held).field("keys_waiting", &inner.rotation.len()).finish()
    }
}

impl<K: FairnessKey> Clone for FairSemaphore<K> {
    fn clone(&self) -> Self {
        Self { inner: Arc::clone(&self.inner) }
    }
}

struct Inner<K: FairnessKey> {
    permits: usize,
    urgent_permits: usize,
    is_urgent: fn(&K) -> bool,
    held: HeldPermits,
    /// The waiting jobs of each key, in the order in which they are served. Empty queues are removed.
    waiting: HashMap<K, VecDeque<WaitingJob<K>>>,
    /// The keys of `waiting`, in the order in which ties are broken.
    rotation: VecDeque<K>,
    /// How many permits each key has taken recently. A missing entry means zero.
    taken: HashMap<K, u64>,
    /// The number of permits that all keys together have taken.
    all_taken: u64,
}

#[derive(Debug, Default)]
struct HeldPermits {
    urgent: usize,
    others: usize,
}

impl HeldPermits {
    fn of(&mut self, is_urgent: bool) -> &mut usize {
        if is_urgent { &mut self.urgent } else { &mut self.others }
    }
}

/// The waiters of one job, in the order of their arrival.
struct WaitingJob<K: FairnessKey> {
    /// `None` for a waiter that belongs to no larger job.
    id: Option<JobId>,
    waiters: VecDeque<oneshot::Sender<FairPermit<K>>>,
}

/// A permit. Dropping it passes it to the next waiter.
#[derive(Debug)]
pub struct FairPermit<K: FairnessKey> {
    /// The semaphore to which this permit returns. `None` if it has already been released.
    owner: Option<FairSemaphore<K>>,
    is_urgent: bool,
}

impl<K: FairnessKey> Drop for FairPermit<K> {
    fn drop(&mut self) {
        if let Some(turns) = self.owner.take() {
            *turns.inner.lock().held.of(self.is_urgent) -= 1;
            turns.serve_waiters();
        }
    }
}

impl<K: FairnessKey> FairSemaphore<K> {
    /// Creates a semaphore with `permits` permits, but at least one.
    pub fn new(permits: usize) -> Self {
        Self::with_urgent_keys(permits, |_| false)
    }

    /// Like [`new`](Self::new), but the keys for which `is_urgent` is true come first.
    pub fn with_urgent_keys(permits: usize, is_urgent: fn(&K) -> bool) -> Self {
        let inner = Inner {
            permits: permits.max(1),
            urgent_permits: permits.max(1),
            is_urgent,
            held: HeldPermits::default(),
            waiting: HashMap::new(),
            rotation: VecDeque::new(),
            taken: HashMap::new(),
            all_taken: 0,
        };
        Self { inner: Arc::new(Mutex::new(inner)) }
    }

    /// Changes how many permits the urgent keys may hold, to at least one.
    pub fn set_urgent_permits(&self, permits: usize) {
        self.inner.lock().urgent_permits = permits.max(1);
        self.serve_waiters();
    }

    /// Takes a permit that is not urgent without waiting, if one is free and the queue has no other taker.
    pub fn try_acquire(&self) -> Option<FairPermit<K>> {
        self.inner.lock().try_take(false).then(|| FairPermit { owner: Some(self.clone()), is_urgent: false })
    }

    /// Waits for a permit, and counts it as used by `key`. Dropping the returned future leaves the queue.
    pub async fn acquire(&self, key: &K) -> FairPermit<K> {
        self.acquire_for_job(key, None).await
    }

    async fn acquire_for_job(&self, key: &K, job: Option<JobId>) -> FairPermit<K> {
        loop {
            let turn = {
                let mut inner = self.inner.lock();
                let is_urgent = (inner.is_urgent)(key);
                if inner.try_take(is_urgent) {
                    inner.count(key);
                    return FairPermit { owner: Some(self.clone()), is_urgent };
                }
                inner.enqueue(key, job)
            };
            // The receive fails only if the sender was dropped without granting a permit. In that case, queue again.
            if let Ok(turn) = turn.await {
                return turn;
            }
        }
    }

    /// Wraps `future` so that it is polled only while it holds a permit. The permits are counted towards `key`.
    pub fn run_with_permit<F: Future>(&self, key: K, future: F) -> PermitGatedFuture<K, F> {
        let turns = self.clone();
        let flag = Arc::new(WakeFlag::default());
        PermitGatedFuture { turns, key, job: None, turn: None, waiting: None, flag, future: Box::pin(future) }
    }

    /// Decides whether `key`, which holds a permit, should hand it to a waiter. It should if some waiting key has recently taken as many
    /// permits as `key`, or fewer, or if urgent keys have taken its place. Otherwise `key` keeps the permit, and its count of permits taken grows by one.
    fn should_yield(&self, key: &K) -> bool {
        let mut inner = self.inner.lock();
        let own = inner.taken_by(key);
        let is_urgent = (inner.is_urgent)(key);
        let is_displaced = !is_urgent && inner.held.others > inner.permits_of(false);
        let comes_first = |other: &K| (inner.is_urgent)(other) == is_urgent && inner.taken_by(other) <= own;
        if is_displaced || inner.waiting.keys().any(comes_first) {
            return true;
        }
        inner.count(key);
        false
    }

    /// Hands the free permits to waiters.
    fn serve_waiters(&self) {
        loop {
            let Some((waiter, is_urgent)) = self.inner.lock().next() else { return };
            // If the waiter has left the queue, the permit comes back. Dropping it would call this function again, for each such waiter.
            if let Err(mut back) = waiter.send(FairPermit { owner: Some(self.clone()), is_urgent }) {
                back.owner = None;
                *self.inner.lock().held.of(is_urgent) -= 1;
            }
        }
    }
}

impl<K: FairnessKey> Inner<K> {
    /// How many permits the urgent keys, or the others, may hold now.
    fn permits_of(&self, is_urgent: bool) -> usize {
        if is_urgent { self.urgent_permits } else { self.permits.saturating_sub(self.held.urgent).max(1) }
    }

    fn has_free_permit(&self, is_urgent: bool) -> bool {
        let held = if is_urgent { self.held.urgent } else { self.held.others };
        held < self.permits_of(is_urgent)
    }

    /// Takes a free permit, unless that would overtake a waiter.
    fn try_take(&mut self, is_urgent: bool) -> bool {
        let is_taken =
            self.has_free_permit(is_urgent) && !self.rotation.iter().any(|key| (self.is_urgent)(key) == is_urgent);
        *self.held.of(is_urgent) += usize::from(is_taken);
        is_taken
    }

    fn enqueue(&mut self, key: &K, id: Option<JobId>) -> oneshot::Receiver<FairPermit<K>> {
        let (sender, receiver) = oneshot::channel();
        if !self.waiting.contains_key(key) {
            self.rotation.push_back(key.clone());
        }
        let queue = self.waiting.entry(key.clone()).or_default();
        // Remove cancelled jobs now and then, so that they do not pile up.
        if queue.len().is_power_of_two() {
            queue.retain(|job| !job.waiters.iter().all(oneshot::Sender::is_closed));
        }
        match id.and_then(|id| queue.iter_mut().find(|job| job.id == Some(id))) {
            Some(job) => job.waiters.push_back(sender),
            None => queue.push_back(WaitingJob { id, waiters: VecDeque::from([sender]) }),
        }
        receiver
    }

    fn taken_by(&self, key: &K) -> u64 {
        self.taken.get(key).copied().unwrap_or_default()
    }

    fn count(&mut self, key: &K) {
        match self.taken.get_mut(key) {
            Some(taken) => *taken += 1,
            None => drop(self.taken.insert(key.clone(), 1)),
        }
        self.all_taken += 1;
        if self.all_taken.is_multiple_of(DECAY_EVERY) {
            for taken in self.taken.values_mut() {
                *taken /= 2;
            }
            self.taken.retain(|_, taken| *taken > 0);
        }
    }

    /// Takes a free permit for a waiter. Returns that waiter, and whether it is urgent.
    fn next(&mut self) -> Option<(oneshot::Sender<FairPermit<K>>, bool)> {
        while let Some(at) = self.choose_key() {
            let Some(key) = self.rotation.remove(at) else { break };
            let Some(mut queue) = self.waiting.remove(&key) else { continue };
            let Some(mut job) = queue.pop_front() else { continue };
            let next = job.waiters.pop_front();
            if !job.waiters.is_empty() {
                queue.push_back(job);
            }
            self.count(&key);
            let is_urgent = (self.is_urgent)(&key);
            if !queue.is_empty() {
                self.waiting.insert(key.clone(), queue);
                self.rotation.push_back(key);
            }
            if let Some(next) = next {
                *self.held.of(is_urgent) += 1;
                return Some((next, is_urgent));
            }
        }
        None
    }

    /// Returns the position in `rotation` of the key that is served next. Urgent keys come first, and then the key that has recently taken
    /// the fewest permits. In a tie, `min_by_key` picks the one that has waited longest.
    fn choose_key(&self) -> Option<usize> {
        let servable = self.rotation.iter().enumerate().filter(|(_, key)| self.has_free_permit((self.is_urgent)(key)));
        servable.min_by_key(|(_, key)| (!(self.is_urgent)(key), self.taken_by(key))).map(|(at, _)| at)
    }
}

/// The future that [`FairSemaphore::run_with_permit`] returns.
pub struct PermitGatedFuture<K: FairnessKey, F> {
    turns: FairSemaphore<K>,
    key: K,
    job: Option<JobId>,
    turn: Option<FairPermit<K>>,
    waiting: Option<Pin<Box<dyn Future<Output = FairPermit<K>> + Send>>>,
    flag: Arc<WakeFlag>,
    future: Pin<Box<F>>,
}

/// A waker that records and forwards each wake, to detect whether a future has woken itself.
#[derive(Debug, Default)]
struct WakeFlag {
    woken: AtomicBool,
    waker: Mutex<Option<Waker>>,
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.store(true, Ordering::Release);
        let waker = self.waker.lock().clone();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl<K: FairnessKey, F> std::fmt::Debug for PermitGatedFuture<K, F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").finish_non_exhaustive()
    }
}

impl<K: FairnessKey, F> PermitGatedFuture<K, F> {
    /// Makes this future a part of `job`. All parts of a job together get as many permits as one other future of the key.
    #[must_use]
    pub fn part_of(self, job: JobId) -> Self {
        Self { job: Some(job), ..self }
    }

    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<FairPermit<K>> {
        // Hand the permit to a waiter if some waiting key has recently taken as many permits as this future's key, or fewer. This future
        // then rejoins the end of its key's queue.
        if self.turn.is_some() && self.turns.should_yield(&self.key) {
            self.turn = None;
        }
        if let Some(turn) = self.turn.take() {
            return Poll::Ready(turn);
        }
        let waiting = self.waiting.get_or_insert_with(|| {
            let turns = self.turns.clone();
            let key = self.key.clone();
            let job = self.job;
            Box::pin(async move { turns.acquire_for_job(&key, job).await })
        });
        let turn = std::task::ready!(waiting.as_mut().poll(context));
        self.waiting = None;
        Poll::Ready(turn)
    }
}

impl<K: FairnessKey, F: Future> Future for PermitGatedFuture<K, F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let turn = std::task::ready!(self.poll_turn(context));
        self.flag.woken.store(false, Ordering::Release);
        self.flag.waker.lock().clone_from(&Some(context.waker().clone()));
        let waker = Waker::from(Arc::clone(&self.flag));
        let polled = self.future.as_mut().poll(&mut Context::from_waker(&waker));
        // Keep the permit only if the future woke itself, and so can continue at once. Release it if the future has finished or is waiting
        // for something else.
        self.turn = (polled.is_pending() && self.flag.woken.load(Ordering::Acquire)).then_some(turn);
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    fn poll<F: Future + Unpin>(future: &mut F) -> Poll<F::Output> {
        Pin::new(future).poll(&mut Context::from_waker(std::task::Waker::noop()))
    }

    /// The order in which keys that arrive in the given order are served by a single turn.
    fn order(arrivals: &str) -> String {
        let turns = FairSemaphore::new(1);
        let mut running = turns.try_acquire();
        let mut waiting: Vec<_> = arrivals
            .chars()
            .map(|key| {
                (
                    key,
                    Box::pin({
                        let turns = turns.clone();
                        async move { turns.acquire(&key).await }
                    }),
                )
            })
            .collect();
        for (_, future) in &mut waiting {
            assert!(poll(future).is_pending());
        }
        let mut served = String::new();
        while !waiting.is_empty() {
            drop(running.take());
            let at = (0..waiting.len()).find(|at| match poll(&mut waiting[*at].1) {
                Poll::Ready(turn) => {
                    running = Some(turn);
                    true
                }
                Poll::Pending => false,
            });
            served.push(waiting.remove(at.expect("a turn that is free goes to somebody")).0);
        }
        served
    }

    #[test]
    fn keys_take_turns_whoever_came_first() {
        assert_eq!(order("aaaaaaab"), "abaaaaaa");
        assert_eq!(order("aabbccc"), "abcabcc");
    }

    #[test]
    fn who_had_less_goes_first_and_old_turns_are_forgotten() {
        let turns = FairSemaphore::new(1);
        let take = |key: char, times: u64| {
            for _ in 0..times {
                drop(poll(&mut Box::pin(turns.acquire(&key))));
            }
        };
        let first = || {
            let running = turns.try_acquire().unwrap();
            let mut a = Box::pin(turns.acquire(&'a'));
            let mut b = Box::pin(turns.acquire(&'b'));
            assert!(poll(&mut a).is_pending() && poll(&mut b).is_pending());
            drop(running);
            if poll(&mut a).is_ready() { 'a' } else { 'b' }
        };
        take('a', 20);
        take('b', 10);
        assert_eq!(first(), 'b');
        take('c', 10 * DECAY_EVERY);
        assert_eq!(first(), 'a', "as many, so who came first");
    }

    #[test]
    fn who_leaves_takes_no_turn_and_none_is_lost() {
        let turns = FairSemaphore::new(1);
        let running = turns.try_acquire().unwrap();
        let mut leaver = Box::pin(turns.acquire(&'a'));
        let mut stays = Box::pin(turns.acquire(&'b'));
        assert!(poll(&mut leaver).is_pending() && poll(&mut stays).is_pending());
        drop(leaver);
        drop(running);
        let Poll::Ready(turn) = poll(&mut stays) else { panic!("the turn of who left is lost") };
        let mut granted = Box::pin(turns.acquire(&'a'));
        assert!(poll(&mut granted).is_pending());
        drop(turn);
        // This waiter was granted the turn, but is dropped before it is polled.
        drop(granted);
        assert!(turns.try_acquire().is_some());
        assert!(turns.try_acquire().is_some(), "the one before was given back at once");
    }

    #[test]
    fn a_small_job_does_not_wait_behind_all_parts_of_a_large_one() {
        let turns = FairSemaphore::new(1);
        let running = turns.try_acquire().unwrap();
        let large = JobId::unique();
        let served = Mutex::new(String::new());
        let mut waiting: Vec<_> = "LLLLst"
            .chars()
            .map(|name| {
                let served = &served;
                let part = turns.run_with_permit('a', async move { served.lock().push(name) });
                if name == 'L' { part.part_of(large) } else { part }
            })
            .collect();
        waiting.retain_mut(|part| poll(part).is_pending());
        drop(running);
        for _ in 0..waiting.len() {
            waiting.retain_mut(|part| poll(part).is_pending());
        }
        assert_eq!(*served.lock(), "LstLLL");
    }

    /// Yields once, as long-running work does between steps.
    async fn pause() {
        let mut paused = false;
        std::future::poll_fn(|context| {
            if std::mem::replace(&mut paused, true) {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }

    #[tokio::test]
    async fn a_small_task_among_many_large_ones_computes_almost_at_once() {
        let turns = FairSemaphore::new(1);
        let stretches = Arc::new(AtomicUsize::new(0));
        let task = |key: char, count: usize| {
            let stretches = Arc::clone(&stretches);
            turns.run_with_permit(key, async move {
                for _ in 0..count {
                    stretches.fetch_add(1, Ordering::Relaxed);
                    pause().await;
                }
                stretches.load(Ordering::Relaxed)
            })
        };
        let flood: Vec<_> = (0..100).map(|_| tokio::spawn(task('a', 1_000_000))).collect();
        while stretches.load(Ordering::Relaxed) < 100 {
            tokio::task::yield_now().await;
        }
        let before = stretches.load(Ordering::Relaxed);
        let done = tokio::spawn(task('b', 10)).await.unwrap();
        assert!(done - before <= 14, "10 stretches took until {} others were done", done - before);
        for large in flood {
            large.abort();
        }
    }

    #[tokio::test]
    async fn who_waits_for_something_else_holds_no_turn() {
        let turns = FairSemaphore::new(1);
        let (sender, receiver) = oneshot::channel::<()>();
        let waits = tokio::spawn(turns.run_with_permit('a', receiver));
        tokio::task::yield_now().await;
        assert!(turns.try_acquire().is_some());
        drop(sender);
        assert!(waits.await.unwrap().is_err());
    }

    #[tokio::test]
    async fn urgent_keys_never_wait_for_the_others_and_leave_them_one_permit() {
        use futures::FutureExt as _;
        let turns = FairSemaphore::with_urgent_keys(2, |key: &&str| *key == "push");
        let take = |key: &'static str| turns.acquire(&key).now_or_never();
        let mut queries = vec![take("query").unwrap(), take("query").unwrap()];
        let pushes = [take("push").unwrap(), take("push").unwrap()];
        assert!(take("push").is_none(), "pushes have a limit of their own");
        assert!(turns.should_yield(&"query"), "one of two queries makes room");
        queries.pop();
        assert!(!turns.should_yield(&"query") && take("query").is_none());
        queries.pop();
        let _query = take("query").expect("one query always runs");

        let mut waiting = Box::pin(turns.acquire(&"query"));
        assert!((&mut waiting).now_or_never().is_none());
        drop(pushes);
        assert!(waiting.now_or_never().is_some());
    }
}
