//! The simulated etcd: the in-memory store of cluster members (`InMemoryMemberStore`) behind a faulty network. Leases expire by the true
//! simulated time, not by the clock of any process.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use async_trait::async_trait;
use flamelake_ring::{
    InMemoryMemberStore, LeaseId, MemberStore, MemberStoreChangeBatch, MemberStoreChangeStream, MemberStoreError,
    MemberStoreSnapshot, MemberStoreTransaction,
};
use flamelake_runtime::clock::SharedClock;
use futures::StreamExt;
use rand::RngExt;

use crate::step::{EtcdFault, LinkFault};
use crate::world::{ETCD, Event, ProcessId, World};

/// The timeout of a call to etcd.
const TIMEOUT: Duration = Duration::from_secs(2);
/// While the network link between a process and etcd is cut, the process's subscription to key changes (its etcd watch) polls the link. The
/// subscription fails after this many unsuccessful checks in a row.
const LINK_CHECKS_MAX: u32 = 6;

/// The state of the etcd cluster.
#[derive(Default)]
pub(crate) struct Etcd {
    keys: InMemoryMemberStore,
    /// The expiry time and the TTL of each lease.
    leases: BTreeMap<LeaseId, (Duration, Duration)>,
}

impl World {
    pub(crate) fn inject_etcd_fault(&self, fault: EtcdFault) {
        let keys = self.etcd.lock().keys.clone();
        match fault {
            EtcdFault::Down => keys.simulate_outage(true),
            EtcdFault::Up => keys.simulate_outage(false),
            EtcdFault::Wipe => keys.simulate_data_loss(),
            EtcdFault::ExpireLeases => keys.expire_leases(),
            EtcdFault::Compact => keys.discard_revision_history(),
            EtcdFault::CutWatches => keys.end_all_watches(),
        }
        self.wake_all();
    }

    fn grant(self: &Arc<Self>, ttl: Duration) -> Result<LeaseId, MemberStoreError> {
        let keys = self.etcd.lock().keys.clone();
        let lease = poll_to_completion(keys.grant(ttl))?;
        let ends = self.now() + ttl;
        self.etcd.lock().leases.insert(lease, (ends, ttl));
        self.schedule(ttl, Event::Do(Box::new(move |world| world.end_lease(lease))));
        Ok(lease)
    }

    /// Expires a lease. If it has been renewed, schedules another check for its new expiry time instead.
    fn end_lease(self: &Arc<Self>, lease: LeaseId) {
        let now = self.now();
        let (keys, ends) = {
            let etcd = self.etcd.lock();
            let Some((ends, _)) = etcd.leases.get(&lease) else { return };
            (etcd.keys.clone(), *ends)
        };
        if ends > now {
            self.schedule(ends - now, Event::Do(Box::new(move |world| world.end_lease(lease))));
            return;
        }
        // Revoking the lease fails while etcd is down, so try again in a second. A real etcd does not expire leases while it is down
        // either.
        if poll_to_completion(keys.revoke(lease)).is_err() {
            self.schedule(Duration::from_secs(1), Event::Do(Box::new(move |world| world.end_lease(lease))));
            return;
        }
        self.etcd.lock().leases.remove(&lease);
        self.trace(ETCD, || format!("lease {} ends", lease.0));
        self.wake_all();
    }

    fn renew(&self, lease: LeaseId) -> Result<bool, MemberStoreError> {
        let now = self.now();
        let mut etcd = self.etcd.lock();
        let renewed = poll_to_completion(etcd.keys.clone().renew(lease))?;
        if let Some((ends, ttl)) = etcd.leases.get_mut(&lease).filter(|_| renewed) {
            *ends = now + *ttl;
        }
        Ok(renewed)
    }
}

/// Polls a future of the in-memory store to completion. Such a future never waits for another task, so the loop ends.
fn poll_to_completion<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    let mut context = Context::from_waker(Waker::noop());
    loop {
        if let Poll::Ready(outcome) = future.as_mut().poll(&mut context) {
            return outcome;
        }
    }
}

/// The etcd client of one process.
pub(crate) struct SimEtcd {
    pub(crate) world: Arc<World>,
    pub(crate) process: ProcessId,
    pub(crate) name: String,
    pub(crate) clock: SharedClock,
}

impl fmt::Debug for SimEtcd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimEtcd({})", self.name)
    }
}

fn unavailable(action: &'static str, message: &str) -> MemberStoreError {
    MemberStoreError::Unavailable { action, message: message.to_owned() }
}

