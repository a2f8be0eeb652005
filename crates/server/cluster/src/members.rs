//! Whom the roles of this process call, as the ring has it: roles that run here in memory, the others over gRPC.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{
    AdminTargets, AppendTargets, IngesterAdminApi, IngesterApi, IngesterAppendApi, IngesterQueryApi, IngesterSet,
    Member, QueryTargets, StoreGatewayApi, StoreGateways,
};
use flamelake_model::{StatusError, TenantId};
use flamelake_ring::{self as ring, MemberId, RingHandle, RingKey, Role, Seen};
use flamelake_runtime::clock::SharedClock;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tracing::info;
use ulid::Ulid;

use crate::remote::Remote;
use crate::ring_view::RingView;

/// Members that are named for one block, or in the place of a missing ingester, best first.
const CANDIDATES: usize = 3;
/// How long a query waits for news of the ring that somebody else has heard already.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(5);
/// How long a request waits while no member of a role is at work. Less than the default `distributor.push.timeout`, so the error names the cause.
const AT_WORK_WITHIN: Duration = Duration::from_secs(3);
/// A process that does not tell whom it knows in this time is as good as gone.
const THERE_WITHIN: Duration = Duration::from_secs(1);
/// Etcd mostly tells in a moment; then the ingesters are asked.
const ETCD_TELLS_WITHIN: Duration = Duration::from_millis(300);

/// Who takes care of the log of an ingester that is missing, best first. A log in the bucket is out of reach for those who write to a disk.
pub(crate) fn heirs(snapshot: &ring::Snapshot, missing: &str) -> Vec<Arc<ring::Member>> {
    let mut members = snapshot.ingesters_for(RingKey::of_member(missing), snapshot.members().len());
    members.retain(|member| member.log_is_shared() && member.id.as_str() != missing);
    members
}

/// See the module. The roles of this process are told once they are built.
pub struct RingMembers {
    ring: RingHandle,
    own: MemberId,
    remote: Arc<dyn Remote>,
    clock: SharedClock,
    /// What an ingester told while etcd did not; of use while it is newer than the ring.
    heard: Mutex<Option<RingView>>,
    ingester: OnceLock<Arc<dyn IngesterApi>>,
    gateway: OnceLock<Arc<dyn StoreGatewayApi>>,
}

impl fmt::Debug for RingMembers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RingMembers of {}", self.own)
    }
}

impl RingMembers {
    pub(crate) fn new(ring: RingHandle, own: MemberId, remote: Arc<dyn Remote>, clock: SharedClock) -> Self {
        Self { ring, own, remote, clock, heard: Mutex::new(None), ingester: OnceLock::new(), gateway: OnceLock::new() }
    }

    /// The ingester of this process.
    pub(crate) fn set_ingester(&self, ingester: Arc<dyn IngesterApi>) {
        // Set once: whoever builds the role is the only caller.
        let _ = self.ingester.set(ingester);
    }

    /// The store-gateway of this process.
    pub fn set_gateway(&self, gateway: Arc<dyn StoreGatewayApi>) {
        let _ = self.gateway.set(gateway);
    }

    /// Does this process evaluate the recording rules of a tenant? Two may think so while the ring changes.
    pub fn evaluates_rules_of(&self, tenant: &TenantId) -> bool {
        self.ring.snapshot().querier_of(tenant).is_some_and(|member| member.id == self.own)
    }

    /// Does this process merge the blocks of a tenant? Two may think so while the ring changes.
    pub fn merges_blocks_of(&self, tenant: &TenantId) -> bool {
        self.ring.snapshot().compactor_of(tenant).is_some_and(|member| member.id == self.own)
    }

    /// Forgets connections to those who are no members any more.
    pub(crate) fn close_old_connections(&self) {
        let (snapshot, view) = (self.ring.snapshot(), self.view());
        self.remote.keep_only(&|address| {
            snapshot.members().iter().any(|seen| seen.member.address == address)
                || view.ingesters.iter().any(|known| known.address == address)
        });
    }

    /// The newest that is known of the ingesters.
    fn view(&self) -> RingView {
        let snapshot = self.ring.snapshot();
        let heard = self.heard.lock().clone().filter(|heard| heard.epoch > snapshot.epoch());
        heard.unwrap_or_else(|| RingView::of(&snapshot))
    }

    /// Asks the ingesters for a ring that is as new as this; true if one has it.
    async fn hear(&self, epoch: u64) -> bool {
        let known = self.view().ingesters;
        let mut asked: FuturesUnordered<_> = known.iter().map(|ingester| self.remote.view(ingester)).collect();
        while let Some(answer) = asked.next().await {
            if let Ok(view) = answer
                && view.epoch >= epoch
            {
                info!(epoch = view.epoch, "the ring is taken from an ingester: etcd does not tell");
                *self.heard.lock() = Some(view);
                return true;
            }
        }
        false
    }

    /// A member is ready a moment before this process hears of it, and one whose lease has expired is mostly back at once.
    async fn until_any(&self, role: Role, is_at_work: fn(&Seen) -> bool) {
        let has_one = |snapshot: &ring::Snapshot| snapshot.with_role(role).any(is_at_work);
        if has_one(&self.ring.snapshot()) {
            return;
        }
        tokio::select! {
            biased;
            _ = self.ring.until(has_one) => {}
            () = self.clock.sleep(AT_WORK_WITHIN) => {}
        }
    }

    /// `narrow` casts the ingester to the part of its API that the caller needs.
    fn ingester<T: ?Sized>(&self, name: &str, address: &str, narrow: fn(Arc<dyn IngesterApi>) -> Arc<T>) -> Member<T> {
        let api = match self.ingester.get() {
            Some(own) if name == self.own.as_str() => Arc::clone(own),
            _ => self.remote.ingester(name, address),
        };
        Member { name: name.to_owned(), api: narrow(api) }
    }

    fn gateway(&self, member: &ring::Member) -> Member<dyn StoreGatewayApi> {
        let api: Arc<dyn StoreGatewayApi> = match self.gateway.get() {
            Some(own) if member.id == self.own => Arc::clone(own),
            _ => self.remote.gateway(member),
        };
        Member { name: member.id.to_string(), api }
    }
}

#[async_trait]
impl AppendTargets for RingMembers {
    fn for_service(&self, tenant: &TenantId, service_name: &str, count: usize) -> Vec<Member<dyn IngesterAppendApi>> {
        let members = self.ring.snapshot().ingesters_for(RingKey::of_service(tenant, service_name), count);
        members.iter().map(|member| self.ingester(member.id.as_str(), &member.address, |api| api as _)).collect()
    }

    async fn until_writable(&self) {
        self.until_any(Role::Ingester, Seen::takes_writes).await;
    }
}

impl AdminTargets for RingMembers {
    fn all_for_admin(&self) -> Vec<Member<dyn IngesterAdminApi>> {
        self.view().ingesters.iter().map(|known| self.ingester(&known.name, &known.address, |api| api as _)).collect()
    }
}

#[async_trait]
impl QueryTargets for RingMembers {
    fn all(&self) -> IngesterSet {
        let RingView { epoch, ingesters } = self.view();
        let members =
            ingesters.iter().map(|known| self.ingester(&known.name, &known.address, |api| api as _)).collect();
        IngesterSet { epoch, members }
    }