impl SimEtcd {
    async fn call<T: Send + 'static>(
        &self,
        action: &'static str,
        work: impl FnOnce(&Arc<World>) -> Result<T, MemberStoreError> + Send + 'static,
    ) -> Result<T, MemberStoreError> {
        let world = &self.world;
        if world.link_fault(&self.name, ETCD) == Some(LinkFault::Fails) {
            self.clock.sleep(world.latency(1, 20)).await;
            return Err(unavailable(action, "connection refused"));
        }
        let there = world.latency(1, 20) + world.link_delay(&self.name, ETCD);
        let back = world.latency(1, 20);
        let name = self.name.clone();
        let lost = world.draw(|rng| rng.random_range(0..1000) < 3);
        let response = world.send_request(self.process, there, Some(back), move |world| {
            if !world.can_reach(&name, ETCD) {
                return None;
            }
            let outcome = work(world);
            // The response can be lost even though the request took effect.
            (!lost && world.can_reach(&name, ETCD)).then_some(outcome)
        });
        let answered = async {
            match response.await {
                Some(outcome) => outcome,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            outcome = answered => outcome,
            () = self.clock.sleep(TIMEOUT) => Err(unavailable(action, "no answer")),
        }
    }
}

#[async_trait]
impl MemberStore for SimEtcd {
    async fn list(&self) -> Result<MemberStoreSnapshot, MemberStoreError> {
        self.call("list members", |world| poll_to_completion(world.etcd.lock().keys.clone().list())).await
    }

    async fn watch(&self, after: i64) -> Result<MemberStoreChangeStream, MemberStoreError> {
        let changes =
            self.call("watch", move |world| poll_to_completion(world.etcd.lock().keys.clone().watch(after))).await?;
        let link = Link { world: Arc::clone(&self.world), name: self.name.clone(), clock: Arc::clone(&self.clock) };
        let stream = futures::stream::unfold(Some((link, changes)), |state| async move {
            let (link, mut changes) = state?;
            let batch: Result<MemberStoreChangeBatch, MemberStoreError> = changes.next().await?;
            link.clock.sleep(link.world.latency(1, 30) + link.world.link_delay(&link.name, ETCD)).await;
            if !link.wait_until_reachable().await {
                return Some((Err(unavailable("watch", "the stream was reset")), None));
            }
            let rest = batch.is_ok().then_some((link, changes));
            Some((batch, rest))
        });
        Ok(stream.boxed())
    }

    async fn grant(&self, ttl: Duration) -> Result<LeaseId, MemberStoreError> {
        self.call("grant a lease", move |world| world.grant(ttl)).await
    }

    async fn renew(&self, lease: LeaseId) -> Result<bool, MemberStoreError> {
        self.call("renew the lease", move |world| world.renew(lease)).await
    }

    async fn revoke(&self, lease: LeaseId) -> Result<(), MemberStoreError> {
        self.call("revoke the lease", move |world| {
            world.wake_all();
            let keys = world.etcd.lock().keys.clone();
            poll_to_completion(keys.revoke(lease))
        })
        .await
    }

    async fn commit(&self, transaction: MemberStoreTransaction) -> Result<bool, MemberStoreError> {
        let name = self.name.clone();
        self.call("commit", move |world| {
            let what = format!("{:?}", transaction.writes);
            let keys = world.etcd.lock().keys.clone();
            let outcome = poll_to_completion(keys.commit(transaction));
            world.trace(&name, || format!("etcd commit {}: {outcome:?}", without_tokens(&what)));
            world.wake_all();
            outcome
        })
        .await
    }
}

/// The connection that carries watch events from etcd to a process.
struct Link {
    world: Arc<World>,
    name: String,
    clock: SharedClock,
}

impl Link {
    /// Waits until the process can reach etcd again. Returns false if the network link stays cut for too long, which ends the process's
    /// subscription to key changes.
    async fn wait_until_reachable(&self) -> bool {
        for _ in 0..LINK_CHECKS_MAX {
            if self.world.can_reach(&self.name, ETCD) {
                return true;
            }
            self.clock.sleep(Duration::from_millis(500)).await;
        }
        false
    }
}

/// Removes the long lists of hash ring positions (tokens) from the debug text of an etcd transaction, to keep the trace readable.
fn without_tokens(writes: &str) -> String {
    let mut text = String::new();
    let mut depth = 0;
    let mut rest = writes;
    while let Some(at) = rest.find("tokens: [") {
        text.push_str(&rest[..at]);
        rest = rest[at..].split_once(']').map_or("", |(_, rest)| rest);
        text.push_str("tokens");
        depth += 1;
        if depth > 8 {
            break;
        }
    }
    text.push_str(rest);
    text
}