    async fn catch_up(&self, epoch: u64) -> Result<(), StatusError> {
        let from_ingesters = async {
            self.clock.sleep(ETCD_TELLS_WITHIN).await;
            if !self.hear(epoch).await {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            _ = self.ring.until(|snapshot| snapshot.epoch() >= epoch) => Ok(()),
            () = from_ingesters => Ok(()),
            () = self.clock.sleep(CATCH_UP_WITHIN) => Err(StatusError::unavailable(format!(
                "an ingester knows epoch {epoch} of the ring, this process only {}: neither etcd nor an ingester tells it more",
                self.view().epoch
            ))),
        }
    }

    async fn changed(&self, epoch: u64) {
        self.ring.until(|snapshot| snapshot.epoch() > epoch).await;
    }

    fn stand_ins(&self, missing: &str) -> Vec<Member<dyn IngesterQueryApi>> {
        let members = heirs(&self.ring.snapshot(), missing);
        members
            .iter()
            .take(CANDIDATES)
            .map(|member| self.ingester(member.id.as_str(), &member.address, |api| api as _))
            .collect()
    }

    async fn is_there(&self, name: &str) -> bool {
        let known = self.view().ingesters.into_iter().find(|known| known.name == name);
        let Some(known) = known.filter(|known| known.name != self.own.as_str()) else { return true };
        tokio::select! {
            biased;
            answer = self.remote.view(&known) => answer.is_ok(),
            () = self.clock.sleep(THERE_WITHIN) => false,
        }
    }

    fn is_recoverable(&self, name: &str) -> bool {
        let snapshot = self.ring.snapshot();
        MemberId::parse(name).is_ok_and(|id| snapshot.get(&id).is_some_and(|seen| seen.member.log_is_shared()))
    }
}

#[async_trait]
impl StoreGateways for RingMembers {
    fn for_block(&self, block: &str) -> Vec<Member<dyn StoreGatewayApi>> {
        let Ok(block) = Ulid::from_string(block) else { return Vec::new() };
        let members = self.ring.snapshot().gateways_for(block, CANDIDATES);
        members.iter().map(|member| self.gateway(member)).collect()
    }

    async fn until_readable(&self) {
        self.until_any(Role::StoreGateway, Seen::is_usable).await;
    }
}

#[cfg(test)]
mod tests {
    use flamelake_ring::{Instance, MemoryStore, Ring, RingConfig, RingDeps, State};
    use flamelake_rpc::peer::{PeerConfig, Peers};
    use flamelake_runtime::clock::SystemClock;
    use prometheus::Registry;
    use tokio::time::Instant;

    use super::*;
    use crate::GrpcRemote;

    #[tokio::test(start_paused = true)]
    #[expect(clippy::disallowed_methods, reason = "the clock of the runtime is paused")]
    async fn requests_wait_a_moment_for_a_member_at_work() {
        let clock = SystemClock::shared();
        let deps = RingDeps { clock: Arc::clone(&clock), registry: Registry::new() };
        let ring = Ring::over(Arc::new(MemoryStore::new()), RingConfig::default(), deps).await.unwrap();
        let remote = Arc::new(GrpcRemote::new(Peers::new(PeerConfig::default())));
        let members = RingMembers::new(ring.handle(), MemberId::parse("front").unwrap(), remote, Arc::clone(&clock));
        let seconds_waited = async || {
            let begun = Instant::now();
            let timed = async |wait: futures::future::BoxFuture<'_, ()>| {
                wait.await;
                begun.elapsed().as_secs()
            };
            tokio::join!(timed(members.until_writable()), timed(members.until_readable()))
        };
        assert_eq!(seconds_waited().await, (3, 3), "no member");

        let instance = Instance {
            id: MemberId::parse("back").unwrap(),
            incarnation: Ulid::new(),
            roles: vec![Role::Ingester, Role::StoreGateway],
            address: "127.0.0.1:1".to_owned(),
            zone: String::new(),
            log_url: None,
        };
        let membership = ring.join(instance, State::Joining).await.unwrap();
        let activate = async {
            clock.sleep(Duration::from_secs(1)).await;
            membership.set_state(State::Active).await.unwrap();
        };
        assert_eq!(tokio::join!(seconds_waited(), activate).0, (1, 1), "joining");
        assert_eq!(seconds_waited().await, (0, 0), "active");

        membership.set_read_only(true).await.unwrap();
        ring.handle().until(|snapshot| !snapshot.members()[0].takes_writes()).await;
        assert_eq!(seconds_waited().await, (3, 0), "read-only");
    }
}
